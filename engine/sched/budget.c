/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sharing a window between flows.
 *
 * The classes that have something to do divide the window by their weights, and each may use what the others
 * leave.  A class can always have one request in flight, so none starves.  Within a class, flows take turns
 * (queue.c).  Sparse traffic bypasses the queues, up to a window of its own.
 *
 * It cannot bypass what a disk is already doing, and reads are not split.  While large reads delay it,
 * they go one at a time, each followed by a pause as long as itself.
 */
#include "engine/sched/budget.h"

#include "engine/base/saturate.h"

void sched_budget_init(struct sched_budget *b, enum sched_path path,
		       struct sched_contention *contention)
{
	*b = (struct sched_budget){.contention = contention};
	sched_window_init(&b->window, path);
	for (uint32_t i = 0; i < SCHED_CLASSES; i++)
		list_init(&b->classes[i].queue.entries);
}

bool sched_was_used(const struct sched_budget *b, enum sched_class class, uint64_t ns,
		    struct mono_ns now)
{
	const struct sched_class_state *q = &b->classes[class];

	return q->in_flight_bytes + q->reserved_bytes > 0 || !list_empty(&q->queue.entries) ||
	       (q->progress_at.v != 0 && now.v < q->progress_at.v + ns);
}

static bool is_active(const struct sched_budget *b, enum sched_class class, struct mono_ns now)
{
	return sched_was_used(b, class, SCHED_ACTIVE_NS, now);
}

bool sched_is_contended(const struct sched_budget *b, struct mono_ns now)
{
	return b->window.path == SCHED_DISK_BACKGROUND ||
	       sched_volumes_contend(b->contention, now) ||
	       ((is_active(b, SCHED_REPLAY, now) || is_active(b, SCHED_COPY, now)) &&
		(b->remote_interactive || sched_has_interactive_volume(b->contention, now)));
}

static uint64_t limit_bytes(const struct sched_budget *b, struct mono_ns now)
{
	return sched_window_limit_bytes(&b->window, sched_is_contended(b, now));
}

static bool is_shared(const struct sched_budget *b, struct mono_ns now)
{
	const struct list *clients = &b->classes[SCHED_CLIENT].queue.entries;
	uint32_t classes = 0;

	for (enum sched_class i = SCHED_CLIENT; i < SCHED_CLASSES; i++)
		classes += is_active(b, i, now);
	return classes > 1 || b->window.fair_bytes_per_ns > 0 ||
	       list_first(clients) != list_last(clients);
}

uint32_t sched_piece_bytes(const struct sched_budget *b, struct mono_ns now)
{
	uint32_t bytes = sched_window_piece_bytes(&b->window, sched_is_contended(b, now));

	if (now.v < b->share.yields_until.v)
		return SCHED_PIECE_BYTES_MIN;
	if (is_shared(b, now) && limit_bytes(b, now) < SCHED_COPY_BYTES_MIN)
		return (uint32_t)min_u64(bytes, SCHED_PIECE_BYTES_SHARED);
	return bytes;
}

uint64_t sched_in_flight_bytes(const struct sched_budget *b)
{
	uint64_t bytes = 0;

	for (uint32_t i = 0; i < SCHED_CLASSES; i++)
		bytes += b->classes[i].in_flight_bytes;
	return bytes;
}

bool sched_has_backlog(const struct sched_budget *b)
{
	for (uint32_t i = 0; i < SCHED_CLASSES; i++)
		if (!list_empty(&b->classes[i].queue.entries))
			return true;
	return sched_in_flight_bytes(b) > SCHED_UNLOADED_BYTES;
}

bool sched_admits_sparse(const struct sched_budget *b, struct mono_ns now)
{
	uint64_t bytes = b->classes[SCHED_SPARSE].in_flight_bytes;

	/* Many sparse volumes together keep a standing queue, which a probe has to drain too. */
	if (b->window.path == SCHED_PEER && sched_window_is_probing(&b->window))
		return bytes < SCHED_PIECE_BYTES_MIN;
	return bytes == 0 || bytes < limit_bytes(b, now);
}

bool sched_is_stalled(const struct sched_budget *b, struct mono_ns now)
{
	const struct sched_class_state *q = &b->classes[SCHED_CLIENT];
	uint64_t target_ns = sched_window_target_ns(&b->window, false);

	return q->in_flight_bytes > 0 &&
	       (now.v > b->progress_at.v + target_ns + SCHED_INTERVAL_NS ||
		now.v > q->progress_at.v + target_ns + SCHED_STALL_NS);
}

bool sched_sparse_is_waiting(const struct sched_budget *b, struct mono_ns now)
{
	return b->sparse_wait_ns > SCHED_ACTIVE_NS / 2 && is_active(b, SCHED_SPARSE, now);
}

static struct sched_flow *flow_of(struct list_link *link)
{
	return container_of(link, struct sched_flow, entry.link);
}

void sched_wake_clients(struct sched_budget *b)
{
	LIST_FOR_EACH(link, &b->classes[SCHED_CLIENT].queue.entries)
		op_wake(flow_of(link)->op);
}

static void wake_first(const struct sched_class_state *q)
{
	if (!list_empty(&q->queue.entries))
		op_wake(flow_of(list_first(&q->queue.entries))->op);
}

static bool delays_sparse(const struct sched_budget *b, struct mono_ns now)
{
	return b->window.path == SCHED_DISK_READ && now.v < b->contention->sparse_delayed_until.v;
}

/* While clients wait for a replay, it carries their writes too. */
static uint64_t weight(const struct sched_budget *b, enum sched_class class, struct mono_ns now)
{
	return class == SCHED_REPLAY && now.v < b->rejoin_until.v ? 2 : 1;
}

static uint64_t used_bytes(const struct sched_class_state *q)
{
	return q->in_flight_bytes + q->reserved_bytes;
}

/* The window, less what the other classes use or are waiting for of their own shares. */
static uint64_t class_limit_bytes(const struct sched_budget *b, enum sched_class class,
				  uint64_t limit, struct mono_ns now)
{
	uint64_t weights = 0, taken = 0;

	for (enum sched_class i = SCHED_CLIENT; i < SCHED_CLASSES; i++)
		weights += i == class || is_active(b, i, now) ? weight(b, i, now) : 0;
	for (enum sched_class i = SCHED_CLIENT; i < SCHED_CLASSES; i++)
		if (i != class)
			taken += min_u64(list_empty(&b->classes[i].queue.entries)
						 ? used_bytes(&b->classes[i])
						 : limit,
					 limit * weight(b, i, now) / weights);
	return limit - taken;
}

/* Others have filled the window since a grant, so its holder may use a second one. */
static bool has_room(const struct sched_flow *f, struct mono_ns now)
{
	const struct sched_budget *b = f->budget;
	uint64_t used = used_bytes(&b->classes[f->class]), limit;

	if (f->class == SCHED_CLIENT && now.v < b->resume_at.v)
		return false;
	if (used == 0)
		return true;
	if ((now.v < b->share.yields_until.v && !f->granted) || sched_window_is_probing(&b->window))
		return false;
	limit = delays_sparse(b, now) ? SCHED_PIECE_BYTES_SHARED : limit_bytes(b, now);
	return used < class_limit_bytes(b, f->class, limit, now) + (f->granted ? limit : 0);
}

void sched_flow_init(struct sched_flow *f, struct sched_budget *b, enum sched_class class,
		     struct op *op)
{
	assert(class != SCHED_SPARSE);
	*f = (struct sched_flow){.budget = b, .op = op, .class = class};
}

static struct sched_queue *queue_of(const struct sched_flow *f)
{
	return &f->budget->classes[f->class].queue;
}

bool sched_flow_is_first(const struct sched_flow *f)
{
	return list_first(&queue_of(f)->entries) == &f->entry.link;
}

bool sched_flow_has_turn(struct sched_flow *f, struct mono_ns now)
{
	struct sched_budget *b = f->budget;

	sched_window_expire_probe(&b->window, now);
	if (f->granted && has_room(f, now))
		return true;
	if (!list_linked(&f->entry.link))
		sched_queue_insert(queue_of(f), &f->entry);
	if (!sched_flow_is_first(f))
		return false;
	if (has_room(f, now))
		return true;
	b->share.saturated |= f->class == SCHED_CLIENT;
	if (b->classes[f->class].in_flight_bytes > 0)
		sched_window_saturated(&b->window, now);
	return false;
}

void sched_flow_leave(struct sched_flow *f)
{
	bool was_first;

	f->granted = false;
	if (!list_linked(&f->entry.link))
		return;
	was_first = sched_flow_is_first(f);
	list_remove(&f->entry.link);
	if (was_first)
		wake_first(&f->budget->classes[f->class]);
}

void sched_flow_step_aside(struct sched_flow *f, struct mono_ns now)
{
	if (!list_linked(&f->entry.link) || !(f->granted || sched_flow_is_first(f)) ||
	    !has_room(f, now))
		return;
	sched_queue_advance(queue_of(f), &f->entry);
	sched_flow_leave(f);
	f->granted = true;
}

void sched_flow_served(struct sched_flow *f, uint64_t cost_bytes)
{
	f->served_bytes += cost_bytes;
	if (!list_linked(&f->entry.link) && !f->granted)
		return; /* it needed no turn */
	sched_queue_advance(queue_of(f), &f->entry);
	f->entry.virtual_bytes += cost_bytes;
	if (f->class == SCHED_CLIENT)
		sched_share_count(f, cost_bytes);
	sched_flow_leave(f);
}

void sched_flow_reserve(struct sched_flow *f, uint64_t bytes)
{
	struct sched_class_state *q = &f->budget->classes[f->class];

	assert(q->reserved_bytes >= f->reserved_bytes);
	if (bytes < f->reserved_bytes)
		wake_first(q);
	q->reserved_bytes += bytes - f->reserved_bytes;
	f->reserved_bytes = bytes;
}

struct sched_charge sched_charge(struct sched_budget *b, enum sched_class class, uint32_t bytes,
				 struct mono_ns now)
{
	struct sched_class_state *q = &b->classes[class];
	uint64_t before = sched_in_flight_bytes(b);

	assert(bytes > 0);
	if (before == 0)
		b->progress_at = now;
	if (q->in_flight_bytes == 0 &&
	    class == SCHED_SPARSE) /* it must wait a quarter of the time */
		b->sparse_wait_ns = sub_or_zero(b->sparse_wait_ns, (now.v - q->progress_at.v) / 3);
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
	struct sched_class_state *q = &b->classes[c->class];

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
		.return_ns = b->remote_backlog ? sched_return_path_queued_ns(&b->return_path,
									     now.v - c->sent.v)
					       : 0,
		.unqueued = c->class == SCHED_SPARSE,
		/* A resync waits for no flush, unlike the clients beside it. */
		.atypical = c->class == SCHED_COPY && is_active(b, SCHED_CLIENT, now),
	};

	if (c->class == SCHED_SPARSE)
		b->sparse_wait_ns =
			min_u64(b->sparse_wait_ns + now.v - b->classes[c->class].progress_at.v,
				SCHED_ACTIVE_NS);
	b->delivered_bytes += c->bytes;
	b->progress_at = b->classes[c->class].progress_at = now;
	sched_window_sample(&b->window, &sample, sched_is_contended(b, now));
	sched_share_update(b, now);
	if (c->class == SCHED_SPARSE && b->window.path != SCHED_PEER)
		sched_sparse_completed(b->contention, c->sent, b->window.base_ns, now);
	if (c->class == SCHED_CLIENT && c->bytes >= SCHED_PIECE_BYTES_SHARED &&
	    delays_sparse(b, now))
		b->resume_at.v = now.v + min_u64(now.v - c->sent.v, SCHED_READ_PAUSE_NS_MAX);
	sched_cancel(b, c);
}

void sched_merge(struct sched_budget *b, const struct sched_charge *earlier,
		 struct sched_charge *later)
{
	b->classes[later->class].in_flight_bytes += earlier->bytes;
	later->bytes += earlier->bytes;
	sched_cancel(b, earlier);
}
