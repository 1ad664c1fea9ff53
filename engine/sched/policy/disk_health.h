/* SPDX-License-Identifier: Apache-2.0 */
/* Telling a sick disk from a busy one; see disk_health.c. */
#ifndef TS_POLICY_DISK_HEALTH_H
#define TS_POLICY_DISK_HEALTH_H

#include "engine/port/disk.h"

#define DISK_HEALTH_WINDOW_S 20U

/* The requests that were in one queue at some tick. */
struct disk_wait {
	uint64_t submitted, done_ms, cached_bytes; /* at that tick */
	uint64_t waited_ms, counted_ms;
};

/* All zero is the initial state. */
struct disk_health {
	uint8_t stalled_percent; /* of the window */
	bool stalling;		 /* within the last few seconds */
	bool sick;
	uint64_t observed_ms;
	/* The fields below are private. */
	struct disk_wait reads, writes;
	bool stalled; /* at the last tick */
	struct disk_second {
		uint32_t stalled_ms, stalls_begun;
	} seconds[DISK_HEALTH_WINDOW_S];
};

/* `tick_ms` is at most 1000.  A wait of less than `bound_ms` is no stall. */
void disk_health_tick(struct disk_health *h, const struct disk_activity *a, uint64_t tick_ms,
		      uint64_t bound_ms);

#endif
