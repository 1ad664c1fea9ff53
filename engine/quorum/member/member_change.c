/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/quorum/member/member_change.c
 * Purpose.     Change the members while the quorum works: what an operator asked this member for, and what any leader does for
 *              one that is on its way in.
 * Invariants.  G1  The member that is asked leads while it changes the members: it has the lead given to it first.
 *              G2  One change at a time, of one vote at most; each is committed before the next (K10).
 *              G3  After each change a majority of those with a vote answers, or it is not made.
 *              G4  A new member gets its vote when its log is complete; that needs nobody who remembers the command.
 *              G5  What to do next follows from the members in the log alone, so a command may be repeated at any member.
 *              G6  Done is when the new member has read that it has a vote: it gives none before, so that with another member lost
 *                  there would be no majority any more.
 *              G7  That nothing is left to do is said by who leads still: an entry of its own is committed first.  Another one may
 *                  lead already, and have changed the members.
 * States.      ask -> lead -> call the new one -> without the old one -> with the new one, no vote -> with a vote: answered.
 * Failure.     members_answer: a sentence, and nothing was changed or it can be said again.
 * Limits.      CALL_MS for the new one's answer, the command's own deadline for everything.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/base/vformat.h"
#include "engine/quorum/authority/authority_mail.h"
#include "engine/quorum/member/member_state.h"

#define CALL_MS 5000u
#define AGAIN_MS 300u

static void work(struct member *m);
static void bring_in(struct member *m);

PRINTF_LIKE(3, 4)
static void answer(struct member *m, int rc, const char *fmt, ...)
{
	struct members_answer *a = &m->change.answer;

	VFORMAT(a->text, sizeof(a->text), fmt);
	a->rc = rc;
	a->done = true;
	m->change.ask.ticket = 0;
	m->change.calling = false;
}

bool member_change_busy(const struct member *m)
{
	return m->change.ask.ticket != 0;
}

void member_change_ask(struct member *m, const struct members_ask *ask)
{
	uint64_t now = member_now_ms(m);

	if (member_change_busy(m))
		return; /* authority_members asks for one at a time */
	memset(&m->change, 0, sizeof(m->change));
	m->change.ask = *ask;
	m->change.answer.ticket = ask->ticket;
	m->change.until_ms = now + ask->timeout_ms;
	m->change.call_until_ms = now + CALL_MS;
	if (m->state != MEMBER_RUNNING)
		answer(m, -ERR_NO_QUORUM,
		       "this member is not currently participating in the quorum");
	else if (m->follower[m->self])
		answer(m, -ERR_UNSUPPORTED, "cannot change the quorum: this site has no vote");
	m->roster.calling = 0; /* the next answer is for this change */
}

static bool somebody_joins(const struct member *m)
{
	for (uint32_t i = 1; i <= m->count; i++)
		if (m->voteless[i] && !m->follower[i] && !member_is_lost(m, i))
			return true;
	return false;
}

/* Another leader has told us of newer members, which our seats follow although our log does not. */
static bool is_deposed(const struct member *m)
{
	uint64_t index;
	uint32_t bytes;

	(void)consensus_members(m->consensus, &bytes, &index);
	return index < m->invited_index;
}

void member_change_run(struct member *m)
{
	struct member_change *c = &m->change;
	uint64_t now = member_now_ms(m);
	uint32_t leader;

	if (m->state != MEMBER_RUNNING || m->meta_busy || m->survey != NULL)
		return; /* a survey needs the calls for itself */
	leader = consensus_leader(m->consensus);
	if (member_change_busy(m) && now >= c->until_ms)
		answer(m, leader == 0 ? -ERR_NO_QUORUM : -ERR_TIMEOUT,
		       leader == 0 ? "no majority of the quorum is reachable; restore the other "
				     "members first"
		       : leader != m->self
			       ? "this member did not become the quorum leader in time; another "
				 "change may be in progress"
		       : member_seat_named(m, c->ask.name) != 0 && !m->voteless[member_seat_named(m, c->ask.name)] &&
				       c->ask.kind != MEMBERS_REMOVE
			       ? "%s was added but has not confirmed its vote; keep all other "
				 "members running until it does"
		       : m->voteless[member_seat_named(m, c->ask.name)]
			       ? "%s is still catching up and will get its vote automatically"
			       : "%s: timed out waiting for the quorum",
		       c->ask.name);
	if (consensus_role(m->consensus) == CONSENSUS_LEADER) {
		if (!consensus_is_settled(m->consensus) || is_deposed(m))
			return; /* wait: the change before, or the new leader */
		/*
		 * Even with no change pending: only an entry of this term truncates the uncommitted
		 * tail of a deposed leader, which a session would otherwise wait for (SE1).
		 */
		member_carry_out(m, consensus_begin_term(m->consensus, now));
		if (member_change_busy(m) && consensus_may_change(m->consensus))
			work(m);
		if (m->state == MEMBER_RUNNING && !m->meta_busy)
			member_reconcile(m);
		if (m->state == MEMBER_RUNNING && consensus_is_settled(m->consensus))
			bring_in(m);
		return;
	}
	if (!member_change_busy(m) || leader == 0 || now < c->lead_ms)
		return;
	c->lead_ms = now + AGAIN_MS; /* G1 */
	member_transmit(m, leader, QUORUM_LEAD, "", 0);
}

/* ---- the members in the log, changed and submitted ---- */

uint32_t member_servers(const struct member *m, struct consensus_server *ret)
{
	uint64_t index;
	uint32_t bytes;
	const void *conf = consensus_members(m->consensus, &bytes, &index);
	int n = conf == NULL ? 0 : consensus_servers(conf, bytes, ret);

	return n < 0 ? 0 : (uint32_t)n;
}

void member_submit(struct member *m, struct consensus_server *servers, uint32_t count)
{
	int rc;

	for (uint32_t i = 0; i < count; i++)
		(void)member_seat_refresh(m, &servers[i]);
	rc = consensus_change(m->consensus, member_now_ms(m), servers, count);
	member_carry_out(m, rc == -ERR_BUSY ? -ERR_NOT_PRIMARY : rc);
}

static bool answers(const struct member *m, uint32_t id)
{
	return member_is_connected(m, id);
}

/* G6 */
static bool knows_its_vote(const struct member *m, uint32_t id)
{
	uint64_t index;
	uint32_t bytes;

	(void)consensus_members(m->consensus, &bytes, &index);
	return id == m->self || consensus_match(m->consensus, id) >= index;
}

/* G3: would a majority answer without `out`, or with `in`?  0: nobody. */
bool member_has_majority(const struct member *m, uint32_t out, uint32_t in)
{
	uint32_t votes = 0, there = 0;

	for (uint32_t i = 1; i <= m->count; i++) {
		if (m->name[i][0] == '\0' || i == out || (m->voteless[i] && i != in))
			continue;
		votes++;
		there += answers(m, i) && member_report_of(m, i)->disk_fault == DISK_FAULT_NONE;
	}
	return there > votes / 2;
}

/* ---- a member on its way in ---- */

static void invite(struct member *m, uint32_t id)
{
	struct quorum_invite v = {.id = id};
	uint64_t now = member_now_ms(m);

	if (now < m->invite_ms || m->change.calling || m->roster.calling != 0 ||
	    m->address[id][0] == '\0')
		return;
	m->invite_ms = now + AGAIN_MS;
	memcpy(v.from, m->name[m->self], sizeof(v.from));
	v.conf = consensus_members(m->consensus, &v.conf_bytes, &v.index);
	if (qlinks_call(m->links, m->name[id], m->address[id], &v))
		m->invited = id;
}

/*
 * It was away while we were taken in, and does not know us: it refuses us; or, where the call is its part (a member calls those of
 * smaller numbers), it never calls.  One that is just down is called in vain, and only while nobody else waits for a call.
 */
static bool is_to_be_told(const struct member *m, uint32_t id)
{
	if (answers(m, id) || m->name[id][0] == '\0')
		return false;
	return qlinks_peer(m->links, id)->refusal[0] != '\0' ||
	       (id > m->self && !member_change_busy(m) && !somebody_joins(m));
}

/* G4 */
static void bring_in(struct member *m)
{
	struct consensus_server servers[QUORUM_PEERS_MAX];
	uint32_t n;

	for (uint32_t turn = 0, last = m->invited; turn < m->count; turn++) {
		uint32_t i = (last + turn) % m->count + 1;

		if (m->follower[i] && member_seat_named(m, m->change.ask.name) == i &&
		    member_change_busy(m) && consensus_match(m->consensus, i) == 0)
			invite(m, i);
		if (m->follower[i])
			continue;
		if (!m->voteless[i]) {
			if (is_to_be_told(m, i))
				invite(m, i);
			continue;
		}
		if (!answers(m, i) || consensus_match(m->consensus, i) == 0) {
			invite(m, i);
			continue;
		}
		if (consensus_match(m->consensus, i) < consensus_commit(m->consensus) ||
		    !member_has_majority(m, 0, i) || member_voter_count(m) == QUORUM_MEMBERS_MAX)
			continue; /* wait: it catches up */
		n = member_servers(m, servers);
		for (uint32_t k = 0; k < n; k++)
			if (servers[k].id == i)
				servers[k].joining = false;
		member_submit(m, servers, n);
		return;
	}
}

/* ---- what was asked ---- */

/* May `id` go?  false: answered. */
static bool may_go(struct member *m, uint32_t id)
{
	const char *name = m->name[id];

	if (id == m->self) {
		answer(m, -ERR_INVALID,
		       "%s cannot remove itself; name another member with --on", name);
		return false;
	}
	for (uint32_t i = 0; m->change.ask.kind == MEMBERS_REMOVE && i < fsm_count(m->fsm); i++) {
		const struct vg_view *v = fsm_at(m->fsm, i);

		for (uint32_t k = 0; k < v->site_count; k++)
			if (v->site[k].id == member_public_id(m, id)) {
				answer(m, -ERR_INVALID,
				       "cannot remove %s: it has a replica of group %s; remove "
				       "it from its groups first",
				       name, v->name);
				return false;
			}
	}
	if (member_has_majority(m, id, 0))
		return true;
	answer(m, -ERR_NO_QUORUM,
	       "cannot remove %s: no majority would remain reachable; restore the other "
	       "members first",
	       name);
	return false;
}

static void take_out(struct member *m, uint32_t id)
{
	struct consensus_server servers[QUORUM_PEERS_MAX];
	uint32_t n = member_servers(m, servers), kept = 0;

	if (!may_go(m, id))
		return;
	for (uint32_t i = 0; i < n; i++)
		if (servers[i].id != id)
			servers[kept++] = servers[i];
	m->change.removed = true;
	member_submit(m, servers, kept);
}

/* Who is at the address?  true: known, and it can be taken in. */
static bool call(struct member *m, const char *address)
{
	struct member_change *c = &m->change;
	const struct qlinks_answer *a = qlinks_answer(m->links);
	struct quorum_invite who = {.id = 0};
	uint64_t now = member_now_ms(m);

	if (c->answered)
		return true;
	if (c->calling && !a->busy) {
		c->calling = false;
		c->hello = a->hello;
		if (a->rc == 0) {
			c->answered = true;
			return true;
		}
		if (a->rc == -ERR_VERSION) {
			answer(m, a->rc, "the member at %s runs an unsupported release; upgrade it first",
			       address);
			return false;
		}
		if (now >= c->call_until_ms) {
			answer(m, a->rc,
			       "cannot reach a quorum member at %s%s%s; start %s there first",
			       address, a->why[0] != '\0' ? ": " : "", a->why, c->ask.name);
			return false;
		}
	}
	if (c->calling || now < c->call_ms)
		return false; /* wait: the answer, or a moment */
	memcpy(who.from, m->name[m->self], sizeof(who.from));
	c->call_ms = now + AGAIN_MS;
	c->calling = qlinks_call(m->links, c->ask.name, address, &who);
	return false;
}

/* Is the one who answered new, and the one that is meant?  false: answered. */
static bool is_fit(struct member *m, const char *address)
{
	const struct quorum_hello *h = &m->change.hello;
	const struct roster_site *site = roster_named(fsm_roster(m->fsm), h->name);

	if (strcmp(h->name, m->change.ask.name) != 0)
		answer(m, -ERR_INVALID, "the member at %s is %s, not %s", address, h->name,
		       m->change.ask.name);
	else if (h->fsm_version < fsm_state_version(m->fsm)) /* it would fail at what it cannot read */
		answer(m, -ERR_VERSION, "%s runs an older version; upgrade it first", h->name);
	else if ((h->features & QUORUM_FEATURE_SITE) != 0 && fsm_roster(m->fsm) != NULL &&
		 (site == NULL || (h->site != 0 && h->site != site->id)))
		answer(m, -ERR_NOT_FOUND,
		       "%s is not a site of this cluster; run 'twinshore site add' first", h->name);
	else if (!member_can_invite(m, h))
		answer(m, -ERR_EXISTS,
		       "%s at %s already has quorum state; stop it, empty its state directory, "
		       "start it and retry",
		       h->name, address);
	else
		return true;
	return false;
}

/* The number of a site is given by its configuration; a witness takes a free one. */
static uint32_t free_id(const struct member *m)
{
	const struct quorum_hello *h = &m->change.hello;

	if (roster_named(fsm_roster(m->fsm), h->name) != NULL)
		return member_free_seat(m, QUORUM_MEMBERS_MAX + 1);
	if (h->id >= 1 && member_free_seat(m, h->id) == h->id)
		return h->id;
	return (h->features & QUORUM_FEATURE_SITE) == 0 ? member_free_seat(m, 1) : 0;
}

static void take_in(struct member *m, const char *address)
{
	struct consensus_server servers[QUORUM_PEERS_MAX + 1];
	const struct roster_site *site = roster_named(fsm_roster(m->fsm), m->change.ask.name);
	uint32_t n = member_servers(m, servers), id = free_id(m);

	if (id == 0 || (site == NULL && member_voter_count(m) >= QUORUM_MEMBERS_MAX)) {
		answer(m, -ERR_INVALID,
		       "%s is member %u in its own configuration, but that number is in use",
		       m->change.ask.name, m->change.hello.id);
		return;
	}
	servers[n].id = id;
	servers[n].joining = true;
	member_seat_format(&servers[n], m->change.ask.name, &m->change.hello.disk, address,
			   site != NULL ? site->id : 0);
	member_submit(m, servers, n + 1);
}

/* The same disk at another address. */
static void move(struct member *m, uint32_t id, const char *address)
{
	struct consensus_server servers[QUORUM_PEERS_MAX];
	uint32_t n = member_servers(m, servers);

	for (uint32_t i = 0; i < n; i++)
		if (servers[i].id == id)
			member_seat_format(&servers[i], m->name[id], &m->change.hello.disk, address,
					   m->seat_site[id]);
	member_submit(m, servers, n);
}

/* G7 */
static bool leads_still(struct member *m)
{
	struct member_change *c = &m->change;

	if (c->barrier == 0) {
		member_carry_out(m, consensus_barrier(m->consensus, member_now_ms(m)));
		c->barrier = consensus_last_index(m->consensus);
	}
	return consensus_applied(m->consensus) >= c->barrier; /* else wait: a majority */
}

/* The one who answered has the member's disk: it is where it is looked for, and has its vote, or will have it.  false: it is
 * in the way with the state that the others refuse. */
static bool is_there(struct member *m, uint32_t id, const char *address)
{
	if (strcmp(address, m->address[id]) != 0)
		move(m, id, address);
	else if (!m->voteless[id] && !answers(m, id) && !m->change.hello.empty)
		return false;
	else if ((!m->voteless[id] || m->follower[id]) && knows_its_vote(m, id) && leads_still(m))
		answer(m, 0, "%s", "");
	return true;
}

/* The site may have entered this member's roster only after the request arrived. */
static bool pass_to_roster(struct member *m)
{
	struct members_ask ask = m->change.ask;

	ask.timeout_ms = (uint32_t)(m->change.until_ms - member_now_ms(m));
	if (!member_roster_ask(m, &ask))
		return false;
	memset(&m->change, 0, sizeof(m->change));
	return true;
}

/* A seat follows the address in the roster, so that changes first.  false: not yet. */
static bool is_address_recorded(struct member *m, const char address[QLINK_ADDRESS_BYTES])
{
	const struct roster_site *site = roster_named(fsm_roster(m->fsm), m->change.ask.name);
	uint32_t id = member_seat_named(m, m->change.ask.name);
	struct roster next;

	if (site == NULL || strcmp(site->quorum_address, address) == 0 ||
	    strcmp(m->address[id], address) == 0 ||
	    strcmp(m->change.hello.name, m->change.ask.name) != 0)
		return true;
	next = *fsm_roster(m->fsm);
	next.version++;
	memcpy(roster_edit(&next, site->name)->quorum_address, address, QLINK_ADDRESS_BYTES);
	if (member_now_ms(m) >= m->roster.propose_ms)
		member_roster_propose(m, &next);
	return false;
}

/* G5: one step from the members that are there to those that were asked for. */
static void work(struct member *m)
{
	const struct members_ask *ask = &m->change.ask;
	const struct roster_site *site = roster_named(fsm_roster(m->fsm), ask->name);
	uint32_t id = member_seat_named(m, ask->name);
	char address[QLINK_ADDRESS_BYTES];

	if (pass_to_roster(m))
		return;
	for (uint32_t i = 1; i <= m->count; i++)
		if (m->voteless[i] && !m->follower[i] && i != id && !member_is_lost(m, i)) {
			answer(m, -ERR_BUSY, "%s is still catching up: wait for it, or remove it",
			       m->name[i]);
			return;
		}
	if (ask->kind == MEMBERS_REMOVE) {
		if (id != 0)
			take_out(m, id);
		else if (m->change.removed)
			answer(m, 0, "%s", "");
		else if (leads_still(m))
			answer(m, -ERR_NOT_FOUND, "%s is not a quorum member", ask->name);
		return;
	}
	if (ask->kind == MEMBERS_ADD && id != 0 && !m->voteless[id]) {
		if (strcmp(ask->address, m->address[id]) == 0) {
			if (knows_its_vote(m, id) && leads_still(m))
				answer(m, 0, "%s", "");
		} else
			answer(m, -ERR_EXISTS, "%s is already a member, at %s", ask->name,
			       m->address[id]);
		return;
	}
	if (id == 0 &&
	    ask->address[0] == '\0') /* G5: who was asked before has taken it out already */
		snprintf(m->change.ask.address, sizeof(m->change.ask.address), "%s",
			 site != NULL ? site->quorum_address : member_file_address(m, ask->name));
	if (id == 0 && ask->address[0] == '\0') {
		answer(m, -ERR_NOT_FOUND, "%s is not a quorum member", ask->name);
		return;
	}
	if (ask->address[0] == '\0' && id != 0) /* it stays known when its seat is gone */
		memcpy(m->change.ask.address, m->address[id], sizeof(m->change.ask.address));
	memcpy(address, m->change.ask.address, sizeof(address));
	if (!call(m, address) || !is_address_recorded(m, address))
		return;
	if (id != 0 && uuid_equal(&m->identity.peer[id].disk, &m->change.hello.disk) &&
	    is_there(m, id, address))
		return; /* wait: bring_in, or nothing more */
	if (!is_fit(m, address))
		return;
	if (id != 0)
		take_out(m, id);
	else
		take_in(m, address);
}
