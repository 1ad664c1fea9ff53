/* SPDX-License-Identifier: Apache-2.0 */
/* engine/base/counters.h: one array of monotonic counters per environment (one per thread). */
#ifndef TS_BASE_COUNTERS_H
#define TS_BASE_COUNTERS_H

#include <stdint.h>

#include "engine/base/hist.h"

enum counter_id {
#define COUNTER(id, metric, labels, help) CTR_##id,
#include "engine/base/counters.tbl"
#undef COUNTER
	CTR_COUNT
};

struct counters {
	uint64_t v[CTR_COUNT];
	struct hist client_reads, client_writes; /* the latency of all volumes together */
	uint64_t longest_step_ns;		 /* of the event loop, recently, in CPU time */
	uint32_t starved_percent;		 /* as starvation_percent() */
};

static inline void counter_add(struct counters *c, enum counter_id id, uint64_t n)
{
	c->v[id] += n;
}

const char *counter_metric(enum counter_id id);
const char *counter_labels(enum counter_id id);
const char *counter_help(enum counter_id id);

#endif
