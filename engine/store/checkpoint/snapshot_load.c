/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reading the snapshot table and the table of snapshot volumes when a store is opened.
 *
 * Entries can stand in any order, between free slots.  Each snapshot is built and packed as its pages
 * arrive, so opening takes little more memory than the result.  When the replicas exist, the entries are
 * sorted by group and LSN and handed to them, and each keeps the slot in which it was found.  The
 * ordered tables of earlier versions are a special case, and need no conversion.
 */
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/store/checkpoint/root_codec.h"
#include "engine/store/checkpoint/tables.h"
#include "engine/store/snapshot/snapshot_slots.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

struct loaded_entry {
	uint32_t group, slot;
	uint32_t kind; /* enum slot_value; SLOT_FREE once a replica has it */
	union {
		struct snapshot *snap;
		struct tombstone tombstone;
		struct record_clone *base;
	};
};

static bool state_is_valid(uint32_t state)
{
	uint32_t past = state & ~(DISK_SNAPSHOT_PINNED | DISK_SNAPSHOT_DELETED);

	return past == 0 || state == DISK_SNAPSHOT_PAST || state == DISK_SNAPSHOT_MISSING ||
	       state == (DISK_SNAPSHOT_PINNED | DISK_SNAPSHOT_DAMAGED) ||
	       state == (DISK_SNAPSHOT_PINNED | DISK_SNAPSHOT_DELETED | DISK_SNAPSHOT_ANCHOR);
}

static bool entry_is_valid(const struct disk_snapshot *d, uint32_t groups)
{
	if (d->group >= groups)
		return false;
	return d->kind == DISK_CLONE_BASE ||
	       (d->kind == DISK_SNAPSHOT && memchr(d->name, 0, sizeof(d->name)) != NULL &&
		d->lsn % BLOCK_BYTES == 0 && (d->flags & ~SNAPSHOT_FLAGS) == 0 &&
		state_is_valid(d->state));
}

static struct snapshot *snapshot_decode(const struct disk_snapshot *d, uint32_t slot)
{
	struct snapshot *snap = calloc(1, sizeof(*snap));

	if (snap == NULL)
		return NULL;
	list_link_init(&snap->link);
	memcpy(snap->uuid.b, d->snapshot, sizeof(d->snapshot));
	memcpy(snap->name, d->name, sizeof(snap->name));
	snap->lsn.v = d->lsn;
	snap->time.v = d->time;
	snap->flags = d->flags;
	snap->duplicates = (struct snapshot_duplicates){d->duplicate_blocks, {d->duplicates_since}};
	snap->pinned = (d->state & DISK_SNAPSHOT_PINNED) != 0;
	snap->listed = (d->state & DISK_SNAPSHOT_DELETED) == 0;
	snap->anchor = (d->state & DISK_SNAPSHOT_ANCHOR) != 0;
	snap->past = (d->state & DISK_SNAPSHOT_PAST) != 0;
	snap->missing = (d->state & DISK_SNAPSHOT_MISSING) != 0;
	snap->damaged = (d->state & DISK_SNAPSHOT_DAMAGED) != 0;
	snap->slots = (struct snapshot_slots){.entry = slot, .assigned = true};
	return snap;
}

static int entry_decode(struct loaded_entry *e, const struct disk_snapshot *d)
{
	e->group = d->group;
	if (d->kind == DISK_CLONE_BASE) {
		e->base = malloc(sizeof(*e->base));
		if (e->base == NULL)
			return -ERR_NOMEM;
		memcpy(e->base->source.b, d->source, sizeof(d->source));
		memcpy(e->base->snapshot.b, d->snapshot, sizeof(d->snapshot));
		e->kind = SLOT_CLONE_BASE;
	} else if (d->state == DISK_SNAPSHOT_DELETED && d->name[0] == '\0') {
		memcpy(e->tombstone.snapshot.b, d->snapshot, sizeof(d->snapshot));
		e->tombstone.lsn.v = d->lsn;
		e->kind = SLOT_TOMBSTONE;
	} else {
		e->snap = snapshot_decode(d, e->slot);
		if (e->snap == NULL)
			return -ERR_NOMEM;
		e->kind = SLOT_SNAPSHOT;
	}
	return 0;
}

int snapshot_load_begin(struct snapshot_load *l, struct store *s, const struct disk_root *root)
{
	const struct disk_table *entries = &root->snapshots, *volumes = &root->snapshot_volumes;
	uint64_t pages = super_disk_bytes(supers_content(s->supers)) / PAGE_BYTES;

	if (entries->pages > pages || volumes->pages > pages ||
	    entries->entries > (uint64_t)entries->pages * SNAPSHOTS_PER_PAGE ||
	    volumes->entries > (uint64_t)volumes->pages * VOLUMES_PER_PAGE)
		return -ERR_CORRUPT;
	l->s = s;
	l->entry_slots = entries->entries;
	l->volume_slots = volumes->entries;
	l->entries = calloc((size_t)l->entry_slots + 1, sizeof(*l->entries));
	l->volumes = malloc(VOLUMES_MAX * sizeof(*l->volumes));
	if (l->entries == NULL || l->volumes == NULL)
		return -ERR_NOMEM;
	return slots_reserve(s, l->entry_slots, l->volume_slots);
}

int snapshots_decode(struct snapshot_load *l, const struct disk_snapshots *page, uint32_t groups)
{
	for (uint32_t k = 0; k < SNAPSHOTS_PER_PAGE && l->count < l->entry_slots; k++) {
		const struct disk_snapshot *d = &page->snapshots[k];
		struct loaded_entry *e = &l->entries[l->count];
		int rc;

		e->slot = l->count++;
		if (d->kind == DISK_SNAPSHOT_FREE)
			continue;
		rc = entry_is_valid(d, groups) ? entry_decode(e, d) : -ERR_CORRUPT;
		if (rc < 0)
			return rc;
		slot_occupy(&l->s->snapshots.entries, e->slot, e->kind, NULL);
	}
	return 0;
}

/* All volumes of the current snapshot have been read. */
static int volumes_end(struct snapshot_load *l)
{
	struct snapshot *snap = l->current;

	l->current = NULL;
	if (snap == NULL)
		return 0;
	snap->volumes = malloc(snap->slots.volume_count * sizeof(*snap->volumes));
	if (snap->volumes == NULL)
		return -ERR_NOMEM;
	snap->volume_count = snap->slots.volume_count;
	memcpy(snap->volumes, l->volumes, snap->volume_count * sizeof(*snap->volumes));
	snapshot_pack(l->s, snap);
	return 0;
}

static int volume_decode(struct snapshot_load *l, const struct disk_volume *d, uint32_t slot)
{
	struct snapshot *snap;
	struct volume_root root;
	uint16_t count;
	int rc;

	if (d->group == VOLUME_GROUP_NONE)
		return volumes_end(l);
	if (d->group >= l->count || l->entries[d->group].kind != SLOT_SNAPSHOT)
		return -ERR_CORRUPT;
	snap = l->entries[d->group].snap;
	assert(snap != NULL);
	rc = snap != l->current ? volumes_end(l) : 0;
	if (rc == 0)
		rc = root_volume_decode(d, super_disk_bytes(supers_content(l->s->supers)), &root);
	if (rc < 0)
		return rc;
	count = snap->slots.volume_count;
	if (snap->past || snap->missing || root.volume.deleted ||
	    (count > 0 && (snap != l->current || l->volumes[count - 1].volume.slot >= d->slot)))
		return -ERR_CORRUPT;
	if (count == 0)
		snap->slots.first_volume = slot;
	l->current = snap;
	l->volumes[snap->slots.volume_count++] = root;
	slot_occupy(&l->s->snapshots.volumes, slot, d->group + 1, NULL);
	return 0;
}

int snapshot_volumes_decode(struct snapshot_load *l, const struct disk_volumes *page)
{
	int rc = 0;

	for (uint32_t k = 0; k < VOLUMES_PER_PAGE && l->volumes_read < l->volume_slots && rc == 0;
	     k++)
		rc = volume_decode(l, &page->volumes[k], l->volumes_read++);
	return rc == 0 && l->volumes_read == l->volume_slots ? volumes_end(l) : rc;
}

static int order(uint64_t a, uint64_t b)
{
	return (a > b) - (a < b);
}

static int entry_compare(const void *first, const void *second)
{
	const struct loaded_entry *a = first, *b = second;
	int c = a->group != b->group ? order(a->group, b->group) : order(a->kind, b->kind);

	if (c == 0 && a->kind == SLOT_SNAPSHOT)
		c = a->snap->lsn.v != b->snap->lsn.v ? order(a->snap->lsn.v, b->snap->lsn.v)
						     : order(a->snap->time.v, b->snap->time.v);
	return c != 0 ? c : order(a->slot, b->slot);
}

static int entry_attach(struct loaded_entry *e, struct replica *r)
{
	struct replica_snaps *n = replica_snaps(r);
	uint32_t kind = e->kind;

	if ((kind == SLOT_CLONE_BASE && n->cloned) ||
	    (kind == SLOT_TOMBSTONE && n->tombstone_count == TOMBSTONES_MAX))
		return -ERR_CORRUPT;
	if (kind == SLOT_TOMBSTONE && !tombstone_add(r, &e->tombstone))
		return -ERR_NOMEM;
	e->kind = SLOT_FREE;
	if (kind == SLOT_TOMBSTONE) {
		n->tombstones[n->tombstone_count - 1].entry = (struct table_entry){e->slot, false};
	} else if (kind == SLOT_CLONE_BASE) {
		clone_base_set(r, e->base);
		n->base_entry = (struct table_entry){e->slot, false};
		free(e->base);
	} else if (kind == SLOT_SNAPSHOT) {
		snapshot_link(r, e->snap);
		e->snap->slots.changed = false;
		slot_occupy(&r->s->snapshots.entries, e->slot, SLOT_SNAPSHOT, e->snap);
		return replica_snap_maps(r, e->snap);
	}
	return 0;
}

int snapshots_attach(struct snapshot_load *l, uint32_t group, struct replica *r)
{
	int rc = 0;

	if (!l->sorted)
		qsort(l->entries, l->count, sizeof(*l->entries), entry_compare);
	l->sorted = true;
	for (; l->attached < l->count && l->entries[l->attached].group <= group && rc == 0;
	     l->attached++)
		if (l->entries[l->attached].group == group)
			rc = entry_attach(&l->entries[l->attached], r);
	replica_snaps(r)->table_group = group;
	replica_snaps_changed(r); /* the next capture notes it as the owner of its slots */
	return rc;
}

/* What no replica has taken belonged to a staging replica, or the opening has failed. */
void snapshot_load_free(struct snapshot_load *l)
{
	for (uint32_t i = 0; i < l->count; i++) {
		struct loaded_entry *e = &l->entries[i];

		if (e->kind == SLOT_SNAPSHOT) {
			slots_release_snapshot(l->s, e->snap);
			snapshot_packed_free(l->s, e->snap);
			snapshot_free(&e->snap);
		} else if (e->kind != SLOT_FREE) {
			slots_release_entry(l->s, &e->slot);
		}
		if (e->kind == SLOT_CLONE_BASE)
			free(e->base);
	}
	free(l->entries);
	free(l->volumes);
	*l = (struct snapshot_load){0};
}
