/* SPDX-License-Identifier: Apache-2.0 */
/* Clients that wait for their turn at the costly steps of a handshake; see handshake_queue.c. */
#ifndef TS_TLS_HANDSHAKE_QUEUE_H
#define TS_TLS_HANDSHAKE_QUEUE_H

#include "engine/base/list.h"
#include "engine/port/clock.h"
#include "engine/port/env.h"

#define HANDSHAKE_STEPS_PER_TURN 2U

struct handshake_queue {
	struct op op;
	struct clock *clock;
	struct timer next_turn;
	struct list begun, fresh; /* struct handshake_ticket.link */
	uint32_t steps;		  /* granted in this turn of the loop */
};

/* Starts zeroed. */
struct handshake_ticket {
	struct list_link link;
	struct op *op;
	bool queued, granted, begun;
};

void handshake_queue_init(struct handshake_queue *q, const struct env *env);
void handshake_queue_fini(struct handshake_queue *q); /* it is empty */

/* Whether the handshake may take a step now.  If not, `op` is woken when it may. */
bool handshake_queue_enter(struct handshake_queue *q, struct handshake_ticket *ticket,
			   struct op *op);
/* The connection has ended.  It need not be in the queue. */
void handshake_queue_leave(struct handshake_ticket *ticket);

#endif
