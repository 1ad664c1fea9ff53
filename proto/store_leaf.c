/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decoding and validation of block addresses in map leaves.
 *
 * A leaf without LEAF_BY_BLOCK holds a reference to all 16 blocks of each chunk that it names,
 * whether it uses them or not.  leaf_next_part() hides that difference from its callers.
 */
#include "proto/store_leaf.h"

#include <string.h>

#include "engine/base/err.h"

#define PARTS_PER_ENTRY (2 + CHUNK_BLOCKS) /* the chunk, the base and each packed block */

bool leaf_has_packed(const struct disk_leaf *leaf)
{
	for (uint32_t i = 0; i < LEAF_CHUNKS; i++)
		if (leaf->chunks[i].packed != 0)
			return true;
	return false;
}

uint64_t leaf_address(const struct disk_leaf *leaf, const struct disk_addresses *addresses,
		      uint32_t block)
{
	const struct disk_chunk *c = &leaf->chunks[block / CHUNK_BLOCKS];
	uint32_t k = block % CHUNK_BLOCKS;

	if (mask_has(c->valid, k))
		return c->chunk + (uint64_t)k * BLOCK_BYTES;
	if (mask_has(c->based, k))
		return c->base + (uint64_t)k * BLOCK_BYTES;
	if (!mask_has(c->packed, k))
		return DISK_NONE;
	return ((uint64_t)addresses->high[block] << 32 | addresses->low[block]) * BLOCK_BYTES;
}

void addresses_set(struct disk_addresses *addresses, uint32_t block, uint64_t address)
{
	addresses->low[block] = (uint32_t)(address / BLOCK_BYTES);
	addresses->high[block] = (uint16_t)(address / BLOCK_BYTES >> 32);
}

int addresses_check(const struct disk_addresses *addresses, const struct disk_leaf *leaf,
		    uint64_t disk_bytes)
{
	struct page_name name = {.address = leaf->addresses.address,
				 .crc = leaf->addresses.crc,
				 .kind = PAGE_ADDRESSES,
				 .index = leaf->page.index};
	struct uuid store;

	memcpy(store.b, leaf->page.store, sizeof(store.b));
	if (page_check(addresses, &name, &store) < 0)
		return -ERR_CORRUPT;
	for (uint32_t i = 0; i < LEAF_BLOCKS; i++) {
		uint64_t address = leaf_address(leaf, addresses, i);

		if (address != DISK_NONE && address >= disk_bytes)
			return -ERR_CORRUPT;
	}
	return 0;
}

bool leaf_next_part(const struct disk_leaf *leaf, const struct disk_addresses *addresses,
		    uint32_t *cursor, struct chunk_part *ret)
{
	bool by_block = (leaf->flags & LEAF_BY_BLOCK) != 0;

	while (*cursor < LEAF_CHUNKS * PARTS_PER_ENTRY) {
		uint32_t i = *cursor / PARTS_PER_ENTRY, k = *cursor % PARTS_PER_ENTRY;
		const struct disk_chunk *c = &leaf->chunks[i];

		++*cursor;
		if (k == 0 && c->chunk != DISK_NONE)
			*ret = (struct chunk_part){c->chunk, by_block ? c->valid : WHOLE_CHUNK};
		else if (k == 1 && c->base != DISK_NONE)
			*ret = (struct chunk_part){c->base, by_block ? c->based : WHOLE_CHUNK};
		else if (k >= 2 && mask_has(c->packed, k - 2))
			*ret = chunk_part_at(
				leaf_address(leaf, addresses, i * CHUNK_BLOCKS + k - 2));
		else
			continue;
		return true;
	}
	return false;
}
