/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Resync in place.
 *
 * A resync normally keeps the old replica until the new one is complete, and needs space for
 * everything that differs.  With --in-place, the operator allows this site to delete its replica
 * first if that space is missing.  We do so only while the site is out of the in-sync set and the
 * primary is answering, and never if the replica has a branch, a held snapshot or a clone.  From
 * then on the site is like one that was just added, also after a restart.
 */
#include "engine/base/err.h"
#include "engine/base/size.h"
#include "engine/shard/group/features.h"
#include "proto/deleted.h"
#include "proto/round.h"
#include <stdio.h>

#define SETTLE_NS (2 * SEC_NS) /* for the primary to learn that this site has stopped following */
#define HEARD_NS (3 * SEC_NS)
#define PRECEDENCE_NS (15 * SEC_NS) /* since the primary of the discarded replica last answered */

/* A kept volume counts, because it yields to every copy that needs its space, and `snapshot list` does not show it. */
static bool is_temporary(const struct replica *r, const struct snapshot_info *info)
{
	if (is_round_snapshot(&info->uuid) || replica_label(r, &info->uuid, LABEL_DELETED) != NULL)
		return true;
	return info->deferred || ((info->flags & RECORD_SNAP_SCHEDULED) != 0 &&
				  strncmp(info->name, "verify-", strlen("verify-")) == 0);
}

/* What forbids discarding the replica, or NULL. */
static const char *obstacle(const struct group *g, bool discard_snapshots,
			    struct snapshot_info *ret)
{
	const struct replica *r = group_replica(g);

	for (uint32_t i = 0; r != NULL && replica_snapshot_at(r, i, ret); i++) {
		if ((ret->flags & RECORD_SNAP_BRANCH) != 0)
			return "is a branch with writes that only this site has; export and delete it first";
		if (ret->held_until.v != 0)
			return "has a hold";
		if (ret->clones != 0)
			return "is the origin of a clone; delete the clone first, and purge it if it is kept";
		if (!discard_snapshots && !is_temporary(r, ret))
			return "would be deleted here, and returns only if the primary has it; pass "
			       "--discard-snapshots to accept that";
	}
	return NULL;
}

/* Would the primary's data fit if the replica were gone? */
static bool would_fit(const struct group *g)
{
	struct store_usage store;
	struct replica_usage own;

	store_usage(g->c->store, &store);
	replica_usage(group_replica(g), &own);
	return g->features->space.shortage.needed <=
	       store_import_bytes(g->c->store, &g->uuid) + own.live_bytes + store.snapshot_bytes;
}

int in_place_allow(struct group *g, bool discard_snapshots, char text[REQUEST_TEXT_BYTES])
{
	struct snapshot_info info;
	const char *cause = obstacle(g, discard_snapshots, &info);

	if (cause != NULL) {
		snprintf(text, REQUEST_TEXT_BYTES, "cannot resync in place: snapshot %s %s",
			 info.name, cause);
		return -ERR_IN_USE;
	}
	if (g->features->space.shortage.is && group_replica(g) != NULL && !would_fit(g)) {
		snprintf(
			text, REQUEST_TEXT_BYTES,
			"cannot resync in place: the group has %s of data, which would not fit even "
			"then; run 'twinshore store grow'",
			SIZE_SHORT(g->features->space.shortage.needed));
		return -ERR_FULL;
	}
	g->features->space.shortage.in_place = true;
	g->features->space.shortage.discard_snapshots = discard_snapshots;
	return 0;
}

void in_place_progress(struct group *g)
{
	struct group_shortage *s = &g->features->space.shortage;
	uint64_t now = clock_now(g->c->env->clock).v;
	struct snapshot_info info;

	if (!s->in_place || g->follow.follower != NULL)
		return;
	if (group_replica(g) == NULL) {
		s->in_place = g->wait.replica_busy || store_is_freeing(g->c->store);
		s->measure = s->measured = s->fits = false;
		g->follow.follow_next.v = s->in_place ? now + SEC_NS : 0;
		return;
	}
	if (s->fits || vg_in_isr(&g->view, g->c->o.site) || !group_is_idle(g) || g->follow.forked ||
	    s->primary_heard.v < s->since.v + SETTLE_NS || now > s->primary_heard.v + HEARD_NS ||
	    now < g->wait.retry_at.v || obstacle(g, s->discard_snapshots, &info) != NULL ||
	    !would_fit(g) || (s->measured && shortage_awaits_purge(g, g->c->o.site)))
		return;
	conductor_event(g->c, EVENT_PEER, g, "no space", "resyncing", 0, 0,
			"resyncing in place: the replica at %s is unusable until the resync ends",
			conductor_site_name(g->c, g->c->o.site));
	g->follow.follow_next.v = now + SEC_NS;
	s->discarded = true;
	group_delete_replica(g);
}

bool in_place_takes_precedence(const struct group *g)
{
	uint64_t now = clock_now(g->c->env->clock).v;

	if (!g->features->space.shortage.is || g->features->space.shortage.discarded)
		return false;
	LIST_FOR_EACH(n, &g->c->groups) {
		const struct group_shortage *s =
			&container_of(n, struct group, link)->features->space.shortage;

		if (s->discarded && now < s->primary_heard.v + PRECEDENCE_NS)
			return true;
	}
	return false;
}

bool in_place_is_allowed(const struct group *g)
{
	return g->features->space.shortage.in_place;
}
