/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/space/space_refs.c
 * Purpose.     How often chunks and pages are referred to; who drops the last reference gives them.
 * Invariants.  SR1 A unit in use has a count of at least one; only the last reference gives it, so
 *                  whoever held one by way of a parent drops it.
 *              SR2 Exclusive is what has one reference now and had no other dropped since the last
 *                  durable checkpoint.  Only an exclusive chunk may be written in place: a crash brings
 *                  the dropped reference back, and with it a reader of the old bytes.
 *              SR3 Between capture and durable nothing is added or dropped (S4).
 * Failure.     A reference to free space is not counted, but noted (space_audit.c).
 */
#include "engine/store/space/space_state.h"

#include "engine/base/err.h"
#include "engine/store/space/space_blocks.h"

static uint32_t place_of(const struct space *sp, uint64_t addr, uint32_t *ret_unit)
{
	uint64_t segment = addr / sp->segment_bytes;

	assert(segment < sp->segment_count);
	*ret_unit =
		(uint32_t)(addr % sp->segment_bytes /
			   (sp->segments[segment].kind == SEGMENT_HOME ? CHUNK_BYTES : PAGE_BYTES));
	return (uint32_t)segment;
}

uint32_t space_refs(const struct space *sp, uint64_t addr)
{
	uint32_t unit, segment;

	if (!space_page_is_used(sp, addr))
		return space_block_refs(sp, addr);
	segment = place_of(sp, addr, &unit);
	return 1 + refs_wide_extra(&sp->refs, segment, unit);
}

int space_ref_add(struct space *sp, uint64_t addr)
{
	uint32_t unit, segment;

	assert(!sp->captured); /* SR3 */
	if (!space_page_is_used(sp, addr))
		return space_part_share(sp, chunk_part_at(addr));
	segment = place_of(sp, addr, &unit);
	return refs_wide_add(&sp->refs, segment, unit);
}

void space_chunk_drop(struct space *sp, uint64_t chunk)
{
	uint32_t unit, segment = place_of(sp, chunk, &unit);

	assert(!sp->captured && space_chunk_is_used(sp, chunk));
	if (!refs_drop(&sp->refs, segment, unit))
		space_chunk_give(sp, chunk);
}

bool space_has_wide_counts(const struct space *sp)
{
	return sp->refs.wide;
}

bool space_is_captured(const struct space *sp)
{
	return sp->captured;
}

/* --- the table --- */

uint32_t space_refs_pages(const struct space *sp)
{
	return refs_pages_in_use(&sp->refs);
}

bool space_refs_dirty(const struct space *sp, uint32_t page)
{
	return refs_page_dirty(&sp->refs, page);
}

void space_refs_encode(struct space *sp, uint32_t page, struct disk_refs *ret)
{
	refs_encode(&sp->refs, page, ret);
}

int space_refs_decode(struct space *sp, uint32_t page, const struct disk_refs *d)
{
	return refs_decode(&sp->refs, page, d, sp->segment_count);
}

static bool unit_is_used(const struct space *sp, const struct segment *g, uint32_t unit)
{
	if (g->kind == SEGMENT_META)
		return bit_get(sp->slots[g->slot].used, unit);
	return g->kind == SEGMENT_HOME && bit_get(g->chunks, unit);
}

/* Earlier releases could free a page that was still shared.  An audit finds out who has it. */
static int stray_count_settle(struct space *sp, uint32_t segment, uint32_t unit, uint32_t entry)
{
	sp->audit.is_inconsistent = true;
	if (sp->segments[segment].kind != SEGMENT_META)
		return refs_set(&sp->refs, segment, entry, 0);
	(void)space_page_mark(sp, sp->segments[segment].slot, unit);
	return 0;
}

/* Only what is in use is counted.  Segments and bitmaps are known to fit together. */
int space_refs_decoded(struct space *sp)
{
	uint32_t segment, first, entry;
	uint16_t counts[REFS_PER_SLOT];

	for (uint32_t n = 0; sp->pass.refs_slot < sp->refs.slot_count; n++) {
		uint64_t unit;

		if (n == sp->step_units)
			return 1;
		if (!refs_slot_at(&sp->refs, sp->pass.refs_slot++, &segment, &first, counts))
			continue;
		entry = first;
		unit = sp->segments[segment].kind == SEGMENT_HOME ? CHUNK_BYTES : PAGE_BYTES;
		if (unit == CHUNK_BYTES) { /* slots after the first are bit planes */
			sp->segments[segment].planes = (uint8_t)max_u64(
				sp->segments[segment].planes, first / REFS_PER_SLOT);
			first = 0;
		}
		first %= REFS_HIGH_UNIT;
		for (uint32_t k = 0; k < REFS_PER_SLOT; k++) {
			if (counts[k] != 0 && (first + k) * unit >= sp->segment_bytes)
				return -ERR_CORRUPT;
			if (counts[k] != 0 &&
			    !unit_is_used(sp, &sp->segments[segment], first + k) &&
			    stray_count_settle(sp, segment, first + k, entry + k) < 0)
				return -ERR_NOMEM;
		}
	}
	sp->pass = (struct space_pass){0};
	return 0;
}

uint32_t space_segment_shared(const struct space *sp, uint32_t segment)
{
	enum segment_kind kind = space_segment_kind(sp, segment);
	uint32_t shared = 0;

	if (kind == SEGMENT_META)
		return refs_of_segment(&sp->refs, segment, sp->pages_per_segment);
	for (uint32_t i = 0; kind == SEGMENT_HOME && i < sp->chunks_per_segment; i++) {
		uint64_t chunk = space_segment_off(sp, segment) + (uint64_t)i * CHUNK_BYTES;
		bool any = false;

		for (uint64_t k = 0; k < CHUNK_BLOCKS && !any; k++)
			any = space_block_refs(sp, chunk + k * BLOCK_BYTES) > 1;
		shared += any;
	}
	return shared;
}
