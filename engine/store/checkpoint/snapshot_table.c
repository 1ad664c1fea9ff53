/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/checkpoint/snapshot_table.c
 * Purpose.     Snapshots and the tables "snapshots" and "snapshot volumes" of a checkpoint.
 * Invariants.  SB1 A group's index is that of its entry in the store, as in the group table.
 * Ownership.   A capture is malloced for one run.
 */
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/port/clock.h"
#include "engine/store/checkpoint/root_codec.h"
#include "engine/store/checkpoint/tables.h"
#include "engine/store/snapshot/past_state.h"
#include "engine/store/snapshot/snapshot_slots.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define RETRY_NS (1000 * MS_NS)

_Static_assert(sizeof(((struct disk_snapshot *)0)->name) == NAME_BYTES_MAX + 1, "names");

bool snapshots_marks_reached(struct store *s)
{
	bool any = past_pin_wanted(s->past);

	FOR_EACH_ACTIVE(e, s) {
		any = any || (!e->leaving && replica_mark_lsn(e->r).v <= e->folded.v);
	}
	return any;
}

void snapshots_run_marks(struct store *s)
{
	bool more = true;

	while (more) { /* a clone's mark waits for its source's */
		more = false;
		FOR_EACH_ACTIVE(e, s) {
			int rc = e->leaving ? 0 : replica_marks_run(e->r, &e->folded);

			more = more || rc > 0;
			if (rc > 0)
				e->retry.v = 0;
			if (rc >= 0)
				continue;
			if (rc != -ERR_AGAIN && rc != e->retry_rc)
				log_warn(s->env->log, "store",
					 "group %s: cannot finalize a snapshot: %s; retrying",
					 replica_name(e->r), err_text(rc));
			e->retry_rc = rc;
			e->retry.v = clock_now(s->env->clock).v + RETRY_NS;
		}
	}
	past_pin(s->past);
	FOR_EACH_ACTIVE(e, s) {
		if (!e->leaving)
			replica_anchors_capture(e->r, e->folded);
	}
}

/* --- capture --- */

static void snapshot_encode(const struct snapshot *snap, struct disk_snapshot *d)
{
	d->group = snap->r->entry->index; /* SB1 */
	d->kind = DISK_SNAPSHOT;
	d->state = (snap->pinned ? DISK_SNAPSHOT_PINNED : 0) |
		   (snap->listed ? 0 : DISK_SNAPSHOT_DELETED) |
		   (snap->anchor ? DISK_SNAPSHOT_ANCHOR : 0) |
		   (snap->past ? DISK_SNAPSHOT_PAST : 0) |
		   (snap->damaged && snap->listed ? DISK_SNAPSHOT_DAMAGED : 0) |
		   (snap->missing ? DISK_SNAPSHOT_MISSING : 0);
	d->flags = snap->flags;
	d->lsn = snap->lsn.v;
	d->time = snap->time.v;
	d->duplicate_blocks = snap->duplicates.blocks;
	d->duplicates_since = snap->duplicates.since.v;
	memcpy(d->snapshot, snap->uuid.b, sizeof(d->snapshot));
	memcpy(d->name, snap->name, sizeof(d->name));
}

static void entry_encode(const struct slot_table *t, uint32_t slot, struct disk_snapshot *d)
{
	uint32_t value = slot < t->count ? t->values[slot] : SLOT_FREE;
	const struct replica *r;

	if (value == SLOT_SNAPSHOT)
		snapshot_encode(t->owners[slot], d);
	if (value == SLOT_SNAPSHOT || value == SLOT_FREE)
		return;
	r = t->owners[slot];
	d->group = r->entry->index;
	if (value == SLOT_CLONE_BASE) {
		d->kind = DISK_CLONE_BASE;
		memcpy(d->snapshot, r->snaps.base.snapshot.b, sizeof(d->snapshot));
		memcpy(d->source, r->snaps.base.source.b, sizeof(d->source));
	} else {
		const struct tombstone *deleted = &r->snaps.tombstones[value - SLOT_TOMBSTONE].t;

		d->kind = DISK_SNAPSHOT;
		d->state = DISK_SNAPSHOT_DELETED;
		d->lsn = deleted->lsn.v;
		memcpy(d->snapshot, deleted->snapshot.b, sizeof(d->snapshot));
	}
}

static void volume_encode(const struct snapshot_store *x, uint32_t slot, struct disk_volume *d)
{
	uint32_t value = slot < x->volumes.count ? x->volumes.values[slot] : SLOT_FREE;
	const struct snapshot *snap;
	struct volume_root root;

	d->group = VOLUME_GROUP_NONE;
	if (value == SLOT_FREE)
		return;
	snap = x->entries.owners[value - 1];
	root = snapshot_root(snap, slot - snap->slots.first_volume);
	root_volume_encode(&root, value - 1, d);
}

static int entries_capture(struct store *s, struct snapshot_capture *c, struct table *t)
{
	struct slot_table *slots = &s->snapshots.entries;
	uint32_t pages = (slots->count + SNAPSHOTS_PER_PAGE - 1) / SNAPSHOTS_PER_PAGE;

	for (uint32_t i = 0; i < pages; i++) {
		struct disk_snapshots *page;

		if (!slots_take_dirty(slots, i))
			continue;
		page = table_capture_add(&c->entries, i);
		if (page == NULL)
			return -ERR_NOMEM;
		for (uint32_t k = 0; k < SNAPSHOTS_PER_PAGE; k++) {
			entry_encode(slots, i * SNAPSHOTS_PER_PAGE + k, &page->snapshots[k]);
			c->any_past |= (page->snapshots[k].state &
					(DISK_SNAPSHOT_ANCHOR | DISK_SNAPSHOT_PAST |
					 DISK_SNAPSHOT_MISSING)) != 0;
		}
	}
	c->entry_slots = slots->count;
	return table_capture_assign(&c->entries, t, s->space, pages);
}

static int volumes_capture(struct store *s, struct snapshot_capture *c, struct table *t)
{
	struct slot_table *slots = &s->snapshots.volumes;
	uint32_t pages = (slots->count + VOLUMES_PER_PAGE - 1) / VOLUMES_PER_PAGE;

	for (uint32_t i = 0; i < pages; i++) {
		struct disk_volumes *page;

		if (!slots_take_dirty(slots, i))
			continue;
		page = table_capture_add(&c->volumes, i);
		if (page == NULL)
			return -ERR_NOMEM;
		for (uint32_t k = 0; k < VOLUMES_PER_PAGE; k++)
			volume_encode(&s->snapshots, i * VOLUMES_PER_PAGE + k, &page->volumes[k]);
	}
	c->volume_slots = slots->count;
	return table_capture_assign(&c->volumes, t, s->space, pages);
}

int snapshots_capture(struct store *s, struct snapshot_capture *c, struct table *entries,
		      struct table *volumes)
{
	int rc;

	if (!s->snapshots_changed)
		return 0;
	rc = slots_assign(s);
	s->snapshots_changed = false;
	if (rc == 0)
		rc = entries_capture(s, c, entries);
	return rc < 0 ? rc : volumes_capture(s, c, volumes);
}

void snapshot_capture_free(struct snapshot_capture *c)
{
	table_capture_free(&c->entries);
	table_capture_free(&c->volumes);
}
