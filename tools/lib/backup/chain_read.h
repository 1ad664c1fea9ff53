/* SPDX-License-Identifier: Apache-2.0 */
/* Random access to the blocks of a chain of layers.  Private to tools/lib/backup. */
#ifndef TS_BACKUP_CHAIN_READ_H
#define TS_BACKUP_CHAIN_READ_H

#include "tools/lib/backup/catalog.h"

#define SPAN_BLOCKS_MAX 4096u

/* At most SPAN_BLOCKS_MAX consecutive blocks. */
struct span {
	const struct uuid *volume;
	uint64_t block;
	uint32_t count;
};

struct chain_reader;

/* Borrows the catalog.  After a failed call, the reader remains usable. */
struct chain_reader *chain_open(const struct catalog *c, const struct layer *last);
void chain_close(struct chain_reader *r); /* accepts NULL */
/* Set one flag for each block, without downloading any. */
MUST_CHECK int chain_allocated(struct chain_reader *r, struct span span, bool *ret,
			       struct ts_error *error);
/* Copy the blocks.  If that needs a download, up to `ahead` following blocks are cached too; the sum
 * of both must not exceed SPAN_BLOCKS_MAX. */
MUST_CHECK int chain_read(struct chain_reader *r, struct span span, uint32_t ahead, uint8_t *ret,
			  struct ts_error *error);

#endif
