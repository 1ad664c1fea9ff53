/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/state/beside.c
 * Purpose.     A write of a journal waits for a flush of the disk, and with it for all that the disk has in its
 *              cache and in its queue.  So what the store does for itself beside it is bounded, whatever began it:
 *              a snapshot asks for the fold and the checkpoint of everything at once.
 * Invariants.  BE1 Between two writes of journals at most BESIDE_REQS requests and BESIDE_BYTES are begun, one
 *                  request in any case; BESIDE_FLIGHT are in flight at most.
 *              BE2 Each of these bounds is multiplied while a journal or an index fills: writers wait for its fold then
 *                  (replica_delay_us), and would wait longer for less of it.
 *              BE3 Nothing waits when no journal is written: the bound is for clients, not for the disk.
 *              BE4 Requests begin in the order in which they came; each completes after the disk completed it.
 *              BE5 Within BESIDE_BYTES, a journal write admits a request for each of its blocks, so that destaging keeps up
 *                  with batches of random writes.
 * Ownership.   Requests are their owner's until done, as on any disk.
 * Failure.     The disk's answer, passed on.
 * Limits.      SLOTS requests in flight, as far as disk_depth.c allows; the queue is as long as its owners have requests.
 */
#include "engine/store/state/beside.h"

#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/port/clock.h"
#include "engine/store/common/wait_set.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define SLOTS WAIT_SET_SLOTS
#define DEPTH_MIN 16u
#define BIT_TIMER 1u
#define BIT_SLOTS 2u
#define QUIET_NS (1 * MS_NS)

struct slot {
	struct disk_req req;
	struct disk_req *owner;
	struct sched_charge charge;
	struct mono_ns began;
	bool follows; /* another own request, with no journal write between them */
};

struct beside {
	struct store *s;
	struct op op;
	struct disk own, front;
	struct disk_req *first, *last; /* waiting; by disk_req.next */
	struct slot slots[SLOTS];
	struct wait_set flying;
	bool journals;	   /* are written: BE1 */
	struct mono_ns at; /* of their last write */
	uint32_t reqs;	   /* begun since */
	uint64_t bytes;
	uint64_t blocks; /* of that write */
	struct mono_ns ended; /* the last own request */
	uint32_t delay_us;    /* the longest of any replica, valid until delay_due */
	struct mono_ns delay_due;
	struct timer timer;
};

static void beside_step(struct op *op);
static void own_submit(struct disk *disk, struct disk_req *req);
static void front_submit(struct disk *disk, struct disk_req *req);
static void go(struct beside *b);

static const struct disk_ops own_ops = {.submit = own_submit};
static const struct disk_ops front_ops = {.submit = front_submit};

int beside_open(struct store *s, struct beside **ret)
{
	struct beside *b = calloc(1, sizeof(*b));

	if (b == NULL)
		return -ERR_NOMEM;
	b->s = s;
	op_init(&b->op, s->env->ready, beside_step);
	wait_set_init(&b->flying, &b->op, BIT_SLOTS);
	b->own = b->front = *s->disk;
	b->own.ops = &own_ops;
	b->front.ops = &front_ops;
	*ret = b;
	return 0;
}

void beside_close(struct beside **bp)
{
	struct beside *b = *bp;

	*bp = NULL;
	if (b == NULL)
		return;
	if (!b->s->abandoned) {
		assert(b->flying.count == 0 && b->first == NULL);
		if (timer_armed(&b->timer))
			clock_timer_disarm(b->s->env->clock, &b->timer);
		op_unqueue(&b->op);
	}
	free(b);
}

struct disk *beside_own(struct beside *b)
{
	b->own.bytes = b->s->disk->bytes; /* it may have grown */
	return &b->own;
}

struct disk *beside_front(struct beside *b)
{
	b->front.bytes = b->s->disk->bytes;
	return &b->front;
}

bool store_is_working(const struct store *s, uint64_t ns)
{
	return clock_now(s->env->clock).v <= s->beside->ended.v + ns;
}

void store_set_contended(struct store *s, bool contended)
{
	s->depth.rate.contended = contended;
}

const struct sched_budget *store_destage_budget(const struct store *s, uint64_t *ret_bytes_s)
{
	*ret_bytes_s = s->depth.rate.contended ? s->depth.rate.bytes_s : 0;
	return &s->depth.budget;
}

bool replica_is_destaging(const struct replica *r, uint64_t ns)
{
	const struct replica_entry *e;

	if (!store_is_working(r->s, ns))
		return false;
	e = store_entry(r->s, r);
	return e != NULL && e->retry_rc == 0;
}

/* --- how much --- */

/* BE2: 1 while there is time.  Every completion asks, so the replicas are visited at most once in QUIET_NS. */
static uint64_t haste(struct beside *b)
{
	const struct mono_ns now = clock_now(b->s->env->clock);
	uint32_t most = (b->s->sweeps.running ? WRITE_CACHE_PRESSURE_MAX
					      : write_cache_pressure(b->s->write_cache)) / 4;

	if (now.v >= b->delay_due.v) {
		b->delay_due.v = now.v + QUIET_NS;
		b->delay_us = 0;
		FOR_EACH_ACTIVE(e, b->s)
			if (!e->leaving)
				b->delay_us = (uint32_t)max_u64(b->delay_us, replica_delay_us(e->r));
	}
	return 1 + max_u64(most, b->delay_us);
}

/* No journal is being written, nor was one a moment ago.  BE3 */
static bool is_quiet(const struct beside *b)
{
	if (clock_now(b->s->env->clock).v < b->at.v + QUIET_NS)
		return false;
	FOR_EACH_ACTIVE(e, b->s)
		if (replica_is_writing(e->r))
			return false;
	return true;
}

static bool may_begin(struct beside *b, const struct disk_req *req)
{
	uint64_t times;

	if (sched_destage_is_paused(&b->s->depth.rate, clock_now(b->s->env->clock)) &&
	    !store_journals_are_nearly_full(b->s))
		return false;
	if (b->flying.count == SLOTS || !disk_depth_admits(&b->s->depth, b->flying.count, DEPTH_MIN))
		return false;
	if (!b->journals || SEEDED_BUG(b->s->opts.mutant, STORE_MUTANT_NOT_BESIDE))
		return true;
	if (b->flying.count < BESIDE_FLIGHT &&
	    (b->reqs == 0 || (b->reqs < BESIDE_REQS && b->bytes + req->bytes <= BESIDE_BYTES)))
		return true; /* BE1 */
	if (b->reqs < b->blocks && b->bytes + req->bytes <= BESIDE_BYTES)
		return true; /* BE5 */
	b->journals = !is_quiet(b);
	if (!b->journals)
		return true;
	times = haste(b);
	return b->flying.count < BESIDE_FLIGHT * times && b->reqs < BESIDE_REQS * times &&
	       b->bytes + req->bytes <= BESIDE_BYTES * times;
}

/* --- requests --- */

static void begin(struct beside *b, struct disk_req *owner)
{
	uint32_t i = wait_set_free_slot(&b->flying);

	b->slots[i].owner = owner;
	b->slots[i].req = (struct disk_req){.kind = owner->kind,
					    .flags = owner->flags,
					    .off = owner->off,
					    .bytes = owner->bytes,
					    .iov = owner->iov,
					    .iov_count = owner->iov_count};
	b->slots[i].charge = disk_depth_begin(&b->s->depth, owner->bytes);
	b->slots[i].began = clock_now(b->s->env->clock);
	b->slots[i].follows = b->reqs > 0 && b->flying.count > 0;
	b->reqs++;
	b->bytes += owner->bytes;
	wait_set_arm(&b->flying, i, &b->slots[i].req.done);
	disk_submit(b->s->disk, &b->slots[i].req);
}

static void go(struct beside *b)
{
	while (b->first != NULL && may_begin(b, b->first)) {
		struct disk_req *req = b->first;

		b->first = req->next;
		begin(b, req);
	}
	if (b->first == NULL || (b->op.waits & BIT_TIMER) != 0)
		return;
	b->timer.deadline.v = clock_now(b->s->env->clock).v + QUIET_NS;
	completion_arm(&b->timer.done, &b->op, BIT_TIMER);
	clock_timer_arm(b->s->env->clock, &b->timer);
}

static void own_submit(struct disk *disk, struct disk_req *req)
{
	struct beside *b = container_of(disk, struct beside, own);

	req->next = NULL;
	if (b->first == NULL)
		b->first = req;
	else
		b->last->next = req;
	b->last = req;
	if (b->first == req)
		go(b);
}

static void front_submit(struct disk *disk, struct disk_req *req)
{
	struct beside *b = container_of(disk, struct beside, front);

	disk_submit(b->s->disk, req);
	if (req->kind != DISK_WRITE)
		return;
	b->at = clock_now(b->s->env->clock);
	b->journals = true;
	b->reqs = 0;
	b->blocks = req->bytes / BLOCK_BYTES;
	b->bytes = 0;
	if (b->first != NULL)
		op_wake(&b->op);
}

static void beside_step(struct op *op)
{
	struct beside *b = container_of(op, struct beside, op);

	for (uint32_t i; wait_set_collect(&b->flying, &i);) {
		const struct slot *slot = &b->slots[i];
		struct mono_ns now = clock_now(b->s->env->clock);

		disk_depth_end(&b->s->depth, &slot->charge);
		if (slot->follows && slot->req.bytes == BLOCK_BYTES)
			disk_depth_sample(&b->s->depth, now.v - max_u64(b->ended.v, slot->began.v),
					  now.v - slot->began.v);
		b->ended = now;
		completion_fire(&b->slots[i].owner->done, b->slots[i].req.done.rc);
	}
	go(b);
	/* wait: the disk, a journal's next write, the timer */
}
