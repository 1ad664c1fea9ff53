/* SPDX-License-Identifier: Apache-2.0 */
/* engine/sched/policy/hours.h: a limit that holds at some hours of the day. */
#ifndef TS_POLICY_HOURS_H
#define TS_POLICY_HOURS_H

#include <stdbool.h>
#include <stdint.h>

#define DAY_MINUTES 1440u

struct hours {
	uint64_t bytes_s; /* 0: no limit at any time */
	uint16_t from_min,
		to_min; /* [from, to) in minutes of the day, also across midnight; equal: always */
};

/* The limit at that minute of the day; 0: none. */
uint64_t hours_limit(const struct hours *h, uint32_t minute);

#endif
