/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Choices between the peers of a primary.
 *
 * A group has one relocation at a time, so relocation.c deals with one peer while the other stays in
 * sync.  Each choice takes the peer with the highest score, and the first of equals.
 */
#include "engine/base/seeded_bug.h"
#include "engine/shard/plan/plan.h"

typedef uint64_t score_fn(const struct plan_cluster *c, const struct plan_group *g, uint32_t site);

static const struct plan_replica *replica_of(const struct plan_group *g, uint32_t site)
{
	return &g->replicas[vg_site_index(g->view, site)];
}

static bool has_mode(const struct plan_cluster *c, uint32_t site, enum site_mode mode)
{
	const struct plan_site *s = plan_site(c, site);

	return (s != NULL ? s->mode : SITE_MODE_NORMAL) == mode;
}

static bool is_in_sync(const struct plan_group *g, uint32_t site)
{
	return vg_in_isr(g->view, site) && replica_of(g, site)->available;
}

static uint32_t best_peer(const struct plan_cluster *c, const struct plan_group *g, score_fn *score)
{
	const struct vg_peers peers = vg_peers(g->view, g->view->primary);
	uint32_t best = peers.ids[0];

	for (uint32_t i = 1; i < peers.count; i++)
		if (score(c, g, peers.ids[i]) > score(c, g, best))
			best = peers.ids[i];
	return best;
}

static uint64_t urgency(const struct plan_cluster *c, const struct plan_group *g, uint32_t site)
{
	const struct plan_replica *r = replica_of(g, site);

	if (!r->available)
		return has_mode(c, site, SITE_MODE_MAINTENANCE) ? 4 : 5 + r->lost_ms;
	if (site == g->view->config.relocation.from)
		return 3;
	return !vg_in_isr(g->view, site) ? 2 : has_mode(c, site, SITE_MODE_DRAIN);
}

uint32_t plan_subject(const struct plan_cluster *c, const struct plan_group *g)
{
	const struct vg_view *v = g->view;
	const struct vg_relocation *r = &v->config.relocation;

	if (r->kind == VG_RELOCATION_ROLE && vg_is_peer(v, v->primary, r->to))
		return r->to;
	if (r->kind != VG_RELOCATION_NONE && vg_is_peer(v, v->primary, r->from) &&
	    !replica_of(g, r->from)->available && !SEEDED_BUG(c->mutant, PLAN_MUTANT_MOVE_WAITS))
		return r->from; /* PL15 */
	if (r->kind == VG_RELOCATION_NONE && vg_sync_count(v) < v->config.copies)
		return 0; /* the missing copy comes first */
	return best_peer(c, g, urgency);
}

static uint64_t fitness(const struct plan_cluster *c, const struct plan_group *g, uint32_t site)
{
	return 8ull * is_in_sync(g, site) + 4ull * !has_mode(c, site, SITE_MODE_MAINTENANCE) +
	       2ull * has_mode(c, site, SITE_MODE_NORMAL) + replica_of(g, site)->complete;
}

uint32_t plan_successor(const struct plan_cluster *c, const struct plan_group *g)
{
	return best_peer(c, g, fitness);
}

static uint64_t worth(const struct plan_cluster *c, const struct plan_group *g, uint32_t site)
{
	return 16ull * !plan_same_zone(c, site, g->view->primary) + fitness(c, g, site);
}

uint32_t plan_surplus(const struct plan_cluster *c, const struct plan_group *g)
{
	const struct vg_peers peers = vg_peers(g->view, g->view->primary);
	uint32_t stays = best_peer(c, g, worth);

	if (g->view->config.copies != 2 || peers.count < 2 || !is_in_sync(g, stays) ||
	    !replica_of(g, stays)->complete || !replica_of(g, g->view->primary)->complete)
		return 0;
	return peers.ids[peers.ids[0] == stays];
}
