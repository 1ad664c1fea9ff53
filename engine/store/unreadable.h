/* SPDX-License-Identifier: Apache-2.0 */
/* The list of a store's blocks that are known to be unreadable; see state/unreadable.c. */
#ifndef TS_STORE_UNREADABLE_H
#define TS_STORE_UNREADABLE_H

#include "engine/base/uuid.h"

#define UNREADABLE_GROUP_RANGES_MAX 128u

struct replica;
struct store;

struct unreadable_range {
	struct uuid group;
	struct uuid snapshot; /* nil: the live volume */
	uint32_t volume;      /* slot */
	bool staged;	      /* it was found in a staging replica */
	uint64_t begin, end;  /* blocks */
};

bool replica_has_unreadable(const struct replica *r);
/* Move to the first listed block from `at->begin` on, by group, snapshot and volume; false at the end. */
bool store_unreadable_seek(const struct store *s, struct unreadable_range *at);
/* These take the single block `at->begin`.  Adding returns false if it was already listed. */
bool store_unreadable_add(struct store *s, const struct unreadable_range *at);
void store_unreadable_remove(struct store *s, const struct unreadable_range *at);
/* Changes when a block is added, removed or overwritten, so that reading the list again may pay. */
uint64_t store_unreadable_version(const struct store *s);

#endif
