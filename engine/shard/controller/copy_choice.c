/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Choosing the copy to promote.
 *
 * While a site can neither follow a group's primary nor take over, it keeps searching the cluster
 * for copies, so that `status` and `explain` can name the best one without waiting.  Synchronous,
 * asynchronous, distant and former replicas all take part, and quorum/rules/copy_rank.h orders them.
 */
#include "engine/shard/controller/copy_search.h"
#include "engine/shard/controller/group_recovery.h"

struct copy_rank copy_choice_own(struct conductor *c, const struct uuid *group)
{
	const struct recovery_copy own = group_recovery_copy(c, group);

	return recovery_rank(c->o.site, &own);
}

static struct copy_rank rank_of(const struct copy_report *r)
{
	return recovery_rank(r->site, &r->recovery);
}

const struct copy_report *copy_choice_best(const struct copy_reports *reports)
{
	const struct copy_report *best = NULL;

	for (const struct copy_report *r = reports->of; r < reports->of + reports->count; r++)
		if (r->epoch != 0 &&
		    (best == NULL || copy_compare(rank_of(r), rank_of(best)) > COPY_SAME))
			best = r;
	return best;
}

const struct copy_report *copy_choice_better(const struct group *g,
					     const struct copy_reports *reports)
{
	const struct copy_report *best = copy_choice_best(reports);
	const struct copy_rank own = copy_choice_own(g->c, &g->uuid);
	enum copy_order order;

	if (best == NULL || best->recovery.tail == RECOVERY_TAIL_OPEN)
		return NULL; /* a primary needs no promotion */
	order = copy_compare(rank_of(best), own);
	if (order == COPY_PREFERRED && rank_of(best).eligible && !own.eligible)
		return best;
	return order == COPY_AHEAD ? best : NULL;
}

/* A member that cannot claim may have been dropped without knowing it. */
static bool member_is_stuck(const struct group *g)
{
	return vg_sync_count(&g->view) > 1 &&
	       (!authority_may_decide(g->c->site.authority, &g->uuid) || g->eff.waits_memory ||
		g->eff.isolated);
}

static bool needs_promotion(struct group *g)
{
	const struct conductor *c = g->c;
	const struct conductor_peer *primary = group_peer(g, g->view.primary);

	if (!g->known.view_seen || g->known.dropped || g->open_epoch != 0 || c->repl == NULL)
		return false;
	if (group_is_forgotten(g) || tenure_missing_bytes(g) != 0 || survey_site_ahead(g) != 0 ||
	    damage_in_journal(g))
		return true;
	if (vg_in_isr(&g->view, c->o.site) && vg_is_replaced(&g->view, c->o.site, &c->store_uuid))
		return true;
	if (vg_in_isr(&g->view, c->o.site) && !member_is_stuck(g))
		return false;
	return primary == NULL || !primary->up || primary->gone || g->primary.heard_epoch == 0;
}

/* The search may have ended seconds ago, and a site that has gone since cannot be promoted. */
static void keep_reachable(const struct conductor *c, const struct copy_reports *reports,
			   struct copy_reports *ret)
{
	ret->asked = reports->asked;
	ret->count = 0;
	for (const struct copy_report *r = reports->of; r < reports->of + reports->count; r++) {
		FOR_EACH_LINK(p, c) {
			if (p->site == r->site && p->up && !p->gone) {
				ret->of[ret->count++] = *r;
				break;
			}
		}
	}
}

uint32_t copy_choice_site(struct group *g)
{
	const struct copy_reports *reports =
		needs_promotion(g) ? copy_search(g->c, &g->uuid, g->name, g->c->boot) : NULL;
	const struct copy_report *better;
	struct copy_reports reachable;

	if (reports == NULL)
		return 0;
	keep_reachable(g->c, reports, &reachable);
	better = copy_choice_better(g, &reachable);
	return better != NULL ? better->site : 0;
}
