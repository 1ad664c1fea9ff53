/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A member's part in changing the roster.
 *
 * Any member, with or without a vote, proposes the changes that its own site wants: an
 * administrator's request, sites that were added to its file, and its own zone and addresses.  The
 * leader then adjusts the Raft configuration to the roster (member_reconcile.c), and a request
 * about a vote waits here until it has done so.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/quorum/authority/authority_mail.h"
#include "engine/quorum/member/member_state.h"

#define PROPOSE_AGAIN_MS 500U

uint32_t member_site_at(const struct member *m, uint32_t seat)
{
	const struct roster *r = fsm_roster(m->fsm);
	const struct roster_site *s = roster_find(r, seat);

	if (m->seat_site[seat] != 0 || m->name[seat][0] == '\0')
		return m->seat_site[seat];
	if (s != NULL)
		return strcmp(s->name, m->name[seat]) == 0 ? seat : 0;
	for (uint32_t i = 0; r != NULL && i < r->removed_count; i++)
		if (r->removed[i].id == seat && strcmp(r->removed[i].name, m->name[seat]) == 0)
			return seat;
	return 0;
}

uint32_t member_seat_of(const struct member *m, uint32_t site)
{
	for (uint32_t i = 1; i <= m->count; i++)
		if (m->seat_site[i] == site || (i == site && member_site_at(m, i) == site))
			return i;
	return 0;
}

uint32_t member_public_id(const struct member *m, uint32_t seat)
{
	if (seat == 0 || m->seat_site[seat] != 0)
		return m->seat_site[seat];
	return member_site_at(m, seat) == 0 && roster_has_used(fsm_roster(m->fsm), seat)
		       ? ROSTER_LAST_ID + seat
		       : seat;
}

void member_roster_classify(struct member *m)
{
	const struct roster *r = fsm_roster(m->fsm);

	for (uint32_t i = 1; i <= QUORUM_PEERS_MAX; i++) {
		uint32_t site = member_site_at(m, i);
		const struct roster_site *s = roster_find(r, site);

		/* A site that is not in this member's roster yet has just been seated. */
		m->follower[i] = m->voteless[i] && site != 0 && (s == NULL || !s->voter);
	}
	for (uint32_t i = 1; i <= QUORUM_PEERS_MAX; i++) {
		m->identity.peer[i].idle = m->follower[i] && m->follower[m->self];
		m->identity.peer[i].quiet = m->follower[i] || m->follower[m->self];
	}
	m->identity.roster = r;
}

void member_roster_tell(struct member *m)
{
	if (fsm_roster(m->fsm) != NULL && m->engine != NULL && !m->muted &&
	    authority_mail_roster(m->engine, fsm_roster(m->fsm), m->site) < 0)
		member_fail(m, -ERR_NOMEM, "notifying the engine");
}

static bool can_unmute(const struct member *m)
{
	return m->muted && roster_find(fsm_roster(m->fsm), m->site) != NULL;
}

int member_roster_changed(struct member *m)
{
	bool joined = can_unmute(m);

	member_roster_classify(m);
	member_seats_prefer(m);
	member_identify(m);
	m->roster.propose_ms = m->roster.reconcile_ms = 0;
	m->roster.settled = false;
	m->told_any = false;
	m->muted = m->muted && !joined;
	member_roster_tell(m);
	return joined ? member_tell_all(m) : 0;
}

void member_roster_propose(struct member *m, const struct roster *next)
{
	uint8_t *entry = malloc(FSM_BATCH_BYTES_MAX);

	m->roster.propose_ms = member_now_ms(m) + PROPOSE_AGAIN_MS;
	if (entry != NULL)
		member_propose(m, entry,
			       fsm_roster_entry(roster_version(fsm_roster(m->fsm)), next, entry));
	free(entry);
	op_wake(&m->op);
}

bool member_roster_ask(struct member *m, const struct members_ask *ask)
{
	const struct roster *now = fsm_roster(m->fsm);
	const struct roster_site *s = roster_named(now, ask->name);
	bool about_vote = s != NULL && !s->distant && ask->kind != MEMBERS_REPLACE;

	if (ask->kind < MEMBERS_RESIZE && !about_vote)
		return false;
	roster_request_start(&m->roster.request, ask, m->site, member_now_ms(m));
	m->roster.propose_ms = 0;
	if (m->state != MEMBER_RUNNING && ask->kind != MEMBERS_RECOVER)
		roster_request_fail(&m->roster.request, -ERR_NO_QUORUM,
				    "this site is not participating in the quorum");
	return true;
}

/* A first roster takes its voters from the log, which may have outdated the file. */
static bool merge(const struct member *m, struct roster *ret)
{
	const struct roster *now = fsm_roster(m->fsm);
	bool wanted = roster_merge(now, m->roster.seed, m->site, ret);

	for (uint32_t i = 0; now == NULL && i < ret->count; i++) {
		struct roster_site *s = &ret->sites[i];
		uint32_t seat = member_seat_named(m, s->name);

		s->voter = seat != 0;
		if (seat != 0 && m->address[seat][0] != '\0')
			memcpy(s->quorum_address, m->address[seat], sizeof(s->quorum_address));
	}
	for (struct roster_site *s = ret->sites; s < ret->sites + ret->count; s++) {
		if (s->id == m->site && s->fenced) { /* it has rejoined */
			s->fenced = s->accepts_loss = false;
			wanted = true;
		}
	}
	return wanted || (now == NULL && ret->count != 0 && fsm_count(m->fsm) >= VG_COUNT_RECORD);
}

static bool has_vote(const struct member *m, const char *name)
{
	uint32_t seat = member_seat_named(m, name);

	return seat != 0 && !m->voteless[seat];
}

/* Whether the voters that remain would have a majority.  If not, the request fails. */
static bool can_spare_vote(struct member *m, const char *name)
{
	struct roster_request *q = &m->roster.request;
	uint32_t seat = member_seat_named(m, name);

	if (!has_vote(m, name) || member_has_majority(m, seat, 0))
		return true;
	roster_request_fail(q, -ERR_NO_QUORUM,
			    "no majority of the other voters is reachable; restore them first");
	return false;
}

/* `quorum add` and `quorum remove` of a site.  Returns true if `next` must be proposed. */
static bool change_vote(struct member *m, struct roster *next)
{
	struct roster_request *q = &m->roster.request;
	struct roster_site *s = roster_edit(next, q->ask.name);
	bool add = q->ask.kind == MEMBERS_ADD, moved;
	uint32_t voters = 0;

	for (uint32_t i = 1; i <= m->count; i++)
		voters += m->name[i][0] != '\0' && !m->follower[i];
	moved = s != NULL && add && strcmp(s->quorum_address, q->ask.address) != 0;
	if (s == NULL)
		roster_request_fail(q, -ERR_NOT_FOUND, "it has been removed");
	else if (moved && has_vote(m, s->name))
		roster_request_fail(q, -ERR_EXISTS, "it is already a member, at %s",
				    s->quorum_address);
	else if (add && !s->voter &&
		 (q->confirmed || member_is_lost(m, member_seat_named(m, s->name))))
		roster_request_fail(q, -ERR_UNREACHABLE,
				    "it is not responding, in maintenance or being drained");
	else if (add && !s->voter && voters >= QUORUM_MEMBERS_MAX)
		roster_request_fail(q, -ERR_FULL, "the quorum already has %u voters", voters);
	if (s == NULL || q->answer.done || (!add && !can_spare_vote(m, s->name)))
		return false;
	if (!roster_request_confirm(q, fsm_roster(m->fsm), next) || s->voter != add || moved) {
		q->changed |= s->voter != add || moved;
		s->voter = add;
		s->leaving = false;
		next->vacant = next->vacant && add; /* or the site might get its vote back */
		if (moved)
			memcpy(s->quorum_address, q->ask.address, sizeof(s->quorum_address));
		return true;
	}
	if (has_vote(m, s->name) == add && member_seats_are_applied(m))
		roster_request_end(q, 0, "%s", "");
	return false;
}

static bool is_half_expired(const struct member *m, const struct roster_request *q)
{
	return member_now_ms(m) + q->ask.timeout_ms / 2 >= q->until_ms;
}

/* Followers have no links to each other, so one that has just got its vote misses the others. */
static bool needs_absent_sites(struct roster r, struct voter_facts facts, uint32_t voters)
{
	for (uint32_t i = 0; i < r.count; i++)
		if (facts.health[i] == VOTER_ABSENT)
			facts.health[i] = VOTER_READY;
	return voters_resize(&r, &facts, voters) == NULL;
}

/* `quorum voters`.  Returns true if `next` must be proposed. */
static bool change_voter_count(struct member *m, struct roster *next)
{
	struct roster_request *q = &m->roster.request;
	struct voter_facts facts;
	const char *obstacle;
	bool differs;

	/* The voters may just have changed at another site. */
	if (fsm_roster(m->fsm) != NULL && !roster_request_confirm(q, fsm_roster(m->fsm), next))
		return true;
	member_voter_facts(m, next, &facts);
	differs = voters_count(next, &facts) != q->ask.voters;
	obstacle = voters_resize(next, &facts, q->ask.voters);
	if (obstacle != NULL) {
		if (is_half_expired(m, q) || !needs_absent_sites(*next, facts, q->ask.voters))
			roster_request_fail(q, -ERR_INVALID, "%s", obstacle);
		return false;
	}
	q->changed |= differs || next->grown;
	if (differs || next->vacant || next->grown) {
		next->vacant = next->grown = false;
		return true;
	}
	if (member_voter_count(m) == q->ask.voters && member_seats_are_applied(m))
		roster_request_end(q, 0, "%s", "");
	return false;
}

static bool change_site(struct member *m, struct roster *next)
{
	struct roster_request *q = &m->roster.request;
	const struct roster_site *s = roster_named(next, q->ask.name);
	uint32_t seat = member_seat_named(m, q->ask.name);
	bool remove = q->ask.kind == MEMBERS_SITE_REMOVE;
	bool resigning = remove && s != NULL && !s->voter && seat != 0 &&
			 (!m->voteless[seat] || !member_seats_are_applied(m));

	if (!remove && q->ask.quorum_address[0] == '\0')
		roster_request_fail(q, -ERR_INVALID, "its quorum address is missing");
	else if (s == NULL && seat != 0 && m->seat_site[seat] == 0 && member_site_at(m, seat) == 0)
		roster_request_fail(q, remove ? -ERR_NOT_FOUND : -ERR_EXISTS,
				    "a witness has that name");
	if (q->answer.done || !roster_request_apply(q, fsm_roster(m->fsm), next, m->fsm, m->site))
		return false;
	return !remove || (can_spare_vote(m, q->ask.name) && !resigning);
}

static void time_out(struct member *m)
{
	struct roster_request *q = &m->roster.request;
	const struct roster_site *s = roster_named(fsm_roster(m->fsm), q->ask.name);

	if (member_leader(m) == 0)
		roster_request_fail(q, -ERR_NO_QUORUM,
				    "no majority of the quorum is reachable; restore it first");
	else if (q->ask.kind == MEMBERS_ADD && s != NULL && s->voter)
		roster_request_end(q, -ERR_TIMEOUT,
				   "%s has not caught up yet, and will get its vote when it has",
				   s->name);
	else
		roster_request_fail(q, -ERR_TIMEOUT, "timed out waiting for the quorum");
}

static bool serve_request(struct member *m, struct roster *next)
{
	const struct members_ask *ask = &m->roster.request.ask;

	if (ask->kind == MEMBERS_RESIZE)
		return change_voter_count(m, next);
	return ask->kind < MEMBERS_SITE_ADD ? change_vote(m, next) : change_site(m, next);
}

void member_roster_run(struct member *m)
{
	struct roster_request *q = &m->roster.request;
	bool asked = q->ask.ticket != 0, propose;
	struct roster *next;
	/* The Raft configuration that states our id can arrive after the roster that contains it. */
	int rc = can_unmute(m) ? member_roster_changed(m) : 0;

	if (rc < 0) {
		member_fail(m, rc, "notifying the engine");
		return;
	}
	if (asked && member_now_ms(m) >= q->until_ms) {
		time_out(m);
		return;
	}
	if ((!asked && m->roster.settled) || m->muted || member_now_ms(m) < m->roster.propose_ms ||
	    member_leader(m) == 0 ||
	    consensus_applied(m->consensus) < consensus_commit(m->consensus))
		return;
	next = malloc(sizeof(*next));
	if (next == NULL)
		return;
	propose = merge(m, next);
	m->roster.settled = !propose;
	if (asked && q->ask.kind == MEMBERS_RECOVER ? member_recover_finish(m, next)
	    : asked				    ? serve_request(m, next)
						    : propose)
		member_roster_propose(m, next);
	else if (!asked)
		m->roster.propose_ms = member_now_ms(m) + PROPOSE_AGAIN_MS;
	free(next);
}
