/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `quorum recover`: forming a quorum from the members that are left (rule R19).
 *
 * The member calls every site and witness that it knows, and asks for its state (member_summary.c).
 * A newer state replaces the list of those to call, so the survey ends with the same state and the
 * same members wherever it began.  Each of them must either answer without having a leader, or be
 * declared fenced.  A site that nobody names can still call us, and then the command is refused.
 *
 * From the first call on, our own answers say that we are recovering, so two concurrent recoveries
 * cannot both succeed.  We then found the next generation from the newest state, with those that
 * answered (member_generation.c), and the request ends when they have all joined.  In a quorum
 * that was recovered before, the command only records further fenced sites and the consent to a loss.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/quorum/member/member_summary.h"
#include "engine/quorum/rules/recovery.h"

#define ATTEMPTS 8U /* a member accepts unknown callers only after some seconds without a leader */
#define RETRY_MS 500U
#define LISTEN_TICKS 6U /* without a leader; by then every running member has tried to call */
#define SKIPPED_IDS 64U /* which the absent members may have given to sites that we do not know */

struct contact {
	char name[QUORUM_NAME_BYTES], address[QLINK_ADDRESS_BYTES];
	bool called, answered;
	struct quorum_hello hello;
};

struct member_survey {
	struct member_summary *newest;
	struct roster known;  /* the newest that any member has; version 0: none */
	struct roster roster; /* the next one */
	struct contact contacts[QUORUM_PEERS_MAX], earlier[QUORUM_PEERS_MAX];
	uint32_t count, earlier_count, next, retries;
	uint64_t ticket, call_ms, generation; /* the highest one seen */
	bool calling;
};

static bool is_asked(const struct member *m)
{
	return m->roster.request.ask.ticket != 0 && m->roster.request.ask.kind == MEMBERS_RECOVER;
}

void member_survey_end(struct member *m)
{
	if (m->survey != NULL)
		member_summary_free(&m->survey->newest);
	free(m->survey);
	m->survey = NULL;
}

void member_note_standing(struct member *m)
{
	m->standing = (struct quorum_standing){
		.roster_version =
			max_u64(roster_version(fsm_roster(m->fsm)),
				m->roster.seed != NULL ? m->roster.seed->saved.version : 0),
		.generation = (uint16_t)m->meta.generation,
		.has_leader = m->state == MEMBER_RUNNING && member_leader(m) != 0,
		.recovering = is_asked(m) || m->founding != NULL,
	};
}

static bool is_fenced(const struct members_ask *ask, const char *name)
{
	for (uint32_t i = 0; i < ask->fenced_count; i++)
		if (strcmp(ask->fenced[i], name) == 0)
			return true;
	return false;
}

/* --- the survey --- */

static void add_contact(struct member_survey *s, const char *name, const char *address)
{
	struct contact *c = &s->contacts[s->count];

	if (s->count == QUORUM_PEERS_MAX - QUORUM_MEMBERS_MAX)
		return;
	*c = (struct contact){0};
	snprintf(c->name, sizeof(c->name), "%s", name);
	snprintf(c->address, sizeof(c->address), "%s", address);
	for (const struct contact *was = s->earlier; was < s->earlier + s->earlier_count; was++)
		if (strcmp(was->name, name) == 0 &&
		    (was->answered || strcmp(was->address, address) == 0))
			*c = *was;
	s->count++;
}

static const struct member_seat *seat_named(const struct member_summary *summary, const char *name)
{
	for (uint32_t i = 1; i <= QUORUM_PEERS_MAX; i++)
		if (strcmp(summary->seats[i].name, name) == 0)
			return &summary->seats[i];
	return NULL;
}

/* The members are those of the file until some member has a log, which need not state addresses. */
static void complete_seats(const struct member *m, struct member_summary *summary)
{
	for (uint32_t i = 1; i <= QUORUM_PEERS_MAX; i++) {
		struct member_seat *seat = &summary->seats[i];

		if (summary->index == 0)
			memcpy(seat->name, m->name[i], sizeof(seat->name));
		if (seat->name[0] != '\0' && seat->address[0] == '\0')
			memcpy(seat->address, m->address[member_seat_named(m, seat->name)],
			       sizeof(seat->address));
	}
}

static void list_contacts(const struct member *m, struct member_survey *s)
{
	const struct member_seat *seats = s->newest->seats;
	struct roster *r = &s->roster;

	memcpy(s->earlier, s->contacts, sizeof(s->earlier));
	s->earlier_count = s->count;
	s->count = s->next = 0;
	(void)roster_merge(s->known.version != 0 ? &s->known : NULL, m->roster.seed, m->site, r);
	s->generation = max_u64(s->generation, r->version >> ROSTER_GENERATION_SHIFT);
	for (struct roster_site *site = r->sites; site < r->sites + r->count; site++) {
		const struct member_seat *seat = seat_named(s->newest, site->name);
		bool known = seat != NULL && seat->address[0] != '\0' &&
			     (s->newest->index != 0 || site->id < ROSTER_FIRST_ID);

		if (r->version == 1) /* as in any first roster, the log outdates the file */
			site->voter = seat != NULL;
		if (known && (r->version == 1 || site->quorum_address[0] == '\0'))
			memcpy(site->quorum_address, seat->address, sizeof(site->quorum_address));
		if (!site->distant)
			add_contact(s, site->name,
				    known ? seat->address
					  : member_moved_address(m->roster.seed, site->name,
								 site->quorum_address));
	}
	for (uint32_t i = 1; i <= QUORUM_PEERS_MAX; i++)
		if (seats[i].name[0] != '\0' && roster_named(r, seats[i].name) == NULL &&
		    roster_removed_named(r, seats[i].name) == NULL)
			add_contact(s, seats[i].name, seats[i].address);
}

/* A site that has lost its log can still have the newest roster, so the two are chosen separately. */
static int take_summary(struct member *m, struct member_survey *s, const struct uuid *cluster,
			const uint8_t *payload, uint32_t bytes)
{
	struct member_summary *summary;
	const struct roster *roster;
	int rc = member_summary_decode(m, cluster, payload, bytes, &summary);
	bool newer;

	if (rc < 0)
		return rc;
	roster = fsm_roster(summary->state);
	newer = s->newest == NULL || member_summary_is_newer(summary, s->newest);
	if (roster != NULL && roster->version + newer > s->known.version)
		s->known = *roster;
	if (newer) {
		complete_seats(m, summary);
		member_summary_free(&s->newest);
		s->newest = summary;
	} else {
		member_summary_free(&summary);
	}
	list_contacts(m, s);
	return 0;
}

static int begin_survey(struct member *m)
{
	uint8_t *own = NULL;
	int rc = member_summary_encode(&m->op, &own);

	m->survey = rc >= 0 ? calloc(1, sizeof(*m->survey)) : NULL;
	if (m->survey != NULL) {
		m->survey->ticket = m->roster.request.ask.ticket;
		m->survey->generation = m->meta.generation;
		m->roster.calling = 0;
		rc = take_summary(m, m->survey, &m->meta.cluster, own, (uint32_t)rc);
	}
	free(own);
	if (rc < 0)
		member_survey_end(m);
	return m->survey != NULL ? 0 : -ERR_AGAIN;
}

/* Ends the request if this answer rules out a recovery. */
static void check_answer(struct member *m, const struct contact *c)
{
	const struct quorum_standing *other = &c->hello.standing;
	struct roster_request *q = &m->roster.request;

	if (is_fenced(&q->ask, c->name))
		roster_request_fail(q, -ERR_IN_USE, "%s is running; stop it, or omit '--fenced %s'",
				    c->name, c->name);
	else if (SEEDED_BUG(m->mutant, MEMBER_MUTANT_RECOVER_TWICE))
		return;
	else if (other->has_leader && !q->ask.force)
		roster_request_fail(
			q, -ERR_IN_USE,
			"%s is part of a working quorum; see 'twinshore quorum status' there, or replace it with --force",
			c->name);
	else if (other->recovering)
		roster_request_fail(q, -ERR_BUSY, "%s is recovering it too", c->name);
}

static void take_answer(struct member *m, struct member_survey *s)
{
	const struct qlinks_answer *a = qlinks_answer(m->links);
	struct contact *c = &s->contacts[s->next];
	int rc;

	s->calling = false;
	c->hello = a->hello;
	if (a->rc == -ERR_VERSION) {
		roster_request_fail(&m->roster.request, a->rc,
				    "%s runs an unsupported release; upgrade it first", c->name);
		return;
	}
	if (a->rc == 0 && a->summary == NULL)
		return; /* it answers a call that the leader has made since, so ours is repeated */
	c->answered = a->rc == 0 && strcmp(a->hello.name, c->name) == 0;
	if (!c->answered && a->why[0] != '\0' && ++s->retries < ATTEMPTS) {
		s->call_ms = member_now_ms(m) + RETRY_MS;
		return;
	}
	c->called = true;
	if (!c->answered)
		return;
	s->generation = max_u64(s->generation, c->hello.standing.generation);
	check_answer(m, c);
	if (!is_asked(m) || SEEDED_BUG(m->mutant, RECOVERY_MUTANT_OWN_STATE))
		return;
	rc = take_summary(m, s, &a->summary->cluster, a->summary->payload, a->summary->bytes);
	if (rc < 0)
		roster_request_fail(&m->roster.request, rc, "cannot read the state of %s: %s",
				    a->hello.name, err_text(rc));
}

/* Returns true when every contact has been called. */
static bool call_contacts(struct member *m, struct member_survey *s)
{
	struct quorum_invite who = {.index = QUORUM_INVITE_SUMMARY};

	memcpy(who.from, m->file[m->file_self - 1].name, sizeof(who.from));
	if (qlinks_answer(m->links)->busy)
		return false;
	if (s->calling)
		take_answer(m, s);
	for (; s->next < s->count; s->next++) {
		struct contact *c = &s->contacts[s->next];

		if (strcmp(c->name, who.from) == 0) {
			c->hello = (struct quorum_hello){.disk = m->meta.disk};
			c->called = c->answered = true;
		}
		if (!c->called)
			break;
	}
	if (is_asked(m) && s->next < s->count && member_now_ms(m) >= s->call_ms)
		s->calling = qlinks_call(m->links, s->contacts[s->next].name,
					 s->contacts[s->next].address, &who);
	return is_asked(m) && s->next == s->count;
}

/* Whether the newest state includes this site, and no site that we cannot call has a later one. */
static bool may_found_here(struct member *m, const struct member_survey *s)
{
	const struct roster_site *self = roster_named(&s->roster, m->file[m->file_self - 1].name);
	const struct qlinks_stranger *stranger = qlinks_stranger(m->links);
	struct roster_request *q = &m->roster.request;

	if (self == NULL || self->id != m->site)
		roster_request_fail(q, -ERR_STALE,
				    "this site is not part of the cluster according to the newest "
				    "state; name another site with --on");
	else if (stranger != NULL && stranger->roster_version > s->known.version &&
		 !SEEDED_BUG(m->mutant, RECOVERY_MUTANT_OWN_STATE))
		roster_request_fail(q, -ERR_STALE, "%s has a later state; run this command there",
				    stranger->name);
	return is_asked(m) && (m->standing.has_leader || m->leaderless_ticks >= LISTEN_TICKS);
}

static bool absent_are_fenced(struct member *m, const struct member_survey *s)
{
	struct roster_request *q = &m->roster.request;
	char options[140] = "";
	uint32_t missing = 0;

	for (const struct contact *c = s->contacts; c < s->contacts + s->count; c++) {
		size_t used = strlen(options);

		if (c->answered || is_fenced(&q->ask, c->name))
			continue;
		missing++;
		if (used + sizeof(" --fenced ") + strlen(c->name) <= sizeof(options))
			snprintf(options + used, sizeof(options) - used, " --fenced %.32s",
				 c->name);
	}
	if (missing != 0)
		roster_request_fail(
			q, -ERR_REFUSED,
			"no answer from %u of the members; start them, or fence them and add:%s",
			missing, options);
	return missing == 0;
}

/* --- the new quorum --- */

static void choose_voters(const struct member *m, struct roster *r, uint32_t witnesses)
{
	struct voter_facts facts = {.witnesses = witnesses};
	bool large = voters_count(r, &facts) > VOTERS_MIN;
	struct roster_site *s;

	for (uint32_t i = 0; i < r->count; i++) {
		s = &r->sites[i];
		facts.health[i] = s->fenced || s->distant ? VOTER_LOST : VOTER_READY;
		s->voter = s->id == m->site || (s->voter && s->async && !s->fenced);
	}
	while (voters_count(r, &facts) < VOTERS_MIN &&
	       (s = voters_successor(r, &facts, "", VOTER_READY)) != NULL)
		s->voter = true;
	if (large)
		(void)voters_resize(r, &facts, VOTERS_LARGE);
	r->vacant = true;
	r->vacant_zone[0] = '\0';
}

static void found(struct member *m, struct member_survey *s)
{
	struct consensus_server servers[QUORUM_PEERS_MAX];
	struct roster_request *q = &m->roster.request;
	struct roster *r = &s->roster;
	uint32_t count = 0, witnesses = 0;
	int rc;

	for (const struct contact *c = s->contacts; c < s->contacts + s->count; c++) {
		struct roster_site *site = roster_edit(r, c->name);
		char address[QLINK_ADDRESS_BYTES + 1];
		bool listed = strcmp(member_file_address(m, c->name), c->address) == 0;

		if (site != NULL) {
			site->fenced = !c->answered;
			site->accepts_loss = c->answered && q->ask.accept_loss;
		}
		if (!c->answered ||
		    (site == NULL && (c->hello.features & QUORUM_FEATURE_SITE) != 0))
			continue;
		witnesses += site == NULL;
		/* A low seat would be taken for the site of that id. */
		servers[count] =
			(struct consensus_server){.id = QUORUM_MEMBERS_MAX + 1 + count,
						  .joining = site == NULL || site->id != m->site};
		snprintf(address, sizeof(address), "%s%s", listed ? "?" : "", c->address);
		member_seat_format(&servers[count++], c->name, &c->hello.disk, address,
				   site != NULL ? site->id : 0);
	}
	choose_voters(m, r, witnesses);
	/* If sites recover in turn, the roster of the later one should prevail. */
	r->version = ((s->generation + 1) << ROSTER_GENERATION_SHIFT) +
		     clock_wall(m->env->clock).v / SEC_NS / 2 % (UINT32_MAX / 2);
	if (r->next_id + SKIPPED_IDS + CLUSTER_SITES_MAX < ROSTER_LAST_ID)
		r->next_id += SKIPPED_IDS;
	log_warn(m->env->log, "quorum", "recovering the quorum with %u of its %u members", count,
		 s->count);
	q->changed = true;
	rc = s->generation < QUORUM_GENERATION_MAX
		     ? member_found(m, s->newest->state, r, servers, count)
		     : -ERR_FULL;
	if (rc < 0)
		roster_request_fail(q, rc, "%s", err_text(rc));
}

static bool needs_survey(const struct member *m)
{
	if (!is_asked(m) || m->roster.request.changed ||
	    (m->state != MEMBER_FORMING && m->state != MEMBER_RUNNING))
		return false;
	return m->roster.request.ask.force ||
	       (m->identity.searching && (m->state == MEMBER_FORMING || member_leader(m) == 0));
}

void member_recover_run(struct member *m)
{
	struct roster_request *q = &m->roster.request;

	if (is_asked(m) && member_now_ms(m) >= q->until_ms)
		roster_request_fail(q, -ERR_TIMEOUT, "timed out waiting for the other members");
	if (m->survey != NULL && (!needs_survey(m) || m->survey->ticket != q->ask.ticket))
		member_survey_end(m);
	if (!needs_survey(m))
		return;
	member_note_standing(m);
	if (m->survey == NULL && begin_survey(m) < 0)
		return;
	if (call_contacts(m, m->survey) && may_found_here(m, m->survey) &&
	    absent_are_fenced(m, m->survey) && list_empty(&m->all_jobs))
		found(m, m->survey);
}

static bool all_have_joined(const struct member *m)
{
	for (uint32_t i = 1; i <= m->count; i++)
		if (m->name[i][0] != '\0' && i != m->self &&
		    (!qlinks_peer(m->links, i)->open || (m->voteless[i] && !m->follower[i])))
			return false;
	return member_seats_are_applied(m);
}

bool member_recover_finish(struct member *m, struct roster *next)
{
	struct roster_request *q = &m->roster.request;

	if (needs_survey(m))
		return false;
	for (struct roster_site *s = next->sites; s < next->sites + next->count; s++) {
		s->fenced |= !q->changed && is_fenced(&q->ask, s->name);
		s->accepts_loss |= !q->changed && q->ask.accept_loss && !s->fenced;
	}
	if (m->meta.generation == 0) {
		/* A leader that has just lost its majority is still known for a moment. */
		if (member_now_ms(m) + q->ask.timeout_ms >= q->until_ms + 6ULL * m->election_ms)
			roster_request_fail(
				q, -ERR_IN_USE,
				"it is working, with the leader %s; to replace it anyway, add --force",
				m->name[member_leader(m)]);
		return false;
	}
	if (q->changed && !all_have_joined(m))
		return false;
	if (!roster_request_confirm(q, fsm_roster(m->fsm), next))
		return true;
	q->changed = true;
	roster_request_end(q, 0, "%s", "");
	return false;
}
