/* SPDX-License-Identifier: Apache-2.0 */
/* Which store of another site gets a new replica. */
#ifndef TS_GROUP_STORE_CHOICE_H
#define TS_GROUP_STORE_CHOICE_H

#include "engine/base/types.h"

/* What one shard knows of a store.  The counts are of groups, and they overlap. */
struct store_candidate {
	uint64_t writable_bytes;
	uint32_t named;	   /* by a view */
	uint32_t proposed; /* by this shard, and without a view yet */
	uint32_t reported; /* by the store, which may see a view earlier or later than this shard */
	uint32_t expected; /* the largest total that one of those proposals counted on */
};

/* How many groups the store has at least, once this shard's proposals are committed. */
uint32_t store_candidate_groups(const struct store_candidate *store);
/*
 * The index of the store with the most space per group, or -1 if none has space.  A store at `group_limit`
 * is chosen last.  `turn` selects among equal stores that have groups: shards do not see each other's
 * proposals, so each must pass another value.
 */
int store_candidate_choose(const struct store_candidate *stores, uint32_t count,
			   uint32_t group_limit, uint32_t turn);

#endif
