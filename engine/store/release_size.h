/* SPDX-License-Identifier: Apache-2.0 */
/* The space that deleting several snapshots and replicas would release; see snapshot/release_size.c. */
#ifndef TS_STORE_RELEASE_SIZE_H
#define TS_STORE_RELEASE_SIZE_H

#include "engine/store/store.h"

struct release_item {
	struct uuid group;
	struct uuid snapshot; /* nil: the replica, with the snapshots that no earlier item names */
	uint64_t bytes; /* out: the writable space that it adds once the earlier items are gone */
	uint32_t
		family; /* out: an item's index; `bytes` depends only on items of the same family */
};

struct release_result {
	uint64_t pages_read;
	bool may_grow; /* the items share blocks with other maps, or were not read completely */
};

struct release_size;

/*
 * Start a measurement, which borrows `items` and wakes `wake` at its end.  An item that is absent or not pinned
 * releases nothing.  Returns NULL without memory.
 */
struct release_size *release_size_start(struct store *s, struct release_item *items, uint32_t count,
					struct op *wake);
/* True once it has ended, which must precede store_close(). */
bool release_size_result(const struct release_size *m, struct release_result *ret);
void release_size_cancel(struct release_size *m); /* it ends after the reads in flight */
void release_size_free(struct release_size **m);  /* when it has ended, or the store is abandoned */
/* While this number stays the same, so does the result of a measurement. */
uint64_t release_size_version(const struct store *s);

#endif
