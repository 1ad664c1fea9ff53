/* SPDX-License-Identifier: Apache-2.0 */
/* When a loop polls for completions before it sleeps; see spin.c. */
#ifndef TS_URING_SPIN_H
#define TS_URING_SPIN_H

#include <stdint.h>

struct spin {
	uint64_t limit_ns; /* 0: never poll */
	uint32_t score;
	uint64_t resume_ns, backoff_ns;
	uint64_t repaid_ns; /* when the time polled in vain is back within its share */
};

/* How long to poll in the wait that begins now. */
uint64_t spin_budget_ns(const struct spin *s, uint64_t now_ns);
/* Polling has ended after this long; in vain if the loop must sleep nevertheless. */
void spin_polled(struct spin *s, uint64_t now_ns, uint64_t polled_ns, bool in_vain);
/* The whole wait, polling included, has ended after this long. */
void spin_waited(struct spin *s, uint64_t waited_ns);

#endif
