/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Discarding the free space of a store on its device.
 *
 * We watch the store's writes and keep two bits for each MiB: whether it has been written since it was
 * last discarded, and whether the previous pass found it free.  A pass discards what is written, free
 * now and free then, so space that is reused quickly, such as the journal's, is left alone.  After a
 * start everything counts as written.  Passes stop while no checkpoint frees anything.
 *
 * Free means that the allocator could hand it out (space_idle.h), and the allocator may do so while a
 * discard is in flight.  The disk does not order requests, so we hold back any write into that range
 * until the discard has ended.  One discard is in flight at a time, and the pauses between them keep
 * discards to a tenth of the device's time.
 */
#include "engine/store/core/discard.h"

#include <stdlib.h>

#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/port/clock.h"
#include "engine/store/space/space_idle.h"
#include "engine/store/state/store_state.h"

#define UNIT_BYTES (1ull << 20)
#define REQUEST_UNITS_MAX 16u
#define STEP_UNITS 4096u /* examined between two pauses */
#define STEP_PAUSE_NS (10 * MS_NS)
#define UNIT_PAUSE_NS MS_NS /* at most about 1 GiB/s */
#define PAUSE_PER_BUSY 9u
#define WAIT_TIMER 1u
#define WAIT_DISK 2u

struct unit_bits {
	uint64_t written, was_free; /* of 64 units */
};

struct discard {
	struct disk_ops ops; /* the store's disk has these while we are open */
	const struct disk_ops *inner;
	struct store *s;
	struct op op, *idle_wake;
	struct timer timer;

	struct unit_bits *bits;
	uint64_t units, next; /* `next` is 0 between passes */
	uint64_t seq;	      /* of the durable checkpoint when the last pass began */
	bool candidates;      /* that pass left something for the next one */

	struct disk_req req;
	bool in_flight;
	struct mono_ns began;
	struct disk_req *held; /* by disk_req.next */
};

static void watch_submit(struct disk *disk, struct disk_req *req)
{
	struct discard *d = container_of((void *)(uintptr_t)disk->ops, struct discard, ops);

	if (req->kind == DISK_WRITE) {
		uint64_t end =
			min_u64((req->off + req->bytes + UNIT_BYTES - 1) / UNIT_BYTES, d->units);

		for (uint64_t unit = req->off / UNIT_BYTES; unit < end; unit++) {
			d->bits[unit / 64].written |= 1ull << unit % 64;
			d->bits[unit / 64].was_free &= ~(1ull << unit % 64);
		}
		if (d->in_flight && req->off < d->req.off + d->req.bytes &&
		    d->req.off < req->off + req->bytes &&
		    !SEEDED_BUG(d->s->opts.mutant, STORE_MUTANT_DISCARD_UNFENCED)) {
			req->next = d->held;
			d->held = req;
			return;
		}
	}
	d->inner->submit(disk, req);
}

/* Cover the whole store, which may have grown. */
static int bits_extend(struct discard *d)
{
	const struct space *sp = d->s->space;
	uint64_t units = space_segment_count(sp) * space_segment_bytes(sp) / UNIT_BYTES;
	uint64_t before = (d->units + 63) / 64, words = (units + 63) / 64;

	if (words > before) {
		struct unit_bits *more = realloc(d->bits, words * sizeof(*more));

		if (more == NULL)
			return -ERR_NOMEM;
		d->bits = more;
	}
	for (uint64_t i = before; i < words; i++)
		d->bits[i] = (struct unit_bits){.written = UINT64_MAX};
	d->units = units;
	return 0;
}

static void pause_for(struct discard *d, uint64_t ns)
{
	d->timer.deadline.v = clock_now(d->s->env->clock).v + ns;
	completion_arm(&d->timer.done, &d->op, WAIT_TIMER);
	clock_timer_arm(d->s->env->clock, &d->timer);
}

/* Whether to discard this unit now.  If so, it counts as discarded. */
static bool unit_take(struct discard *d, uint64_t unit)
{
	struct unit_bits *bits = &d->bits[unit / 64];
	uint64_t bit = 1ull << unit % 64, off = unit * UNIT_BYTES;
	bool was_free = (bits->was_free & bit) != 0;

	bits->was_free &= ~bit;
	if ((bits->written & bit) == 0 ||
	    !(SEEDED_BUG(d->s->opts.mutant, STORE_MUTANT_DISCARD_EARLY)
		      ? space_range_is_unmapped
		      : space_range_is_idle)(d->s->space, off, UNIT_BYTES))
		return false;
	if (was_free) {
		bits->written &= ~bit;
		return true;
	}
	bits->was_free |= bit;
	d->candidates = true;
	return false;
}

static void pass_step(struct discard *d)
{
	uint64_t end = min_u64(d->next + STEP_UNITS, d->units), first = 0, count = 0;

	while (d->next < end && count < REQUEST_UNITS_MAX) {
		if (unit_take(d, d->next++))
			first = count++ == 0 ? d->next - 1 : first;
		else if (count > 0)
			break;
	}
	if (count == 0) {
		pause_for(d, d->next < d->units ? STEP_PAUSE_NS : 0);
		return;
	}
	d->in_flight = true;
	d->began = clock_now(d->s->env->clock);
	completion_arm(&d->req.done, &d->op, WAIT_DISK);
	disk_io(d->s->disk, &d->req, DISK_DISCARD, 0, first * UNIT_BYTES, NULL, count * UNIT_BYTES);
}

/* A discard promises nothing, so its failure is no failure of the store. */
static void request_end(struct discard *d)
{
	uint64_t busy_ns = clock_now(d->s->env->clock).v - d->began.v;

	d->in_flight = false;
	while (d->held != NULL) {
		struct disk_req *req = d->held;

		d->held = req->next;
		d->inner->submit(d->s->disk, req);
	}
	if (d->req.done.rc == 0)
		counter_add(d->s->env->counters, CTR_DISCARD_BYTES, d->req.bytes);
	if (d->idle_wake != NULL)
		op_wake(d->idle_wake);
	d->idle_wake = NULL;
	pause_for(d, max_u64(busy_ns * PAUSE_PER_BUSY, d->req.bytes / UNIT_BYTES * UNIT_PAUSE_NS));
}

static void discard_step(struct op *op)
{
	struct discard *d = container_of(op, struct discard, op);
	uint64_t seq = checkpoint_seq(&d->s->progress);

	if (op->waits != 0)
		return;
	if (d->in_flight) {
		request_end(d);
	} else if (d->s->failed || d->s->closing || d->req.done.rc == -ERR_UNSUPPORTED) {
		return;
	} else if (d->next > 0 && d->next < d->units) {
		pass_step(d);
	} else if (d->next > 0 || (!d->candidates && seq == d->seq) || bits_extend(d) < 0) {
		d->next = 0;
		pause_for(d, d->s->opts.discard_delay_ms * MS_NS);
	} else {
		d->seq = seq;
		d->candidates = false;
		pass_step(d);
	}
}

int discard_open(struct store *s, struct discard **ret)
{
	struct discard *d;

	*ret = NULL;
	if (s->opts.discard_delay_ms == 0 || s->opts.read_only || s->disk->thin)
		return 0;
	d = calloc(1, sizeof(*d));
	if (d == NULL)
		return -ERR_NOMEM;
	d->s = s;
	d->candidates = true;
	d->ops.submit = watch_submit;
	d->inner = s->disk->ops;
	s->disk->ops = &d->ops;
	op_init(&d->op, s->env->ready, discard_step);
	pause_for(d, s->opts.discard_delay_ms * MS_NS);
	*ret = d;
	return 0;
}

bool discard_is_idle(struct discard *d, struct op *wake)
{
	if (d == NULL || !d->in_flight)
		return true;
	d->idle_wake = wake;
	return false;
}

void discard_close(struct discard **dp)
{
	struct discard *d = *dp;

	*dp = NULL;
	if (d == NULL)
		return;
	if (!d->s->abandoned) {
		assert(!d->in_flight);
		if (timer_armed(&d->timer))
			clock_timer_disarm(d->s->env->clock, &d->timer);
		op_unqueue(&d->op);
	}
	d->s->disk->ops = d->inner;
	free(d->bits);
	free(d);
}
