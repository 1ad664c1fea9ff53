/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Returning the unused memory of a journal.
 *
 * A journal's rings are allocated for the worst case, so that appending never allocates.  Only the
 * pages that are touched cost memory, but a ring touches all of its pages in time, however few
 * entries it holds at once.  With many groups this would dwarf the caches.  After each destage
 * window we therefore return the pages that each ring has left behind.
 */
#include "engine/base/memory.h"
#include "engine/base/saturate.h"
#include "engine/store/journal/journal_state.h"

struct ring {
	void *base;
	size_t entry_bytes;
	uint64_t mask, head, tail; /* entries [head, tail) are in use */
};

/* *released is the ring's head at its last release. */
static void ring_release(struct ring r, uint64_t *released)
{
	uint64_t size = r.mask + 1, first = r.tail & r.mask, unused = size - (r.tail - r.head);
	uint64_t before_end = min_u64(unused, size - first);

	if (sub_or_zero(r.head, *released) * r.entry_bytes < BLOCK_BYTES)
		return;
	*released = r.head;
	memory_release((char *)r.base + first * r.entry_bytes, before_end * r.entry_bytes);
	memory_release(r.base, (unused - before_end) * r.entry_bytes);
}

void journal_release_memory(struct journal *j)
{
	struct journal_released *at = &j->released;

	ring_release(
		(struct ring){j->queue, sizeof(*j->queue), j->queue_mask, j->head, j->queue_tail},
		&at->queue);
	ring_release((struct ring){j->segments, sizeof(*j->segments), j->segment_mask,
				   j->segment_head, j->segment_tail},
		     &at->segments);
	ring_release((struct ring){j->names.ring, sizeof(*j->names.ring), j->names.mask,
				   j->names.head, j->names.tail},
		     &at->names);
	for (uint32_t i = 0; i < ARRAY_COUNT(j->footers); i++) {
		struct jfooter *f = &j->footers[i];
		uint32_t used = f->state == FOOTER_FREE ? 0 : f->bytes;

		if (f->state > FOOTER_FILLING || f->peak_bytes < used + 2 * BLOCK_BYTES)
			continue;
		memory_release(f->data + used, f->peak_bytes + 2 * BLOCK_BYTES - used);
		f->peak_bytes = used;
	}
}
