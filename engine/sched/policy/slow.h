/* SPDX-License-Identifier: Apache-2.0 */
/* engine/sched/policy/slow.h: is a peer that answers so slow that the group is better off without it? */
#ifndef TS_POLICY_SLOW_H
#define TS_POLICY_SLOW_H

#include <stdbool.h>
#include <stdint.h>

#define SLOW_WINDOW_NS \
	1000000000ull /* at least so long, and so many acknowledgements, are judged together */
#define SLOW_COUNT_MIN 20u
#define SLOW_LONG_NS 5000000000ull /* slow for so long is too slow */
#define SLOW_TIMES 4u		   /* than the own journal */

/* Of one window of acknowledgements. */
struct slow_facts {
	uint64_t bound_ns; /* p99 of a peer that is not slow, at most; 0: none is slow */
	uint64_t local_p99_ns, remote_p99_ns;
	uint64_t begin; /* of the window, on any clock */
	uint64_t since; /* the answer about the window before */
};

/* Since when the peer is slow; 0: it is not.  Never because of a disk here that is as slow. */
uint64_t slow_since(const struct slow_facts *f);
/* Is it to be dropped? */
bool slow_is_too_long(uint64_t since, uint64_t now);

/* The time within a window during which at least one record waited for the peer. */
struct slow_wait {
	uint64_t total_ns, until;
};

void slow_wait_add(struct slow_wait *w, uint64_t latency_ns, uint64_t now);
/* How much of a window counts.  Idle time says nothing about the peer. */
uint64_t slow_observed_ns(const struct slow_wait *w, uint64_t window_ns);

#endif
