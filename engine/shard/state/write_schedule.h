/* SPDX-License-Identifier: Apache-2.0 */
/* A group's state in the I/O scheduler.  engine/shard/volume/write_turn.c writes it. */
#ifndef TS_STATE_WRITE_SCHEDULE_H
#define TS_STATE_WRITE_SCHEDULE_H

#include "engine/sched/stream.h"

struct write_schedule {
	struct sched_flow flow;				  /* at the store */
	struct sched_stream journal;			  /* by LSN */
	struct mono_ns paused_until, sparse_paused_until; /* for a journal that is filling */
	struct mono_ns overloaded_since;
	uint32_t writers; /* volumes that have more than sparse writes outstanding */
	bool is_paced;	  /* replica_is_paced, as of the last record */
	/* For status: when each last held clients back. */
	struct mono_ns busy_at, reads_busy_at, limited_at, rejoin_at;
};

#endif
