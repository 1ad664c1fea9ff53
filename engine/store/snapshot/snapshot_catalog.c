/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tombstones, name conflicts and damage marks of a replica's snapshots.
 *
 * A site that is resynced by copy skips journal records, so two sites can list different snapshots.
 * The lists alone cannot tell a deleted snapshot from one that a site never received.  Each delete
 * record therefore leaves a tombstone, which is stored in the snapshot table.  Losing a tombstone,
 * to the limit or to a failed allocation, is safe: at worst a deleted snapshot reappears.
 */
#include "engine/store/snapshot_catalog.h"
#include "engine/store/snapshot/names.h"

#include <stdlib.h>
#include <string.h>

#include "engine/base/log.h"
#include "engine/store/snapshot/snapshot_slots.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"
#include "proto/round.h"

const struct tombstone *replica_tombstone(const struct replica *r, const struct uuid *snapshot)
{
	for (uint32_t i = 0; i < r->snaps.tombstone_count; i++)
		if (uuid_equal(&r->snaps.tombstones[i].t.snapshot, snapshot))
			return &r->snaps.tombstones[i].t;
	return NULL;
}

const struct tombstone *replica_tombstone_at(const struct replica *r, uint32_t index)
{
	return index < r->snaps.tombstone_count ? &r->snaps.tombstones[index].t : NULL;
}

bool replica_has_tombstones(const struct replica *r)
{
	return r->snaps.tombstone_count > 0;
}

/* A full array reuses the oldest entry in place, so that only one table page changes. */
bool tombstone_add(struct replica *r, const struct tombstone *t)
{
	struct replica_snaps *n = &r->snaps;
	uint32_t at = 0;

	if (n->tombstone_count < TOMBSTONES_MAX) {
		struct stored_tombstone *more =
			realloc(n->tombstones, (n->tombstone_count + 1) * sizeof(*more));

		if (more == NULL)
			return false;
		n->tombstones = more;
		at = n->tombstone_count++;
		more[at].entry.slot = SLOT_NONE;
		r->s->snapshots.memory_bytes += sizeof(*more);
	} else {
		for (uint32_t i = 1; i < n->tombstone_count; i++)
			if (n->tombstones[i].t.lsn.v < n->tombstones[at].t.lsn.v)
				at = i;
	}
	n->tombstones[at].t = *t;
	n->tombstones[at].entry.changed = true;
	replica_snaps_changed(r);
	return true;
}

void tombstones_free(struct replica *r)
{
	r->s->snapshots.memory_bytes -= r->snaps.tombstone_count * sizeof(*r->snaps.tombstones);
	free(r->snaps.tombstones);
	r->snaps.tombstones = NULL;
	r->snaps.tombstone_count = 0;
}

void replica_tombstone_apply(struct replica *r, const struct tombstone *t)
{
	struct snapshot *snap = replica_snap_find(r, &t->snapshot);

	if (uuid_equal(&r->snaps.awaited, &t->snapshot))
		memset(&r->snaps.awaited, 0, sizeof(r->snaps.awaited));
	if (!is_round_snapshot(&t->snapshot) && replica_tombstone(r, &t->snapshot) == NULL)
		tombstone_add(r, t);
	labels_remove(r, &t->snapshot, NULL);
	if (snap != NULL && snap->listed)
		snapshot_unlist(snap);
}

bool replica_tombstone_inherit(struct replica *r, const struct tombstone *t)
{
	const struct snapshot *snap = replica_snap_find(r, &t->snapshot);
	bool fits = r->snaps.tombstone_count < TOMBSTONES_MAX;

	if (uuid_is_nil(&t->snapshot) || t->lsn.v == 0 || t->lsn.v % BLOCK_BYTES != 0 ||
	    (snap != NULL && snap->listed) || replica_tombstone(r, &t->snapshot) != NULL)
		return false;
	for (uint32_t i = 0; i < r->snaps.tombstone_count && !fits; i++)
		fits = r->snaps.tombstones[i].t.lsn.v < t->lsn.v;
	if (fits)
		replica_tombstone_apply(r, t);
	return fits;
}

void tombstones_move(struct replica *from, struct replica *to)
{
	struct stored_tombstone *streamed = to->snaps.tombstones;
	uint32_t count = to->snaps.tombstone_count;

	to->snaps.tombstones = from->snaps.tombstones;
	to->snaps.tombstone_count = from->snaps.tombstone_count;
	from->snaps.tombstones = NULL;
	from->snaps.tombstone_count = 0;
	for (uint32_t i = 0; i < count; i++)
		replica_tombstone_apply(to, &streamed[i].t);
	to->s->snapshots.memory_bytes -= count * sizeof(*streamed);
	free(streamed);
}

void tombstones_cut(struct replica *r, struct lsn lsn)
{
	uint32_t kept = 0;

	for (uint32_t i = 0; i < r->snaps.tombstone_count; i++) {
		struct stored_tombstone *t = &r->snaps.tombstones[i];

		if (lsn.v != 0 && t->t.lsn.v <= lsn.v) {
			r->snaps.tombstones[kept++] = *t;
			continue;
		}
		slots_release_entry(r->s, &t->entry.slot);
		r->s->snapshots.memory_bytes -= sizeof(*t);
	}
	r->snaps.tombstone_count = kept;
	replica_snaps_changed(r);
}

void replica_snapshot_yield_name(struct replica *r, const struct uuid *snapshot)
{
	struct snapshot *snap = replica_snap_find(r, snapshot);
	char name[NAME_BYTES_MAX + 1] = "";

	uuid_qualify_name(&snap->uuid, snapshot_current_name(snap), name, sizeof(name));
	log_warn(r->env->log, "store",
		 "group %s: renamed snapshot %s to %s because a newer snapshot has its name",
		 r->name, snapshot_current_name(snap), name);
	labels_remove(r, snapshot, LABEL_NAME);
	memcpy(snap->name, name, sizeof(name));
	snapshot_changed(snap);
}

void replica_catalog_flush(struct replica *r, struct completion *done)
{
	store_checkpoint(r->s, done);
}

bool replica_snapshot_next(const struct replica *r, uint32_t *cursor, struct snapshot_info *ret)
{
	const struct snapshot *next = snapshot_listed_next(r, *cursor);

	if (next == NULL)
		return false;
	*cursor = next->serial;
	snapshot_info_get(next, ret);
	return true;
}

/* The listed snapshot before `snap`, or the newest if that is NULL. */
static const struct snapshot *listed_before(const struct replica *r, const struct snapshot *snap)
{
	const struct list_link *first = list_first(&r->snaps.list);

	do {
		struct list_link *link = snap == NULL ? list_last(&r->snaps.list) : snap->link.prev;

		if (link == NULL || (snap != NULL && &snap->link == first))
			return NULL;
		snap = container_of(link, struct snapshot, link);
	} while (!snap->listed);
	return snap;
}

uint32_t store_round_snapshot_count(const struct store *s)
{
	return s->snapshots.rounds;
}

uint32_t replica_round_snapshot_count(const struct replica *r)
{
	return r->snaps.rounds;
}

bool replica_round_snapshot_at(const struct replica *r, uint32_t index, struct snapshot_info *ret)
{
	const struct snapshot *snap = NULL;

	if (index >= r->snaps.rounds)
		return false;
	do {
		snap = listed_before(r, snap);
		assert(snap != NULL);
	} while (!is_round_snapshot(&snap->uuid) || index-- != 0);
	snapshot_info_get(snap, ret);
	return true;
}

bool replica_snapshot_next_with(const struct replica *r, const char *name, uint32_t name_bytes,
				uint32_t *cursor, struct snapshot_info *ret,
				struct replica_volume *ret_volume)
{
	uint32_t seen = 0;

	for (const struct snapshot *s = listed_before(r, NULL); s != NULL;
	     s = listed_before(r, s)) {
		if (++seen <= *cursor)
			continue;
		for (uint32_t i = 0; i < s->volume_count; i++) {
			const char *current = volume_current_name(r, snapshot_member(s, i));

			if (strlen(current) != name_bytes || memcmp(current, name, name_bytes) != 0)
				continue;
			*cursor = seen;
			*ret_volume = snapshot_root(s, i).volume;
			volumes_apply_names(r, ret_volume, 1);
			snapshot_info_get(s, ret);
			return true;
		}
	}
	return false;
}

bool replica_snapshot_volume_at(const struct replica *r, uint32_t *index, struct snapshot_info *ret,
				struct replica_volume *ret_volume)
{
	if (*index >= r->snaps.listed_roots) {
		*index -= r->snaps.listed_roots;
		return false;
	}
	for (const struct snapshot *s = listed_before(r, NULL); s != NULL;
	     s = listed_before(r, s)) {
		if (*index < s->volume_count) {
			*ret_volume = snapshot_root(s, *index).volume;
			volumes_apply_names(r, ret_volume, 1);
			snapshot_info_get(s, ret);
			return true;
		}
		*index -= s->volume_count;
	}
	return false;
}

void snapshot_set_damaged(struct replica *r, const struct uuid *snapshot, bool damaged)
{
	struct snapshot *snap = r != NULL ? replica_snap_find(r, snapshot) : NULL;

	if (snap == NULL || !snap->listed || !snap->pinned || snap->damaged == damaged)
		return;
	snap->damaged = damaged;
	snapshot_changed(snap);
}

bool replica_snapshot_damaged(const struct replica *r, struct snapshot_info *ret)
{
	LIST_FOR_EACH(link, &r->snaps.list) {
		const struct snapshot *snap = container_of(link, struct snapshot, link);

		if (snap->listed && snap->damaged) {
			snapshot_info_get(snap, ret);
			return true;
		}
	}
	return false;
}

bool replica_branch_find(const struct replica *r, const char *part, struct snapshot_info *ret)
{
	LIST_FOR_EACH(link, &r->snaps.list) {
		const struct snapshot *snap = container_of(link, struct snapshot, link);

		if (snap->listed && (snap->flags & RECORD_SNAP_BRANCH) != 0 &&
		    strstr(snap->name, part) != NULL) {
			snapshot_info_get(snap, ret);
			return true;
		}
	}
	return false;
}
