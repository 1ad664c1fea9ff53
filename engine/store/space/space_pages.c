/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/space/space_pages.c
 * Purpose.     Take pages so that each has room for a second copy half a segment away (twins.h).
 * Invariants.  SP1 A second copy owns nothing: no table knows it, and its place is taken for a page when there is
 *                  no better one.  So a store without room has fewer second copies, and is full no earlier.
 *              SP2 For the sake of second copies a segment is taken only while there are plenty, or if the budget
 *                  has set it aside for metadata.
 * Limits.      A store in which every page is written anew in each checkpoint uses four places for a page: the
 *              old one, the new one, and the second copies of both.
 */
#include "engine/store/space/space_state.h"

#include "engine/base/err.h"

#define TABLE_GROWTH_PAGES 32u
#define FILLING_SEGMENTS_MIN 4u
#define SEARCH_FREE_PART 32u
#define NEARLY_EMPTY_PART 16u
#define PLENTY_PART 16u /* of all segments, beyond the reserve */

/* The first page of the slot that is free, or (pair) that is free and has a free twin; -1: none. */
static int page_find(const struct space *sp, const struct meta_slot *m, bool pair)
{
	uint32_t words = sp->pages_per_segment / 64;

	for (uint32_t w = 0; w < words; w++) {
		uint64_t busy = m->busy[w] | (pair ? m->busy[w ^ words / 2] : 0);

		if (busy != UINT64_MAX)
			return (int)(w * 64 + (uint32_t)__builtin_ctzll(~busy));
	}
	return -1;
}

static int slot_find(const struct space *sp, bool pair, uint32_t *from)
{
	for (; *from < sp->slot_count; (*from)++) {
		const struct meta_slot *m = &sp->slots[*from];
		int bit = m->segment == SEGMENT_NONE ? -1 : page_find(sp, m, pair);

		if (bit >= 0)
			return bit;
	}
	return -1;
}

/* A fresh segment: its first page. */
static int slot_more(struct space *sp, uint32_t *ret_slot)
{
	uint32_t segment;
	int rc = space_segment_take(sp, SEGMENT_META, false, &segment);

	if (rc < 0)
		return rc;
	*ret_slot = sp->segments[segment].slot;
	sp->pairs_from = *ret_slot;
	if (*ret_slot < sp->meta_from)
		sp->meta_from = *ret_slot;
	return 0;
}

uint64_t space_page_mark(struct space *sp, uint32_t s, uint32_t bit)
{
	if (bit_get(sp->slots[s].used, bit ^ sp->pages_per_segment / 2))
		sp->pages_single += 2;
	bit_set(sp->slots[s].used, bit);
	sp->pages_busy += !bit_get(sp->slots[s].busy, bit);
	bit_set(sp->slots[s].busy, bit);
	sp->segments[sp->slots[s].segment].used++;
	sp->pages_used++;
	slot_touch(sp, s);
	segment_touch(sp, sp->slots[s].segment);
	return sp->slots[s].segment * sp->segment_bytes + (uint64_t)bit * PAGE_BYTES;
}

int space_page_take(struct space *sp, uint64_t *ret_page)
{
	uint32_t s;
	int bit;

	if (sp->recovering)
		return -ERR_AGAIN;
	bit = slot_find(sp, true, &sp->pairs_from);
	s = sp->pairs_from;
	if (bit < 0 && (sp->free_count > space_reserve(sp) + sp->segment_count / PLENTY_PART ||
			(space_meta_is_short(sp) && space_meta_may_grow(sp)))) /* SP2 */
		bit = slot_more(sp, &s);
	if (bit < 0 && space_meta_is_short(sp) && space_overflow_take(sp, ret_page) == 0)
		return 0;
	if (bit < 0) { /* SP1 */
		bit = slot_find(sp, false, &sp->meta_from);
		s = sp->meta_from;
	}
	if (bit < 0 && space_overflow_take(sp, ret_page) == 0)
		return 0;
	if (bit < 0)
		bit = slot_more(sp, &s);
	if (bit < 0)
		return bit;
	*ret_page = space_page_mark(sp, s, (uint32_t)bit);
	return 0;
}

static uint32_t emptiest_slot(const struct space *sp, uint32_t *ret_busy)
{
	uint32_t best = 0;

	*ret_busy = UINT32_MAX;
	for (uint32_t s = 0; s < sp->slot_count; s++) {
		uint32_t busy = 0;

		if (sp->slots[s].segment == SEGMENT_NONE)
			continue;
		for (uint32_t w = 0; w < sp->pages_per_segment / 64; w++)
			busy += (uint32_t)__builtin_popcountll(sp->slots[s].busy[w]);
		if (busy < *ret_busy) {
			*ret_busy = busy;
			best = s;
		}
	}
	return best;
}

/*
 * A free pair in the segment that map pages are filling, which is sp->filling; -1 if there is none.
 *
 * A busy map frees its pages in about the order in which it wrote them.  Filling one segment at a
 * time, the emptiest first, therefore finds long runs, which take few write requests.  The first free
 * pair would put pages of different ages side by side, and free space would break up into single
 * blocks.  Segments that the budget has set aside for metadata give the old ones time to empty.
 */
static int filling_find(struct space *sp, uint64_t free_pairs)
{
	bool may_grow = space_meta_is_short(sp) && space_meta_may_grow(sp);
	uint32_t busy = UINT32_MAX;
	int bit = -1;

	if (sp->filling < sp->slot_count && sp->slots[sp->filling].segment != SEGMENT_NONE)
		bit = page_find(sp, &sp->slots[sp->filling], true);
	if (bit >= 0)
		return bit;
	if (free_pairs > sp->pages_busy / SEARCH_FREE_PART) /* else the search would not pay */
		sp->filling = emptiest_slot(sp, &busy);
	if (may_grow && busy > sp->pages_per_segment / 2 / NEARLY_EMPTY_PART) {
		uint32_t pairs_from = sp->pairs_from;

		bit = slot_more(sp, &sp->filling);
		sp->pairs_from = (uint32_t)min_u64(sp->pairs_from, pairs_from);
	}
	return bit < 0 && busy != UINT32_MAX ? page_find(sp, &sp->slots[sp->filling], true) : bit;
}

int space_map_page_take(struct space *sp, uint64_t *ret_page)
{
	uint64_t pairs = sub_or_zero((uint64_t)sp->meta_count * sp->pages_per_segment / 2,
				     sp->pages_busy);
	int bit = -1;

	if (!sp->recovering && pairs < sp->table_pages + TABLE_GROWTH_PAGES &&
	    space_meta_is_short(sp) && !space_meta_may_grow(sp) &&
	    space_overflow_take(sp, ret_page) == 0)
		return 0;
	/* With a surplus, pages gather in the first segments so that the others can be released. */
	if (!sp->recovering && sp->meta_count >= FILLING_SEGMENTS_MIN &&
	    space_meta_surplus_pages(sp) < sp->pages_per_segment)
		bit = filling_find(sp, pairs);
	if (bit < 0)
		return space_page_take(sp, ret_page);
	*ret_page = space_page_mark(sp, sp->filling, (uint32_t)bit);
	return 0;
}

bool space_twin_is_free(const struct space *sp, uint64_t page)
{
	const struct segment *g = &sp->segments[page / sp->segment_bytes];
	uint64_t twin = page_twin(page, sp->segment_bytes);

	assert(page / sp->segment_bytes < sp->segment_count);
	return g->kind == SEGMENT_META &&
	       !bit_get(sp->slots[g->slot].busy, (uint32_t)(twin % sp->segment_bytes / PAGE_BYTES));
}

uint64_t space_page_bytes(const struct space *sp, uint64_t page)
{
	bool paired = space_page_is_used(sp, page) &&
		      !space_page_is_used(sp, page_twin(page, sp->segment_bytes));

	return (paired ? 2ull : 1ull) * PAGE_BYTES;
}
