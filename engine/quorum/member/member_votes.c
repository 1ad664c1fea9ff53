/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The leader passes the votes of lost and yielding sites to healthy ones.
 *
 * Every member counts how long each other one has been absent, so a new leader need not start again.
 * The count falls slowly while a member is present, which makes a flapping one lost too.  A site in
 * maintenance or being drained repeats YIELD every second.  The leader records the choice of voters.c
 * in the roster, and member_reconcile.c changes the Raft configuration one vote at a time.
 *
 * Lost voters without a successor are suspended if that lowers the majority.  They are then like
 * members on their way in, and get their votes back when they have caught up (member_change.c).
 */
#include "engine/base/log.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/base/size.h"
#include "engine/quorum/member/member_state.h"

#define TICK_MS 1000U
#define DECAY_MS 250U /* of the absence, in each tick of presence */
#define READY_MS 2000U
#define YIELD_MS 3500U
#define TIMEOUT_MIN_MS 3000U

/* A site whose copies are rebuilt elsewhere counts as lost, even if the timeout is longer. */
static uint64_t timeout_ms(const struct member *m)
{
	uint64_t ms = m->votes.configured_ms;
	const struct vg_view *v;

	if (ms == MEMBER_VOTES_STAY)
		return UINT64_MAX;
	for (uint32_t i = 0; (v = fsm_at(m->fsm, i)) != NULL; i++)
		if (v->config.copies > 1 && v->config.rebuild_after_s != 0)
			ms = min_u64(ms, v->config.rebuild_after_s * UINT64_C(1000));
	return max_u64(ms, TIMEOUT_MIN_MS);
}

/* Before a member reports a disk fault, the leader sees its log fall behind. */
static bool is_present(const struct member *m, uint32_t seat)
{
	if (member_report_of(m, seat)->disk_fault != DISK_FAULT_NONE)
		return false;
	if (seat == m->self || m->identity.peer[seat].idle)
		return true;
	if (consensus_role(m->consensus) != CONSENSUS_LEADER)
		return member_path(m, seat) != 0;
	return member_is_connected(m, seat) &&
	       consensus_match(m->consensus, seat) >= m->votes.commit;
}

bool member_is_lost(const struct member *m, uint32_t seat)
{
	const struct seat_health *h = &m->votes.seats[seat];

	return h->absent_ms != 0 && h->absent_ms >= m->votes.timeout_ms && !is_present(m, seat);
}

static enum voter_health health_of(const struct member *m, uint32_t seat)
{
	const struct seat_health *h = &m->votes.seats[seat];

	if (seat == 0)
		return m->votes.unseated_ms > m->votes.timeout_ms ? VOTER_LOST : VOTER_ABSENT;
	if (member_is_lost(m, seat))
		return VOTER_LOST;
	if (!is_present(m, seat) || (h->absent_ms > READY_MS && h->present_ms < READY_MS))
		return VOTER_ABSENT;
	if (member_now_ms(m) < h->yields_until_ms)
		return VOTER_YIELDING;
	return h->present_ms >= m->votes.timeout_ms ? VOTER_STABLE : VOTER_READY;
}

void member_voter_facts(const struct member *m, const struct roster *r, struct voter_facts *ret)
{
	*ret = (struct voter_facts){.witnesses = 0};
	for (uint32_t i = 0; i < r->count; i++)
		ret->health[i] = health_of(m, member_seat_named(m, r->sites[i].name));
	for (uint32_t i = 1; i <= m->count; i++) {
		if (m->name[i][0] == '\0' || member_site_at(m, i) != 0 ||
		    roster_named(r, m->name[i]) != NULL)
			continue;
		ret->witnesses++;
		ret->witness_lost |= member_is_lost(m, i);
		ret->witness_unstable |= health_of(m, i) != VOTER_STABLE;
	}
}

static bool has_unseated_voter(const struct member *m)
{
	const struct roster *r = fsm_roster(m->fsm);

	for (uint32_t i = 0; r != NULL && i < r->count; i++)
		if (r->sites[i].voter && member_seat_named(m, r->sites[i].name) == 0)
			return true;
	return false;
}

void member_votes_tick(struct member *m)
{
	struct member_votes *v = &m->votes;

	if (member_leader(m) == 0)
		return; /* we may be the absent one */
	if (v->timeout_ms == 0 || v->applied != consensus_applied(m->consensus))
		v->timeout_ms = timeout_ms(m);
	v->applied = consensus_applied(m->consensus);
	v->commit = v->next_commit;
	v->next_commit = consensus_commit(m->consensus);
	for (uint32_t i = 1; i <= m->count; i++) {
		struct seat_health *h = &v->seats[i];
		bool present = is_present(m, i);

		h->present_ms = present ? h->present_ms + TICK_MS : 0;
		h->absent_ms = present ? sub_or_zero(h->absent_ms, DECAY_MS)
				       : min_u64(h->absent_ms + TICK_MS, v->timeout_ms);
	}
	v->unseated_ms = has_unseated_voter(m) ? v->unseated_ms + TICK_MS : 0;
	v->due = v->configured_ms != MEMBER_VOTES_STAY &&
		 !SEEDED_BUG(m->mutant, MEMBER_MUTANT_VOTES_STAY);
}

void member_votes_yield(struct member *m, uint32_t seat)
{
	m->votes.seats[seat].yields_until_ms = member_now_ms(m) + YIELD_MS;
	for (uint32_t i = 1; seat == m->self && i <= m->count; i++)
		if (!m->identity.peer[i].idle && member_path(m, i) != 0)
			member_transmit(m, i, QUORUM_YIELD, "", 0);
}

static bool pass_vote(struct member *m, const struct roster *now)
{
	static const char *const causes[] = {
		[VOTE_LOST] = "it has not been responding",
		[VOTE_YIELDED] = "it is in maintenance or being drained",
		[VOTE_SPREAD] = "its zone has too many votes",
	};
	struct roster next = *now;
	struct voter_facts facts;
	struct vote_change change;

	member_voter_facts(m, now, &facts);
	change = voters_repair(&next, &facts);
	if (change.cause == VOTE_UNCHANGED)
		return false;
	if (change.cause == VOTE_WITNESS_LOST)
		log_warn(m->env->log, "quorum",
			 "giving votes to two more sites: the witness has not been responding");
	else if (change.cause == VOTE_WITNESS_BACK)
		log_info(m->env->log, "quorum",
			 "returning to three voters: the witness is back or replaced");
	else
		log_warn(m->env->log, "quorum", "passing the vote of %s to %s: %s",
			 change.from->name, change.to->name, causes[change.cause]);
	if (SEEDED_BUG(m->mutant, MEMBER_MUTANT_GROWTH_STAYS))
		next.grown = false;
	next.version++;
	member_roster_propose(m, &next);
	return true;
}

/* Four voters need the same majority as five, so one lost voter of five stays. */
static bool suspend_vote(struct member *m)
{
	struct consensus_server servers[QUORUM_PEERS_MAX];
	uint32_t voters = member_voter_count(m), lost = 0, seat = 0, count;

	for (uint32_t i = 1; i <= m->count; i++) {
		if (m->name[i][0] != '\0' && !m->voteless[i] && member_is_lost(m, i)) {
			lost++;
			seat = i;
		}
	}
	if (voters <= VOTERS_MIN || lost <= voters % 2 || !member_has_majority(m, seat, 0))
		return false;
	log_warn(m->env->log, "quorum", "suspending the vote of %s until it responds again",
		 m->name[seat]);
	count = member_servers(m, servers);
	for (uint32_t i = 0; i < count; i++)
		servers[i].joining |= servers[i].id == seat;
	member_submit(m, servers, count);
	return true;
}

bool member_votes_repair(struct member *m)
{
	const struct roster *r = fsm_roster(m->fsm);

	if (!m->votes.due)
		return false;
	m->votes.due = false;
	return (r != NULL && pass_vote(m, r)) || suspend_vote(m);
}
