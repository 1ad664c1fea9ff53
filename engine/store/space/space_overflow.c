/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Exchange of free space between data segments and metadata segments.
 *
 * Scattered frees can leave every segment partly used, and shared blocks cannot be moved.  So that
 * all free space still serves both purposes, a page can lie in a data segment, where it is allocated
 * and counted like a block of data.  Such an overflow page has no second copy.
 *
 * Pages overflow when metadata needs another segment and none is free.  In the opposite case, when
 * data is short of space that lies unused in metadata segments, the emptiest of those becomes a data
 * segment.  Its pages stay where they are, and only the allocation tables change.
 */
#include "engine/base/err.h"
#include "engine/store/space/space_blocks.h"
#include "engine/store/space/space_state.h"

#define SHORT_PART 32U /* of the store: with less than this, data takes metadata's surplus */
#define SHORT_SEGMENTS 2U
#define CONVERT_UNITS 32U /* the work for one segment */

int space_overflow_take(struct space *sp, uint64_t *ret_page)
{
	int rc = space_block_take(sp, ret_page);

	sp->overflow_pages += rc == 0;
	return rc;
}

void space_overflow_drop(struct space *sp, uint64_t page)
{
	if (space_part_drop(sp, chunk_part_at(page)) == 0)
		return;
	sp->overflow_pages = sub_or_zero(sp->overflow_pages, 1);
	sp->overflow_freed++;
}

uint64_t space_overflow_pages(const struct space *sp)
{
	return sp->overflow_pages;
}

void space_set_overflow_pages(struct space *sp, uint64_t pages)
{
	sp->overflow_pages = pages;
}

/* Whether a metadata segment is superfluous, and data has less than `factor` times its minimum. */
static bool should_convert(const struct space *sp, uint64_t factor)
{
	uint64_t surplus = space_meta_surplus_pages(sp);
	uint64_t least = (SHORT_SEGMENTS + sp->segment_count / SHORT_PART) * sp->segment_bytes;

	return sp->meta_count > 1 && surplus >= sp->pages_per_segment &&
	       space_capacity_bytes(sp) <
		       surplus * PAGE_BYTES + sp->committed_bytes + factor * least;
}

bool space_conversion_is_due(const struct space *sp)
{
	return should_convert(sp, 1);
}

static uint32_t emptiest_meta_segment(const struct space *sp)
{
	uint32_t best = SEGMENT_NONE;

	for (uint32_t i = 0; i < sp->slot_count; i++) {
		uint32_t segment = sp->slots[i].segment;

		if (segment != SEGMENT_NONE &&
		    (best == SEGMENT_NONE || sp->segments[segment].used < sp->segments[best].used))
			best = segment;
	}
	return best;
}

/* Move the reference counts of a metadata segment's pages into `counts`, and release its bitmap. */
static void meta_segment_empty(struct space *sp, uint32_t segment, uint32_t *counts)
{
	uint32_t slot = sp->segments[segment].slot, half = sp->pages_per_segment / 2;
	struct meta_slot *bitmap = &sp->slots[slot];

	for (uint32_t i = 0; i < sp->pages_per_segment; i++) {
		bool used = bit_get(bitmap->used, i);

		counts[i] = used ? 1 + refs_wide_extra(&sp->refs, segment, i) : 0;
		if (counts[i] > 1 && refs_wide_set(&sp->refs, segment, i, 0) < 0)
			sp->blocks.error = -ERR_NOMEM;
		sp->pages_busy -= bit_get(bitmap->busy, i);
		sp->pages_single -= used && bit_get(bitmap->used, i ^ half);
	}
	sp->pages_used -= sp->segments[segment].used;
	sp->overflow_pages += sp->segments[segment].used;
	sp->meta_count--;
	bitmap->segment = SEGMENT_NONE;
	slot_touch(sp, slot);
}

/*
 * Nothing in the segment is available until the checkpoint is durable.  Before that, recovery would
 * find a metadata segment here, and would reject a journal record that refers to it.
 */
static void meta_segment_convert(struct space *sp, uint32_t segment)
{
	uint32_t counts[SEGMENT_BYTES_MAX / PAGE_BYTES];
	struct segment *g = &sp->segments[segment];

	meta_segment_empty(sp, segment, counts);
	*g = (struct segment){.kind = SEGMENT_HOME, .slot = SLOT_NONE};
	sp->home_count++;
	for (uint32_t i = 0; i < sp->chunks_per_segment; i++) {
		bit_set(g->chunks_busy, i);
		space_chunk_import(sp, space_segment_off(sp, segment) + (uint64_t)i * CHUNK_BYTES,
				   &counts[(size_t)i * CHUNK_BLOCKS]);
	}
	sp->chunks_busy += sp->chunks_per_segment;
	segment_note_freed(sp, segment);
	segment_touch(sp, segment);
}

bool space_convert_surplus(struct space *sp)
{
	assert(!sp->captured);
	if (!sp->pass.converting && !should_convert(sp, 1))
		return false;
	for (uint32_t work = 0; work < sp->step_units && should_convert(sp, 2);
	     work += CONVERT_UNITS)
		meta_segment_convert(sp, emptiest_meta_segment(sp));
	sp->pass.converting = should_convert(sp, 2);
	return sp->pass.converting;
}
