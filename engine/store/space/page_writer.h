/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/space/page_writer.h: writes 4 KiB pages, copied when put, neighbours in one request,
 * several requests in flight.  Meanwhile its owner's op waits for bit number `bit`.
 */
#ifndef TS_STORE_PAGE_WRITER_H
#define TS_STORE_PAGE_WRITER_H

#include "engine/base/op.h"
#include "engine/port/disk.h"
#include "engine/store/common/wait_set.h"

#define PAGE_WRITER_RING 256u /* pages in flight */
#define PAGE_WRITER_PAGES 32u /* of one request */

struct page_writer {
	/* fields are private */
	struct disk *disk;
	uint32_t flags; /* of the writes */
	uint8_t *arena;
	bool busy[PAGE_WRITER_RING];
	uint32_t next;	    /* in the arena */
	uint32_t collected; /* the pages before it that are not sent yet */
	uint64_t off;	    /* of the first of them */
	struct wait_set flying;
	struct disk_req reqs[WAIT_SET_SLOTS];
	struct page_run {
		uint32_t first, count;
	} runs[WAIT_SET_SLOTS];
	uint64_t bytes; /* written in all */
	int rc;		/* first failure */
};

MUST_CHECK int page_writer_init(struct page_writer *w, struct disk *disk, struct op *op,
				uint32_t bit);
void page_writer_fini(struct page_writer *w);

/* One more page can be put now; else wait for a bit of the owner's op. */
bool page_writer_room(struct page_writer *w);
void page_writer_put(struct page_writer *w, uint64_t off, const void *page); /* only with room */
void page_writer_push(struct page_writer *w);	    /* send what is collected */
bool page_writer_idle(struct page_writer *w); /* nothing collected, nothing in flight */
/* First failure of all writes so far, kept. */
int page_writer_rc(struct page_writer *w);

#endif
