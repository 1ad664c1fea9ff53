/* SPDX-License-Identifier: Apache-2.0 */
/* Packing the backlog that a snapshot waits for; see pack.c. */
#ifndef TS_STORE_PACK_H
#define TS_STORE_PACK_H

#include <stdbool.h>
#include <stdint.h>

/* If an entry gets more blocks, they are probably adjacent and cheap to write in place. */
#define PACK_ENTRY_BLOCKS_MAX 7U

struct fold_batch;

/* Should a leaf of this batch that gets so many blocks write them to new places? */
bool pack_backlog(const struct fold_batch *b, uint32_t leaf_blocks);

#endif
