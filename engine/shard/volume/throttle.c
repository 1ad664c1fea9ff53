/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/volume/throttle.c
 * Purpose.     Turns of a volume's operations, no more of them per second than its limits allow.
 * Invariants.  TH1 Turns come in order of arrival: nobody passes one that waits.
 *              TH2 The timer is armed only while somebody waits, so a volume without clients has none.
 * Ownership.   A turn belongs to its operation.
 * Limits.      As many turns as operations: bounded by the front door.
 */
#include "engine/shard/volume/throttle.h"

#define W_TIMER 1u

static void throttle_step(struct op *op);

void throttle_init(struct throttle *t, struct env *env)
{
	*t = (struct throttle){.clock = env->clock};
	op_init(&t->op, env->ready, throttle_step);
	list_init(&t->waiting);
	bucket_credit(&t->ios, THROTTLE_BURST_NS);
	bucket_credit(&t->bytes, THROTTLE_BURST_NS);
}

void throttle_fini(struct throttle *t)
{
	op_unqueue(&t->op);
}

static void throttle_rest(struct throttle *t)
{
	if (timer_armed(&t->timer))
		clock_timer_disarm(t->clock, &t->timer);
}

void throttle_limit(struct throttle *t, const struct volume_options *o)
{
	struct mono_ns now = clock_now(t->clock);

	bucket_limit(&t->ios, now, o->iops);
	bucket_limit(&t->bytes, now, o->bandwidth);
	if (list_empty(&t->waiting))
		return;
	throttle_rest(t);
	op_wake(&t->op);
}

static uint64_t throttle_wait_ns(const struct throttle *t, struct mono_ns now)
{
	uint64_t ios = bucket_wait_ns(&t->ios, now), bytes = bucket_wait_ns(&t->bytes, now);

	return ios > bytes ? ios : bytes;
}

static void throttle_take(struct throttle *t, struct mono_ns now, uint64_t bytes)
{
	bucket_take(&t->ios, now, 1);
	bucket_take(&t->bytes, now, bytes);
}

void throttle_enter(struct throttle *t, struct turn *turn, uint64_t bytes, struct op *op)
{
	struct mono_ns now;

	list_link_init(&turn->link);
	turn->op = op;
	turn->bytes = bytes;
	if (!bucket_limits(&t->ios) && !bucket_limits(&t->bytes) && list_empty(&t->waiting))
		return;
	now = clock_now(t->clock);
	if (list_empty(&t->waiting) && throttle_wait_ns(t, now) == 0) {
		throttle_take(t, now, bytes);
		return;
	}
	list_push_back(&t->waiting, &turn->link); /* TH1 */
	op_wake(&t->op);
}

void throttle_leave(struct throttle *t, struct turn *turn)
{
	if (!list_linked(&turn->link))
		return;
	list_remove(&turn->link);
	if (list_empty(&t->waiting))
		throttle_rest(t); /* TH2 */
}

void throttle_wake(struct throttle *t)
{
	LIST_FOR_EACH(n, &t->waiting)
		op_wake(container_of(n, struct turn, link)->op);
}

static void throttle_step(struct op *op)
{
	struct throttle *t = container_of(op, struct throttle, op);
	struct mono_ns now = clock_now(t->clock);
	struct list_link *n;

	if (op->waits != 0)
		return; /* wait: the timer */
	while ((n = list_first(&t->waiting)) != NULL) {
		struct turn *turn = container_of(n, struct turn, link);
		uint64_t wait = throttle_wait_ns(t, now);

		if (wait > 0) {
			completion_arm(&t->timer.done, &t->op, W_TIMER);
			t->timer.deadline.v = now.v + wait;
			clock_timer_arm(t->clock, &t->timer);
			return; /* wait: the first one's turn */
		}
		throttle_take(t, now, turn->bytes);
		list_remove(n);
		op_wake(turn->op);
	}
}
