/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writing the blocks of the shared log to their places, and retiring its frames.
 *
 * We write the sealed halves in runs, flush the disk, and only then move the tail, below which frames
 * are not replayed.  The tail is kept among the floors.  They have four copies, and unlike the
 * superblock they do not need the background worker, whose own writes may be waiting for us.
 *
 * A half is sealed when it is full, when a write waits for it, or after a few seconds, so that the only
 * copy of an acknowledged write does not stay in the log of an idle store.
 */
#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/store/log/log_state.h"
#include "engine/store/state/store_state.h"

constexpr uint64_t AGE_NS_MAX = 5 * SEC_NS;

static const struct uuid tail_key = {{[15] = 4}};

struct store_floor log_tail(const struct shared_log *log)
{
	struct store_floor tail;

	supers_floor_get(log->s->supers, &tail_key, &tail);
	return tail;
}

/* A write that a crash has torn can have left valid frames anywhere in the two halves above the tail. */
void log_skip_earlier_frames(struct shared_log *log)
{
	log->head = log_tail(log).epoch + (uint64_t)LOG_HALVES * LOG_HALF_BLOCKS_MAX;
}

static uint32_t move_halves(struct shared_log *log, enum half_state from, enum half_state to)
{
	uint32_t count = 0;

	for (struct log_half *h = log->halves; h < log->halves + LOG_HALVES; h++) {
		if (h->state == from && (to != HALF_FREE || h->readers == 0)) {
			h->state = to;
			count++;
		}
	}
	return count;
}

void log_seal(struct shared_log *log)
{
	if (move_halves(log, HALF_FILLING, HALF_SEALED) > 0)
		op_wake(&log->op);
}

static void seal_if_old(struct shared_log *log)
{
	struct clock *clock = log->s->env->clock;
	struct timer *timer = &log->drain.timer;

	for (const struct log_half *h = log->halves; h < log->halves + LOG_HALVES; h++) {
		if (h->state != HALF_FILLING)
			continue;
		if (log->s->closing || clock_now(clock).v >= h->since.v + AGE_NS_MAX) {
			log_seal(log);
		} else if ((log->op.waits & LOG_WAIT_TIMER) == 0) {
			timer->deadline.v = h->since.v + AGE_NS_MAX;
			completion_arm(&timer->done, &log->op, LOG_WAIT_TIMER);
			clock_timer_arm(clock, timer);
		}
	}
}

static bool begin(struct shared_log *log)
{
	struct log_drain *d = &log->drain;
	bool is_due = log->mode == LOG_STARTING || log->mode == LOG_RECOVERED;

	d->upto = log->head;
	d->half = d->next = 0;
	for (struct log_half *h = log->halves; h < log->halves + LOG_HALVES; h++) {
		if (h->state == HALF_SEALED && h->begin + h->blocks <= log_durable(log)) {
			h->state = HALF_DRAINING;
			log_half_sort(h);
			is_due = true;
		} else if (h->state == HALF_SEALED || h->state == HALF_FILLING) {
			d->upto = min_u64(d->upto, h->begin);
		}
	}
	if (!is_due && log->s->closing && log->mode == LOG_ON && d->upto == log->head)
		log->mode = LOG_OFF;
	return is_due;
}

static bool has_more_runs(struct shared_log *log)
{
	struct log_drain *d = &log->drain;

	for (; d->half < LOG_HALVES; d->half++, d->next = 0)
		if (log->halves[d->half].state == HALF_DRAINING &&
		    d->next < log->halves[d->half].entry_count)
			return true;
	return false;
}

/* Returns 0 when all are written, 1 to wait, or an error. */
static int write_runs(struct shared_log *log)
{
	struct log_drain *d = &log->drain;
	int rc = 0;

	for (uint32_t slot = 0; slot < LOG_RUNS; slot++) {
		struct disk_req *req = &d->runs[slot];
		uint8_t *run = d->buffers + (size_t)slot * LOG_RUN_BYTES;

		if (req->done.rc < 0)
			return req->done.rc;
		if (!completion_armed(&req->done) && has_more_runs(log)) {
			const struct log_half *h = &log->halves[d->half];
			const uint64_t address = h->entries[d->next].address;
			const uint32_t bytes = log_half_take_run(h, &d->next, run);

			completion_arm(&req->done, &log->op, LOG_WAIT_RUN << slot);
			disk_io(log->s->disk, req, DISK_WRITE, 0, address, run, bytes);
			rc = 1;
		}
		rc |= completion_armed(&req->done);
	}
	return rc;
}

static void flush(struct shared_log *log)
{
	struct disk_req *req = &log->drain.flush;

	completion_arm(&req->done, &log->op, LOG_WAIT_STEP);
	if (SEEDED_BUG(log->s->opts.mutant, STORE_MUTANT_LOG_UNFLUSHED))
		completion_fire(&req->done, 0);
	else
		disk_io(log->s->disk, req, DISK_FLUSH, 0, 0, nullptr, 0);
}

/* The evidence of damage goes with the frames, so the tail keeps it until a checkpoint has the holes. */
static void move_tail(struct shared_log *log)
{
	const struct store_floor tail = {.epoch = log->drain.upto,
					 .cfg = log->s->shared.damaged_until};

	completion_arm(&log->drain.tail, &log->op, LOG_WAIT_STEP);
	supers_floor_set(log->s->supers, &tail_key, &tail, &log->drain.tail);
}

static int end(struct shared_log *log)
{
	const int rc = log->drain.tail.rc;

	if (log->mode == LOG_STARTING) {
		log->mode = rc < 0 ? LOG_UNAVAILABLE : LOG_ON;
		fold_want_space(&log->s->fold_queue); /* a checkpoint, which stores the salt */
		return 0;
	}
	if (rc < 0)
		return rc;
	move_halves(log, HALF_WRITTEN, HALF_RETIRED);
	if (log->mode == LOG_RECOVERED)
		log->mode = LOG_OFF;
	return 0;
}

/* Returns 0 for the next phase, 1 to wait, or an error. */
static int phase_step(struct shared_log *log)
{
	struct log_drain *d = &log->drain;
	int rc;

	if ((log->op.waits & LOG_WAIT_STEP) != 0)
		return 1;
	switch (d->phase) {
	case DRAIN_IDLE:
		move_halves(log, HALF_RETIRED, HALF_FREE);
		return begin(log) ? 0 : 1;
	case DRAIN_RUNS:
		rc = write_runs(log);
		if (rc != 0)
			return rc;
		move_halves(log, HALF_DRAINING, HALF_WRITTEN);
		flush(log);
		return 0;
	case DRAIN_FLUSH:
		if (d->flush.done.rc == 0)
			move_tail(log);
		return d->flush.done.rc;
	case DRAIN_TAIL:
		return end(log);
	}
	UNREACHABLE("drain phase");
}

void log_drain_step(struct shared_log *log)
{
	struct log_drain *d = &log->drain;
	int rc;

	if (!log->s->ready || log->s->failed || log->s->opts.read_only)
		return;
	seal_if_old(log);
	while ((rc = phase_step(log)) == 0)
		d->phase = d->phase == DRAIN_TAIL ? DRAIN_IDLE : d->phase + 1;
	if (rc < 0)
		store_fail(log->s, rc, "write from the shared log");
}
