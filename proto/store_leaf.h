/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Block addresses in a map leaf.
 *
 * A block normally lies at its own offset in the entry's chunk.  A block that could not go there is
 * "packed": it lies anywhere in the data area, and the leaf's address page records where.  See
 * store.md, "Map".  In all functions, `addresses` is read only if the leaf has packed blocks.
 */
#ifndef TS_PROTO_STORE_LEAF_H
#define TS_PROTO_STORE_LEAF_H

#include "engine/base/checksum.h"
#include "proto/store.h"

#define WHOLE_CHUNK UINT16_MAX /* the mask of all 16 blocks */

struct disk_addresses {
	struct disk_page page;
	uint32_t low[LEAF_BLOCKS]; /* of the block number on the disk */
	uint16_t high[LEAF_BLOCKS];
	uint8_t zero[PAGE_BYTES - PAGE_HEADER_BYTES - 6 * LEAF_BLOCKS];
};
static_assert(sizeof(struct disk_addresses) == PAGE_BYTES, "address page");

/* Some blocks of one physical chunk. */
struct chunk_part {
	uint64_t chunk;
	uint16_t blocks;
};

static inline struct chunk_part chunk_part_at(uint64_t address)
{
	return (struct chunk_part){address - address % CHUNK_BYTES,
				   (uint16_t)(1u << address % CHUNK_BYTES / BLOCK_BYTES)};
}

static inline uint32_t mask_count(uint32_t mask)
{
	return (uint32_t)__builtin_popcount(mask);
}

static inline bool mask_has(uint32_t mask, uint32_t bit)
{
	return (mask >> bit & 1) != 0;
}

/* Meaningful only for a block that has data. */
static inline enum checksum_kind leaf_checksum_kind(const struct disk_leaf *leaf, uint32_t block)
{
	return mask_has(leaf->xxh3[block / CHUNK_BLOCKS], block % CHUNK_BLOCKS) ? CHECKSUM_XXH3
										: CHECKSUM_CRC32C;
}

bool leaf_has_packed(const struct disk_leaf *leaf);
/* The byte offset of a block on the disk, or DISK_NONE if the block has no data. */
uint64_t leaf_address(const struct disk_leaf *leaf, const struct disk_addresses *addresses,
		      uint32_t block);
void addresses_set(struct disk_addresses *addresses, uint32_t block, uint64_t address);

/* Validate the address page of a valid leaf.  Returns 0 or -ERR_CORRUPT. */
MUST_CHECK int addresses_check(const struct disk_addresses *addresses, const struct disk_leaf *leaf,
			       uint64_t disk_bytes);

/* Iterate over the blocks to which a leaf holds a reference.  Start with *cursor = 0. */
bool leaf_next_part(const struct disk_leaf *leaf, const struct disk_addresses *addresses,
		    uint32_t *cursor, struct chunk_part *ret);

#endif
