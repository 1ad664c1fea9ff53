/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finding snapshots and their clones without scanning.
 *
 * Snapshots are in one hash table per store, by UUID and group, and cloned groups are in another, by
 * the snapshot that they came from.  Callers list snapshots by index or by serial number, so we also
 * remember where the last such call ended: the next one then takes one step.
 */
#include <stdlib.h>

#include "engine/store/snapshot/snapshot_state.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define BUCKETS_MIN 256u

static struct snapshot **bucket_of(const struct snapshot_store *x, const struct uuid *group,
				   const struct uuid *snapshot)
{
	uint64_t words[4], hash = 0;

	memcpy(words, group->b, sizeof(group->b));
	memcpy(words + 2, snapshot->b, sizeof(snapshot->b));
	for (uint32_t i = 0; i < ARRAY_COUNT(words); i++)
		hash = (hash ^ hash >> 29 ^ words[i]) * 0x9e3779b97f4a7c15ull;
	return &x->buckets[(hash >> 32) % x->bucket_count];
}

static void bucket_push(struct snapshot_store *x, struct snapshot *snap)
{
	struct snapshot **bucket = bucket_of(x, &snap->r->group, &snap->uuid);

	snap->hash_next = *bucket;
	*bucket = snap;
}

/* If there is no memory for it, the chains merely get longer. */
static bool buckets_grow(struct snapshot_store *x)
{
	uint32_t before = x->bucket_count, count = before == 0 ? BUCKETS_MIN : 2 * before;
	struct snapshot **old = x->buckets, **buckets = calloc(count, sizeof(struct snapshot *));

	if (buckets == NULL)
		return false;
	x->buckets = buckets;
	x->bucket_count = count;
	x->memory_bytes += (count - before) * sizeof(struct snapshot *);
	for (uint32_t i = 0; i < before; i++) {
		for (struct snapshot *snap = old[i], *next; snap != NULL; snap = next) {
			next = snap->hash_next;
			bucket_push(x, snap);
		}
	}
	free(old);
	return true;
}

bool snapshot_index_open(struct store *s)
{
	return buckets_grow(&s->snapshots);
}

void snapshot_index_add(struct snapshot *snap)
{
	struct snapshot_store *x = &snap->r->s->snapshots;

	if (uuid_is_nil(&snap->uuid))
		return; /* an anchor */
	if (++x->indexed > 2 * x->bucket_count)
		(void)buckets_grow(x);
	bucket_push(x, snap);
}

void snapshot_index_remove(struct snapshot *snap)
{
	struct snapshot_store *x = &snap->r->s->snapshots;
	struct snapshot **at;

	x->cursor.snap = NULL;
	if (uuid_is_nil(&snap->uuid))
		return;
	for (at = bucket_of(x, &snap->r->group, &snap->uuid); *at != snap;)
		at = &(*at)->hash_next;
	*at = snap->hash_next;
	x->indexed--;
}

struct snapshot *replica_snap_find(const struct replica *r, const struct uuid *uuid)
{
	struct snapshot *snap = *bucket_of(&r->s->snapshots, &r->group, uuid);

	while (snap != NULL && (snap->r != r || !uuid_equal(&snap->uuid, uuid)))
		snap = snap->hash_next;
	return snap;
}

/* --- clones --- */

static struct replica **clone_bucket(struct store *s, const struct uuid *snapshot)
{
	return &s->snapshots.clones[uuid_bucket(snapshot)];
}

void clone_base_clear(struct replica *r)
{
	struct replica **at = clone_bucket(r->s, &r->snaps.base.snapshot);

	if (!r->snaps.cloned)
		return;
	while (*at != r)
		at = &(*at)->snaps.next_clone;
	*at = r->snaps.next_clone;
	r->snaps.cloned = false;
}

void clone_base_set(struct replica *r, const struct record_clone *base)
{
	struct replica **bucket = clone_bucket(r->s, &base->snapshot);

	clone_base_clear(r);
	r->snaps.base = *base;
	r->snaps.cloned = true;
	r->snaps.next_clone = *bucket;
	*bucket = r;
}

/* A group restored from an archive has the same snapshot UUIDs as the original, but not its clones. */
uint32_t snapshot_clone_count(const struct snapshot *snap)
{
	struct store *s = snap->r->s;
	uint32_t count = 0;

	for (const struct replica *r = *clone_bucket(s, &snap->uuid); r != NULL;
	     r = r->snaps.next_clone)
		count += uuid_equal(&r->snaps.base.snapshot, &snap->uuid) &&
			 uuid_equal(&r->snaps.base.source, &snap->r->group) &&
			 store_entry(s, r) != NULL;
	return count;
}

/* --- iteration --- */

static const struct snapshot *listed_after(const struct replica *r, const struct snapshot *snap)
{
	const struct list *list = &r->snaps.list;

	for (struct list_link *link = snap == NULL ? list_first(list)
						   : list_next(list, &snap->link);
	     link != NULL; link = list_next(list, link))
		if (container_of(link, struct snapshot, link)->listed)
			return container_of(link, struct snapshot, link);
	return NULL;
}

const struct snapshot *snapshot_listed_at(const struct replica *r, uint32_t index)
{
	struct snapshot_cursor *cursor = &r->s->snapshots.cursor;

	if (index >= r->snaps.listed)
		return NULL;
	if (cursor->snap == NULL || cursor->snap->r != r || cursor->index > index)
		*cursor = (struct snapshot_cursor){listed_after(r, NULL), 0};
	for (; cursor->index < index; cursor->index++)
		cursor->snap = listed_after(r, cursor->snap);
	return cursor->snap;
}

const struct snapshot *snapshot_listed_next(const struct replica *r, uint32_t serial)
{
	struct snapshot_cursor *cursor = &r->s->snapshots.cursor;
	const struct snapshot *next = NULL, *from = NULL;

	if (!r->snaps.unordered && cursor->snap != NULL && cursor->snap->r == r &&
	    cursor->snap->serial <= serial)
		from = cursor->snap;
	while ((from = listed_after(r, from)) != NULL) {
		if (from->serial > serial && (next == NULL || from->serial < next->serial))
			next = from;
		if (next != NULL && !r->snaps.unordered)
			break;
	}
	*cursor = (struct snapshot_cursor){next, SLOT_NONE};
	return next;
}
