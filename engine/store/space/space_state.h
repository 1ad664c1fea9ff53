/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/space/space_state.h: the fields of struct space, for space.c and space_refs.c.
 */
#ifndef TS_STORE_SPACE_STATE_H
#define TS_STORE_SPACE_STATE_H

#include "engine/base/assert.h"
#include "engine/base/saturate.h"
#include "engine/store/space/refs.h"
#include "engine/store/space/space_audit.h"
#include "engine/store/space/space_tables.h"

#define CHUNK_WORDS 4u
#define PAGE_WORDS 64u
#define SLOT_NONE UINT32_MAX

_Static_assert(SEGMENT_BYTES_MAX / CHUNK_BYTES <= CHUNK_WORDS * 64, "bitmap of a HOME segment");
_Static_assert(SEGMENT_BYTES_MAX / PAGE_BYTES <= PAGE_WORDS * 64, "bitmap of a META segment");

struct segment {
	uint8_t kind;
	bool given;   /* JOURNAL: free when checkpoint give_seq is durable */
	bool claimed; /* JOURNAL, recovery: some journal marked it */
	bool freed;   /* HOME, META: something was given since the last capture */
	bool late;    /* HOME: a name was let go between the capture and its settling */
	uint8_t planes; /* HOME: no chunk has more bit planes (space_blocks.c) */
	uint16_t loan_refs;
	struct segment_gaps *gaps;
	uint32_t used;
	uint32_t named; /* HOME: chunks that records name */
	uint32_t slot;	/* META */
	uint32_t loan;	/* FREE: it is scratch space (space_scratch.c) */
	uint64_t give_seq;
	uint64_t chunks[CHUNK_WORDS], chunks_busy[CHUNK_WORDS], chunks_named[CHUNK_WORDS];
};

struct meta_slot {
	uint32_t segment; /* SEGMENT_NONE: slot not in use */
	uint64_t used[PAGE_WORDS], busy[PAGE_WORDS];
};

/* The state of space_blocks.c. */
struct space_blocks {
	uint64_t gaps, vacant; /* in blocks */
	uint64_t packing;      /* the chunk that received the last packed block */
	uint32_t vacant_from;  /* no segment below has a vacant block */
	uint64_t heap_bytes;   /* of the gaps of all segments */
	int error;
};

/* The state of space_scratch.c. */
struct space_scratch {
	uint32_t loans;	 /* the number of the last one */
	uint32_t below;	 /* no segment from here on can be lent */
	uint32_t pinned; /* not in free_count; SEGMENT_NONE: none */
};

/* The state of space_audit.c. */
struct space_audit {
	bool is_inconsistent, is_unaudited;
	uint16_t *claims;
	uint64_t first_chunk, chunk_count;
};

/* The position of the pass over the tables that is under way; zero between passes. */
struct space_pass {
	uint32_t refs_slot, segment;
	bool refs_done, converting;
};

struct space {
	uint64_t bytes, segment_bytes; /* bytes: when formatted */
	uint64_t grown_bytes;	       /* of the disk; 0: as formatted */
	uint32_t segment_count, chunks_per_segment, pages_per_segment;
	struct segment *segments;
	uint8_t *segments_dirty, *segments_freed; /* one byte per table page */

	struct meta_slot *slots;
	uint8_t *slots_dirty; /* one byte per table page */
	uint32_t slot_count, slot_max;

	uint32_t free_count, super_count, journal_count, journal_given, home_count, meta_count;
	uint64_t chunks_used, chunks_busy, pages_used, pages_busy;
	uint64_t pages_single;	 /* of pages_used: the place of their second copy has a page */
	uint64_t overflow_pages; /* in HOME segments; not in pages_used */
	uint64_t overflow_freed; /* since the last checkpoint */
	uint64_t table_pages;
	uint32_t free_from, home_from, meta_from; /* nothing takeable below */
	uint32_t pairs_from;			  /* space_pages.c: no free pair below */
	uint32_t filling;			  /* space_pages.c: the slot that takes map pages */

	uint32_t fresh_count; /* free segments that the disk has grown by: S5 */
	uint32_t share_segments, share_percent, replicas;
	uint64_t seq; /* checkpoint that the next capture belongs to */
	bool captured, recovering;

	struct refs refs; /* references beyond the first of chunks and pages */

	struct space_pass pass;
	uint32_t step_units; /* space_set_step */

	struct space_blocks blocks;
	struct space_scratch scratch;
	struct space_audit audit;
	uint64_t pages_promised, committed_bytes, share_bytes_max;
	uint32_t raised_floor; /* of the journals, by space_set_pinned */
	uint32_t small_count; /* chunks that serve as journal segments */

};

/* space_budget.c */
uint32_t space_reserve(const struct space *sp);	  /* free segments that data must leave */
uint32_t space_meta_need(const struct space *sp); /* the part of them that is for metadata */
uint32_t space_journal_share(const struct space *sp);
uint64_t space_empty_chunks(const struct space *sp); /* that data may take */
uint64_t space_meta_surplus_pages(const struct space *sp); /* in its segments, beyond all needs */
/* Metadata lacks space in its segments, and whether a free segment is there for it. */
bool space_meta_is_short(const struct space *sp);
bool space_meta_may_grow(const struct space *sp);

/* space_overflow.c */
MUST_CHECK int space_overflow_take(struct space *sp, uint64_t *ret_page); /* -ERR_FULL */
void space_overflow_drop(struct space *sp, uint64_t page);
bool space_conversion_is_due(const struct space *sp);

/* space_blocks.c: give the blocks of a busy but unused chunk these CHUNK_BLOCKS counts. */
void space_chunk_import(struct space *sp, uint64_t chunk, const uint32_t *counts);
/* space_blocks.c: the segment's counts are durable; make its gaps vacant, and return their number. */
uint32_t space_gaps_settle(struct space *sp, uint32_t segment);
void space_gaps_free(struct space *sp, uint32_t segment);

/* space_blocks.c: in a data segment, to a count above zero. */
void space_block_set_refs(struct space *sp, uint64_t address, uint32_t refs);
/* space_pages.c: a page of a slot that is not in use becomes so; returns its address. */
uint64_t space_page_mark(struct space *sp, uint32_t slot, uint32_t bit);
/* space_names.c: a free segment, or one that no journal has claimed, becomes a data segment. */
void space_make_home(struct space *sp, uint32_t segment);

/* These blocks are being allocated, so whoever the audit has seen there is gone. */
static inline void claims_clear(struct space *sp, uint64_t chunk, uint16_t blocks)
{
	uint64_t i = chunk / CHUNK_BYTES - sp->audit.first_chunk;

	if (i < sp->audit.chunk_count)
		sp->audit.claims[i] &= (uint16_t)~blocks;
}

/* space.c: a chunk that may be taken; the caller marks it.  A journal can take from the reserve. */
MUST_CHECK int space_chunk_find(struct space *sp, bool for_journal, uint32_t *ret_segment,
				uint32_t *ret_bit);

/* Something in a HOME segment becomes reusable with the next checkpoint that is captured. */
static inline void segment_note_freed(struct space *sp, uint32_t segment)
{
	if (sp->captured && segment >= sp->pass.segment)
		sp->segments[segment].late = true;
	else
		sp->segments[segment].freed = true;
	sp->segments_freed[segment / SEGMENTS_PER_PAGE] = 1;
}

static inline void scratch_note_free(struct space *sp, uint32_t segment)
{
	if (segment >= sp->scratch.below)
		sp->scratch.below = segment + 1;
}

static inline void segment_touch(struct space *sp, uint32_t segment)
{
	sp->segments_dirty[segment / SEGMENTS_PER_PAGE] = 1;
}

static inline void slot_touch(struct space *sp, uint32_t slot)
{
	sp->slots_dirty[slot / BITMAPS_PER_PAGE] = 1;
}

static inline bool bit_get(const uint64_t *words, uint32_t bit)
{
	return (words[bit / 64] >> (bit % 64) & 1) != 0;
}

static inline void bit_set(uint64_t *words, uint32_t bit)
{
	words[bit / 64] |= (uint64_t)1 << (bit % 64);
}

static inline void bit_clear(uint64_t *words, uint32_t bit)
{
	words[bit / 64] &= ~((uint64_t)1 << (bit % 64));
}

#endif
