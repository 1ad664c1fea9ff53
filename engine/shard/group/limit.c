/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/group/limit.c
 * Purpose.     What an operator allows to go to async sites: bytes per second, at some hours of this site's local time.
 * Invariants.  LI1 A sync site is never limited: writes wait for it.
 *              LI2 What an earlier snapshot takes (earlier.c) is a quarter of it, and the stream has the rest.
 * Limits.      Each group and each async site has the limit for itself.
 */
#include "engine/shard/group/features.h"
#include "engine/sched/policy/hours.h"

static uint64_t limit_now(const struct group *g)
{
	const struct vg_config *k = &g->view.config;
	struct hours h = {k->bandwidth_bytes_s, k->bandwidth_from_min, k->bandwidth_to_min};

	return h.bytes_s != 0 ? hours_limit(&h, clock_day_minute(g->c->env->clock)) : 0;
}

void limit_sources(struct group *g)
{
	uint64_t all = limit_now(g);

	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++) {
		uint32_t site = g->send.sources[i].site;
		struct repl_source *earlier = site != 0 ? earlier_source(g, site) : NULL;
		uint64_t bytes_s = vg_is_sync(&g->view, site) ? 0 : all; /* LI1 */

		if (earlier != NULL && rounds_are_active(g, site))
			repl_source_limit(earlier, bytes_s); /* no round runs beside it */
		else if (earlier != NULL)
			repl_source_limit(earlier, (bytes_s + 3) / 4); /* LI2 */
		if (site != 0)
			repl_source_limit(g->send.sources[i].source,
					  earlier != NULL ? bytes_s - bytes_s / 4 : bytes_s);
	}
}

void limit_status(const struct group *g, struct group_peer_status *p)
{
	const struct vg_config *k = &g->view.config;

	if (!p->is_async || k->bandwidth_bytes_s == 0)
		return;
	p->limit = k->bandwidth_bytes_s;
	p->limit_from_min = k->bandwidth_from_min;
	p->limit_to_min = k->bandwidth_to_min;
	p->limit_holds = limit_now(g) != 0;
}
