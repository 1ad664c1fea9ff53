/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sharing a window between flows.
 *
 * Each class of traffic gets the whole window when it is alone and half of it otherwise, and
 * can always have one request in flight, so none starves.  Within a class, flows take turns by
 * start-time fair queueing: the one that has been served the fewest bytes goes first, and one that
 * was idle starts level with the flow served last.  Sparse traffic bypasses the queues, up to a window
 * of its own.
 *
 * It cannot bypass what a disk is already doing, and reads are not split.  While large reads delay it,
 * they go one at a time, each followed by a pause as long as itself.
 */
#include "engine/sched/budget.h"

#include "engine/base/saturate.h"

#define ACTIVE_NS (200 * MS_NS) /* a class counts as active for this long after its last request */
#define NARROW_BYTES (8u << 20) /* flows that share a smaller window take shorter turns */
#define IDLE_NS_MAX (2 * MS_NS)
#define STALL_NS (50 * MS_NS)
#define CLASS_STALL_NS SEC_NS /* while another class makes progress */

void sched_budget_init(struct sched_budget *b, enum sched_path path,
		       struct sched_contention *contention)
{
	*b = (struct sched_budget){.contention = contention};
	sched_window_init(&b->window, path);
	for (uint32_t i = 0; i < SCHED_CLASSES; i++)
		list_init(&b->queues[i].waiting);
}

static bool is_active(const struct sched_queue *q, struct mono_ns now)
{
	return q->in_flight_bytes + q->reserved_bytes > 0 || !list_empty(&q->waiting) ||
	       (q->progress_at.v != 0 && now.v < q->progress_at.v + ACTIVE_NS);
}

bool sched_is_contended(const struct sched_budget *b, struct mono_ns now)
{
	return sched_volumes_contend(b->contention, now) ||
	       ((is_active(&b->queues[SCHED_REPLAY], now) ||
		 is_active(&b->queues[SCHED_COPY], now)) &&
		(b->remote_interactive || sched_has_interactive_volume(b->contention, now)));
}

static uint64_t limit_bytes(const struct sched_budget *b, struct mono_ns now)
{
	return sched_window_limit_bytes(&b->window, sched_is_contended(b, now));
}

static bool is_shared(const struct sched_budget *b, struct mono_ns now)
{
	const struct list *clients = &b->queues[SCHED_CLIENT].waiting;
	uint32_t classes = 0;

	for (uint32_t i = SCHED_CLIENT; i < SCHED_CLASSES; i++)
		classes += is_active(&b->queues[i], now);
	return classes > 1 || b->window.fair_bytes_per_ns > 0 ||
	       list_first(clients) != list_last(clients);
}

uint32_t sched_piece_bytes(const struct sched_budget *b, struct mono_ns now)
{
	uint32_t bytes = sched_window_piece_bytes(&b->window, sched_is_contended(b, now));

	if (now.v < b->share.yields_until.v)
		return SCHED_PIECE_BYTES_MIN;
	if (is_shared(b, now) && limit_bytes(b, now) < NARROW_BYTES)
		return (uint32_t)min_u64(bytes, SCHED_PIECE_BYTES_SHARED);
	return bytes;
}

uint64_t sched_in_flight_bytes(const struct sched_budget *b)
{
	uint64_t bytes = 0;

	for (uint32_t i = 0; i < SCHED_CLASSES; i++)
		bytes += b->queues[i].in_flight_bytes;
	return bytes;
}

bool sched_has_backlog(const struct sched_budget *b)
{
	for (uint32_t i = 0; i < SCHED_CLASSES; i++)
		if (!list_empty(&b->queues[i].waiting))
			return true;
	return sched_in_flight_bytes(b) > SCHED_UNLOADED_BYTES;
}

bool sched_admits_sparse(const struct sched_budget *b, struct mono_ns now)
{
	uint64_t bytes = b->queues[SCHED_SPARSE].in_flight_bytes;

	/* Many sparse volumes together keep a standing queue, which a probe has to drain too. */
	if (b->window.path == SCHED_PEER && sched_window_is_probing(&b->window))
		return bytes < SCHED_PIECE_BYTES_MIN;
	return bytes == 0 || bytes < limit_bytes(b, now);
}

bool sched_is_stalled(const struct sched_budget *b, struct mono_ns now)
{
	const struct sched_queue *q = &b->queues[SCHED_CLIENT];
	uint64_t target_ns = sched_window_target_ns(&b->window, false);

	return q->in_flight_bytes > 0 && (now.v > b->progress_at.v + target_ns + STALL_NS ||
					  now.v > q->progress_at.v + target_ns + CLASS_STALL_NS);
}

static struct sched_flow *flow_of(struct list_link *link)
{
	return container_of(link, struct sched_flow, link);
}

void sched_wake_clients(struct sched_budget *b)
{
	LIST_FOR_EACH(link, &b->queues[SCHED_CLIENT].waiting)
		op_wake(flow_of(link)->op);
}

static void wake_first(const struct sched_queue *q)
{
	if (!list_empty(&q->waiting))
		op_wake(flow_of(list_first(&q->waiting))->op);
}

static bool delays_sparse(const struct sched_budget *b, struct mono_ns now)
{
	return b->window.path == SCHED_DISK_READ && now.v < b->contention->sparse_delayed_until.v;
}

static bool has_room(const struct sched_budget *b, enum sched_class class, struct mono_ns now)
{
	const struct sched_queue *own = &b->queues[class];
	uint64_t used = own->in_flight_bytes + own->reserved_bytes, limit, taken = 0;

	if (class == SCHED_CLIENT && now.v < b->resume_at.v)
		return false;
	if (used == 0)
		return true;
	if (now.v < b->share.yields_until.v || sched_window_is_probing(&b->window))
		return false;
	limit = delays_sparse(b, now) ? SCHED_PIECE_BYTES_SHARED : limit_bytes(b, now);
	for (uint32_t i = SCHED_CLIENT; i < SCHED_CLASSES; i++) {
		const struct sched_queue *q = &b->queues[i];

		if (q != own)
			taken += list_empty(&q->waiting) ? q->in_flight_bytes + q->reserved_bytes
							 : limit;
	}
	if (now.v < b->rejoin_until.v && is_active(&b->queues[SCHED_REPLAY], now) &&
	    class != SCHED_COPY)
		return used <
		       limit - min_u64(taken, class == SCHED_REPLAY ? limit / 3 : limit * 2 / 3);
	return used < limit - min_u64(taken, limit / 2);
}

void sched_flow_init(struct sched_flow *f, struct sched_budget *b, enum sched_class class,
		     struct op *op)
{
	assert(class != SCHED_SPARSE);
	*f = (struct sched_flow){.budget = b, .op = op, .class = class};
}

/* A busy flow belongs near the back and one that was idle at the front, so search from both ends. */
static void enqueue(struct sched_queue *q, struct sched_flow *f)
{
	struct list_link *front = list_first(&q->waiting), *back = list_last(&q->waiting);

	/* Busy flows tie with the queue's time, and an idle one must not wait for all of them. */
	f->virtual_bytes = max_u64(f->virtual_bytes, sub_or_zero(q->virtual_bytes, 1));
	if (list_empty(&q->waiting)) {
		list_push_back(&q->waiting, &f->link);
		return;
	}
	while (flow_of(back)->virtual_bytes > f->virtual_bytes &&
	       flow_of(front)->virtual_bytes <= f->virtual_bytes) {
		back = back->prev;
		front = front->next;
	}
	if (flow_of(back)->virtual_bytes <= f->virtual_bytes)
		list_insert_between_(&f->link, back, back->next);
	else
		list_insert_between_(&f->link, front->prev, front);
}

bool sched_flow_is_first(const struct sched_flow *f)
{
	return list_first(&f->budget->queues[f->class].waiting) == &f->link;
}

bool sched_flow_has_turn(struct sched_flow *f, struct mono_ns now)
{
	struct sched_queue *q = &f->budget->queues[f->class];

	if (!list_linked(&f->link))
		enqueue(q, f);
	if (!sched_flow_is_first(f))
		return false;
	sched_window_expire_probe(&f->budget->window, now);
	if (has_room(f->budget, f->class, now))
		return true;
	f->budget->share.saturated |= f->class == SCHED_CLIENT;
	if (q->in_flight_bytes > 0)
		sched_window_saturated(&f->budget->window, now);
	return false;
}

void sched_flow_leave(struct sched_flow *f)
{
	struct sched_queue *q;
	bool was_first;

	if (!list_linked(&f->link))
		return;
	q = &f->budget->queues[f->class];
	was_first = sched_flow_is_first(f);
	list_remove(&f->link);
	if (was_first)
		wake_first(q);
}

void sched_flow_served(struct sched_flow *f, uint64_t cost_bytes)
{
	struct sched_queue *q;

	if (!list_linked(&f->link))
		return; /* it needed no turn */
	q = &f->budget->queues[f->class];
	q->virtual_bytes = max_u64(q->virtual_bytes, f->virtual_bytes);
	f->virtual_bytes += cost_bytes;
	if (f->class == SCHED_CLIENT)
		sched_share_count(f, cost_bytes);
	sched_flow_leave(f);
}

void sched_flow_reserve(struct sched_flow *f, uint64_t bytes)
{
	struct sched_queue *q = &f->budget->queues[f->class];

	assert(q->reserved_bytes >= f->reserved_bytes);
	if (bytes < f->reserved_bytes)
		wake_first(q);
	q->reserved_bytes += bytes - f->reserved_bytes;
	f->reserved_bytes = bytes;
}

struct sched_charge sched_charge(struct sched_budget *b, enum sched_class class, uint32_t bytes,
				 struct mono_ns now)
{
	struct sched_queue *q = &b->queues[class];
	uint64_t before = sched_in_flight_bytes(b);

	assert(bytes > 0);
	if (before == 0)
		b->progress_at = now;
	if (q->in_flight_bytes == 0)
		q->progress_at = now;
	q->in_flight_bytes += bytes;
	if (class == SCHED_SPARSE && b->contention != NULL &&
	    q->in_flight_bytes > SCHED_UNLOADED_BYTES &&
	    q->in_flight_bytes >= sched_window_limit_bytes(&b->window, true))
		sched_sparse_crowded(b->contention, now);
	return (struct sched_charge){.sent = now,
				     .delivered_before = b->delivered_bytes,
				     .bytes = bytes,
				     .in_flight_bytes =
					     (uint32_t)min_u64(before + bytes, UINT32_MAX),
				     .class = class};
}

void sched_cancel(struct sched_budget *b, const struct sched_charge *c)
{
	struct sched_queue *q = &b->queues[c->class];

	assert(q->in_flight_bytes >= c->bytes);
	q->in_flight_bytes -= c->bytes;
	wake_first(q);
}

void sched_complete(struct sched_budget *b, const struct sched_charge *c, struct mono_ns now)
{
	const struct sched_sample sample = {
		.sent = c->sent,
		.now = now,
		.bytes = c->bytes,
		.in_flight_bytes = max_u64(c->in_flight_bytes, c->bytes),
		.delivered_bytes = b->delivered_bytes + c->bytes - c->delivered_before,
		.unqueued = c->class == SCHED_SPARSE,
		/* A resync waits for no flush, unlike the clients beside it. */
		.atypical = c->class == SCHED_COPY && is_active(&b->queues[SCHED_CLIENT], now),
	};

	b->delivered_bytes += c->bytes;
	b->progress_at = b->queues[c->class].progress_at = now;
	sched_window_sample(&b->window, &sample, sched_is_contended(b, now));
	sched_share_update(b, now);
	if (c->class == SCHED_SPARSE && b->window.path != SCHED_PEER)
		sched_sparse_completed(b->contention, c->sent, b->window.base_ns, now);
	if (c->class == SCHED_CLIENT && c->bytes >= SCHED_PIECE_BYTES_SHARED &&
	    delays_sparse(b, now))
		b->resume_at.v = now.v + min_u64(now.v - c->sent.v, IDLE_NS_MAX);
	sched_cancel(b, c);
}

void sched_merge(struct sched_budget *b, const struct sched_charge *earlier,
		 struct sched_charge *later)
{
	b->queues[later->class].in_flight_bytes += earlier->bytes;
	later->bytes += earlier->bytes;
	sched_cancel(b, earlier);
}
