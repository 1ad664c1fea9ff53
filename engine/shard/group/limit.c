/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/group/limit.c
 * Purpose.     What an operator allows to go to async sites: bytes per second, at some hours of this site's local time.
 * Invariants.  LI1 A sync site is never limited: writes wait for it.
 *              LI2 What an earlier snapshot takes (earlier.c) is a quarter of it, and the stream has the rest.
 * Limits.      Each group and each async site has the limit for itself.  They share replication.bandwidth.
 */
#include "engine/base/saturate.h"
#include "engine/shard/group/features.h"
#include "engine/sched/policy/hours.h"
#include "engine/sched/policy/uplink.h"

#define BEHIND_NS (2 * SEC_NS)

static uint64_t limit_now(const struct group *g)
{
	const struct vg_config *k = &g->view.config;
	struct hours h = {k->bandwidth_bytes_s, k->bandwidth_from_min, k->bandwidth_to_min};

	return h.bytes_s != 0 ? hours_limit(&h, clock_day_minute(g->c->env->clock)) : 0;
}

/*
 * A group that has missed its RPO is no more urgent than one that is about to, or it would make the
 * others miss theirs.  A first copy and an earlier snapshot have no recovery point to defend.
 */
static void share_site_limit(struct group *g, uint32_t site)
{
	struct repl_source *source = group_source(g, site), *earlier = earlier_source(g, site);
	bool limited = !vg_is_sync(&g->view, site) && group_sync_peer(g, site) == NULL &&
		       repl_site_limit(g->c->repl, site) != 0;
	uint64_t rpo_ns = g->view.config.rpo_s * SEC_NS, age_ns = 0;
	bool known = limited && recovery_point_age(g, site, &age_ns);
	uint64_t slack_ns = known ? max_u64(sub_or_zero(rpo_ns, age_ns), rpo_ns / 4) : rpo_ns;

	if (source != NULL)
		repl_source_share(source, limited, rpo_ns != 0 ? slack_ns : UPLINK_NO_DEADLINE,
				  !known || age_ns >= min_u64(BEHIND_NS, rpo_ns / 4));
	if (earlier != NULL)
		repl_source_share(earlier, limited, UPLINK_NO_DEADLINE, true);
}

void limit_sources(struct group *g)
{
	uint64_t all = limit_now(g);

	for (uint32_t i = 0; i < g->view.site_count && g->open_epoch != 0 && g->c->repl != NULL; i++)
		share_site_limit(g, g->view.site[i].id);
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

	if (p->is_async && g->open_epoch != 0 && g->c->repl != NULL)
		p->site_limit = repl_site_limit(g->c->repl, p->site);
	if (!p->is_async || k->bandwidth_bytes_s == 0)
		return;
	p->limit = k->bandwidth_bytes_s;
	p->limit_from_min = k->bandwidth_from_min;
	p->limit_to_min = k->bandwidth_to_min;
	p->limit_holds = limit_now(g) != 0;
}
