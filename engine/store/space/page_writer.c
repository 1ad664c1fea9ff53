/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/space/page_writer.c
 * Purpose.     Turn single pages into few, large writes.
 * Invariants.  W1  The arena is a ring.  A page of it is busy from its put until its request has ended.
 *              W2  Pages are copied when put: the caller may change them at once.
 * Ownership.   The arena is ours for life; the owner keeps `op` alive while a bit is set.
 * Failure.     The first bad result stays; the owner asks when idle.
 */
#include "engine/store/space/page_writer.h"

#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/types.h"

int page_writer_init(struct page_writer *w, struct disk *disk, struct op *op, uint32_t bit)
{
	memset(w, 0, sizeof(*w));
	w->disk = disk;
	wait_set_init(&w->flying, op, 1u << bit);
	w->arena = aligned_alloc(BLOCK_BYTES, PAGE_WRITER_RING * BLOCK_BYTES);
	return w->arena == NULL ? -ERR_NOMEM : 0;
}

void page_writer_fini(struct page_writer *w)
{
	free(w->arena);
	w->arena = NULL;
}

static void collect(struct page_writer *w)
{
	for (uint32_t i; wait_set_collect(&w->flying, &i);) {
		if (w->rc == 0 && w->reqs[i].done.rc < 0)
			w->rc = w->reqs[i].done.rc;
		memset(&w->busy[w->runs[i].first], 0, w->runs[i].count * sizeof(w->busy[0]));
	}
}

bool page_writer_room(struct page_writer *w)
{
	collect(w);
	return !w->busy[w->next] && w->flying.count + (w->collected > 0) < WAIT_SET_SLOTS;
}

void page_writer_put(struct page_writer *w, uint64_t off, const void *page)
{
	if (off != w->off + (uint64_t)w->collected * BLOCK_BYTES)
		page_writer_push(w);
	if (w->collected++ == 0)
		w->off = off;
	assert(!w->busy[w->next]);
	w->busy[w->next] = true;				       /* W1 */
	memcpy(w->arena + w->next++ * BLOCK_BYTES, page, BLOCK_BYTES); /* W2 */
	if (w->collected == PAGE_WRITER_PAGES || w->next == PAGE_WRITER_RING)
		page_writer_push(w);
}

void page_writer_push(struct page_writer *w)
{
	struct page_run run = {w->next - w->collected, w->collected};
	uint32_t i;

	if (run.count == 0)
		return;
	i = wait_set_free_slot(&w->flying);
	w->runs[i] = run;
	w->collected = 0;
	w->next %= PAGE_WRITER_RING;
	w->bytes += (uint64_t)run.count * BLOCK_BYTES;
	wait_set_arm(&w->flying, i, &w->reqs[i].done);
	disk_io(w->disk, &w->reqs[i], DISK_WRITE, w->flags, w->off,
		w->arena + run.first * BLOCK_BYTES, (uint64_t)run.count * BLOCK_BYTES);
}

bool page_writer_idle(struct page_writer *w)
{
	collect(w);
	return w->collected == 0 && w->flying.count == 0;
}

int page_writer_rc(struct page_writer *w)
{
	collect(w);
	return w->rc;
}
