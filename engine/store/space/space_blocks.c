/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reference counts of single blocks.
 *
 * Most chunks are uniform: all 16 blocks have the same count, which space_refs.c keeps once.  A
 * chunk whose blocks differ is split.  Its counts are stored in binary as bit planes: plane k is a
 * 16-bit mask that holds bit k of each block's count.  Planes are further slots of the reference
 * table, so they are checkpointed with it, and ten snapshots cost four bits per block.
 *
 * A block with count zero in a split chunk is a gap.  Gaps are ordinary free space, so a full store
 * needs no compaction to reuse them.  A gap becomes vacant, that is available, once a checkpoint
 * has recorded that it is free and no journal record names its chunk.
 */
#include "engine/store/space/space_blocks.h"

#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/store/space/run_array.h"
#include "engine/store/space/space_state.h"

#define PLANES (REFS_SLOTS_PER_SEGMENT - 1)
#define UNIFORM_PLANES 16u /* a chunk with a higher count is stored like a split one */

/* In memory only, for a segment that has gaps or has lost references since the last checkpoint. */
struct segment_gaps {
	uint32_t vacant_count;
	struct run_array vacant, dropped; /* a mask of blocks for each chunk */
};

/* The decoded counts of one chunk. */
struct counts {
	uint32_t segment, unit;
	bool split;
	uint16_t held;	/* blocks with a nonzero count, as loaded */
	uint32_t depth; /* the planes from here on are zero */
	uint16_t planes[PLANES + 1];
};

static uint32_t plane_unit(uint32_t plane, uint32_t unit)
{
	return (plane + 1) * REFS_PER_SLOT + unit;
}

/* The blocks whose count is at least 2 to the power of `plane`. */
static uint16_t planes_from(const struct counts *c, uint32_t plane)
{
	uint16_t any = 0;

	for (; plane < c->depth; plane++)
		any |= c->planes[plane];
	return any;
}

static struct counts counts_load(const struct space *sp, uint64_t chunk)
{
	struct counts c = {.segment = (uint32_t)(chunk / sp->segment_bytes),
			   .unit = (uint32_t)(chunk % sp->segment_bytes / CHUNK_BYTES)};
	uint32_t count;

	if (!space_chunk_is_used(sp, chunk))
		return c;
	c.depth = sp->segments[c.segment].planes;
	for (uint32_t k = 0; k < c.depth; k++)
		c.planes[k] = (uint16_t)refs_extra(&sp->refs, c.segment, plane_unit(k, c.unit));
	c.held = planes_from(&c, 0);
	c.split = c.held != 0;
	if (c.split)
		return c;
	c.held = WHOLE_CHUNK;
	count = 1 + refs_extra(&sp->refs, c.segment, c.unit);
	for (c.depth = 0; count >> c.depth != 0; c.depth++)
		c.planes[c.depth] = (count >> c.depth & 1) != 0 ? WHOLE_CHUNK : 0;
	return c;
}

static uint32_t count_of(const struct counts *c, uint32_t block)
{
	uint32_t count = 0;

	for (uint32_t k = 0; k < c->depth; k++)
		count |= (uint32_t)mask_has(c->planes[k], block) << k;
	return count;
}

static void counts_increment(struct counts *c, uint16_t carry)
{
	for (uint32_t k = 0; k <= PLANES && carry != 0; k++) {
		c->planes[k] ^= carry;
		carry &= (uint16_t)~c->planes[k];
		c->depth = k < c->depth ? c->depth : k + 1;
	}
}

/* Those of the blocks that are counted.  A damaged map can name others. */
static uint16_t counted_blocks(struct space *sp, const struct counts *c, uint16_t blocks)
{
	sp->audit.is_inconsistent |= (blocks & ~c->held) != 0;
	return blocks & c->held;
}

static void counts_decrement(struct counts *c, uint16_t borrow)
{
	for (uint32_t k = 0; k <= PLANES && borrow != 0; k++) {
		c->planes[k] ^= borrow;
		borrow &= c->planes[k];
	}
}

static void table_set(struct space *sp, uint32_t segment, uint32_t unit, uint32_t value)
{
	if (refs_set(&sp->refs, segment, unit, (uint16_t)value) < 0)
		sp->blocks.error = -ERR_NOMEM;
}

/* Returns the blocks that are still held.  If there are none, the caller frees the chunk. */
static uint16_t counts_store(struct space *sp, const struct counts *c)
{
	struct segment *g = &sp->segments[c->segment];
	uint16_t held = planes_from(c, 0);
	bool split = planes_from(c, UNIFORM_PLANES) != 0;

	for (uint32_t k = 0; k < c->depth; k++)
		split = split || (c->planes[k] != 0 && c->planes[k] != WHOLE_CHUNK);
	if (split && c->planes[PLANES] != 0)
		sp->blocks.error = -ERR_RANGE;
	while (split && g->planes < PLANES && planes_from(c, g->planes) != 0)
		g->planes++;
	for (uint32_t k = 0; k < g->planes; k++)
		table_set(sp, c->segment, plane_unit(k, c->unit), split ? c->planes[k] : 0);
	if (!split || !c->split)
		table_set(sp, c->segment, c->unit, split || held == 0 ? 0 : count_of(c, 0) - 1);
	sp->blocks.gaps += mask_count(c->held);
	sp->blocks.gaps -= held == 0 ? CHUNK_BLOCKS : mask_count(held);
	return held;
}

void space_chunk_import(struct space *sp, uint64_t chunk, const uint32_t *counts)
{
	struct counts c = counts_load(sp, chunk);

	assert(c.held == 0);
	c.held = WHOLE_CHUNK;
	c.depth = PLANES;
	for (uint32_t block = 0; block < CHUNK_BLOCKS; block++)
		for (uint32_t k = 0; counts[block] >> k != 0; k++)
			c.planes[k] |= (uint16_t)((counts[block] >> k & 1) << block);
	if (planes_from(&c, 0) == 0)
		return;
	bit_set(sp->segments[c.segment].chunks, c.unit);
	sp->segments[c.segment].used++;
	sp->chunks_used++;
	(void)counts_store(sp, &c);
}

static struct segment_gaps *gaps_make(struct space *sp, uint32_t segment)
{
	struct segment *g = &sp->segments[segment];

	if (g->gaps != NULL)
		return g->gaps;
	g->gaps = calloc(1, sizeof(*g->gaps));
	if (g->gaps == NULL)
		sp->blocks.error = -ERR_NOMEM;
	else
		sp->blocks.heap_bytes += sizeof(*g->gaps);
	return g->gaps;
}

void space_gaps_free(struct space *sp, uint32_t segment)
{
	struct segment *g = &sp->segments[segment];

	if (g->gaps == NULL)
		return;
	run_array_clear(&g->gaps->vacant, &sp->blocks.heap_bytes);
	run_array_clear(&g->gaps->dropped, &sp->blocks.heap_bytes);
	sp->blocks.heap_bytes -= sizeof(*g->gaps);
	free(g->gaps);
	g->gaps = NULL;
}

static void mask_store(struct space *sp, struct run_array *masks, uint32_t unit, uint32_t blocks)
{
	if (run_array_set(masks, unit, (uint16_t)blocks, &sp->blocks.heap_bytes) < 0)
		sp->blocks.error = -ERR_NOMEM;
}

static void vacant_set(struct space *sp, const struct counts *c, uint32_t blocks)
{
	struct segment_gaps *gaps =
		blocks != 0 ? gaps_make(sp, c->segment) : sp->segments[c->segment].gaps;

	if (gaps == NULL)
		return;
	sp->blocks.vacant -= gaps->vacant_count;
	gaps->vacant_count += mask_count(blocks);
	gaps->vacant_count -= mask_count(run_array_get(&gaps->vacant, c->unit));
	sp->blocks.vacant += gaps->vacant_count;
	mask_store(sp, &gaps->vacant, c->unit, blocks);
	if (blocks != 0 && c->segment < sp->blocks.vacant_from)
		sp->blocks.vacant_from = c->segment;
}

/* The blocks that had more references in the last checkpoint than they have now. */
static uint16_t dropped_blocks(const struct space *sp, const struct counts *c)
{
	const struct segment_gaps *gaps = sp->segments[c->segment].gaps;

	if (refs_dropped(&sp->refs, c->segment, c->unit))
		return WHOLE_CHUNK;
	return gaps == NULL ? 0 : run_array_get(&gaps->dropped, c->unit);
}

uint16_t space_vacant(const struct space *sp, uint64_t chunk)
{
	uint64_t segment = chunk / sp->segment_bytes;
	const struct segment_gaps *gaps =
		segment < sp->segment_count ? sp->segments[segment].gaps : NULL;

	if (gaps == NULL || sp->blocks.error != 0)
		return 0;
	return run_array_get(&gaps->vacant, (uint32_t)(chunk % sp->segment_bytes / CHUNK_BYTES));
}

void space_part_take(struct space *sp, struct chunk_part part)
{
	struct counts c = counts_load(sp, part.chunk);
	uint16_t vacant = space_vacant(sp, part.chunk);

	assert((part.blocks & ~vacant) == 0 && (part.blocks & c.held) == 0);
	claims_clear(sp, part.chunk, part.blocks);
	counts_increment(&c, part.blocks);
	(void)counts_store(sp, &c);
	vacant_set(sp, &c, vacant ^ part.blocks);
}

void space_block_set_refs(struct space *sp, uint64_t address, uint32_t refs)
{
	struct chunk_part part = chunk_part_at(address);
	struct counts c = counts_load(sp, part.chunk);
	struct segment *g = &sp->segments[c.segment];

	if (c.held == 0) { /* its other blocks become gaps */
		sp->chunks_busy += !bit_get(g->chunks_busy, c.unit);
		bit_set(g->chunks_busy, c.unit);
		bit_set(g->chunks, c.unit);
		g->used++;
		sp->chunks_used++;
		segment_touch(sp, c.segment);
		segment_note_freed(sp, c.segment);
		c.held = WHOLE_CHUNK;
	}
	c.depth = PLANES;
	for (uint32_t k = 0; k < PLANES; k++)
		c.planes[k] = (uint16_t)(mask_has(refs, k) ? c.planes[k] | part.blocks
							   : c.planes[k] & ~part.blocks);
	(void)counts_store(sp, &c);
	vacant_set(sp, &c, space_vacant(sp, part.chunk) & ~(uint32_t)part.blocks);
}

void space_part_untake(struct space *sp, struct chunk_part part)
{
	struct counts c = counts_load(sp, part.chunk);

	part.blocks = counted_blocks(sp, &c, part.blocks);
	if (part.blocks == 0 || sp->blocks.error != 0)
		return;
	counts_decrement(&c, part.blocks);
	if (counts_store(sp, &c) != 0) {
		vacant_set(sp, &c, space_vacant(sp, part.chunk) | part.blocks);
		return;
	}
	vacant_set(sp, &c, 0);
	if (dropped_blocks(sp, &c) == 0)
		space_chunk_untake(sp, part.chunk);
	else
		space_chunk_give(sp, part.chunk);
}

int space_part_take_new(struct space *sp, uint16_t blocks, uint64_t *ret_chunk)
{
	int rc = space_chunk_take(sp, ret_chunk);

	if (rc == 0 && blocks != WHOLE_CHUNK)
		space_part_untake(sp, (struct chunk_part){*ret_chunk, (uint16_t)~blocks});
	return rc;
}

/* The lowest chunk with a vacant block.  There must be one. */
static uint64_t vacant_find(struct space *sp)
{
	for (;; sp->blocks.vacant_from++) {
		uint64_t chunk = space_segment_off(sp, sp->blocks.vacant_from);
		const struct segment_gaps *gaps = sp->segments[sp->blocks.vacant_from].gaps;

		if (gaps == NULL || gaps->vacant_count == 0)
			continue;
		for (uint32_t i = 0; run_array_get(&gaps->vacant, i) == 0; i++)
			chunk += CHUNK_BYTES;
		return chunk;
	}
}

int space_block_take(struct space *sp, uint64_t *ret_address)
{
	struct space_blocks *b = &sp->blocks;

	if (space_vacant(sp, b->packing) == 0) {
		if ((b->vacant == 0 || space_has_spare_chunks(sp)) &&
		    space_part_take_new(sp, 1, &b->packing) == 0) {
			*ret_address = b->packing;
			return 0;
		}
		if (b->vacant == 0 || b->error != 0)
			return -ERR_FULL;
		b->packing = vacant_find(sp);
	}
	*ret_address =
		b->packing + (uint64_t)__builtin_ctz(space_vacant(sp, b->packing)) * BLOCK_BYTES;
	space_part_take(sp, chunk_part_at(*ret_address));
	return 0;
}

int space_part_share(struct space *sp, struct chunk_part part)
{
	struct counts c = counts_load(sp, part.chunk);

	if (sp->blocks.error != 0)
		return -ERR_NOMEM;
	assert(!sp->captured);
	part.blocks = counted_blocks(sp, &c, part.blocks);
	if (part.blocks == 0)
		return 0;
	counts_increment(&c, part.blocks);
	if (c.planes[PLANES] != 0)
		return -ERR_FULL;
	if (!c.split && part.blocks == WHOLE_CHUNK && planes_from(&c, UNIFORM_PLANES) == 0)
		return refs_add(&sp->refs, c.segment, c.unit);
	(void)counts_store(sp, &c);
	return 0;
}

uint32_t space_part_drop(struct space *sp, struct chunk_part part)
{
	struct counts c = counts_load(sp, part.chunk);
	struct segment_gaps *gaps;
	uint16_t held;

	part.blocks = counted_blocks(sp, &c, part.blocks);
	if (part.blocks == 0 || sp->blocks.error != 0)
		return 0;
	assert(!sp->captured);
	if (!c.split && part.blocks == WHOLE_CHUNK) {
		space_chunk_drop(sp, part.chunk);
		return planes_from(&c, 1) == 0 ? CHUNK_BLOCKS : 0;
	}
	gaps = gaps_make(sp, c.segment);
	if (gaps == NULL)
		return 0;
	mask_store(sp, &gaps->dropped, c.unit, run_array_get(&gaps->dropped, c.unit) | part.blocks);
	segment_note_freed(sp, c.segment);
	counts_decrement(&c, part.blocks);
	held = counts_store(sp, &c);
	if (held == 0) {
		vacant_set(sp, &c, 0);
		space_chunk_give(sp, part.chunk);
	}
	return mask_count(c.held ^ held);
}

uint32_t space_block_refs(const struct space *sp, uint64_t address)
{
	struct counts c = counts_load(sp, chunk_part_at(address).chunk);

	return count_of(&c, (uint32_t)(address % CHUNK_BYTES / BLOCK_BYTES));
}

void space_chunk_refs(const struct space *sp, uint64_t chunk, uint32_t ret[CHUNK_BLOCKS])
{
	struct counts c = counts_load(sp, chunk);

	for (uint32_t block = 0; block < CHUNK_BLOCKS; block++)
		ret[block] = count_of(&c, block);
}

uint16_t space_part_unshared(const struct space *sp, struct chunk_part part)
{
	struct counts c = counts_load(sp, part.chunk);

	return (uint16_t)(part.blocks & c.planes[0] & ~planes_from(&c, 1));
}

uint16_t space_part_exclusive(const struct space *sp, struct chunk_part part)
{
	struct counts c = counts_load(sp, part.chunk);

	if (sp->blocks.error != 0 || c.held == 0 || space_chunk_is_named(sp, part.chunk))
		return 0;
	return (uint16_t)(part.blocks & c.planes[0] & ~planes_from(&c, 1) &
			  ~dropped_blocks(sp, &c));
}

int space_blocks_error(const struct space *sp)
{
	return sp->refs.lost_drop ? -ERR_NOMEM : sp->blocks.error;
}

/* Recompute the vacant blocks of a segment from its planes.  Returns the number of its gaps. */
static uint32_t vacant_rebuild(struct space *sp, uint32_t segment)
{
	struct segment *g = &sp->segments[segment];
	uint16_t masks[REFS_PER_SLOT] = {0}, plane[REFS_PER_SLOT];
	uint32_t gaps = 0, vacant = 0;

	for (uint32_t k = 0; k < g->planes; k++)
		if (refs_read(&sp->refs, segment, plane_unit(k, 0), plane))
			for (uint32_t i = 0; i < REFS_PER_SLOT; i++)
				masks[i] |= plane[i];
	for (uint32_t i = 0; i < REFS_PER_SLOT; i++) {
		if (masks[i] == 0)
			continue; /* not split */
		masks[i] = bit_get(g->chunks, i) ? (uint16_t)~masks[i] : 0;
		gaps += mask_count(masks[i]);
		if (bit_get(g->chunks_named, i))
			masks[i] = 0;
		vacant += mask_count(masks[i]);
	}
	if ((vacant > 0 ? gaps_make(sp, segment) : g->gaps) == NULL)
		return gaps;
	if (vacant > 0 && run_array_write(&g->gaps->vacant, masks, &sp->blocks.heap_bytes) < 0)
		sp->blocks.error = -ERR_NOMEM;
	sp->blocks.vacant = sp->blocks.vacant - g->gaps->vacant_count + vacant;
	g->gaps->vacant_count = vacant;
	if (vacant > 0 && segment < sp->blocks.vacant_from)
		sp->blocks.vacant_from = segment;
	return gaps;
}

uint32_t space_gaps_settle(struct space *sp, uint32_t segment)
{
	struct segment *g = &sp->segments[segment];
	uint32_t gaps = g->planes > 0 ? vacant_rebuild(sp, segment) : 0;

	if (g->gaps != NULL && g->gaps->vacant_count == 0)
		space_gaps_free(sp, segment);
	if (g->gaps != NULL)
		run_array_clear(&g->gaps->dropped, &sp->blocks.heap_bytes);
	return gaps;
}
