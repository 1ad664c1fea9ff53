/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Loading the shared log after a crash.
 *
 * We read both halves and index every valid frame from the tail on.  That is the whole replay: reads
 * see those blocks from then on, and a store that may write drains them as usual.
 *
 * A missing frame is a torn write, unless a later frame says that it was durable, or the disk cannot
 * read it.  Then acknowledged writes are lost, and nothing tells whose.  So every journal of the store
 * counts as damaged at its end.
 */
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/store/log/log_state.h"
#include "engine/store/state/store_state.h"

constexpr uint32_t READ_BLOCKS = 256;
constexpr uint32_t ERRORS_MAX = 64;

/* What the frames of one half show.  Positions are UINT64_MAX where there is none. */
struct findings {
	uint64_t first, end;
	uint64_t gap; /* the first one between its frames */
	uint64_t durable;
	bool has_torn; /* a frame is in its place, but invalid */
};

static int index_half(struct shared_log *log, uint32_t half, struct findings *ret)
{
	const struct disk_super *super = supers_content(log->s->supers);
	const uint32_t blocks = log_half_blocks(super->segment_bytes);
	const uint64_t address = log_half_address(super->segment_bytes, half);
	const uint64_t tail = log_tail(log).epoch;
	struct log_half *h = &log->halves[half];

	*ret = (struct findings){UINT64_MAX, UINT64_MAX, UINT64_MAX, 0, false};
	for (uint64_t i = 0; i < blocks; i = max_u64(i + 1, h->blocks)) {
		const struct log_frame *f = (const void *)(h->image + i * BLOCK_BYTES);

		if (f->position < tail)
			continue;
		if (!log_frame_is_valid(f, blocks - (uint32_t)i, address + i * BLOCK_BYTES,
					super)) {
			ret->has_torn |= f->magic == LOG_FRAME_MAGIC &&
					 f->address == address + i * BLOCK_BYTES;
			continue;
		}
		if (h->entry_count + f->entry_count > LOG_HALF_ENTRIES_MAX)
			return -ERR_CORRUPT;
		if (h->state == HALF_FREE)
			ret->first = f->position;
		else if (f->position != ret->end)
			ret->gap = min_u64(ret->gap, ret->end);
		ret->end = f->position + log_frame_blocks(f);
		ret->durable = max_u64(ret->durable, f->durable);
		h->state = HALF_SEALED;
		log_half_index(h, f);
	}
	return 0;
}

static bool is_damaged(const struct shared_log *log, const struct findings found[LOG_HALVES])
{
	const struct findings *older = &found[found[1].first < found[0].first];
	const struct findings *newer = &found[older == found];
	uint64_t gap = min_u64(min_u64(older->gap, newer->gap), newer->end);

	for (uint32_t i = 0; i < LOG_HALVES; i++)
		if (log->load.unreadable[i] <= log->halves[i].blocks)
			return true;
	if (older->first != log_tail(log).epoch)
		gap = log_tail(log).epoch;
	else if (newer->first != older->end)
		gap = min_u64(gap, older->end);
	return gap < max_u64(older->durable, newer->durable);
}

static int index_halves(struct shared_log *log)
{
	struct store *s = log->s;
	struct findings found[LOG_HALVES];

	for (uint32_t i = 0; i < LOG_HALVES; i++)
		if (index_half(log, i, &found[i]) < 0)
			return -ERR_CORRUPT;
	if (is_damaged(log, found) && !SEEDED_BUG(s->opts.mutant, STORE_MUTANT_LOG_DAMAGE_TORN)) {
		log_error(
			s->env->log, "store",
			"the shared log of %s is damaged; any group of this store may lack its last writes",
			s->disk->name);
		s->shared.damaged_until = supers_content(s->supers)->root_seq + 1;
	} else if (found[0].has_torn || found[1].has_torn) {
		log_warn(
			s->env->log, "store",
			"discarding a last write to the shared log of %s: it is incomplete or corrupt",
			s->disk->name);
	}
	log_skip_earlier_frames(log);
	return 0;
}

static void read_next(struct shared_log *log, uint32_t half_blocks)
{
	struct log_load *l = &log->load;
	const uint32_t half = l->block / half_blocks, at = l->block % half_blocks;
	const uint64_t blocks =
		l->block < l->single_to ? 1 : min_u64(READ_BLOCKS, half_blocks - at);

	completion_arm(&l->req.done, &log->op, LOG_WAIT_STEP);
	disk_io(log->s->device, &l->req, DISK_READ, 0,
		log_half_address(supers_content(log->s->supers)->segment_bytes, half) +
			(uint64_t)at * BLOCK_BYTES,
		log->halves[half].image + (size_t)at * BLOCK_BYTES, blocks * BLOCK_BYTES);
	log->s->recovery_read_bytes += l->req.bytes;
}

void log_load_step(struct shared_log *log)
{
	const uint32_t half_blocks = log_half_blocks(supers_content(log->s->supers)->segment_bytes);
	struct log_load *l = &log->load;
	const uint32_t half = l->block / half_blocks;
	const uint32_t blocks = (uint32_t)(l->req.bytes / BLOCK_BYTES);

	if ((log->op.waits & LOG_WAIT_STEP) != 0)
		return;
	if (l->req.done.rc == 0) {
		l->block += blocks;
	} else if (l->block >= l->single_to) {
		l->single_to = l->block + blocks;
	} else {
		memset(l->req.iov[0].iov_base, 0, BLOCK_BYTES);
		l->unreadable[half] =
			(uint32_t)min_u64(l->unreadable[half], l->block % half_blocks);
		l->errors++;
		l->block++;
	}
	if (l->errors <= ERRORS_MAX && l->block < LOG_HALVES * half_blocks) {
		read_next(log, half_blocks);
		return;
	}
	log->mode = LOG_RECOVERED;
	completion_fire(l->done, l->errors > ERRORS_MAX ? -ERR_IO : index_halves(log));
}

void shared_log_load(struct shared_log *log, struct completion *done)
{
	const struct disk_super *super = supers_content(log->s->supers);
	int rc;

	assert(log->mode == LOG_OFF);
	log->s->shared.damaged_until = log_tail(log).cfg;
	if ((super->incompat & STORE_INCOMPAT_SHARED_LOG) == 0) {
		completion_fire(done, 0);
		return;
	}
	rc = log_allocate(log);
	if (rc < 0) {
		completion_fire(done, rc);
		return;
	}
	log->mode = LOG_LOADING;
	log->salt = super->log_salt;
	log->load = (struct log_load){.done = done, .unreadable = {UINT32_MAX, UINT32_MAX}};
	read_next(log, log_half_blocks(super->segment_bytes));
}
