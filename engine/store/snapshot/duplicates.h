/* SPDX-License-Identifier: Apache-2.0 */
/* The space that merging takes when it moves blocks that snapshots share; see duplicates.c. */
#ifndef TS_STORE_DUPLICATES_H
#define TS_STORE_DUPLICATES_H

#include "engine/base/types.h"

struct replica;
struct snapshot;
struct store;

struct snapshot_duplicates {
	uint64_t blocks;
	struct lsn since; /* they were written after this, so older snapshots do not have them */
};

/* How many more blocks the store may duplicate now. */
uint64_t duplicates_allowance(const struct store *s);
/* Whether the volume's shared blocks are shared with snapshots, and not with a clone. */
bool duplicates_are_temporary(struct replica *r, uint32_t slot);
void duplicates_charge(struct replica *r, struct snapshot_duplicates more);
/* Before a snapshot is freed. */
void duplicates_release(struct snapshot *snap);

#endif
