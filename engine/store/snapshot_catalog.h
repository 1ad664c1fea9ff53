/* SPDX-License-Identifier: Apache-2.0 */
/* Operations that let the sites of a group agree on one set of snapshots. */
#ifndef TS_STORE_SNAPSHOT_CATALOG_H
#define TS_STORE_SNAPSHOT_CATALOG_H

#include "engine/store/snapshot.h"

#define TOMBSTONES_MAX SNAPSHOTS_MAX /* per replica; the oldest is replaced */

/* Proof that a snapshot was deleted by the journal record that ends at `lsn`. */
struct tombstone {
	struct uuid snapshot;
	struct lsn lsn;
};

/* NULL if the snapshot is not known to be deleted.  Valid until the replica next changes. */
const struct tombstone *replica_tombstone(const struct replica *r, const struct uuid *snapshot);
/* NULL at the end.  Valid until the replica next changes. */
const struct tombstone *replica_tombstone_at(const struct replica *r, uint32_t index);
bool replica_has_tombstones(const struct replica *r);
/* Apply a deletion whose record this replica missed.  Durable with the next checkpoint. */
void replica_tombstone_apply(struct replica *r, const struct tombstone *t);
/* The same, unless it is known, the snapshot is here, or the table is full of newer ones. */
bool replica_tombstone_inherit(struct replica *r, const struct tombstone *t);
/* Rename a listed snapshot to NAME-XXXXXXXX, because a newer one has its name. */
void replica_snapshot_yield_name(struct replica *r, const struct uuid *snapshot);
struct name_conflict {
	char name[NAME_BYTES_MAX + 1];
	char original[2][NAME_BYTES_MAX + 1]; /* the names that the volumes were created with */
};
/* Whether renames have given two volumes of a listed snapshot one name. */
bool replica_snapshot_name_conflict(const struct replica *r, const struct uuid *snapshot,
				    struct name_conflict *ret);
/* Whether the volume in this slot may have taken its name from another volume of the snapshot since. */
bool snapshot_name_has_moved(const struct snapshot *snap, uint32_t slot);
/* Change the name of the group in the store.  Durable with the next checkpoint. */
void replica_set_name(struct replica *r, const char *name);
/* Fires when the changes above are durable. */
void replica_catalog_flush(struct replica *r, struct completion *done);

/* Iterate from *cursor = 0.  A snapshot that stays listed is returned exactly once, whatever else is
 * created or deleted between calls.  False at the end. */
bool replica_snapshot_next(const struct replica *r, uint32_t *cursor, struct snapshot_info *ret);
/* Iterate from *cursor = 0, newest first, over the listed snapshots that have a volume of this name. */
bool replica_snapshot_next_with(const struct replica *r, const char *name, uint32_t name_bytes,
				uint32_t *cursor, struct snapshot_info *ret,
				struct replica_volume *ret_volume);
/* Number *index of the volumes of all listed snapshots, newest snapshot first.  If there are fewer,
 * returns false and subtracts their number from *index. */
bool replica_snapshot_volume_at(const struct replica *r, uint32_t *index, struct snapshot_info *ret,
				struct replica_volume *ret_volume);
/* The listed snapshots of proto/round.h.  Index 0 is the newest; false at the end. */
uint32_t store_round_snapshot_count(const struct store *s);
uint32_t replica_round_snapshot_count(const struct replica *r);
bool replica_round_snapshot_at(const struct replica *r, uint32_t index, struct snapshot_info *ret);
/* The oldest listed snapshot with an unreadable map page; false if there is none. */
bool replica_snapshot_damaged(const struct replica *r, struct snapshot_info *ret);
/* The oldest listed branch whose name contains `part`; false if there is none. */
bool replica_branch_find(const struct replica *r, const char *part, struct snapshot_info *ret);
/* By how much a rollback to `target` raises the group's reservations. */
uint64_t replica_rollback_reservation_bytes(const struct replica *r, const struct uuid *target);

#endif
