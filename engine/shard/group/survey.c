/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Survey of the other replicas.
 *
 * Without a quorum, only the other sites know whether one of them was promoted.  A primary that
 * restarts therefore asks each of them for the end of its journal before it serves, and gives up
 * after a few seconds of silence so that an outage of the recovery site does not stop production.  `promote`
 * and `group adopt` ask the same question.
 *
 * The answers also expose a primary that was restored from an older copy, because an asynchronous
 * replica receives only committed records.  A replica that connects late is asked for that reason.
 *
 * The replicas also arbitrate between a primary and a running copy of it: the process that they
 * refuse as a duplicate does not start, or stops serving.
 */
#include "engine/shard/group/survey.h"

#include "engine/shard/group/features.h"

#define PATIENCE_NS (3 * SEC_NS)
#define GREETING_NS (5 * SEC_NS)      /* from the first connection that was accepted */
#define ANSWER_NS (10 * SEC_NS)	      /* long enough to repeat a handshake that has lost packets */
#define PATIENCE_MAX_NS (30 * SEC_NS) /* for a site that keeps connecting without an answer */
#define ASK_NS (100 * MS_NS)
#define ASK_LATE_NS SEC_NS
#define QUESTION_BASE (1ull << 63) /* apart from the questions that precede a claim */

bool survey_site_is_arriving(const struct group *g, uint32_t site, struct mono_ns since)
{
	const struct peer_site *s = conductor_peer(g->c, site);
	uint64_t now = clock_now(g->c->env->clock).v;
	struct repl_peer_status link;

	if (s == NULL || g->c->repl == NULL || now >= since.v + PATIENCE_MAX_NS)
		return false;
	for (const struct conductor_peer *p = s->links; p < s->links + s->link_count; p++)
		if (!p->gone && repl_peer_status(g->c->repl, p->link, &link) == 0 &&
		    !link.rejected &&
		    (link.reached.v != 0 ? now < link.reached.v + ANSWER_NS
					 : link.first_accepted.v != 0 &&
						   now < link.first_accepted.v + GREETING_NS))
			return true;
	return false;
}

static bool is_over(const struct group *g)
{
	struct mono_ns began =
		g->features->survey.round != 0 ? g->features->survey.began : g->c->boot;

	return clock_now(g->c->env->clock).v >= began.v + PATIENCE_NS;
}

bool survey_has_answer(const struct group *g, uint32_t site)
{
	return site_set_has(&g->features->survey.answered, site);
}

bool survey_is_complete(const struct group *g)
{
	for (uint32_t i = 0; i < g->c->peer_count; i++)
		if (group_contact(g, g->c->peers[i].site)->up &&
		    !survey_has_answer(g, g->c->peers[i].site))
			return is_over(g);
	return true;
}

static bool decides_alone(const struct group *g)
{
	const struct authority *a = g->c->site.authority;

	return g->view.primary == g->c->o.site &&
	       (authority_status(a)->alone || authority_is_held(a, &g->uuid));
}

static bool lacks_answers(const struct group *g)
{
	for (uint32_t i = 0; i < g->view.site_count; i++)
		if (g->view.site[i].id != g->c->o.site && !survey_has_answer(g, g->view.site[i].id))
			return true;
	return false;
}

/* A long link needs seconds for its handshakes, which is not silence. */
static bool expects_answers(const struct group *g)
{
	for (const struct vg_site *s = g->view.site; s < g->view.site + g->view.site_count; s++)
		if (!survey_has_answer(g, s->id) && survey_site_is_arriving(g, s->id, g->c->boot))
			return true;
	return false;
}

/* This site's file may be from an image, taken before the group returned to the quorum and moved. */
static bool may_have_moved(const struct group *g)
{
	const struct authority_status *quorum = authority_status(g->c->site.authority);

	return !quorum->alone && !quorum->told && g->c->peer_count >= g->view.site_count;
}

static bool may_be_ahead(const struct group *g, uint32_t site, uint64_t epoch)
{
	return vg_site_index(&g->view, site) >= 0 ||
	       (may_have_moved(g) && epoch > group_local_status(g).epoch.number);
}

static uint32_t site_ahead(const struct group *g)
{
	const struct survey *s = &g->features->survey;

	if (s->ahead_site == 0 || !decides_alone(g) || s->ahead_epoch < g->view.last_forced_epoch ||
	    !may_be_ahead(g, s->ahead_site, s->ahead_epoch))
		return 0;
	return s->ahead_site;
}

/* Under a quorum, a store that is known to be stale has a report and a remedy of its own. */
uint32_t survey_site_ahead(const struct group *g)
{
	uint32_t site;

	if (decides_alone(g))
		return site_ahead(g);
	site = peer_journals_later_site(g);
	return site != 0 && tenure_missing_bytes(g) == 0 ? site : 0;
}

static bool is_refused(const struct conductor *c, bool or_contested)
{
	struct repl_peer_status ps;

	FOR_EACH_LINK(p, c)
		if (!p->up && c->repl != NULL && repl_peer_status(c->repl, p->link, &ps) == 0 &&
		    (ps.calls_us_duplicate || (or_contested && ps.contests_us)))
			return true;
	return false;
}

bool survey_found_original(const struct group *g)
{
	return is_refused(g->c, false) && decides_alone(g);
}

bool survey_delays_start(const struct group *g)
{
	const struct conductor *c = g->c;

	if (g->view.primary_incarnation == c->incarnation || !decides_alone(g))
		return false;
	if (site_ahead(g) != 0 || is_refused(c, true) || expects_answers(g))
		return true;
	return clock_now(c->env->clock).v < c->boot.v + PATIENCE_NS &&
	       (lacks_answers(g) || may_have_moved(g) ||
		g->features->survey.newest.epoch > g->view.epoch); /* a view is on its way */
}

void survey_start(struct group *g)
{
	g->features->survey = (struct survey){.round = g->features->survey.round + 1,
					      .began = clock_now(g->c->env->clock),
					      .ahead_site = g->features->survey.ahead_site,
					      .ahead_epoch = g->features->survey.ahead_epoch};
	survey_progress(g);
}

void survey_repeat(struct group *g, uint32_t sites)
{
	struct survey *s = &g->features->survey;

	s->began = clock_now(g->c->env->clock);
	s->repeat = vg_sites(&g->view, sites);
	survey_progress(g);
}

/* Without a route, every store of the site is asked; the answer then shows which one has the group. */
static void ask(struct group *g, const struct peer_site *site)
{
	struct link_tail question = {.group = g->uuid,
				     .question = QUESTION_BASE + g->features->survey.round};
	const struct link_msg m = {.kind = LINK_TAIL_ASK, .tail = &question};
	const struct conductor_peer *routed = group_peer(g, site->site);

	for (const struct conductor_peer *p = site->links; p < site->links + site->link_count; p++)
		if (p->up && (p == routed || !routed->up))
			(void)!repl_link_send(g->c->repl, p->link, &m);
}

void survey_progress(struct group *g)
{
	struct conductor *c = g->c;
	struct survey *s = &g->features->survey;
	uint64_t now = clock_now(c->env->clock).v;
	bool urgent = !is_over(g) && (s->round != 0 || survey_delays_start(g));
	uint64_t next = now + (urgent ? ASK_NS : ASK_LATE_NS);

	if (c->repl != NULL && decides_alone(g))
		repl_probe_peers(c->repl);
	s->ahead_site = site_ahead(g);
	if (!urgent && s->ahead_site == 0 && !(lacks_answers(g) && decides_alone(g)))
		return;
	if (g->eff.next.v > next)
		g->eff.next.v = next;
	if (now < s->ask_at.v)
		return;
	s->ask_at.v = next;
	for (const struct peer_site *p = c->peers; p < c->peers + c->peer_count; p++)
		if (!survey_has_answer(g, p->site) || p->site == s->ahead_site ||
		    site_set_has(&s->repeat, p->site))
			ask(g, p);
	s->repeat = (struct site_set){0};
}

bool survey_has_history(const struct group *g, const struct epoch *epoch, struct lsn until)
{
	const struct replica *r = replica_find(g->c->store, &g->uuid);
	struct epoch_entry mine[EPOCHS_MAX];
	uint32_t n = r != NULL ? replica_epochs(r, mine, EPOCHS_MAX) : 0;
	struct replica_status st;

	if (n == 0)
		return false;
	replica_status(r, &st);
	for (uint32_t i = 0; i < n; i++)
		if (mine[i].epoch.number == epoch->number)
			return mine[i].epoch.incarnation == epoch->incarnation &&
			       until.v <= (i + 1 < n ? mine[i + 1].first.v : st.tail.v);
	return epoch->number < mine[0].epoch.number; /* too old to tell */
}

static void compare_histories(struct group *g, uint32_t site, const struct link_tail *t)
{
	const struct epoch_entry *last = t->epoch_count > 0 ? &t->epochs[t->epoch_count - 1] : NULL;
	struct survey *s = &g->features->survey;

	if (s->ahead_site == site)
		s->ahead_site = 0;
	if (last == NULL || last->epoch.number < g->view.last_forced_epoch ||
	    !may_be_ahead(g, site, last->epoch.number) || damage_in_journal(g) ||
	    survey_has_history(g, &last->epoch, t->commit))
		return;
	s->ahead_site = site;
	s->ahead_epoch = last->epoch.number;
}

void survey_told(struct group *g, const struct link_msg *m)
{
	const struct link_tail *t = m->tail;
	uint32_t site = m->site;
	uint64_t epoch = t->epoch_count > 0 ? t->epochs[t->epoch_count - 1].epoch.number : 0;
	const struct copy_rank rank = {epoch, t->tail.v, .site = site};
	struct survey *s = &g->features->survey;

	if (t->question != QUESTION_BASE + s->round)
		return;
	if (s->answered.count == SITE_SET_CAPACITY)
		site_set_keep_view(&s->answered, &g->view);
	site_set_add(&s->answered, site);
	rivals_told(g, site, m->group_count == 1 ? &m->groups[0] : &(struct link_group){0});
	compare_histories(g, site, t);
	if (copy_compare(rank, s->newest) > COPY_SAME)
		s->newest = rank;
	op_wake(&g->op);
}

struct copy_rank survey_newest(const struct group *g)
{
	return g->features->survey.newest;
}
