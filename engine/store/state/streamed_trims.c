/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The ranges that records have trimmed or zeroed during a copy.
 *
 * A block of a full copy must not fill a hole that a streamed record has made (QUORUM J8).  Marking
 * such holes in the map would take a page for every 2 MiB of a trim, and the finished copy would keep
 * them.  So a staging replica lists the ranges in memory.  That is enough, because an interrupted copy
 * continues as a comparison, which needs no marks (import.c I5).
 */
#include "engine/store/state/streamed_trims.h"

#include <stdlib.h>
#include <string.h>

#include "engine/base/saturate.h"

#define RANGES_MIN 64U
#define RANGES_MAX 65536U
#define SLOT_SHIFT 50U /* a volume has at most 2^48 blocks */

static uint64_t key_of(uint32_t slot, uint64_t block)
{
	return (uint64_t)slot << SLOT_SHIFT | block;
}

/* The first range that ends at or after the key. */
static uint32_t lower_bound(const struct streamed_trims *t, uint64_t key)
{
	uint32_t low = 0, high = t->count;

	while (low < high) {
		uint32_t middle = low + (high - low) / 2;

		if (t->ranges[middle].end < key)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static bool make_room(struct streamed_trims *t)
{
	uint32_t capacity = t->capacity != 0 ? 2 * t->capacity : RANGES_MIN;
	struct trimmed_range *ranges;

	if (t->count < t->capacity)
		return true;
	ranges = capacity <= RANGES_MAX ? realloc(t->ranges, capacity * sizeof(*ranges)) : NULL;
	if (ranges == NULL)
		return false;
	t->ranges = ranges;
	t->capacity = capacity;
	return true;
}

void streamed_trims_add(struct streamed_trims *t, uint32_t slot, uint64_t block, uint64_t count)
{
	struct trimmed_range range = {key_of(slot, block), key_of(slot, block + count)};
	uint32_t first = lower_bound(t, range.begin), end = first;

	for (; end < t->count && t->ranges[end].begin <= range.end; end++) {
		range.begin = min_u64(range.begin, t->ranges[end].begin);
		range.end = max_u64(range.end, t->ranges[end].end);
	}
	if (end == first && !make_room(t)) {
		t->overflowed = true;
		return;
	}
	memmove(t->ranges + first + 1, t->ranges + end, (t->count - end) * sizeof(range));
	t->ranges[first] = range;
	t->count = t->count + 1 - (end - first);
}

bool streamed_trims_have(const struct streamed_trims *t, uint32_t slot, uint64_t block)
{
	uint32_t i = lower_bound(t, key_of(slot, block) + 1);

	return i < t->count && t->ranges[i].begin <= key_of(slot, block);
}

void streamed_trims_clear(struct streamed_trims *t)
{
	free(t->ranges);
	*t = (struct streamed_trims){0};
}
