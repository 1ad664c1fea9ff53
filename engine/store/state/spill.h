/* SPDX-License-Identifier: Apache-2.0 */
/* The overflow of the write cache, as sorted runs in free space; see spill.c. */
#ifndef TS_STORE_SPILL_H
#define TS_STORE_SPILL_H

#include "engine/store/journal/index.h"
#include "engine/store/space/space_scratch.h"

struct replica;
struct spill;
struct spill_run;
struct store;

struct replica_spill {
	struct spill_run *runs; /* oldest first */
	uint32_t count, capacity;
};

struct spill_place {
	uint64_t off;
	struct scratch scratch; /* its loan is 0 if the block was not spilled */
};

MUST_CHECK int spill_open(struct store *s, struct spill **ret);
void spill_close(struct spill **spill);
/* If it is not, `wake` is woken later.  No run begins once the store is closing. */
bool spill_is_idle(struct spill *p, struct op *wake);

/* Blocks were added to the write cache. */
void spill_poll(struct spill *p);
/*
 * Where a copy of the block that `item` describes was written.  After reading it, the caller must check
 * that the scratch segment is intact, and verify the checksum.
 */
struct spill_place spill_find(const struct replica *r, const struct index_item *item);
/* Everything below `lsn` is destaged. */
void spill_drop_below(struct replica *r, struct lsn lsn);
/* The replica is about to be freed. */
void spill_forget(struct replica *r);

#endif
