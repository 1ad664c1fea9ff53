/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The order of a scrub.
 *
 * A volume is scrubbed in stripes.  Within a stripe we read its versions from the oldest snapshot to
 * the live volume, each only where it differs from the one before.  Shared blocks are thus read once,
 * and blocks that were written together, which lie together, are read together.
 *
 * A stripe ends where its bulk has been read for a few seconds.  Its start is all that a restart needs
 * to know, and a snapshot that is deleted meanwhile costs at most that stripe.
 */
#include "engine/store/scrub/scrub_order.h"

#include "engine/port/clock.h"
#include "engine/store/snapshot/snapshot_state.h"
#include "engine/store/state/replica_state.h"

#define STRIPE_NS (2 * SEC_NS)
#define SNAPSHOT_NS (50 * MS_NS) /* more for each snapshot, since each stripe opens them all */
#define REREAD_PART 8u		 /* shortening a stripe wastes at most this part of its reads */

static bool is_wanted(const struct scrub_order *o, const struct snapshot *snap)
{
	if (!snap->listed || !snap->pinned)
		return false;
	for (uint32_t i = 0; i < snap->volume_count; i++)
		if (snapshot_member(snap, i)->slot == o->q->reached.volume)
			return true;
	return false;
}

/* Go to the version after `previous`, or if that is NULL, to the first one from snapshot_lsn on. */
static void version_begin(struct scrub_order *o, struct replica *r, const struct snapshot *previous)
{
	const struct list *all = &r->snaps.list;

	o->snapshot = (struct uuid){{0}};
	for (struct list_link *link = previous != NULL ? list_next(all, &previous->link)
						       : list_first(all);
	     link != NULL && o->versions_left > 0; link = list_next(all, link)) {
		const struct snapshot *snap = container_of(link, struct snapshot, link);

		if ((previous != NULL || snap->lsn.v >= o->snapshot_lsn.v) && is_wanted(o, snap)) {
			o->snapshot = snap->uuid;
			o->snapshot_lsn = snap->lsn;
			o->versions_left--;
			break;
		}
	}
	o->block = o->q->reached.block;
	o->bad_pages = 0;
	o->version_began = clock_now(r->env->clock);
	o->bytes_before_version = o->q->result.bytes;
}

/* Only a scrub that has seen all of a snapshot can declare it intact. */
static void group_end(const struct scrub_order *o, struct replica *r)
{
	bool whole = o->q->from.volume == 0 && o->q->from.block == 0;

	LIST_FOR_EACH(link, &r->snaps.list) {
		struct snapshot *snap = container_of(link, struct snapshot, link);

		if (whole && snap->damaged && !snap->scrub_failed)
			snapshot_set_damaged(r, &snap->uuid, false);
		snap->scrub_failed = false;
	}
}

bool scrub_order_begin(struct scrub_order *o, struct replica *r)
{
	if (o->stripe_begun)
		return true;
	if (o->q->reached.volume >= (list_empty(&r->snaps.list) ? r->volume_count : VOLUMES_MAX)) {
		group_end(o, r);
		return false;
	}
	*o = (struct scrub_order){.q = o->q,
				  .end = UINT64_MAX,
				  .stripe_begun = true,
				  .versions_left = 2 * r->snaps.listed};
	version_begin(o, r, NULL);
	return true;
}

void scrub_order_advanced(struct scrub_order *o, const struct replica *r)
{
	uint64_t earlier_bytes = o->bytes_before_version - o->q->result_reached.bytes;
	uint64_t own_bytes = o->q->result.bytes - o->bytes_before_version;

	if (o->block < o->end && earlier_bytes < own_bytes / REREAD_PART &&
	    clock_now(r->env->clock).v >=
		    o->version_began.v + STRIPE_NS + r->snaps.listed * SNAPSHOT_NS)
		o->end = o->block;
}

void scrub_order_next(struct scrub_order *o, struct replica *r)
{
	struct store_scrub *q = o->q;
	struct snapshot *snap;

	if (uuid_is_nil(&o->snapshot)) {
		q->reached.volume += o->end == UINT64_MAX;
		q->reached.block = o->end == UINT64_MAX ? 0 : o->end;
		q->result_reached = q->result;
		o->stripe_begun = false;
		return;
	}
	snap = replica_snap_find(r, &o->snapshot);
	/* A damaged snapshot is no base, so that every version that shares a lost page is found. */
	if (snap != NULL && o->bad_pages > 0)
		snap->scrub_failed = true;
	else if (snap != NULL && snap->listed)
		o->base = o->snapshot;
	version_begin(o, r, snap);
}
