/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Noticing that a rebuild or move makes no progress (PL14).
 *
 * In each pass the primary reduces the state of the copy to one number, which changes whenever
 * volumes or snapshots arrive but not with the clients' writes.  Changes in the first seconds of a
 * session do not count, so a copy that keeps starting again is stalled too.  A stalled copy
 * continues, but occupies no slot here or at its target, and the planner looks for another site.
 */
#include "engine/shard/controller/cluster.h"

#define SESSION_NS (5 * SEC_NS)
#define AVOID_NS (300 * SEC_NS)
#define NOTICE_NS (5 * SEC_NS) /* for which the target believes one message */

static uint64_t now_ns(const struct conductor *c)
{
	return clock_now(c->env->clock).v;
}

static uint64_t position(const struct group *g, uint32_t site)
{
	const struct repl_source *source = group_source(g, site);
	struct repl_source_status ss = {.state = REPL_CLOSED};

	if (source != NULL)
		repl_source_status(source, &ss);
	if (ss.state == REPL_STAGING && ss.rung == REPL_RUNG_COMPARE)
		return now_ns(g->c); /* it may find nothing to send for a long time */
	if (ss.state == REPL_STAGING)
		return ss.base_bytes_left != 0 ? ss.base_bytes_left : ss.sent_bytes;
	if (ss.state == REPL_CATCHING_UP)
		return ss.durable.v;
	return ss.state == REPL_STREAMING ? group_snapshot_copy_position(g, site) : 0;
}

bool copy_is_stalled(const struct group *g)
{
	const struct copy_progress *p = &g->cluster->progress;

	return p->site == g->view.config.relocation.to && now_ns(g->c) < p->stalled_until.v;
}

static void report_stall(struct group *g, const struct conductor_peer *target)
{
	struct copy_progress *p = &g->cluster->progress;
	struct cursor out;

	p->stalled_until.v = now_ns(g->c) + NOTICE_NS;
	p->avoid_until.v = now_ns(g->c) + AVOID_NS;
	site_set_add(&p->avoided, p->site);
	cluster_message_begin(g->c, CLUSTER_STALLED, &out);
	put_bytes(&out, g->uuid.b, sizeof(g->uuid.b));
	cluster_message_send(g->c, &out, target->link);
}

void copy_progress_update(struct group *g, struct plan_group *facts)
{
	struct copy_progress *p = &g->cluster->progress;
	uint32_t site = g->view.config.relocation.to;
	const struct conductor_peer *target =
		vg_site_index(&g->view, site) >= 0 ? group_contact(g, site) : NULL;
	uint64_t now = now_ns(g->c), at = target != NULL ? position(g, site) : 0;
	bool connected = target != NULL && target->up;

	if (connected && target->session != p->session) {
		p->session = target->session;
		p->connected_at.v = now;
		p->sessions++;
	}
	if (target == NULL || p->site != site || now > p->checked_at.v + NOTICE_NS ||
	    damage_stops_copy(g) ||
	    (at != 0 && at != p->position && now >= p->connected_at.v + SESSION_NS)) {
		p->advanced_at.v = now;
		p->stalled_until.v = 0;
		p->sessions = 0;
	}
	if (p->sessions == 1 && p->connected_at.v == now)
		p->advanced_at.v = now; /* one restart of the target is no stall */
	p->site = site;
	p->position = at;
	p->checked_at.v = now;
	if (now >= p->avoid_until.v)
		p->avoided = (struct site_set){0};
	if (connected && now >= p->advanced_at.v + plan_stall_ms(&g->view) * MS_NS)
		report_stall(g, target);
	facts->stalled = copy_is_stalled(g);
	for (uint32_t i = 0; i < p->avoided.count; i++)
		site_set_add(&facts->declined, p->avoided.ids[i]);
}

void copy_stall_received(struct conductor *c, const struct link_msg *m, struct cursor *in)
{
	struct uuid group;
	struct group *g;

	get_bytes(in, group.b, sizeof(group.b));
	g = cursor_ok(in) ? conductor_group(c, &group) : NULL;
	if (g == NULL || g->view.primary != m->site)
		return;
	g->cluster->progress.site = c->o.site;
	g->cluster->progress.stalled_until.v = now_ns(c) + NOTICE_NS;
}
