/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Counts that do not match the maps.
 *
 * A map can name space that the tables call free, because an earlier release has miscounted it.
 * Sharing or dropping such a reference changes nothing, and is noted so that an audit begins.  The
 * audit then takes the place out of the free space, whatever kind of segment it lies in by now.
 * Only a place that a journal has taken cannot be counted.
 */
#include "engine/base/err.h"
#include "engine/store/space/space_blocks.h"
#include "engine/store/space/space_state.h"

bool space_take_inconsistency(struct space *sp)
{
	bool was = sp->audit.is_inconsistent;

	sp->audit.is_inconsistent = false;
	return was;
}

void space_set_unaudited(struct space *sp, bool is_unaudited)
{
	sp->audit.is_unaudited = is_unaudited;
}

bool space_is_in_meta(const struct space *sp, uint64_t address)
{
	return address / sp->segment_bytes < sp->segment_count &&
	       sp->segments[address / sp->segment_bytes].kind == SEGMENT_META;
}

bool space_is_pinned(const struct space *sp, uint64_t address)
{
	return space_refs_are_pinned(space_refs(sp, address));
}

bool space_may_rewrite(const struct space *sp, uint64_t address)
{
	uint32_t refs = space_block_refs(sp, address);

	return refs > 0 && !space_refs_are_pinned(refs);
}

uint64_t space_map_pages(const struct space *sp)
{
	return sub_or_zero(sp->pages_used + sp->overflow_pages, sp->table_pages);
}

int space_raise_refs(struct space *sp, uint64_t address, uint32_t refs, bool is_page)
{
	uint64_t segment = address / sp->segment_bytes, chunk = chunk_part_at(address).chunk;
	uint32_t unit = (uint32_t)(address % sp->segment_bytes / PAGE_BYTES);
	uint32_t count = space_refs(sp, address);
	struct segment *g;

	assert(!sp->captured && refs > count);
	if (segment >= sp->segment_count - sp->fresh_count || segment == sp->scratch.pinned)
		return -ERR_IN_USE;
	g = &sp->segments[segment];
	if (g->kind == SEGMENT_META) {
		if (count == 0)
			(void)space_page_mark(sp, g->slot, unit);
		if (refs_wide_set(&sp->refs, (uint32_t)segment, unit, refs - 1) < 0)
			sp->blocks.error = -ERR_NOMEM;
		return 0;
	}
	if (g->kind == SEGMENT_FREE)
		space_make_home(sp, (uint32_t)segment);
	if (g->kind != SEGMENT_HOME ||
	    (space_chunk_is_named(sp, chunk) && !space_chunk_is_used(sp, chunk)))
		return -ERR_IN_USE;
	space_block_set_refs(sp, address, refs);
	sp->overflow_pages += is_page && count == 0;
	return 0;
}

void space_lower_refs(struct space *sp, uint64_t address, uint32_t refs)
{
	uint32_t unit = (uint32_t)(address % sp->segment_bytes / PAGE_BYTES);

	if (!space_is_in_meta(sp, address)) {
		space_block_set_refs(sp, address, refs + 1);
		(void)space_part_drop(sp, chunk_part_at(address));
	} else if (refs_wide_set(&sp->refs, (uint32_t)(address / sp->segment_bytes), unit, refs) <
		   0) {
		sp->blocks.error = -ERR_NOMEM;
	} else {
		space_page_drop(sp, address);
	}
}

void space_watch_claims(struct space *sp, uint16_t *masks, uint64_t first_chunk, uint64_t count)
{
	sp->audit.claims = masks;
	sp->audit.first_chunk = first_chunk;
	sp->audit.chunk_count = count;
}

bool space_claim(struct space *sp, uint64_t address)
{
	struct chunk_part part = chunk_part_at(address);
	uint64_t i = part.chunk / CHUNK_BYTES - sp->audit.first_chunk;
	bool was_claimed;

	if (i >= sp->audit.chunk_count)
		return false;
	was_claimed = (sp->audit.claims[i] & part.blocks) != 0;
	sp->audit.claims[i] |= part.blocks;
	return was_claimed;
}
