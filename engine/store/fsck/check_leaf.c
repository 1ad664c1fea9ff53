/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The references of one leaf in an offline check.
 *
 * We read the leaf's address page, or its second copy, and count a reference to each block that the
 * leaf holds.  check.c then verifies the blocks, and finally compares all counts with the tables.
 */
#include <inttypes.h>

#include "engine/store/fsck/check_state.h"
#include "engine/store/space/space_blocks.h"

/* Count the references of a leaf, then read its blocks. */
static void see_blocks(struct checking *k, const struct disk_leaf *leaf)
{
	struct chunk_part part;

	for (uint32_t at = 0; leaf_next_part(leaf, k->addresses, &at, &part);) {
		uint64_t first = part.chunk / BLOCK_BYTES;
		bool is_free = false;

		k->c->chunks += (k->seen[first / 8] | k->seen[first / 8 + 1]) == 0;
		for (uint32_t b = 0; b < CHUNK_BLOCKS; b++)
			if (mask_has(part.blocks, b) && !check_see(k, first + b))
				is_free |= space_block_refs(k->s->space,
							    (first + b) * BLOCK_BYTES) == 0;
		if (is_free)
			check_say(k, CHECK_BAD,
				  "%s: chunk at %" PRIu64 " is in use but marked free",
				  k->trees[k->tree].name, part.chunk);
	}
	k->chunk_next = k->c->skip_home ? LEAF_BLOCKS : 0;
}

static void addresses_read(struct checking *k, uint64_t at)
{
	k->phase = CHECK_ADDRESSES;
	completion_arm(&k->page_req.done, &k->op, BIT_PART);
	disk_io(k->disk, &k->page_req, DISK_READ, 0, at, k->addresses, PAGE_BYTES);
}

void check_leaf_begin(struct checking *k, const struct check_frame *f)
{
	const struct disk_leaf *leaf = (const void *)f->page;

	k->chunk_next = LEAF_BLOCKS;
	k->phase = CHECK_HOME;
	if (f->again)
		return;
	if (!leaf_has_packed(leaf)) {
		see_blocks(k, leaf);
		return;
	}
	check_see_page(k, leaf->addresses.address, k->trees[k->tree].name);
	addresses_read(k, leaf->addresses.address);
}

int check_addresses_step(struct checking *k)
{
	const struct disk_leaf *leaf = (const void *)k->frames[k->depth - 1].page;
	uint64_t at = leaf->addresses.address;
	bool twin = k->page_req.off != at;
	bool good = k->page_req.done.rc == 0 &&
		    addresses_check(k->addresses, leaf, k->s->cache->opts.disk_bytes) == 0;

	k->phase = CHECK_HOME;
	if (good)
		see_blocks(k, leaf);
	else if (!twin)
		addresses_read(k, page_twin(at, space_segment_bytes(k->s->space)));
	if (twin)
		check_say(k, good ? CHECK_NOTE : CHECK_BAD,
			  "%s: address page at %" PRIu64 " is corrupt, %s", k->trees[k->tree].name,
			  at, good ? "but its second copy is intact" : "and so is its second copy");
	return 0;
}
