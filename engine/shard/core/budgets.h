/* SPDX-License-Identifier: Apache-2.0 */
/* The scheduler's state of one store, for metrics. */
#ifndef TS_SHARD_BUDGETS_H
#define TS_SHARD_BUDGETS_H

#include "engine/sched/budget.h"

struct conductor;

struct background_limits {
	uint64_t jobs_bytes_s, destage_bytes_s; /* 0: clients do not limit it now */
};

/* Visits those of the disk, for which `peer` is "", and that of each session. */
struct background_limits conductor_visit_budgets(const struct conductor *c, sched_visitor *visit,
						 void *arg);

#endif
