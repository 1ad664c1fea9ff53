/* SPDX-License-Identifier: Apache-2.0 */
/* Packing the backlog that a snapshot waits for; see pack.c. */
#ifndef TS_STORE_PACK_H
#define TS_STORE_PACK_H

#include <stdint.h>

struct fold_batch;
struct leaf_plan;

/* Should a leaf of this batch that gets so many blocks write them to new places? */
bool pack_backlog(const struct fold_batch *b, uint32_t leaf_blocks);
/* In such a leaf: change the plan of an entry, unless its blocks are cheap to write in place. */
void pack_entry(struct leaf_plan *plan);

#endif
