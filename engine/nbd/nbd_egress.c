/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sharing a network card between replies and replication.
 *
 * The kernel limits what each socket has in the card's queue, but not their sum.  A few readers
 * can therefore keep a FIFO queue overflowing, and a replication connection whose packet is
 * dropped there retries only after hundreds of milliseconds.  So the connections of a server share
 * one window of queued bytes, and take turns at it.
 *
 * Only bytes in this host's queue count, so a distant or stalled client delays nobody.  A
 * connection whose bytes leave at once needs no turn, and its grants double.  The kernel does not
 * signal that a queue has drained, so it is polled while a connection waits.
 */
#include "engine/nbd/nbd_egress.h"

#include "engine/base/saturate.h"

#define GRANT_BYTES_MIN (16ULL << 10) /* a TLS record */
#define GRANT_BYTES_MAX (16ULL << 20)
#define WINDOW_BYTES_MIN GRANT_BYTES_MIN
#define POLL_NS (MS_NS / 2)
#define QUEUE_NS (5 * POLL_NS / 2) /* the window grows by what is sent in this time */
#define SAMPLE_NS (8 * MS_NS)
#define CREDIT_NS (100 * MS_NS)
#define MEMORY_NS SEC_NS

static bool is_recent(struct mono_ns at, struct mono_ns now)
{
	return at.v != 0 && now.v < at.v + MEMORY_NS;
}

static bool is_empty(const struct nbd_egress_flow *f)
{
	return f->backlog.queued_bytes == 0 && f->backlog.unsent_bytes == 0;
}

static void measure(struct nbd_egress *e, struct nbd_egress_flow *f, struct mono_ns now)
{
	f->backlog = (struct net_backlog){0};
	f->unlimited = !net_backlog(f->net, &f->backlog);
	f->measure_at.v = now.v + min_u64((now.v - f->granted_at.v) / 16, CREDIT_NS);
	if (f->backlog.queued_bytes > 0)
		e->queued_at = f->queued_at = now;
	if (f->waiting && f->backlog.unsent_bytes == 0 && f->flushed_at.v == 0)
		f->flushed_at = now;
}

static void grant(struct nbd_egress_flow *f, uint64_t bytes, struct mono_ns now)
{
	if (f->waiting)
		op_wake(f->op);
	nbd_egress_leave(f);
	f->grant_bytes = f->credit_bytes = min_u64(bytes, GRANT_BYTES_MAX);
	f->granted_at = now;
	f->flushed_at.v = 0;
}

static void adjust_window(struct nbd_egress *e, struct mono_ns now)
{
	if (now.v < e->sampled_at.v + SAMPLE_NS)
		return;
	e->window_bytes =
		WINDOW_BYTES_MIN + e->sample_bytes / ((now.v - e->sampled_at.v) / QUEUE_NS);
	e->sample_bytes = 0;
	e->sampled_at = now;
}

static bool needs_turn(const struct nbd_egress *e, const struct nbd_egress_flow *f,
		       struct mono_ns now)
{
	if (is_recent(f->overtook_at, now))
		return false;
	/* A socket also keeps its bytes when the queue has dropped them. */
	if (!is_empty(f))
		return is_recent(e->queued_at, now);
	return f->waiting && is_recent(f->queued_at, now);
}

/* Then the two do not share a FIFO queue, but use different cards or classes of a shaper. */
static bool has_overtaken(struct nbd_egress *e, const struct nbd_egress_flow *f,
			  struct nbd_egress_flow *earlier, struct mono_ns now)
{
	if (!f->waiting || !is_empty(f) || earlier->flushed_at.v == 0 ||
	    earlier->flushed_at.v > f->granted_at.v || is_empty(earlier))
		return false;
	measure(e, earlier, now);
	return earlier->backlog.queued_bytes > 0;
}

/* Remove the flows that the queue no longer concerns, and return the bytes that are in it. */
static uint64_t survey(struct nbd_egress *e, struct mono_ns now)
{
	struct nbd_egress_flow *oldest = NULL;
	uint64_t bytes = 0;

	LIST_FOR_EACH_SAFE(link, &e->flows) {
		struct nbd_egress_flow *f = container_of(link, struct nbd_egress_flow, link);

		if (!is_empty(f) && now.v > f->measure_at.v)
			measure(e, f, now);
		if (oldest != NULL && has_overtaken(e, f, oldest, now))
			f->overtook_at = now;
		if (oldest == NULL && f->backlog.queued_bytes > 0)
			oldest = f;
		bytes += f->backlog.queued_bytes;
		if (needs_turn(e, f, now))
			continue;
		if (f->waiting)
			grant(f, 2 * f->grant_bytes, now);
		else
			nbd_egress_leave(f);
	}
	return bytes;
}

static void egress_step(struct op *op)
{
	struct nbd_egress *e = container_of(op, struct nbd_egress, op);
	struct mono_ns now = clock_now(e->clock);
	uint64_t queued_bytes = survey(e, now), turn_bytes;
	bool polls = false;

	adjust_window(e, now);
	turn_bytes = max_u64(e->window_bytes / 2 / GRANT_BYTES_MIN, 1) * GRANT_BYTES_MIN;
	LIST_FOR_EACH_SAFE(link, &e->flows) {
		struct nbd_egress_flow *f = container_of(link, struct nbd_egress_flow, link);

		if (!f->waiting)
			continue;
		if (queued_bytes >= e->window_bytes || f->backlog.unsent_bytes >= turn_bytes) {
			if (is_recent(f->queued_at, now))
				f->delayed_at = now;
			polls = true;
			continue;
		}
		grant(f, turn_bytes, now);
		list_push_back(&e->flows, &f->link);
		/* The grant counts as queued until the connection has had time to send it. */
		f->backlog.queued_bytes += turn_bytes;
		f->measure_at.v = now.v + POLL_NS / 2;
		queued_bytes += turn_bytes;
	}
	if (!polls || op->waits != 0)
		return;
	e->timer.deadline.v = now.v + POLL_NS;
	completion_arm(&e->timer.done, op, 1);
	clock_timer_arm(e->clock, &e->timer);
}

void nbd_egress_init(struct nbd_egress *e, const struct env *env)
{
	*e = (struct nbd_egress){.clock = env->clock, .window_bytes = WINDOW_BYTES_MIN};
	op_init(&e->op, env->ready, egress_step);
	list_init(&e->flows);
}

void nbd_egress_fini(struct nbd_egress *e)
{
	assert(list_empty(&e->flows));
	if (timer_armed(&e->timer))
		clock_timer_disarm(e->clock, &e->timer);
	op_unqueue(&e->op);
}

static void request_credit(struct nbd_egress *e, struct nbd_egress_flow *f, struct mono_ns now)
{
	measure(e, f, now);
	/* A socket that never drains is limited somewhere beyond this host. */
	if (f->backlog.unsent_bytes == 0 || f->drained_at.v == 0)
		f->drained_at = now;
	else if (now.v > f->drained_at.v + CREDIT_NS)
		f->backlogged_at = now;
	if (!needs_turn(e, f, now)) {
		grant(f, 2 * f->grant_bytes, now);
		return;
	}
	f->waiting = true;
	if (!list_linked(&f->link))
		list_push_back(&e->flows, &f->link);
	op_wake(&e->op);
}

uint64_t nbd_egress_take(struct nbd_egress *e, struct nbd_egress_flow *f, struct net_conn *net,
			 uint64_t bytes)
{
	struct mono_ns now;

	if (f->waiting)
		return 0;
	if (f->unlimited)
		return bytes;
	now = clock_now(e->clock);
	if (f->net == NULL)
		f->unlimited = !net_backlog(net, &f->backlog);
	f->net = net;
	/* A connection that sends little, such as a writer's, never waits. */
	if (f->grant_bytes == 0 || now.v > f->granted_at.v + CREDIT_NS)
		grant(f, GRANT_BYTES_MIN, now);
	if (f->credit_bytes == 0)
		request_credit(e, f, now);
	if (f->unlimited)
		return bytes;
	bytes = min_u64(bytes, f->credit_bytes);
	f->credit_bytes -= bytes;
	if (is_recent(f->queued_at, now) && !is_recent(f->overtook_at, now))
		e->sample_bytes += bytes;
	return bytes;
}

void nbd_egress_leave(struct nbd_egress_flow *f)
{
	f->waiting = false;
	if (list_linked(&f->link))
		list_remove(&f->link);
}
