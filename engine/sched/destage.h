/* SPDX-License-Identifier: Apache-2.0 */
/* The rate of a store's own I/O beside a sparse client; see destage.c. */
#ifndef TS_SCHED_DESTAGE_H
#define TS_SCHED_DESTAGE_H

#include "engine/sched/constants.h"

/* Starts zeroed. */
struct sched_destage {
	bool contended;	  /* set by the owner, from sched_destage_must_yield */
	uint64_t bytes_s; /* of cost; 0: no limit */
	struct mono_ns due;
	uint64_t rested_ns[2]; /* the average latency of the journals in the last two rests */
	/* The current interval.  The first of each cycle is a rest. */
	uint32_t interval;
	struct mono_ns began;
	uint64_t cost_bytes, commits, commit_ns;
};

/* Disks run out of operations before bandwidth, so a request costs a block and a part of the rest. */
uint32_t sched_operation_cost_bytes(uint64_t bytes);
void sched_destage_charge(struct sched_destage *d, uint32_t cost_bytes, struct mono_ns now);
/* A write to a journal has completed. */
void sched_destage_sample(struct sched_destage *d, uint64_t bytes, uint64_t latency_ns,
			  struct mono_ns now);
/* If so, ask again within SCHED_READ_PAUSE_NS_MAX. */
bool sched_destage_is_paused(const struct sched_destage *d, struct mono_ns now);

#endif
