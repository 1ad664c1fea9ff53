/* SPDX-License-Identifier: Apache-2.0 */
/* How many background requests a store keeps in flight; see disk_depth.c. */
#ifndef TS_STORE_DISK_DEPTH_H
#define TS_STORE_DISK_DEPTH_H

#include "engine/port/clock.h"
#include "engine/sched/budget.h"
#include "engine/sched/destage.h"

struct disk_depth {
	struct clock *clock;
	struct sched_budget budget;
	struct sched_destage rate;
	bool limited; /* the disk limits operations rather than bytes */
	struct {
		uint32_t count;
		uint64_t gaps_ns, latencies_ns;
	} sample;
};

void disk_depth_init(struct disk_depth *d, struct clock *clock);
/*
 * May a user that has `own` requests in flight start another?  It gets `least` on any disk, except
 * during a probe.  It always gets one, so it need only ask again when one of its own has ended.
 */
bool disk_depth_admits(struct disk_depth *d, uint32_t own, uint32_t least);
struct sched_charge disk_depth_begin(struct disk_depth *d, uint64_t bytes);
void disk_depth_end(struct disk_depth *d, const struct sched_charge *charge);
/* A request for one block, sent directly after another, completed `gap_ns` after the previous one. */
void disk_depth_sample(struct disk_depth *d, uint64_t gap_ns, uint64_t latency_ns);

#endif
