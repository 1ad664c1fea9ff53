/* SPDX-License-Identifier: Apache-2.0 */
/* Where snapshots, tombstones and clone bases stand in the tables of a checkpoint. */
#ifndef TS_STORE_SNAPSHOT_SLOTS_H
#define TS_STORE_SNAPSHOT_SLOTS_H

#include "engine/store/snapshot/snapshot_state.h"
#include "engine/store/state/snapshot_store.h"

/*
 * The value of a slot in the snapshot table.  Its owner is the snapshot, or else the replica.  In the
 * table of snapshot volumes, the value is the snapshot's slot plus one.
 */
enum slot_value {
	SLOT_FREE,
	SLOT_SNAPSHOT,
	SLOT_CLONE_BASE,
	SLOT_TOMBSTONE, /* plus its index */
};

/* Give a slot to everything that has changed, and mark its pages dirty.  0 or -ERR_NOMEM. */
MUST_CHECK int slots_assign(struct store *s);
/* At open: make room for the tables on the disk, and occupy one of their slots. */
MUST_CHECK int slots_reserve(struct store *s, uint32_t entries, uint32_t volumes);
void slot_occupy(struct slot_table *t, uint32_t slot, uint32_t value, void *owner);
/* Whether the page was dirty.  It is clean afterwards. */
bool slots_take_dirty(struct slot_table *t, uint32_t page);
void slots_close(struct store *s);

/* These mark the pages dirty.  They do nothing to what has no slot. */
void slots_release_snapshot(struct store *s, struct snapshot *snap);
void slots_release_entry(struct store *s, uint32_t *slot);

#endif
