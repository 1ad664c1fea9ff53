/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which parts of the disk hold nothing that is needed.
 *
 * The answer is yes only for what the allocator could hand out now.  Such a range may be overwritten
 * at any moment, so neither the durable checkpoint nor a journal record refers to it.  Metadata
 * segments never qualify, because their free places hold the second copies of pages.
 * Nor does scratch space.
 */
#include "engine/store/space/space_idle.h"

#include "engine/store/space/space_state.h"

static bool chunks_are_clear(const struct space *sp, uint64_t off, uint64_t bytes, bool durably)
{
	const struct segment *g;

	if (sp->recovering || sp->audit.is_unaudited || sp->fresh_count > 0 ||
	    off / sp->segment_bytes >= sp->segment_count)
		return false;
	g = &sp->segments[off / sp->segment_bytes];
	off %= sp->segment_bytes;
	assert(off + bytes <= sp->segment_bytes);
	if (g->kind != SEGMENT_HOME)
		return g->kind == SEGMENT_FREE && g->loan == 0;
	for (uint64_t at = off; at < off + bytes; at += CHUNK_BYTES)
		if (bit_get(durably ? g->chunks_busy : g->chunks, (uint32_t)(at / CHUNK_BYTES)))
			return false;
	return true;
}

bool space_range_is_idle(const struct space *sp, uint64_t off, uint64_t bytes)
{
	return chunks_are_clear(sp, off, bytes, true);
}

bool space_range_is_unmapped(const struct space *sp, uint64_t off, uint64_t bytes)
{
	return chunks_are_clear(sp, off, bytes, false);
}
