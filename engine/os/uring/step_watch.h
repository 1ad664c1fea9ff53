/* SPDX-License-Identifier: Apache-2.0 */
/* Measures how long an event loop runs without looking for events; see step_watch.c. */
#ifndef TS_URING_STEP_WATCH_H
#define TS_URING_STEP_WATCH_H

#include <stdint.h>

#define STEP_WATCH_PERIOD_NS (300 * 1000000000ull)

/* Starts zeroed. */
struct step_watch {
	uint64_t began_ns; /* the steps of this turn; the loop sets it */
	uint64_t sampled_at_ns, sampled_cpu_ns;
	uint64_t period_end_ns, current_ns, previous_ns;
};

/* The steps of a turn have ended.  Returns the longest CPU time of the last one or two periods. */
uint64_t step_watch_end(struct step_watch *w, uint64_t now_ns);

#endif
