/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Allocation and reference counting of single 4 KiB blocks in the data area.  The rules of space.h
 * apply: nothing is dropped between a capture and its checkpoint, and a freed block is reused only
 * after the next checkpoint.
 */
#ifndef TS_STORE_SPACE_BLOCKS_H
#define TS_STORE_SPACE_BLOCKS_H

#include "engine/store/space/space.h"
#include "proto/store_leaf.h"

/* Allocate any block, next to the previous one if possible.  Returns 0 or -ERR_FULL. */
MUST_CHECK int space_block_take(struct space *sp, uint64_t *ret_address);
/* Allocate some blocks of an empty chunk; its other blocks stay free.  Returns 0 or -ERR_FULL. */
MUST_CHECK int space_part_take_new(struct space *sp, uint16_t blocks, uint64_t *ret_chunk);
/* The blocks of a partly used chunk that space_part_take() can allocate now. */
uint16_t space_vacant(const struct space *sp, uint64_t chunk);
void space_part_take(struct space *sp, struct chunk_part part);
/* Undo an allocation that no map refers to. */
void space_part_untake(struct space *sp, struct chunk_part part);

/* Add a reference to each block.  Returns 0, or -ERR_FULL or -ERR_NOMEM without effect. */
MUST_CHECK int space_part_share(struct space *sp, struct chunk_part part);
/* Drop a reference from each block, and return the number of blocks that this freed. */
uint32_t space_part_drop(struct space *sp, struct chunk_part part);

uint32_t space_block_refs(const struct space *sp, uint64_t address);
void space_chunk_refs(const struct space *sp, uint64_t chunk, uint32_t ret[CHUNK_BLOCKS]);
/* The blocks of `part` that have exactly one reference. */
uint16_t space_part_unshared(const struct space *sp, struct chunk_part part);
/* The unshared blocks that neither the last checkpoint nor a journal record shares. */
uint16_t space_part_exclusive(const struct space *sp, struct chunk_part part);

/* Nonzero if a count could not be recorded.  The next checkpoint must then fail. */
int space_blocks_error(const struct space *sp);

#endif
