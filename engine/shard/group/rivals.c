/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Excluding other promotions of a demoted group (rule R14).
 *
 * A drained replica that bypasses the quorum can promote itself without asking anybody.  A site that
 * ends a demotion therefore takes that right away first, so that it does not matter whether the news
 * of its own promotion arrives.
 *
 * A site that may change the view recalls the replica's drained mark, and waits until the replica
 * has that view on disk.  A site that bypasses the quorum itself cannot change the view.  It announces
 * its intent in every answer to a survey, and only then asks its rivals, so that of two such sites at
 * least one sees the other.  The intent needs no disk: it ends with the command, or becomes a view.
 *
 * The decisions are in engine/quorum/rules/promotion.c.  This file gathers their facts and repeats the questions.
 */
#include "engine/shard/group/rivals.h"

#include "engine/shard/group/features.h"

#define INTENT_NS SEC_NS	/* after the last step of the command */
#define RESTORE_NS (5 * SEC_NS) /* until the primary undoes a recall that led to no promotion */

static uint64_t now_of(const struct group *g)
{
	return clock_now(g->c->env->clock).v;
}

static bool has_stored_view(const struct group *g, uint32_t index)
{
	const struct vg_site *site = &g->view.site[index];
	const struct rival_answer *answer = &g->features->rivals.answers[index];

	return survey_has_answer(g, site->id) && survey_newest(g).epoch <= g->view.epoch &&
	       answer->site == site->id && answer->epoch == g->view.epoch &&
	       answer->cfg >= g->view.cfg;
}

struct promotion_facts rivals_facts(const struct group *g, uint32_t excluded)
{
	const struct conductor *c = g->c;
	struct promotion_facts f = {.view = &g->view,
				    .self = c->o.site,
				    .whole = g->claim.whole,
				    .lacks_writes = tenure_missing_bytes(g) != 0,
				    .intact =
					    !vg_is_replaced(&g->view, c->o.site, &c->store_uuid) &&
					    group_replica(g) != NULL && !damage_in_journal(g),
				    .fenced = excluded,
				    .mutant = c->o.mutant};

	for (uint32_t i = 0; i < g->view.site_count; i++) {
		uint32_t id = g->view.site[i].id, site = 1u << i;
		const struct conductor_peer *peer = group_peer(g, id);

		f.bypassing |= handover_bypasses_quorum(g, id) ? site : 0;
		f.connected |= peer != NULL && peer->up ? site : 0;
		f.informed |= has_stored_view(g, i) ? site : 0;
		if (survey_has_answer(g, id) && g->features->rivals.answers[i].is_promoting)
			f.promoting |= site;
	}
	return f;
}

static void announce(struct group *g)
{
	struct rivals *state = &g->features->rivals;

	/* An answer counts only if its question was asked in this view, and the intent has lasted since. */
	if (now_of(g) >= state->intent_until.v || state->asked_cfg != g->view.cfg)
		survey_start(g);
	state->asked_cfg = g->view.cfg;
	state->intent_until.v = now_of(g) + INTENT_NS;
}

void rivals_withdraw(struct group *g)
{
	g->features->rivals.intent_until.v = 0;
}

uint32_t rivals_exclude(struct group *g, uint32_t excluded)
{
	struct promotion_facts f;
	struct vg_view v = g->view;
	uint32_t rivals;

	announce(g);
	f = rivals_facts(g, excluded);
	rivals = promotion_rivals(&f);
	if (rivals == 0 || (rivals & ~f.connected) != 0)
		return rivals;
	v.cfg++;
	v.flags = promotion_recall(&f);
	if (v.flags != g->view.flags)
		handover_propose(g, &v);
	survey_repeat(g, rivals);
	return rivals;
}

bool rivals_may_mark(struct group *g)
{
	struct rivals *state = &g->features->rivals;

	if ((g->view.flags & VG_FLAGS_RECALLED) == 0)
		return true;
	if (state->recall_cfg != g->view.cfg) {
		state->recall_cfg = g->view.cfg;
		state->restore_at.v = now_of(g) + RESTORE_NS;
	}
	return now_of(g) >= state->restore_at.v && now_of(g) >= state->intent_until.v;
}

void rivals_answer(const struct group *g, struct link_group *answer)
{
	const struct authority *a = g->c->site.authority;
	const struct vg_view *stored =
		authority_has_own(a) ? authority_own_view(a, &g->uuid) : &g->view;
	bool proposed = g->view.primary != g->c->o.site && g->view.cfg != 0 &&
			g->features->handover.proposed_cfg == g->view.cfg;

	if (stored != NULL) {
		answer->epoch = stored->epoch;
		answer->cfg = stored->cfg;
	}
	answer->role = proposed || now_of(g) < g->features->rivals.intent_until.v;
}

void rivals_told(struct group *g, uint32_t site, const struct link_group *answer)
{
	int index = vg_site_index(&g->view, site);

	if (index >= 0)
		g->features->rivals.answers[index] =
			(struct rival_answer){.site = site,
					      .epoch = answer->epoch,
					      .cfg = answer->cfg,
					      .is_promoting = answer->role != 0};
}
