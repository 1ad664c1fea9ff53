/* SPDX-License-Identifier: Apache-2.0 */
/* Whether a store's volumes with deep queues are in the way of others; see contention.c. */
#ifndef TS_SCHED_CONTENTION_H
#define TS_SCHED_CONTENTION_H

#include "engine/sched/constants.h"

/* By the bytes that a volume has recently had outstanding. */
enum sched_depth { SCHED_DEPTH_SPARSE, SCHED_DEPTH_MEDIUM, SCHED_DEPTH_BULK };

/* The reads or the writes of one volume.  Starts zeroed. */
struct sched_demand {
	uint64_t bytes;
	struct mono_ns exceeds_until[SCHED_DEPTH_BULK];
};

/* One per store.  Starts zeroed. */
struct sched_contention {
	struct {
		const void *volume; /* only compared */
		struct mono_ns until;
		struct mono_ns remote_until; /* a peer replicates such a volume to this store */
	} seen[SCHED_DEPTH_BULK];
	struct mono_ns until;
	struct mono_ns filled_since, filled_at, crowded_until; /* by sparse requests */
	struct mono_ns sparse_done_at, sparse_delayed_until;   /* at the disk */
	/* Reported by peers: a sparse client waits for this store; a deep one writes to it. */
	struct mono_ns remote_waiting_until, remote_deep_until;
};

/* A request of `volume` has become ready.  Returns the volume's depth. */
enum sched_depth sched_demand_add(struct sched_demand *d, uint64_t bytes, const void *volume,
				  struct sched_contention *c, struct mono_ns now);
void sched_demand_remove(struct sched_demand *d, uint64_t bytes, const struct sched_contention *c,
			 struct mono_ns now);

/* The disk, whose latency without a queue is base_ns, has completed a sparse request. */
void sched_sparse_completed(struct sched_contention *c, struct mono_ns sent, uint64_t base_ns,
			    struct mono_ns now);
/* Sparse requests alone have filled a window. */
void sched_sparse_crowded(struct sched_contention *c, struct mono_ns now);
/* In both, `c` may be NULL. */
bool sched_volumes_contend(const struct sched_contention *c, struct mono_ns now);
bool sched_has_interactive_volume(const struct sched_contention *c, struct mono_ns now);

#endif
