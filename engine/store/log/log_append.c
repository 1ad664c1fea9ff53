/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Group commit across the journals of a store.
 *
 * Small writes wait for the end of the turn, and for one of LOG_WRITES slots.  If three or more wait by
 * then, they share one write to the log.  Fewer go straight to their places, each in its own slot: the
 * log would save nothing for them, because each block is written again later.
 *
 * The log starts when more journals write at once than there are slots, and runs until the store closes.
 */
#include <string.h>

#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/port/random.h"
#include "engine/store/log/log_state.h"
#include "engine/store/state/beside.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

constexpr uint64_t SMALL_BYTES_MAX = 32U << 10;
constexpr uint32_t SHARERS_MIN = 3;
constexpr uint32_t OFFERS_PER_CENSUS = 64;
/* Each journal write lets only so much destaging in (beside.c BE5). */
constexpr uint32_t WRITE_BLOCKS = BESIDE_BYTES / BLOCK_BYTES;

static bool is_crowded(struct shared_log *log)
{
	uint32_t writers = 0;

	if (++log->offers % OFFERS_PER_CENSUS != 0)
		return false;
	FOR_EACH_ACTIVE(e, log->s)
		writers += replica_is_writing(e->r);
	return writers > LOG_WRITES;
}

static void start_if_wanted(struct shared_log *log)
{
	const struct store *s = log->s;

	if (log->mode != LOG_OFF || s->opts.previous_format || s->closing ||
	    !(s->opts.log_always || is_crowded(log)))
		return;
	if (log_allocate(log) < 0) {
		log->mode = LOG_UNAVAILABLE;
		return;
	}
	log->mode = LOG_STARTING;
	log->salt = random_u64(s->env->random) | 1;
	log_skip_earlier_frames(log);
	op_wake(&log->op);
}

static bool is_usable(const struct shared_log *log)
{
	return log->mode == LOG_ON && !log->s->failed && !log->s->closing &&
	       supers_content(log->s->supers)->log_salt == log->salt;
}

void log_offer(struct disk *disk, struct disk_req *req)
{
	struct shared_log *log = container_of(disk, struct shared_log, shared);

	assert(req->kind == DISK_WRITE && req->flags == DISK_FUA);
	if (req->bytes <= SMALL_BYTES_MAX && is_usable(log) && !log_would_replay(log, req)) {
		request_queue_push(&log->waiting, req);
		op_wake(&log->op); /* the other journals of this turn come first */
		return;
	}
	disk_submit(beside_front(log->s->beside), req);
	if (req->bytes <= SMALL_BYTES_MAX)
		start_if_wanted(log);
}

/* `open` is a frame that is not yet indexed.  The request may need a directory of its own. */
static bool has_room(const struct shared_log *log, const struct log_half *h,
		     const struct log_frame *open)
{
	const uint64_t blocks = log->waiting.first->bytes / BLOCK_BYTES;

	return h->blocks + log_frame_blocks(open) + blocks + 1 <= log->capacity &&
	       h->entry_count + open->entry_count + blocks <= LOG_HALF_ENTRIES_MAX;
}

/* The half that can take the first waiting request, or nullptr. */
static struct log_half *half_with_room(struct shared_log *log)
{
	static const struct log_frame empty;
	struct log_half *unused = nullptr;

	for (struct log_half *h = log->halves; h < log->halves + LOG_HALVES; h++) {
		if (h->state == HALF_FILLING && has_room(log, h, &empty))
			return h;
		if (h->state == HALF_FREE)
			unused = h;
	}
	log_seal(log);
	if (unused != nullptr) {
		log_half_reset(unused, log->head);
		unused->state = HALF_FILLING;
		unused->since = clock_now(log->s->env->clock);
	}
	return unused;
}

uint64_t log_durable(const struct shared_log *log)
{
	uint64_t position = log->head;

	for (const struct log_write *w = log->writes; w < log->writes + LOG_WRITES; w++)
		if (w->owners.count > 0 && w->position < position)
			position = w->position;
	return position;
}

static struct log_frame *frame_begin(const struct shared_log *log, struct log_half *h)
{
	struct log_frame *f = (void *)(h->image + (size_t)h->blocks * BLOCK_BYTES);

	assert(log->head == h->begin + h->blocks);
	memset(f, 0, sizeof(*f));
	f->address = log_half_address(supers_content(log->s->supers)->segment_bytes,
				      (uint32_t)(h - log->halves)) +
		     (uint64_t)h->blocks * BLOCK_BYTES;
	f->position = log->head;
	return f;
}

static void frame_end(struct shared_log *log, struct log_half *h, struct log_frame *f)
{
	f->durable = log_durable(log);
	log_frame_seal(f, log->salt);
	log_half_index(h, f);
	log->head += log_frame_blocks(f);
	assert(h->blocks <= log->capacity);
}

static void write_frames(struct shared_log *log, struct log_half *h, struct log_write *w)
{
	struct log_frame *const first = frame_begin(log, h);
	struct log_frame *f = first;

	w->position = log->head;
	do {
		struct disk_req *req = request_queue_pop(&log->waiting);
		uint64_t address = req->off;

		request_queue_push(&w->owners, req);
		for (const struct iovec *iov = req->iov; iov < req->iov + req->iov_count; iov++) {
			for (size_t at = 0; at < iov->iov_len; at += BLOCK_BYTES) {
				if (!log_frame_has_room(f)) {
					frame_end(log, h, f);
					f = frame_begin(log, h);
				}
				log_frame_add(f, address, (const uint8_t *)iov->iov_base + at);
				address += BLOCK_BYTES;
			}
		}
	} while (log->waiting.count > 0 && has_room(log, h, f) &&
		 log->head + log_frame_blocks(f) - w->position < WRITE_BLOCKS);
	frame_end(log, h, f);
	counter_add(log->s->env->counters, CTR_SHARED_LOG_WRITES, 1);
	counter_add(log->s->env->counters, CTR_SHARED_LOG_SHARERS, w->owners.count);
	disk_io(beside_front(log->s->beside), &w->req, DISK_WRITE, DISK_FUA, first->address, first,
		(log->head - w->position) * BLOCK_BYTES);
}

static void finish_writes(struct shared_log *log)
{
	for (struct log_write *w = log->writes; w < log->writes + LOG_WRITES; w++) {
		if (w->owners.count == 0 || completion_armed(&w->req.done))
			continue;
		/* At once, because no later frame may call this one durable. */
		if (w->req.done.rc < 0)
			store_fail(log->s, w->req.done.rc, "write to the journal");
		while (w->owners.count > 0)
			completion_fire(&request_queue_pop(&w->owners)->done, w->req.done.rc);
	}
}

void log_append_step(struct shared_log *log)
{
	struct disk *front = beside_front(log->s->beside);

	finish_writes(log);
	for (uint32_t slot = 0; slot < LOG_WRITES && log->waiting.count > 0; slot++) {
		struct log_write *w = &log->writes[slot];
		struct log_half *h = nullptr;

		if (w->owners.count > 0)
			continue;
		if (log->waiting.count >= SHARERS_MIN || log->s->opts.log_always) {
			h = is_usable(log) ? half_with_room(log) : nullptr;
			/* Without the log, waiting for a slot would only limit the queue depth. */
			while (h == nullptr && log->waiting.count > 1)
				disk_submit(front, request_queue_pop(&log->waiting));
		}
		completion_arm(&w->req.done, &log->op, LOG_WAIT_WRITE << slot);
		if (h != nullptr) {
			write_frames(log, h, w);
			continue;
		}
		w->position = UINT64_MAX;
		request_queue_push(&w->owners, request_queue_pop(&log->waiting));
		log_forward(front, &w->req, w->owners.first);
	}
}
