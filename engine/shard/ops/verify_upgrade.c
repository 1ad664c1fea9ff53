/* SPDX-License-Identifier: Apache-2.0 */
/*
 * When a group gets its one deep comparison after an upgrade.
 *
 * A resync by an earlier version could leave an outdated block whose checksum is right.  The store marks
 * each replica that such a version wrote as unverified, and only a deep comparison in which all sites
 * match clears that.  It starts once every site is connected.  After a difference it waits until the
 * operator has deleted the snapshot with both versions, and then checks the result.
 */
#include "engine/shard/ops/verify.h"
#include "engine/store/unverified.h"

#define SETTLE_NS (10 * SEC_NS)
#define BACKOFF_SHIFT_MAX 13u /* about a day */

bool verify_difference_is_kept(const struct replica *r)
{
	struct snapshot_info info;

	return replica_snapshot_by_name(r, DIFFERENCE_SNAPSHOT, &info) == 0 &&
	       (info.flags & RECORD_SNAP_SCHEDULED) != 0;
}

bool verify_upgrade_is_pending(const struct group *g)
{
	const struct replica *r = g->open_phase == OPEN_DONE ? group_replica(g) : NULL;

	return r != NULL && replica_is_unverified(r) && !verify_difference_is_kept(r);
}

static bool site_is_ready(const struct group *g, const struct vg_site *site)
{
	struct repl_source *source = group_source(g, site->id);
	struct repl_source_status status = {0};
	struct repl_peer_status link;

	if (source != NULL)
		repl_source_status(source, &status);
	return group_link_status(g, site->id, &link) == 0 && link.up &&
	       (site->mode == VG_SITE_SNAPSHOT || status.state == REPL_STREAMING ||
		status.state == REPL_CATCHING_UP);
}

bool verify_upgrade_is_due(struct group *g)
{
	struct group_verification *v = &g->ops->verify;
	uint64_t now = clock_now(g->c->env->clock).v;
	bool ready = verify_upgrade_is_pending(g);

	if (!ready)
		v->upgrade_attempts = 0;
	if (ready && g->view.site_count < 2) {
		replica_set_unverified(group_replica(g), false); /* nothing could be compared */
		return false;
	}
	for (uint32_t i = 0; ready && i < g->view.site_count; i++)
		ready = g->view.site[i].id == g->c->o.site || site_is_ready(g, &g->view.site[i]);
	if (!ready)
		v->upgrade_due.v = 0;
	else if (v->upgrade_due.v == 0)
		v->upgrade_due.v = now + (SETTLE_NS << v->upgrade_attempts);
	return ready && now >= v->upgrade_due.v;
}

void verify_upgrade_begin(struct group *g)
{
	struct group_verification *v = &g->ops->verify;

	v->upgrade_due.v = 0;
	v->upgrade_attempts += v->upgrade_attempts < BACKOFF_SHIFT_MAX;
	conductor_event(g->c, EVENT_REPAIR, g, "unverified", "verifying", 0, 0,
			"starting a deep comparison of the replicas");
}
