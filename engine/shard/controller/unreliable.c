/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sites that are connected but cannot be relied on for a copy (PL3).
 *
 * A sick site is kept out of the in-sync set, and a flapping one keeps falling out of it, but neither is ever
 * unreachable for long.  While such a copy is out of the set, it counts as lost, and for a flapping site the time
 * runs from its first outage.  These sites get no rebuilt or moved copies, and new groups only as a last choice.
 */
#include "engine/shard/controller/unreliable.h"

#include "engine/base/seeded_bug.h"
#include "engine/shard/state/sickness.h"

#define SICK_NS SEC_NS
#define AVOID_NS (60 * SEC_NS) /* a link that carries no group shows no sickness */

static bool was_sick(const struct conductor *c, const struct conductor_peer *p, uint64_t within_ns)
{
	return p->sick_at.v != 0 && clock_now(c->env->clock).v <= p->sick_at.v + within_ns &&
	       !SEEDED_BUG(c->o.mutant, HEALTH_MUTANT_KEEP_SICK);
}

static uint64_t link_flapping_ms(const struct conductor *c, const struct conductor_peer *p)
{
	if (SEEDED_BUG(c->o.mutant, HEALTH_MUTANT_KEEP_FLAPPING))
		return 0;
	return flapping_ms(&p->flapping, clock_now(c->env->clock).v / MS_NS);
}

/* Unlike group_peer, this also finds the link while it is down. */
static const struct conductor_peer *last_link(const struct group *g, uint32_t site)
{
	return link_of(g->c, site, group_route(g, site)->shard);
}

uint64_t copy_flapping_ms(const struct group *g, uint32_t site)
{
	const struct conductor_peer *p = last_link(g, site);

	return p != NULL && !vg_in_isr(&g->view, site) ? link_flapping_ms(g->c, p) : 0;
}

bool copy_is_unreliable(const struct group *g, uint32_t site)
{
	const struct conductor_peer *p = last_link(g, site);

	return p != NULL && !vg_in_isr(&g->view, site) &&
	       (was_sick(g->c, p, SICK_NS) || link_flapping_ms(g->c, p) != 0);
}

bool link_is_unreliable(const struct conductor *c, const struct conductor_peer *p)
{
	return p->up && (was_sick(c, p, AVOID_NS) || link_flapping_ms(c, p) != 0);
}

void unreliable_sites(const struct conductor *c, struct site_set *sites)
{
	FOR_EACH_LINK(p, c)
		if (link_is_unreliable(c, p))
			site_set_add(sites, p->site);
}
