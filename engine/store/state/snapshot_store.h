/* SPDX-License-Identifier: Apache-2.0 */
/* What a store keeps about the snapshots of all its replicas.  engine/store/snapshot maintains it. */
#ifndef TS_STORE_SNAPSHOT_STORE_H
#define TS_STORE_SNAPSHOT_STORE_H

#include "engine/base/list.h"
#include "engine/store/snapshot_catalog.h"

#define SLOT_NONE UINT32_MAX
#define MEMBER_BUCKETS 1024u

struct snapshot_member;

/* The positions of a table on the disk (snapshot_slots.c). */
struct slot_table {
	uint32_t *values; /* 0: free */
	void **owners;	  /* of the snapshot table only */
	uint64_t *dirty;  /* a bit for each page */
	uint32_t count, capacity, used;
	uint32_t first_free; /* there is none below */
};

/* An entry of the snapshot table that is no snapshot: a tombstone, or the base of a clone. */
struct table_entry {
	uint32_t slot;
	bool changed;
};

struct stored_tombstone {
	struct tombstone t;
	struct table_entry entry;
};

struct snapshot_store {
	uint32_t roots;		   /* volumes of all snapshots */
	uint32_t rounds;	   /* listed snapshots of proto/round.h */
	uint32_t claims;	   /* volume_create.c */
	uint64_t memory_bytes;	   /* of snapshots and their tables */
	uint64_t duplicate_blocks; /* duplicates.c */
	struct slot_table entries, volumes;
	struct snapshot_member *members[MEMBER_BUCKETS]; /* snapshot_roots.c */

	/* snapshot_index.c */
	struct snapshot **buckets;
	uint32_t bucket_count, indexed;
	struct replica *clones[UUID_BUCKETS]; /* by the snapshot that they were cloned from */
	struct snapshot_cursor {
		const struct snapshot *snap; /* the last one that an iteration returned, or NULL */
		uint32_t index; /* among the listed ones of its replica, or SLOT_NONE */
	} cursor;
};

#endif
