/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the shard and the commands tell a group.  They do not write the members of `struct group`
 * that this module owns; they report an event here, and the group's next step acts on it.
 */
#include "engine/shard/group/features.h"

void group_drop(struct group *g)
{
	if (!g->known.dropped)
		list_push_back(&g->c->dropped, &g->known.dropped_link);
	g->known.dropped = true;
}

void group_view_missing(struct group *g, bool floor_deleted)
{
	g->known.view_seen = false;
	if (floor_deleted)
		g->floor = (struct store_floor){0};
}

void group_primary_sent_view(struct group *g, uint64_t cfg)
{
	if (g->known.primary_cfg == 0)
		g->known.primary_cfg = cfg;
}

void group_primary_left(struct group *g)
{
	rules_released(&g->rules);
}

void group_link_changed(struct group *g, uint32_t lost_site, bool peer_left)
{
	if (lost_site != 0)
		rules_session_lost(&g->rules, lost_site, peer_left);
	g->follow.follow_next.v = 0;
}

void group_switchover_begins(struct group *g)
{
	g->follow.follower_state = REPL_ATTACHING;
}

void group_pause_site(struct group *g, uint32_t site, bool paused)
{
	if (paused)
		site_set_add(&g->send.paused, site);
	else
		site_set_remove(&g->send.paused, site);
}

void group_disarm(struct group *g)
{
	if (timer_armed(&g->wait.timer))
		clock_timer_disarm(g->c->env->clock, &g->wait.timer);
	group_io_disarm(g);
}
