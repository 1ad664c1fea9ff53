/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Where snapshots, tombstones and clone bases stand in the tables of a checkpoint.
 *
 * Each keeps its slot for as long as it exists, and a snapshot's volumes take consecutive slots of a
 * second table.  A change therefore dirties only its own pages, however large the tables are.  Slots
 * are released at once, but assigned only in a capture, which may allocate memory.  New entries take
 * the lowest free slots.  While most of a table is free, each capture also moves a few entries down
 * from its end, so that the table shrinks.
 */
#include "engine/store/snapshot/snapshot_slots.h"

#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define COMPACT_SLACK_SLOTS 128u
#define COMPACT_SLOTS 512u /* moved per table and capture */

static uint32_t slots_per_page(const struct slot_table *t)
{
	return t->owners != NULL ? SNAPSHOTS_PER_PAGE : VOLUMES_PER_PAGE;
}

static size_t dirty_bytes(uint32_t capacity)
{
	return capacity == 0 ? 0 : (capacity / VOLUMES_PER_PAGE / 64 + 1) * sizeof(uint64_t);
}

static bool extend(void *pointer, size_t bytes, size_t more_bytes)
{
	uint8_t *old, *more;

	memcpy(&old, pointer, sizeof(old));
	more = realloc(old, more_bytes);
	if (more == NULL)
		return false;
	memset(more + bytes, 0, more_bytes - bytes);
	memcpy(pointer, &more, sizeof(more));
	return true;
}

static int table_reserve(struct snapshot_store *x, struct slot_table *t, uint32_t count)
{
	size_t owner_bytes = t == &x->entries ? sizeof(void *) : 0;
	size_t before = t->capacity, after = (size_t)count + count / 8 + COMPACT_SLACK_SLOTS;

	if (count <= t->capacity)
		return 0;
	if (after >= SLOT_NONE ||
	    !extend(&t->values, before * sizeof(uint32_t), after * sizeof(uint32_t)) ||
	    !extend(&t->dirty, dirty_bytes(t->capacity), dirty_bytes((uint32_t)after)) ||
	    (owner_bytes != 0 && !extend(&t->owners, before * owner_bytes, after * owner_bytes)))
		return -ERR_NOMEM;
	x->memory_bytes += (after - before) * (sizeof(uint32_t) + owner_bytes);
	t->capacity = (uint32_t)after;
	return 0;
}

int slots_reserve(struct store *s, uint32_t entries, uint32_t volumes)
{
	int rc = table_reserve(&s->snapshots, &s->snapshots.entries, entries);

	return rc < 0 ? rc : table_reserve(&s->snapshots, &s->snapshots.volumes, volumes);
}

static void table_free(struct slot_table *t)
{
	free(t->values);
	free(t->owners);
	free(t->dirty);
	*t = (struct slot_table){0};
}

void slots_close(struct store *s)
{
	table_free(&s->snapshots.entries);
	table_free(&s->snapshots.volumes);
}

static void mark_dirty(struct slot_table *t, uint32_t slot)
{
	uint32_t page = slot / slots_per_page(t);

	t->dirty[page / 64] |= 1ull << page % 64;
}

bool slots_take_dirty(struct slot_table *t, uint32_t page)
{
	bool dirty = (t->dirty[page / 64] >> page % 64 & 1) != 0;

	t->dirty[page / 64] &= ~(1ull << page % 64);
	return dirty;
}

void slot_occupy(struct slot_table *t, uint32_t slot, uint32_t value, void *owner)
{
	assert(slot < t->capacity && value != SLOT_FREE);
	t->used += t->values[slot] == SLOT_FREE;
	t->values[slot] = value;
	if (t->owners != NULL)
		t->owners[slot] = owner;
	if (t->count <= slot)
		t->count = slot + 1;
}

static void slots_release(struct slot_table *t, uint32_t first, uint32_t count)
{
	for (uint32_t slot = first; slot < first + count; slot++) {
		assert(t->values[slot] != SLOT_FREE);
		t->values[slot] = SLOT_FREE;
		mark_dirty(t, slot);
	}
	t->used -= count;
	while (t->count > 0 && t->values[t->count - 1] == SLOT_FREE)
		t->count--;
	if (first < t->first_free)
		t->first_free = first;
}

void slots_release_entry(struct store *s, uint32_t *slot)
{
	if (*slot != SLOT_NONE)
		slots_release(&s->snapshots.entries, *slot, 1);
	*slot = SLOT_NONE;
	s->snapshots_changed = true;
}

static void volumes_release(struct store *s, struct snapshot *snap)
{
	if (snap->slots.volume_count > 0)
		slots_release(&s->snapshots.volumes, snap->slots.first_volume,
			      snap->slots.volume_count);
	snap->slots.volume_count = 0;
}

void slots_release_snapshot(struct store *s, struct snapshot *snap)
{
	volumes_release(s, snap);
	if (snap->slots.assigned)
		slots_release_entry(s, &snap->slots.entry);
	snap->slots.assigned = false;
}

/* The lowest `count` consecutive free slots, which may reach beyond the end of the table. */
static int slots_find(struct snapshot_store *x, struct slot_table *t, uint32_t count,
		      uint32_t *ret_first)
{
	uint32_t first;

	while (t->first_free < t->count && t->values[t->first_free] != SLOT_FREE)
		t->first_free++;
	if (t->first_free > t->count)
		t->first_free = t->count;
	first = t->count - t->used >= count ? t->first_free : t->count;
	for (uint32_t slot = first; slot < t->count && slot < first + count; slot++)
		if (t->values[slot] != SLOT_FREE)
			first = slot + 1;
	*ret_first = first;
	return table_reserve(x, t, first + count);
}

static int entry_assign(struct snapshot_store *x, struct table_entry *e, uint32_t value,
			void *owner)
{
	if (e->slot == SLOT_NONE) {
		uint32_t slot;
		int rc = slots_find(x, &x->entries, 1, &slot);

		if (rc < 0)
			return rc;
		*e = (struct table_entry){slot, true};
	}
	slot_occupy(&x->entries, e->slot, value, owner);
	if (e->changed)
		mark_dirty(&x->entries, e->slot);
	e->changed = false;
	return 0;
}

static int snapshot_assign(struct store *s, struct snapshot *snap)
{
	struct snapshot_store *x = &s->snapshots;
	struct snapshot_slots *slots = &snap->slots;
	struct table_entry entry = {slots->assigned ? slots->entry : SLOT_NONE, true};
	int rc = entry_assign(x, &entry, SLOT_SNAPSHOT, snap);

	if (rc < 0)
		return rc;
	slots->entry = entry.slot;
	slots->assigned = true;
	if (slots->volume_count != snap->volume_count) {
		volumes_release(s, snap);
		rc = slots_find(x, &x->volumes, snap->volume_count, &slots->first_volume);
	}
	if (rc < 0)
		return rc;
	slots->volume_count = (uint16_t)snap->volume_count;
	for (uint32_t i = 0; i < snap->volume_count; i++) {
		slot_occupy(&x->volumes, slots->first_volume + i, slots->entry + 1, NULL);
		mark_dirty(&x->volumes, slots->first_volume + i);
	}
	slots->changed = false;
	return 0;
}

/* Entries name their group by its index, so all are rewritten if that has moved. */
static int replica_assign(struct replica *r)
{
	struct snapshot_store *x = &r->s->snapshots;
	struct replica_snaps *n = &r->snaps;
	bool moved = n->table_group != r->entry->index;
	int rc = 0;

	if (!moved && !n->changed)
		return 0;
	n->base_entry.changed |= moved;
	if (n->cloned)
		rc = entry_assign(x, &n->base_entry, SLOT_CLONE_BASE, r);
	for (uint32_t i = 0; i < n->tombstone_count && rc == 0; i++) {
		n->tombstones[i].entry.changed |= moved;
		rc = entry_assign(x, &n->tombstones[i].entry, SLOT_TOMBSTONE + i, r);
	}
	LIST_FOR_EACH(link, &n->list) {
		struct snapshot *snap = container_of(link, struct snapshot, link);

		if (rc == 0 && snap->slots.changed)
			rc = snapshot_assign(r->s, snap);
		if (rc == 0 && moved)
			mark_dirty(&x->entries, snap->slots.entry);
	}
	n->table_group = r->entry->index;
	n->changed = false;
	return rc;
}

static int replicas_assign(struct store *s)
{
	int rc = 0;

	FOR_EACH_ACTIVE(e, s)
		if (rc == 0 && !e->r->staging) /* it would not survive a restart */
			rc = replica_assign(e->r);
	return rc;
}

static bool is_sparse(const struct slot_table *t)
{
	return t->count > 2 * t->used + COMPACT_SLACK_SLOTS;
}

/* Release the last slots of sparse tables.  Returns whether any need a new one. */
static bool ends_release(struct store *s)
{
	struct slot_table *entries = &s->snapshots.entries, *volumes = &s->snapshots.volumes;
	uint32_t moved = 0;

	for (; moved < COMPACT_SLOTS && is_sparse(entries); moved++) {
		uint32_t value = entries->values[entries->count - 1];
		struct snapshot *snap = entries->owners[entries->count - 1];
		struct replica *r = entries->owners[entries->count - 1];

		if (value == SLOT_SNAPSHOT) {
			moved += snap->volume_count;
			slots_release_snapshot(s, snap);
			snapshot_changed(snap);
			continue;
		}
		slots_release_entry(
			s, value == SLOT_CLONE_BASE
				   ? &r->snaps.base_entry.slot
				   : &r->snaps.tombstones[value - SLOT_TOMBSTONE].entry.slot);
		replica_snaps_changed(r);
	}
	while (moved < 2 * COMPACT_SLOTS && is_sparse(volumes)) {
		struct snapshot *snap = entries->owners[volumes->values[volumes->count - 1] - 1];

		moved += snap->volume_count;
		volumes_release(s, snap);
		snapshot_changed(snap);
	}
	return moved > 0;
}

int slots_assign(struct store *s)
{
	int rc = replicas_assign(s);

	return rc == 0 && ends_release(s) ? replicas_assign(s) : rc;
}
