/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Pacing of the TLS handshakes of clients.
 *
 * Each of a server's two steps of a handshake computes for about a millisecond, in the thread that also
 * answers the peers.  After a failover, all clients connect at once, and a loop that ran all their steps
 * before it looked at its sockets again would lose its lease.  So only a few steps run in each turn of the
 * loop, and the others wait here for a timer that expires in the next turn.  An idle loop turns at once, so
 * this costs no throughput.  Handshakes that have begun go first, so that no work is lost to a timeout.
 */
#include "engine/tls/handshake_queue.h"

#include "engine/base/attr.h"

enum { WAIT_TURN = 1 };

static void count_step(struct handshake_queue *q)
{
	if (q->steps++ != 0)
		return;
	q->next_turn.deadline = clock_now(q->clock);
	completion_arm(&q->next_turn.done, &q->op, WAIT_TURN);
	clock_timer_arm(q->clock, &q->next_turn);
}

static void queue_step(struct op *op)
{
	struct handshake_queue *q = container_of(op, struct handshake_queue, op);

	q->steps = 0;
	while (q->steps < HANDSHAKE_STEPS_PER_TURN) {
		struct list_link *link =
			list_pop_front(list_empty(&q->begun) ? &q->fresh : &q->begun);
		struct handshake_ticket *ticket;

		if (link == NULL)
			return;
		ticket = container_of(link, struct handshake_ticket, link);
		ticket->queued = false;
		ticket->granted = true;
		op_wake(ticket->op);
		count_step(q);
	}
}

void handshake_queue_init(struct handshake_queue *q, const struct env *env)
{
	*q = (struct handshake_queue){.clock = env->clock};
	op_init(&q->op, env->ready, queue_step);
	list_init(&q->begun);
	list_init(&q->fresh);
}

void handshake_queue_fini(struct handshake_queue *q)
{
	assert(list_empty(&q->begun) && list_empty(&q->fresh));
	if (timer_armed(&q->next_turn))
		clock_timer_disarm(q->clock, &q->next_turn);
	op_unqueue(&q->op);
}

bool handshake_queue_enter(struct handshake_queue *q, struct handshake_ticket *ticket,
			   struct op *op)
{
	if (ticket->queued)
		return false;
	if (!ticket->granted && q->steps >= HANDSHAKE_STEPS_PER_TURN) {
		ticket->op = op;
		ticket->queued = true;
		list_link_init(&ticket->link);
		list_push_back(ticket->begun ? &q->begun : &q->fresh, &ticket->link);
		return false;
	}
	if (!ticket->granted)
		count_step(q);
	ticket->granted = false;
	ticket->begun = true;
	return true;
}

void handshake_queue_leave(struct handshake_ticket *ticket)
{
	if (ticket->queued)
		list_remove(&ticket->link);
	ticket->queued = false;
}
