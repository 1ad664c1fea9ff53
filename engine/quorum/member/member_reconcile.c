/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The leader adjusts the Raft configuration to the roster.
 *
 * Every site that is not distant gets a seat without a vote: the leader calls its quorum address
 * until an empty member answers, records that member's disk and invites it.  A seat gets a vote
 * when the roster says so and its log is complete (member_change.c), and loses the vote or the
 * seat when the roster says that.  Successors are promoted first, so the number of voters does not
 * drop while a site is replaced.  Each step follows from the log alone, and the next leader continues.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/log.h"
#include "engine/base/seeded_bug.h"
#include "engine/quorum/member/member_state.h"

#define RECONCILE_MS 100U
#define CALL_PAUSE_MS 100U

static bool is_caught_up(const struct member *m, uint32_t seat)
{
	return seat != 0 && seat != m->self && member_is_connected(m, seat) &&
	       consensus_match(m->consensus, seat) != 0;
}

/* Returns true while a vote is being reassigned. */
static bool fill_vacancy(struct member *m, const struct roster *now)
{
	struct roster *next = now->vacant ? malloc(sizeof(*next)) : NULL;
	struct roster_site *successor = NULL;
	struct voter_facts facts;
	uint32_t voters;
	bool complete;

	if (next == NULL)
		return false;
	*next = *now;
	next->version++;
	member_voter_facts(m, now, &facts);
	voters = voters_count(now, &facts);
	complete = voters >= VOTERS_MIN && voters % 2 == 1;
	if (!complete)
		successor = voters_successor(next, &facts, now->vacant_zone, VOTER_YIELDING);
	if (successor != NULL)
		successor->voter = true;
	next->vacant = !complete;
	if ((complete || successor != NULL) && member_now_ms(m) >= m->roster.propose_ms)
		member_roster_propose(m, next);
	free(next);
	return successor != NULL;
}

static bool promotion_is_due(const struct member *m)
{
	for (uint32_t i = 1; i <= m->count; i++)
		if (m->voteless[i] && !m->follower[i] && is_caught_up(m, i) &&
		    !member_is_lost(m, i))
			return member_voter_count(m) < QUORUM_MEMBERS_MAX;
	return false;
}

/* A site has a vote in the roster but not yet in Raft.  A lost one counts only in a small quorum. */
static bool awaits_successor(const struct member *m)
{
	const struct roster *r = fsm_roster(m->fsm);
	struct voter_facts facts;

	member_voter_facts(m, r, &facts);
	for (uint32_t i = 0; i < r->count; i++) {
		uint32_t seat = member_seat_named(m, r->sites[i].name);

		if (r->sites[i].voter && (seat == 0 || m->voteless[seat]) &&
		    (facts.health[i] != VOTER_LOST || member_voter_count(m) <= VOTERS_MIN))
			return true;
	}
	return false;
}

void member_hand_over(struct member *m)
{
	for (uint32_t turn = 0; turn < m->count; turn++) {
		uint32_t i = m->roster.handed_to = m->roster.handed_to % m->count + 1;

		if (!m->voteless[i] && is_caught_up(m, i) &&
		    member_report_of(m, i)->disk_fault == DISK_FAULT_NONE) {
			member_carry_out(m, consensus_transfer(m->consensus, member_now_ms(m), i));
			return;
		}
	}
}

/* Bring one server in line with the roster.  Returns whether its seat or vote has changed. */
static bool demote(struct member *m, struct consensus_server *server, bool may_demote)
{
	uint32_t seat = server->id, site = member_site_at(m, seat);
	const struct roster_site *s = roster_find(fsm_roster(m->fsm), site);

	if (site == 0 || (s != NULL && (s->voter || m->voteless[seat])))
		return false;
	/* A site that stays keeps its vote while the successor is unreachable. */
	may_demote &= s == NULL || !awaits_successor(m) ||
		      SEEDED_BUG(m->mutant, MEMBER_MUTANT_DEMOTE_EARLY);
	/* A lost voter goes first, so that the majority never depends on its successor. */
	may_demote |= member_is_lost(m, seat);
	if (!m->voteless[seat] && (!may_demote || !member_has_majority(m, seat, 0)))
		return false;
	if (seat == m->self) {
		m->roster.resigning = true;
		return false;
	}
	server->joining = true;
	if (s == NULL)
		server->id = 0;
	return true;
}

static bool adjust_seats(struct member *m, bool may_demote)
{
	struct consensus_server servers[QUORUM_PEERS_MAX];
	uint32_t count = member_servers(m, servers);
	bool changed = false;

	m->roster.resigning = false;
	for (uint32_t i = 0; i < count && !changed; i++) {
		changed = demote(m, &servers[i], may_demote);
		if (servers[i].id == 0)
			memmove(&servers[i], &servers[i + 1], (--count - i) * sizeof(*servers));
	}
	for (uint32_t i = 0; i < count; i++)
		changed |= member_seat_refresh(m, &servers[i]);
	if (changed)
		member_submit(m, servers, count);
	else if (m->roster.resigning)
		member_hand_over(m);
	return changed || m->roster.resigning;
}

static const char *fault_of(const struct member *m, const struct quorum_hello *h,
			    const struct roster_site *s)
{
	if (strcmp(h->name, s->name) != 0 || (h->features & QUORUM_FEATURE_SITE) == 0)
		return "another member is listening at its quorum address";
	if (h->fsm_version < fsm_state_version(m->fsm))
		return "it runs an older version; upgrade it";
	if (h->site != 0 && h->site != s->id)
		return "it has the id of an earlier site; delete its files and set 'join: true'";
	return member_can_invite(m, h) ? NULL
				       : "it has other quorum state; empty its quorum directory";
}

/* The member that answered has no seat, or has lost its disk. */
static void admit(struct member *m, const struct roster_site *s, const struct quorum_hello *h)
{
	struct consensus_server servers[QUORUM_PEERS_MAX];
	uint32_t count = member_servers(m, servers), old = member_seat_named(m, s->name), kept = 0;
	uint32_t seat = member_free_seat(m, QUORUM_MEMBERS_MAX + 1);
	const char *fault = fault_of(m, h, s);

	if (fault != NULL && m->roster.refused != s->id)
		log_warn(m->env->log, "quorum", "cannot admit site %s: %s", s->name, fault);
	m->roster.refused = fault != NULL ? s->id : 0;
	/* A voter's disk is replaced only on request, because it may come back. */
	if (fault != NULL || (old != 0 ? !m->voteless[old] : seat == 0))
		return;
	for (uint32_t i = 0; i < count; i++)
		if (servers[i].id != old)
			servers[kept++] = servers[i];
	if (old == 0) {
		servers[kept] = (struct consensus_server){.id = seat, .joining = true};
		member_seat_format(&servers[kept++], s->name, &h->disk, s->quorum_address, s->id);
	}
	m->roster.urgent = s->id;
	member_submit(m, servers, kept);
}

static uint64_t configuration_index(const struct member *m)
{
	uint64_t index;
	uint32_t bytes;

	(void)consensus_members(m->consensus, &bytes, &index);
	return index;
}

static void take_answer(struct member *m)
{
	const struct roster_site *s = roster_find(fsm_roster(m->fsm), m->roster.calling);
	const struct qlinks_answer *a = qlinks_answer(m->links);
	uint32_t seat = s != NULL ? member_seat_named(m, s->name) : 0;

	m->roster.calling = 0;
	m->roster.call_ms = member_now_ms(m) + CALL_PAUSE_MS;
	/* Another leader may have seated a newer disk than the one that answered. */
	if (m->roster.calling_index != configuration_index(m) &&
	    !SEEDED_BUG(m->mutant, MEMBER_MUTANT_STALE_ANSWER))
		return;
	if (s == NULL || a->rc < 0 ||
	    (seat != 0 && (qlinks_peer(m->links, seat)->open ||
			   uuid_equal(&m->identity.peer[seat].disk, &a->hello.disk))))
		return;
	admit(m, s, &a->hello);
}

static bool call(struct member *m, const struct roster_site *s, bool unseated_only)
{
	uint32_t seat = s != NULL ? member_seat_of(m, s->id) : 0;
	struct quorum_invite v = {.id = seat};

	if (s == NULL || s->distant || s->quorum_address[0] == '\0' ||
	    (seat != 0 && (unseated_only || !m->voteless[seat] || is_caught_up(m, seat))))
		return false;
	memcpy(v.from, m->name[m->self], sizeof(v.from));
	if (seat != 0)
		v.conf = consensus_members(m->consensus, &v.conf_bytes, &v.index);
	if (qlinks_call(m->links, s->name, seat != 0 ? m->address[seat] : s->quorum_address, &v))
		m->roster.calling = s->id;
	m->roster.calling_index = configuration_index(m);
	return true;
}

/* A call to a dead machine takes seconds, so every other call is for a site without a seat. */
static void call_next(struct member *m, const struct roster *r)
{
	uint32_t urgent = m->roster.urgent, kind = m->roster.calls++ % 2;

	m->roster.urgent = 0;
	m->roster.call_ms = member_now_ms(m) + CALL_PAUSE_MS;
	if (call(m, roster_find(r, urgent), false))
		return;
	for (uint32_t turn = 0; turn < r->count; turn++)
		if (call(m, &r->sites[m->roster.next_call[kind]++ % r->count], kind == 1))
			return;
}

void member_reconcile(struct member *m)
{
	const struct roster *r = fsm_roster(m->fsm);
	uint64_t now = member_now_ms(m);

	if (member_change_busy(m) || !consensus_may_change(m->consensus))
		return;
	if (now >= m->roster.reconcile_ms) {
		bool settled = (r == NULL || !fill_vacancy(m, r)) && !promotion_is_due(m);

		m->roster.reconcile_ms = now + RECONCILE_MS;
		if ((r != NULL && adjust_seats(m, settled)) || (settled && member_votes_repair(m)))
			return;
	}
	if (r == NULL || qlinks_answer(m->links)->busy)
		return;
	if (m->roster.calling != 0)
		take_answer(m);
	else if (now >= m->roster.call_ms)
		call_next(m, r);
}
