/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The shared log: one durable write for the small journal writes of many groups.
 *
 * The log is a durable write-back cache below everything else in the store.  It takes blocks with
 * their addresses (log_append.c), keeps them in memory, and writes them to their places later, in runs
 * (log_drain.c).  After a crash it loads them again (log_load.c).  Journals, their recovery, destaging
 * and repair therefore see an ordinary disk, because of two rules:
 *
 * - A read gets the blocks that are not yet in their places from memory.
 * - A write to a block that a crash would replay waits until the log has retired that block.  So no
 *   replay can undo anything, whether the segment has since been cut, freed, reused or repaired.
 *
 * The log lies in the unused rest of the first segment, so it needs no free space.  One half fills
 * while the other drains.  If neither has room, journals write to their own places.
 */
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/store/log/log_state.h"
#include "engine/store/state/store_state.h"

constexpr uint64_t MEMORY_PER_HALF = 64;
constexpr uint64_t CAPACITY_BLOCKS_MIN = 64;

static bool lacks_on_disk(const struct log_half *h, const struct disk_req *req)
{
	return h->state >= HALF_FILLING && h->state <= HALF_DRAINING && log_half_overlaps(h, req);
}

bool log_would_replay(const struct shared_log *log, const struct disk_req *req)
{
	for (const struct log_half *h = log->halves; h < log->halves + LOG_HALVES; h++)
		if (h->state != HALF_FREE && h->state != HALF_RETIRED && log_half_overlaps(h, req))
			return true;
	return false;
}

/* A half that is written meanwhile must stay in memory, because the read may have come first. */
static void submit_read(struct shared_log *log, struct disk_req *req)
{
	const struct log_read read = {
		.owner = req,
		.uses = {lacks_on_disk(&log->halves[0], req), lacks_on_disk(&log->halves[1], req)}};
	uint32_t slot = 0;

	if (!read.uses[0] && !read.uses[1]) {
		disk_submit(log->s->device, req);
		return;
	}
	while (slot < LOG_READS && log->reads[slot].owner != nullptr)
		slot++;
	if (slot == LOG_READS) {
		request_queue_push(&log->held, req);
		return;
	}
	log->reads[slot] = read;
	for (uint32_t i = 0; i < LOG_HALVES; i++)
		log->halves[i].readers += read.uses[i];
	completion_arm(&log->reads[slot].req.done, &log->op, LOG_WAIT_READ << slot);
	log_forward(log->s->device, &log->reads[slot].req, req);
}

static void finish_reads(struct shared_log *log)
{
	for (struct log_read *r = log->reads; r < log->reads + LOG_READS; r++) {
		if (r->owner == nullptr || completion_armed(&r->req.done))
			continue;
		for (uint32_t i = 0; i < LOG_HALVES; i++) {
			if (r->uses[i])
				log_half_patch(&log->halves[i], r->owner);
			log->halves[i].readers -= r->uses[i];
		}
		completion_fire(&r->owner->done, r->req.done.rc);
		r->owner = nullptr;
	}
}

static bool must_wait(const struct shared_log *log, const struct disk_req *req)
{
	return req->kind == DISK_WRITE && req->done.op != &log->op && log_would_replay(log, req) &&
	       !SEEDED_BUG(log->s->opts.mutant, STORE_MUTANT_LOG_UNFENCED);
}

static void submit(struct disk *disk, struct disk_req *req)
{
	struct shared_log *log = container_of(disk, struct shared_log, disk);

	if (log->halves != nullptr && req->kind == DISK_READ) {
		submit_read(log, req);
	} else if (log->halves == nullptr || !must_wait(log, req)) {
		disk_submit(log->s->device, req);
	} else if (log->s->failed) {
		completion_fire(&req->done, -ERR_FAILED);
	} else {
		request_queue_push(&log->held, req);
		log_seal(log);
	}
}

static bool is_idle(const struct shared_log *log)
{
	return (log->op.waits & ~LOG_WAIT_TIMER) == 0 && !list_linked(&log->op.link) &&
	       (log->s->failed || log->s->opts.read_only || log->mode == LOG_OFF ||
		log->mode == LOG_UNAVAILABLE);
}

static void step(struct op *op)
{
	struct shared_log *log = container_of(op, struct shared_log, op);

	if (log->mode == LOG_LOADING) {
		log_load_step(log);
		return;
	}
	if (log->halves != nullptr) {
		finish_reads(log);
		log_append_step(log);
		log_drain_step(log);
	}
	for (uint32_t n = log->held.count; n > 0; n--)
		submit(&log->disk, request_queue_pop(&log->held));
	if (log->closer != nullptr && is_idle(log)) {
		op_wake(log->closer);
		log->closer = nullptr;
	}
}

int shared_log_open(struct store *s, struct shared_log **ret)
{
	static const struct disk_ops disk_ops = {.submit = submit};
	static const struct disk_ops shared_ops = {.submit = log_offer};
	struct shared_log *log = calloc(1, sizeof(*log));

	if (log == nullptr)
		return -ERR_NOMEM;
	op_init(&log->op, s->env->ready, step);
	log->s = s;
	log->disk = log->shared = *s->device;
	log->disk.ops = &disk_ops;
	log->shared.ops = &shared_ops;
	s->disk = &log->disk;
	s->shared.disk = &log->shared;
	*ret = log;
	return 0;
}

static void free_memory(struct shared_log *log)
{
	for (uint32_t i = 0; log->halves != nullptr && i < LOG_HALVES; i++)
		free(log->halves[i].image);
	free(log->halves);
	free(log->drain.buffers);
	log->halves = nullptr;
	log->drain.buffers = nullptr;
}

/* A half can have been filled with more memory than we have now.  Unused pages are not resident. */
int log_allocate(struct shared_log *log)
{
	struct store *s = log->s;
	const size_t blocks = log_half_blocks(supers_content(s->supers)->segment_bytes);
	constexpr size_t buffer_bytes = (size_t)LOG_RUNS * LOG_RUN_BYTES;
	bool is_whole;

	if (log->halves != nullptr)
		return 0;
	log->halves = calloc(LOG_HALVES, sizeof(*log->halves));
	log->drain.buffers = aligned_alloc(BLOCK_BYTES, buffer_bytes);
	is_whole = log->halves != nullptr && log->drain.buffers != nullptr;
	for (uint32_t i = 0; is_whole && i < LOG_HALVES; i++) {
		log->halves[i].image = aligned_alloc(BLOCK_BYTES, blocks * BLOCK_BYTES);
		is_whole = log->halves[i].image != nullptr;
	}
	if (!is_whole) {
		free_memory(log);
		return -ERR_NOMEM;
	}
	log->capacity = (uint32_t)min_u64(
		blocks,
		max_u64(s->opts.memory_bytes / MEMORY_PER_HALF / BLOCK_BYTES, CAPACITY_BLOCKS_MIN));
	s->shared.memory_bytes = (uint64_t)LOG_HALVES * log->capacity * BLOCK_BYTES + buffer_bytes;
	return 0;
}

void shared_log_close(struct shared_log **logp)
{
	struct shared_log *log = *logp;

	*logp = nullptr;
	if (log == nullptr)
		return;
	if (!log->s->abandoned) {
		assert((log->op.waits & ~LOG_WAIT_TIMER) == 0);
		assert(log->waiting.count == 0 && log->held.count == 0);
		if (timer_armed(&log->drain.timer))
			clock_timer_disarm(log->s->env->clock, &log->drain.timer);
		op_unqueue(&log->op);
	}
	free_memory(log);
	free(log);
}

void shared_log_wake(struct shared_log *log)
{
	if (log->halves != nullptr)
		op_wake(&log->op);
}

bool shared_log_is_idle(struct shared_log *log, struct op *closer)
{
	assert(log->s->closing);
	if (is_idle(log))
		return true;
	log->closer = closer;
	op_wake(&log->op);
	return false;
}

void shared_log_describe(const struct shared_log *log, struct disk_super *super)
{
	const bool is_used = log->mode == LOG_RECOVERED || log->mode == LOG_ON;

	super->incompat &= ~STORE_INCOMPAT_SHARED_LOG;
	super->incompat |= is_used ? STORE_INCOMPAT_SHARED_LOG : 0;
	super->log_salt = is_used ? log->salt : 0;
}
