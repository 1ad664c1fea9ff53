/* SPDX-License-Identifier: Apache-2.0 */
/* Fetching one corrupt block from one peer, with proof that it is the same version. */
#ifndef TS_SHARD_REPAIR_FETCH_H
#define TS_SHARD_REPAIR_FETCH_H

#include "engine/shard/core/private.h"
#include "engine/store/repair.h"

#define REPAIR_COMMIT_PAUSE_NS (60 * MS_NS) /* a follower learns of a commit within 20 ms */

enum fetch_phase {
	FETCH_IDLE,
	FETCH_BLOCK,
	/* The others follow if the peer is too old to state a version. */
	FETCH_PEER_CATCHES_UP,
	FETCH_POSITION_BEFORE,
	FETCH_BLOCK_AGAIN,
	FETCH_POSITION_AFTER,
	FETCH_SITE_CATCHES_UP,
};

struct peer_position {
	uint64_t incarnation; /* 0: unknown */
	struct lsn commit;
	struct epoch epoch; /* the newest */
};

struct block_fetch {
	struct completion done; /* 0, or as for struct repl_repair */
	/* The fields below are private. */
	struct op op;
	struct conductor *c;
	struct repair_request *request;
	enum fetch_phase phase;
	uint32_t link;
	struct repl_repair out;
	struct timer timer;
	uint64_t question; /* of the latest TAIL_ASK */
	struct peer_position before, after;
};

/* `number` is below 256 and differs between the fetches of a shard. */
void block_fetch_init(struct block_fetch *f, struct conductor *c, uint32_t number);
/* Arm f->done first.  With `live`, a block of a snapshot is looked for in the peer's live volume. */
void block_fetch_start(struct block_fetch *f, struct repair_request *request, uint32_t link,
		       bool live);
void block_fetch_cancel(struct block_fetch *f); /* f->done does not fire */
/* Returns true if this answers the fetch's question. */
bool block_fetch_tail_told(struct block_fetch *f, const struct link_tail *tail);

#endif
