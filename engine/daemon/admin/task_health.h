/* SPDX-License-Identifier: Apache-2.0 */
/* Passes the problems of the agent's tasks to the stores; see task_health.c. */
#ifndef TS_ADMIN_TASK_HEALTH_H
#define TS_ADMIN_TASK_HEALTH_H

#include "engine/port/clock.h"

struct admin_server;

struct task_health {
	struct timer timer;
	bool published; /* a store may have a list that is not empty */
};

/* Called in each step of the server.  `wait` is the bit of the timer in the server's operation. */
void task_health_step(struct admin_server *s, uint32_t wait);

#endif
