/* SPDX-License-Identifier: Apache-2.0 */
/* The state of a move's link.  Private to the move_*.c files of engine/shard/core. */
#ifndef TS_SHARD_MOVE_LINK_H
#define TS_SHARD_MOVE_LINK_H

#include "engine/base/log.h"
#include "engine/shard/core/move.h"
#include "engine/shard/core/move_pipe.h"
#include "engine/shard/core/private.h"
#include "engine/store/snapshot_catalog.h"

enum move_side { MOVE_SOURCE, MOVE_TARGET };

/* Of an end's operation. */
enum move_wait {
	MOVE_WAIT_TIMER = 1,
	MOVE_WAIT_REPL = 2,
	MOVE_WAIT_STREAM = 4,
	MOVE_WAIT_SNAPSHOT = 8,
	MOVE_WAIT_CATALOG = 16,
	MOVE_WAIT_FLOOR = 32,
	MOVE_WAIT_RECORD = 64,
};

struct move_catalog {
	struct replica_status status;
	struct snapshot_info *snapshots; /* sorted by UUID */
	struct tombstone *tombstones;
	uint32_t snapshot_count, tombstone_count;
	uint64_t tombstone_sum; /* changes with the tombstones */
};

/* It belongs to the thread of its shard. */
struct move_end {
	struct op op;
	struct conductor *c; /* NULL: not open yet, or closed */
	struct move_signal *signal;
	struct uuid group;
	struct env env; /* with the pipe as its network */
	struct log log;
	struct repl *repl, *repl_closing;
	struct timer timer;
	struct completion repl_closed;
	bool opened, closing;
	void (*stop)(struct move_end *end); /* closes its sources or followers */
};

struct move_source {
	struct move_end end;
	struct mono_ns list_at, pause_at;
	enum store_move_pause pause; /* as of the last exchange */
	uint32_t failed_pauses;
	const char *pause_problem;
};

struct move_target {
	struct move_end end;
	struct repl_follower *stream, *snapshot;
	struct completion stream_closed, snapshot_closed, catalog_saved, floor_saved, record_saved;
	struct mono_ns stream_at, snapshot_at;
	bool wants_full, rebuild, dense;
	uint64_t tombstone_sum;
	char problem[MOVE_PROBLEM_BYTES];
};

/* The other fields are used only during calls. */
struct move_link {
	struct move_source source;
	struct move_target target;
	struct pipe pipe;
	struct uuid group;
	bool closing;
	struct move_progress progress;
	/* Written by the source. */
	char name[NAME_BYTES_MAX + 1];
	struct epoch epoch;	  /* number 0: it cannot send now */
	struct store_floor floor; /* cfg 0: it is not that of the view yet */
	struct move_catalog *catalog;
	bool catalog_is_final; /* it was made while the replica was still */
	/* Written by the target. */
	bool catalog_compared;
	bool complete; /* it streams, and had every snapshot of the last catalog */
	bool equal;    /* SM2: to the final catalog */
	struct lsn durable;
	uint64_t prepared_cfg; /* the record and the floor are durable for it */
	struct uuid target_store;
	uint64_t target_incarnation;
	const char *snapshot_problem;
	char target_problem[MOVE_PROBLEM_BYTES];
};

/* move_end.c */
/* Opens or closes the end, and passes its data on.  False if there is nothing more to do. */
bool move_end_exchange(struct move_link *link, struct move_end *end, struct conductor *c,
		       struct move_signal *signal);
uint64_t move_end_now(const struct move_end *end);

/* move_replica.c */
struct move_catalog *move_catalog_new(const struct replica *r); /* NULL: no memory */
const struct snapshot_info *move_catalog_find(const struct move_catalog *catalog,
					      const struct uuid *snapshot);

#endif
