/* SPDX-License-Identifier: Apache-2.0 */
/* Recovery of a journal with unreadable sectors or a damaged segment header; see journal_salvage.c. */
#ifndef TS_STORE_JOURNAL_SALVAGE_H
#define TS_STORE_JOURNAL_SALVAGE_H

#include "engine/store/journal/journal_state.h"

#define SALVAGE_BLOCKS_MAX 256u

struct journal_salvage {
	struct disk_req req;
	uint8_t *data; /* for the block at `off` */
	uint64_t off, end;
	enum {
		SALVAGE_NONE,
		SALVAGE_FIRST,
		SALVAGE_PROBE,
		SALVAGE_SECOND
	} last_read; /* for that block */
	uint32_t unreadable_count;
	uint64_t unreadable[SALVAGE_BLOCKS_MAX];
};

/* Announce a read, in case that it fails. */
void salvage_prepare(struct journal_salvage *s, uint64_t off, uint8_t *data, uint64_t bytes);
/*
 * Repeat that read block by block, with zeroes for the unreadable ones.  Returns 0 at the end, 1 while
 * `op` waits for `bit`, or -ERR_IO if there are too many or the whole disk fails.
 */
int salvage_read(struct journal_salvage *s, const struct journal *j, struct op *op, uint32_t bit);
bool salvage_is_unreadable(const struct journal_salvage *s, uint64_t off, uint64_t bytes);

/* Reconstruct the header of the reserved segment from its first two blocks.  The caller validates it. */
bool salvage_header(const struct journal *j, const uint8_t *blocks, struct segment_header *ret);

#endif
