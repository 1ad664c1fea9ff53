/* SPDX-License-Identifier: Apache-2.0 */
/* A group's state in the I/O scheduler.  engine/volume/write_turn.c writes it. */
#ifndef TS_STATE_WRITE_SCHEDULE_H
#define TS_STATE_WRITE_SCHEDULE_H

#include "engine/quorum/view.h"
#include "engine/sched/stream.h"

/* What clients may write while one synchronous peer is behind. */
struct rejoin_credit {
	int64_t bytes;
	struct lsn earned_at; /* the peer had been sent this much */
	uint64_t floor_debt_bytes;
	struct mono_ns floor_debt_at;
};

struct write_schedule {
	struct sched_flow flow;				  /* at the store */
	struct sched_stream journal;			  /* by LSN */
	struct rejoin_credit rejoin[VG_PEERS_MAX];	  /* by index of group.peers */
	struct mono_ns paused_until, sparse_paused_until; /* for a journal that is filling */
	uint32_t writers; /* volumes that have more than sparse writes outstanding */
	/* For status: when each last held clients back. */
	struct mono_ns busy_at, reads_busy_at, limited_at, rejoin_at;
};

#endif
