/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Survey of the other replicas.
 *
 * Without a quorum, only the other sites know whether one of them was promoted.  A primary that
 * restarts therefore asks each of them for the end of its journal before it serves, and gives up
 * after a few seconds so that an outage of the recovery site does not stop production.  `promote`
 * and `group adopt` ask the same question.
 */
#include "engine/volume/survey.h"

#include "engine/volume/group.h"

#define PATIENCE_NS (3 * SEC_NS)
#define ASK_NS (100 * MS_NS)
#define QUESTION_BASE (1ull << 63) /* apart from the questions that precede a claim */

static bool is_over(const struct group *g)
{
	struct mono_ns began = g->survey.round != 0 ? g->survey.began : g->c->boot;

	return clock_now(g->c->env->clock).v >= began.v + PATIENCE_NS;
}

bool survey_has_answer(const struct group *g, uint32_t site)
{
	return (g->survey.answered >> site & 1u) != 0;
}

bool survey_is_complete(const struct group *g)
{
	for (uint32_t i = 0; i < g->c->peer_count; i++)
		if (g->c->peers[i].up && !survey_has_answer(g, g->c->peers[i].site))
			return is_over(g);
	return true;
}

bool survey_delays_start(const struct group *g)
{
	const struct conductor *c = g->c;
	const struct vg_view *v = &g->view;

	if (v->primary != c->o.site || v->primary_incarnation == c->incarnation ||
	    clock_now(c->env->clock).v >= c->boot.v + PATIENCE_NS)
		return false;
	if (!authority_status(c->authority)->alone && !authority_is_held(c->authority, &g->uuid))
		return false;
	for (uint32_t i = 0; i < v->site_count; i++)
		if (v->site[i].id != c->o.site && !survey_has_answer(g, v->site[i].id))
			return true;
	return g->survey.epoch > v->epoch; /* the newer view is on its way */
}

void survey_start(struct group *g)
{
	g->survey =
		(struct survey){.round = g->survey.round + 1, .began = clock_now(g->c->env->clock)};
	survey_progress(g);
}

void survey_progress(struct group *g)
{
	struct conductor *c = g->c;
	struct survey *s = &g->survey;
	uint64_t now = clock_now(c->env->clock).v;

	if (s->round == 0 ? !survey_delays_start(g) : is_over(g))
		return;
	if (g->eff.next.v > now + ASK_NS)
		g->eff.next.v = now + ASK_NS;
	if (now < s->ask_at.v)
		return;
	s->ask_at.v = now + ASK_NS;
	for (uint32_t i = 0; i < c->peer_count; i++) {
		struct link_tail question = {.group = g->uuid,
					     .question = QUESTION_BASE + s->round};
		struct link_msg m = {.kind = LINK_TAIL_ASK, .tail = &question};

		if (c->peers[i].up && !survey_has_answer(g, c->peers[i].site))
			(void)!repl_link_send(c->repl, c->peers[i].site, &m);
	}
}

void survey_told(struct group *g, uint32_t site, const struct link_tail *t)
{
	uint64_t epoch = t->epoch_count > 0 ? t->epochs[t->epoch_count - 1].epoch.number : 0;
	struct survey *s = &g->survey;

	if (t->question != QUESTION_BASE + s->round)
		return;
	s->answered |= 1u << site;
	if (epoch > s->epoch || (epoch == s->epoch && t->tail.v > s->tail.v)) {
		s->site = site;
		s->epoch = epoch;
		s->tail = t->tail;
	}
	op_wake(&g->op);
}
