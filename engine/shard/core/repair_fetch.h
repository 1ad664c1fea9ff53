/* SPDX-License-Identifier: Apache-2.0 */
/* Fetching one corrupt block from one peer, with proof that it is the same version. */
#ifndef TS_SHARD_REPAIR_FETCH_H
#define TS_SHARD_REPAIR_FETCH_H

#include "engine/shard/core/private.h"
#include "engine/store/repair.h"

struct block_fetch {
	struct completion done; /* 0, or as for struct repl_repair */
	/* The fields below are private. */
	struct op op;
	struct conductor *c;
	struct repair_request *request;
	uint32_t attempts; /* 0: idle */
	uint32_t link;
	struct repl_repair out;
};

void block_fetch_init(struct block_fetch *f, struct conductor *c);
/* Arm f->done first.  With `live`, a block of a snapshot is looked for in the peer's live volume. */
void block_fetch_start(struct block_fetch *f, struct repair_request *request, uint32_t link,
		       bool live);
void block_fetch_cancel(struct block_fetch *f); /* f->done does not fire */

#endif
