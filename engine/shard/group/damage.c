/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a group does when its local copy is damaged.
 *
 * A corrupt journal record hides all later writes.  Such a site never claims the group, so an
 * in-sync peer takes over whenever it starts and then resyncs this one.  If no good copy is left,
 * `failover --accept-loss unknown` continues from the last readable record.  That counts as a forced
 * failover: a site that turns up later with more keeps the difference as a branch.
 */
#include "engine/shard/group/damage.h"

#include <stdio.h>

#include "engine/base/err.h"
#include "engine/shard/group/features.h"
#include "engine/shard/group/lost_data.h"
#include "engine/store/snapshot_catalog.h"

#define COPY_FAILURES_MIN 8u
#define COPY_FAILURE_GAP_NS (3 * MS_NS * DAMAGE_RETRY_MS)

static bool damaged_snapshot(const struct group *g, struct snapshot_info *ret)
{
	const struct replica *r = replica_find(g->c->store, &g->uuid);

	return r != NULL && replica_snapshot_damaged(r, ret);
}

bool damage_in_journal(const struct group *g)
{
	return group_local_status(g).has_hole;
}

bool damage_is_known(const struct group *g)
{
	struct snapshot_info snapshot;

	return group_has_lost_data(g) || damage_in_journal(g) || damaged_snapshot(g, &snapshot);
}

static uint32_t recent_failures(const struct group *g)
{
	const struct group_damage *d = &g->features->damage;

	return clock_now(g->c->env->clock).v - d->copy_failed.v < COPY_FAILURE_GAP_NS
		       ? d->copy_failures
		       : 0;
}

void damage_note_failure(struct group *g, int rc)
{
	if (rc != -ERR_CORRUPT && rc != -ERR_IO)
		return;
	g->features->damage.copy_failures = recent_failures(g) + 1;
	g->features->damage.copy_failed = clock_now(g->c->env->clock);
}

bool damage_stops_copy(const struct group *g)
{
	return recent_failures(g) >= COPY_FAILURES_MIN;
}

bool damage_is_accepted(const struct group *g)
{
	return clock_now(g->c->env->clock).v < g->features->damage.accepted_until.v;
}

void damage_progress(struct group *g)
{
	loss_progress(g);
	if (g->features->damage.reported)
		return;
	g->features->damage.reported =
		true; /* journal damage is found only when the store is opened */
	if (damage_in_journal(g))
		conductor_event(
			g->c, EVENT_REPAIR, g, "ok", "bad", 0, 0,
			"the journal is corrupt at LSN %llu; this site will not become primary until it is resynced",
			(unsigned long long)group_local_status(g).tail.v);
}

void damage_status(struct group *g, struct group_status *s)
{
	struct snapshot_info snapshot;

	s->outlook.journal_corrupt = s->state == GROUP_BLOCKED && damage_in_journal(g);
	s->outlook.beyond_hole = s->outlook.journal_corrupt && group_local_status(g).beyond_hole;
	s->outlook.copy_fails = damage_stops_copy(g);
	s->outlook.map_corrupt = group_has_lost_data(g);
	s->outlook.repair_obstacle = loss_obstacle_text(g);
	s->outlook.repair_target = loss_switchover_target(g);
	s->outlook.repair_lacks_space = loss_lacks_space(g);
	if (damaged_snapshot(g, &snapshot))
		snprintf(s->outlook.corrupt_snapshot, sizeof(s->outlook.corrupt_snapshot), "%s",
			 snapshot.name);
}

/* The same without an operator: where J7 has stopped it, one decides. */
bool group_may_rebuild(const struct group *g)
{
	const struct vg_view *v = &g->view;
	uint32_t here = g->c->o.site;

	if (!g->known.view_seen || g->known.dropped || g->follow.forked || g->follow.rebuild ||
	    g->open_epoch != 0 || vg_site_index(v, here) < 0 || v->primary == 0 ||
	    v->primary == here)
		return false;
	return !vg_in_isr(v, here) || (vg_in_isr(v, v->primary) && !vg_requires_peer(v));
}

void damage_accept(struct group *g, struct mono_ns until)
{
	g->features->damage.accepted_until = until;
}
