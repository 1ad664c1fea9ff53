/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The cause in an in-sync-set event.
 *
 * The quorum records only the new set.  The primary knows why it proposed a removal; any other site
 * reports what it observed itself and otherwise refers to the primary.
 */
#include "engine/shard/ops/isr_cause.h"

#include <stdio.h>

#include "engine/shard/ops/private.h"

static const char *first_site(const struct group *g, uint32_t mask)
{
	uint32_t index = (uint32_t)__builtin_ctz(mask);

	return index < g->view.site_count ? conductor_site_name(g->c, g->view.site[index].id)
					  : "a former member";
}

static const char *cause_at_primary(const struct group *g)
{
	static const char *const causes[] = {
		[RULES_DROP_NONE] = "the sites of the group were changed",
		[RULES_DROP_INCOMPLETE] = "its replica needs a resync",
		[RULES_DROP_REPLACED] = "its store was replaced",
		[RULES_DROP_REQUESTED] = "an administrator requested it",
		[RULES_DROP_SLOW] = "its acknowledgements took longer than timers.peer_slow",
		[RULES_DROP_STOPPED] = "it shut down or its store failed",
		[RULES_DROP_UNREACHABLE] = "it was unreachable for timers.peer_drop",
		[RULES_DROP_TIMEOUT] = "it did not acknowledge a write within timers.peer_drop",
	};
	const struct sync_peer *p = group_sync_peer(g, g->rules.proposal.site);
	enum rules_drop cause =
		p != NULL ? g->rules.peers[p - g->peers].drop_cause : RULES_DROP_NONE;

	if (cause == RULES_DROP_REQUESTED && g->cluster->reason != PLAN_IDLE)
		return "another site is replacing it";
	if (shortage_missing(g, g->rules.proposal.site) != 0)
		return "its store is full";
	return causes[cause];
}

static const char *cause_at_replica(struct group *g)
{
	const struct conductor_peer *primary = group_peer(g, g->view.primary);

	if (!vg_is_sync(&g->view, g->c->o.site))
		return "the primary decided so; its events have the details";
	if (g->c->store_failed)
		return "its store failed";
	if (shortage_is_active(g))
		return "its store is full";
	if (g->follow.rebuild)
		return "its replica needs a resync";
	if (primary == NULL || !primary->up || g->primary.heard.v == 0)
		return "it was not connected to the primary";
	return "the primary stopped waiting for it; the primary's events have the details";
}

void isr_cause_describe(struct group *g, uint64_t epoch_was, char *text, size_t bytes)
{
	uint32_t left = g->ops->report.isr_was & ~g->view.isr,
		 joined = g->view.isr & ~g->ops->report.isr_was;

	if (g->ops->report.isr_was == 0)
		snprintf(text, bytes, "the group was created or loaded");
	else if (left == 0)
		snprintf(text, bytes, "%s caught up", first_site(g, joined));
	else if (epoch_was != g->view.epoch)
		snprintf(text, bytes, "%s left because %s %s", first_site(g, left),
			 conductor_site_name(g->c, g->view.primary),
			 g->view.last_forced_epoch > epoch_was &&
					 (g->view.flags & VG_FLAG_PLANNED) == 0
				 ? "was force-promoted"
				 : "became primary after a failover, restart or planned move");
	else if (joined != 0)
		snprintf(text, bytes, "the sites of the group were changed");
	else
		snprintf(text, bytes, "%s left because %s", first_site(g, left),
			 g->open_epoch != 0 ? cause_at_primary(g) : cause_at_replica(g));
}
