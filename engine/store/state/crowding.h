/* SPDX-License-Identifier: Apache-2.0 */
/* Paces the writers of a store whose busy journals cannot each have two segments. */
#ifndef TS_STORE_CROWDING_H
#define TS_STORE_CROWDING_H

#include "engine/base/types.h"

struct replica;
struct store;

struct crowding {
	uint32_t journals; /* that hold or await a full-size segment */
	uint64_t entries;  /* in their indexes; 0 unless the store is crowded */
	struct mono_ns window_at;
	uint64_t window_ns; /* the average time between two windows of destaging */
	uint64_t fill;	    /* in thousandths */
};

/* Called by the background worker between its steps. */
void crowding_update(struct store *s);
void crowding_note_window(struct store *s);
/* The backlog in thousandths of its limit, or less for a replica that contributes little to it. */
uint64_t crowding_fill(const struct replica *r);

#endif
