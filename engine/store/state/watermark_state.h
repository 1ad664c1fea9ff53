/* SPDX-License-Identifier: Apache-2.0 */
/* The store's references to its journal watermarks; see watermark.c. */
#ifndef TS_STORE_WATERMARK_STATE_H
#define TS_STORE_WATERMARK_STATE_H

#include <stdint.h>

struct replica;
struct store;

struct store_watermarks {
	volatile struct watermark_table *table; /* NULL: there is no host memory */
	uint64_t lineage;
};

struct replica_watermark {
	volatile struct watermark_slot *slot; /* NULL: none */
	bool searched;
};

/* Call before the superblock's incarnation changes from `stored` to `next`. */
void watermarks_open(struct store *s, uint64_t stored, uint64_t next);
void watermark_remove(struct replica *r);

#endif
