/* SPDX-License-Identifier: Apache-2.0 */
/* Whether a thread gets too little CPU time; see starvation.c. */
#ifndef TS_POLICY_STARVATION_H
#define TS_POLICY_STARVATION_H

#include <stdint.h>

/* All zero is the initial state. */
struct starvation {
	uint64_t late_ppm; /* the share of recent time by which timers were late */
	uint64_t longest_ms, remembered_ms;
	bool starved;
};

/* A periodic timer of `interval_ms`, which is not 0, has been served `late_ms` late. */
void starvation_tick(struct starvation *s, uint64_t interval_ms, uint64_t late_ms);
/* The share of its time that the thread loses; 0 unless it is starved. */
uint32_t starvation_percent(const struct starvation *s);
/* How much longer than usual to wait for a silent primary: 0, or at least `minimum_ms`. */
uint64_t starvation_patience_ms(const struct starvation *s, uint64_t minimum_ms);

#endif
