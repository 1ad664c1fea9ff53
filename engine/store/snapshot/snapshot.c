/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/snapshot/snapshot.c
 * Purpose.     Snapshots as others see them: lists, readers, content, digests.
 * Invariants.  SN1 A reader holds the snapshot and its replica; its maps are open while there is one.
 *              SN2 What a pinned snapshot names is never changed in place, so reading it needs no index and
 *                  a checksum that does not fit is damage.
 * States.      opening: FOLD (until it is pinned) -> done.
 * Ownership.   The caller of open owns one reader's share until close.
 * Failure.     As fold's, for a snapshot that it cannot reach.
 */
#include "engine/store/snapshot.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/crc.h"
#include "engine/base/err.h"
#include "engine/port/env.h"
#include "engine/store/snapshot/delta.h"
#include "engine/store/snapshot/digest.h"
#include "engine/store/snapshot/names.h"
#include "engine/store/snapshot/snapshot_state.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

struct snapshot_opening {
	struct list_link link; /* replica_snaps.openings */
	struct op op;
	struct snapshot *snap;
	struct snapshot **ret;
	struct completion folded, *done;
};

static void opening_step(struct op *op);

/* --- lists --- */

void snapshot_info_get(const struct snapshot *snap, struct snapshot_info *ret)
{
	*ret = (struct snapshot_info){
		.uuid = snap->uuid,
		.lsn = snap->lsn,
		.time = snap->time,
		.flags = snap->flags,
		.pinned = snap->pinned,
		.past = snap->past,
		.missing = snap->missing,
		.damaged = snap->damaged,
		.readers = snap->readers - snap->peeks,
		.clones = snapshot_clone_count(snap),
		.used_bytes = snap->used_bytes,
		.volume_count = snap->volume_count,
		.point = snap->point,
		.held_until = replica_snapshot_held_until(snap->r, &snap->uuid),
		.deferred = replica_label(snap->r, &snap->uuid, LABEL_DEFERRED) != NULL,
	};
	snprintf(ret->name, sizeof(ret->name), "%s", snapshot_current_name(snap));
}

uint32_t replica_snapshots(const struct replica *r, struct snapshot_info *ret, uint32_t max)
{
	for (uint32_t i = 0; i < max && i < r->snaps.listed; i++)
		snapshot_info_get(snapshot_listed_at(r, i), &ret[i]);
	return r->snaps.listed;
}

bool replica_snapshot_at(const struct replica *r, uint32_t index, struct snapshot_info *ret)
{
	const struct snapshot *snap = snapshot_listed_at(r, index);

	if (snap != NULL)
		snapshot_info_get(snap, ret);
	return snap != NULL;
}

static struct snapshot *listed_find(const struct replica *r, const struct uuid *uuid)
{
	struct snapshot *snap = replica_snap_find(r, uuid);

	return snap != NULL && snap->listed ? snap : NULL;
}

int replica_snapshot_by_name(const struct replica *r, const char *name, struct snapshot_info *ret)
{
	const struct snapshot *found = NULL;

	LIST_FOR_EACH(link, &r->snaps.list) {
		const struct snapshot *snap = container_of(link, struct snapshot, link);

		if (!snap->listed || strcmp(snapshot_current_name(snap), name) != 0)
			continue;
		/* The shared history's comes before one that only this site has. */
		if (found == NULL || (snap->flags & RECORD_SNAP_BRANCH) == 0)
			found = snap;
	}
	if (found == NULL)
		return -ERR_NOT_FOUND;
	snapshot_info_get(found, ret);
	return 0;
}

int replica_snapshot_by_uuid(const struct replica *r, const struct uuid *uuid,
			     struct snapshot_info *ret)
{
	const struct snapshot *snap = listed_find(r, uuid);

	if (snap == NULL)
		return -ERR_NOT_FOUND;
	snapshot_info_get(snap, ret);
	return 0;
}

int replica_snapshot_admit(const struct replica *r, const char *name, uint32_t volumes,
			   enum snapshot_taker taker)
{
	struct snapshot_info info;

	if (replica_snapshot_by_name(r, name, &info) == 0)
		return -ERR_EXISTS;
	if (replica_snapshot_limit(r, volumes, taker) != SNAPSHOT_LIMIT_NONE)
		return -ERR_FULL;
	return r->snaps.unpinned + r->snaps.pasts >= SNAPSHOTS_UNPINNED_MAX ? -ERR_AGAIN : 0;
}

int replica_snapshot_check(const struct replica *r, const char *name, uint32_t more)
{
	int rc = replica_snapshot_admit(r, name, 0, SNAPSHOT_BY_USER);

	if (rc == 0 && r->snaps.unpinned + r->snaps.pasts + more >= SNAPSHOTS_UNPINNED_MAX)
		return -ERR_AGAIN;
	return rc;
}

uint32_t replica_snapshots_unpinned(const struct replica *r)
{
	return r->snaps.unpinned;
}

bool replica_is_restoring(const struct replica *r)
{
	return r->snaps.restoring > 0;
}

uint32_t snapshot_volumes(const struct snapshot *snap, struct replica_volume *ret, uint32_t max)
{
	uint32_t n = snap->volume_count < max ? snap->volume_count : max;

	for (uint32_t i = 0; i < n; i++)
		ret[i] = snapshot_root(snap, i).volume;
	volumes_apply_names(snap->r, ret, n);
	return n;
}

uint32_t replica_snapshot_volumes(const struct replica *r, const struct uuid *uuid,
				  struct replica_volume *ret, uint32_t max)
{
	const struct snapshot *snap = listed_find(r, uuid);

	return snap == NULL ? 0 : snapshot_volumes(snap, ret, max);
}

bool replica_clone_base(const struct replica *r, struct record_clone *ret)
{
	if (r->snaps.cloned)
		*ret = r->snaps.base;
	return r->snaps.cloned;
}

int replica_clone_check(struct store *s, const struct uuid *group, const struct uuid *snapshot)
{
	struct replica *r = replica_find(s, group);
	const struct snapshot *snap = r != NULL ? listed_find(r, snapshot) : NULL;

	return snap != NULL && !snap->missing && !snap->damaged ? 0 : -ERR_NOT_FOUND;
}

/* --- readers --- */

static int maps_open(struct snapshot *snap)
{
	int rc = 0;

	if (snap->maps != NULL)
		return 0;
	snap->maps = calloc(snap->volume_count + 1, sizeof(struct map *));
	if (snap->maps == NULL)
		return -ERR_NOMEM;
	rc = snapshot_expand(snap);
	for (uint32_t i = 0; i < snap->volume_count && rc == 0; i++)
		rc = map_open(snap->r->s, &snap->volumes[i], &snap->maps[i]);
	if (rc < 0)
		snapshot_maps_close(snap);
	return rc;
}

/* SN1 */
static int reader_begin(struct snapshot *snap, struct snapshot **ret)
{
	int rc = maps_open(snap);

	if (rc < 0)
		return rc;
	snap->readers++;
	replica_hold(snap->r);
	*ret = snap;
	return 0;
}

void replica_snapshot_open(struct replica *r, const struct uuid *uuid, struct snapshot **ret,
			   struct completion *done)
{
	struct snapshot *snap = r->deleted ? NULL : listed_find(r, uuid);
	struct snapshot_opening *o;

	*ret = NULL;
	if (!r->failed && snap != NULL && (snap->past || snap->missing)) {
		completion_fire(done, snap->past ? -ERR_AGAIN : -ERR_NOT_FOUND);
		return;
	}
	if (r->failed || snap == NULL || snap->pinned) {
		completion_fire(done, r->failed	     ? -ERR_FAILED
				      : snap == NULL ? -ERR_NOT_FOUND
						     : reader_begin(snap, ret));
		return;
	}
	o = calloc(1, sizeof(*o));
	if (o == NULL) {
		completion_fire(done, -ERR_NOMEM);
		return;
	}
	op_init(&o->op, r->env->ready, opening_step);
	list_link_init(&o->link);
	list_push_back(&r->snaps.openings, &o->link);
	o->snap = snap;
	o->ret = ret;
	o->done = done;
	snapshot_hold(snap);
	replica_hold(r);
	completion_arm(&o->folded, &o->op, 1);
	store_fold_now(r->s, r, &o->folded);
}

static void opening_step(struct op *op)
{
	struct snapshot_opening *o = container_of(op, struct snapshot_opening, op);
	struct snapshot *snap = o->snap;
	struct replica *r = snap->r;
	struct completion *done = o->done;
	int rc = o->folded.rc;

	if (op->waits != 0)
		return; /* wait: fold and its checkpoint */
	if (rc == 0)
		rc = r->deleted	    ? -ERR_NOT_FOUND
		     : snap->pinned ? reader_begin(snap, o->ret)
				    : -ERR_AGAIN; /* its record is not durable yet */
	list_remove(&o->link);
	free(o);
	snapshot_unhold(snap);
	replica_release(r);
	completion_fire(done, rc);
}

void snapshot_opening_free(struct list_link *link)
{
	free(container_of(link, struct snapshot_opening, link));
}

void replica_snapshot_close(struct snapshot **sp)
{
	struct snapshot *snap = *sp;
	struct replica *r;

	*sp = NULL;
	if (snap == NULL)
		return;
	r = snap->r;
	assert(snap->readers > 0);
	if (--snap->readers == 0) {
		snapshot_maps_close(snap);
		snapshot_hold(snap);
		snapshot_unhold(snap); /* it may have been deleted meanwhile */
	}
	replica_release(r);
}

int replica_snapshot_peek(struct replica *r, const struct uuid *uuid, struct snapshot **ret)
{
	struct snapshot *snap = r->deleted || r->failed ? NULL : listed_find(r, uuid);
	int rc;

	*ret = NULL;
	if (snap == NULL || !snap->pinned)
		return -ERR_NOT_FOUND;
	rc = reader_begin(snap, ret);
	snap->peeks += rc == 0;
	return rc;
}

struct snapshot *snapshot_retain(struct snapshot *snap)
{
	snap->readers++;
	snap->peeks++;
	replica_hold(snap->r);
	return snap;
}

void replica_snapshot_peeked(struct snapshot **snap)
{
	if (*snap == NULL)
		return;
	assert((*snap)->peeks > 0);
	(*snap)->peeks--;
	replica_snapshot_close(snap);
}

/* --- content --- */

static int slot_find(const struct snapshot *snap, uint32_t slot, uint32_t *ret)
{
	for (uint32_t i = 0; i < snap->volume_count; i++) {
		if (snapshot_member(snap, i)->slot != slot)
			continue;
		*ret = i;
		return 0;
	}
	return -ERR_NOT_FOUND;
}

const struct volume_root *snapshot_volume(const struct snapshot *snap, uint32_t slot,
					  struct map **ret_map)
{
	uint32_t i;

	if (slot_find(snap, slot, &i) < 0)
		return NULL;
	*ret_map = snap->maps[i];
	return &snap->volumes[i];
}

uint64_t snapshot_digest(const struct snapshot *snap)
{
	uint64_t digest = 0;

	for (uint32_t i = 0; i < snap->volume_count; i++) {
		struct volume_root root = snapshot_root(snap, i);

		digest = digest_volume(digest, &root);
	}
	return digest;
}

static struct map *map_by_uuid(const struct snapshot *snap, const struct uuid *uuid)
{
	for (uint32_t i = 0; snap != NULL && i < snap->volume_count; i++)
		if (uuid_equal(&snap->volumes[i].volume.uuid, uuid))
			return snap->maps[i];
	return NULL;
}

void snapshot_delta(struct snapshot_delta *d)
{
	struct map *from = map_by_uuid(d->from, &d->volume), *to = map_by_uuid(d->to, &d->volume);

	assert(d->to != NULL);
	if (from == NULL && to == NULL)
		completion_fire(&d->done, -ERR_NOT_FOUND);
	else
		delta_walk(d, d->to->r->env, from, to);
}

bool snapshot_is_current(const struct snapshot *snap)
{
	if (snap->r->commit.v - snap->lsn.v <= RECORD_HEADER_BYTES)
		return true; /* at most its own record follows it */
	for (uint32_t i = 0; i < snap->volume_count; i++) {
		struct volume_root then = snapshot_root(snap, i), now = {.root = CHUNK_NONE};
		struct map *map = snap->r->volumes[then.volume.slot].map;

		if (map != NULL)
			map_root_get(map, &now);
		if (now.root != then.root)
			return false;
	}
	return true;
}

uint64_t digest_volume(uint64_t digest, const struct volume_root *v)
{
	uint64_t fields[2] = {v->volume.bytes, v->root == CHUNK_NONE
						       ? 0
						       : map_digest_wrap(v->root_digest, v->depth)};

	if (v->volume.deleted)
		return digest;
	digest = crc64(digest, v->volume.uuid.b, sizeof(v->volume.uuid.b));
	return crc64(digest, fields, sizeof(fields)); /* digest.c DG1 */
}
