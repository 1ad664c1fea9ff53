/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/destage/fold_batch.c
 * Purpose.     The moving part of fold: some leaves' worth of a window at a time.
 * Invariants.  FB1 Per block the item with the highest LSN wins (F5); losers are not read.
 *              FB2 A leaf of the batch is pinned and locked from before its chunks are chosen until it
 *                  says what was written (F4).
 *              FB3 Payload goes home only if its checksum is right; where it is not the block is mended
 *                  first (repair.h), in the journal, too: nothing moves it while the batch runs.
 *                  Without a good copy, a placeholder goes home.
 *              FB4 A chunk is taken and comes into its leaf between two captures: the worker does a batch
 *                  or a checkpoint.
 *              FB5 Only the blocks of the window are read and written; their neighbors stay (map_leaf.c).
 *              FB6 A block of zeroes is a mark in its leaf and takes no block.
 *              FB7 A chunk of which all 16 blocks win, as one record named it, becomes the leaf's without
 *                  being read or written: it was durable before its record, its checksums are the
 *                  record's, and nobody writes it while it is named (SN3).  One that a map has
 *                  already (a window done again after a crash) is copied.
 *              FB8 No step takes long: leaves and blocks are dealt with some at a time, with a turn of the loop between.
 *              FB9 A spilled block is used only if its checksum is right and, after it was read, its segment is still
 *                  on loan.  Otherwise it is read from the journal.
 * States.      IDLE -> GATHER -> RECALL (spilled blocks, if any) -> MOVE (leaves and payload, in parallel) -> PLAN -> WRITE -> APPLY -> IDLE.
 * Ownership.   Buffers are ours for life; requests and loads are embedded.
 * Failure.     Before WRITE everything is undone; after it a failed write fails the store.
 * Limits.      BATCH_BLOCKS of payload, BATCH_LEAVES leaves, LOADS leaf loads, REQS requests in flight.
 */

#include <stdlib.h>

#include "engine/base/counters.h"
#include "engine/base/crc.h"
#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/base/memory.h"
#include "engine/base/placeholder.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/port/clock.h"
#include "engine/store/common/breath.h"
#include "engine/store/destage/fold_batch_state.h"
#include "engine/store/destage/pack.h"
#include "engine/store/replica/page_charge.h"
#include "engine/store/state/replica_state.h"

#define SKIPS_PER_STEP 4096u
#define LEAVES_PER_STEP 16u
#define BLOCKS_PER_STEP 64u
#define ZERO_DATA_BYTES_MAX (2ull << 30)
#define RETRY_NS (5 * MS_NS)
#define RETRIES_MAX 100u

static void batch_step(struct op *op);
static int gather(struct fold_batch *b);
static bool gather_leaf(struct fold_batch *b);
static int leaves_step(struct fold_batch *b);
static int verify(struct fold_batch *b);
static int plan(struct fold_batch *b);
static void plan_give(struct fold_batch *b);
static int apply(struct fold_batch *b);
static void release(struct fold_batch *b);
static void finish(struct fold_batch *b, int rc);

int fold_batch_open(struct store *s, struct fold_batch **ret_batch)
{
	struct fold_batch *b = calloc(1, sizeof(*b));

	if (b == NULL)
		return -ERR_NOMEM;
	b->s = s;
	op_init(&b->op, s->env->ready, batch_step);
	wait_set_init(&b->loading, &b->op, BIT_LOADS);
	wait_set_init(&b->flying, &b->op, BIT_REQS);
	b->data = memory_alloc_huge(BATCH_BLOCKS * BLOCK_BYTES);
	b->scratch = aligned_alloc(BLOCK_BYTES, BLOCK_BYTES);
	if (b->data == NULL || b->scratch == NULL) {
		fold_batch_close(&b);
		return -ERR_NOMEM;
	}
	*ret_batch = b;
	return 0;
}

void fold_batch_close(struct fold_batch **bp)
{
	struct fold_batch *b = *bp;

	*bp = NULL;
	if (b == NULL)
		return;
	if (!b->s->abandoned) {
		breath_end(b->s->env, &b->timer);
		breath_end(b->s->env, &b->breath);
		op_unqueue(&b->op);
		mend_unqueue(&b->mend);
	}
	free(b->data);
	free(b->scratch);
	free(b);
}

void fold_batch_begin(struct fold_batch *b, struct replica *r, const struct index_item *items,
		      uint32_t count)
{
	assert(b->phase == BATCH_IDLE);
	b->r = r;
	b->maps = NULL;
	b->merging = false;
	b->staging = replica_is_staging(r);
	b->marks_trims = r->streamed_trims.overflowed;
	b->items = items;
	b->item_count = count;
	b->at = 0;
}

void fold_batch_begin_past(struct fold_batch *b, struct replica *r, struct map *const *maps,
			   const struct index_item *items, uint32_t count)
{
	fold_batch_begin(b, r, items, count);
	b->maps = maps;
	assert(!b->staging);
}

void fold_batch_begin_merge(struct fold_batch *b, struct replica *r, struct map *const *maps,
			    const struct index_item *items, uint32_t count)
{
	fold_batch_begin_past(b, r, maps, items, count);
	b->merging = true;
}

uint32_t fold_batch_done(const struct fold_batch *b)
{
	return b->at;
}

bool fold_batch_more(const struct fold_batch *b)
{
	return b->at < b->item_count;
}

void fold_batch_run(struct fold_batch *b, struct completion *done)
{
	assert(b->phase == BATCH_IDLE && b->done == NULL);
	b->done = done;
	b->rc = 0;
	wait_set_discard(&b->loading); /* of a batch that failed */
	b->leaf_count = b->leaves_ready = b->block_count = b->entry_count = 0;
	b->spilled_count = b->verified = b->slots = b->retries = 0;
	b->mend.done.rc = 0;
	batch_order_clear(b);
	b->phase = BATCH_GATHER;
	op_wake(&b->op);
}

/* The next part in the next turn.  FB8 */
static int breathe(struct fold_batch *b)
{
	breath_take(b->s->env, &b->breath, &b->op, BIT_BREATH);
	return 1; /* wait: our next turn */
}

/* FB9 */
static bool recalled_block_is_good(const struct fold_batch *b, const struct batch_block *k)
{
	if (SEEDED_BUG(b->s->opts.mutant, STORE_MUTANT_SPILL_TRUSTED))
		return true;
	return (space_scratch_is_intact(b->s->space, k->spilled.scratch) ||
		SEEDED_BUG(b->s->opts.mutant, STORE_MUTANT_SPILL_LOAN_ENDED)) &&
	       block_checksum(k->checksum, k->data) == k->crc;
}

/* Spilled blocks: 1: wait; 0: the good ones count as cached. */
static int recall_step(struct fold_batch *b)
{
	if (batch_reqs_rc(b) < 0)
		b->recall_failed = true; /* the buffers can hold anything */
	batch_submit(b, DISK_READ);
	if ((b->op.waits & BIT_REQS) != 0)
		return 1;
	for (uint32_t n = 0; b->block_at < b->order_count; b->block_at++, n++) {
		struct batch_block *k = &b->blocks[b->order[b->block_at]];

		if (n == BLOCKS_PER_STEP)
			return breathe(b);
		k->cached = !b->recall_failed && recalled_block_is_good(b, k);
		counter_add(b->s->env->counters, k->cached ? CTR_SPILL_HITS : CTR_SPILL_MISSES, 1);
	}
	b->recall_failed = false;
	return 0;
}

/* Leaves and payload: 1: wait; 0: all there; or an error, with nothing in flight. */
static int move_step(struct fold_batch *b)
{
	int rc = b->s->failed ? -ERR_FAILED : 0;

	(void)batch_reqs_rc(b); /* what could not be read has a wrong checksum */
	b->rc = b->rc == 0 ? rc : b->rc;
	if (b->rc == 0) {
		batch_submit(b, DISK_READ);
		b->rc = leaves_step(b);
	}
	if ((b->op.waits & ~BIT_TIMER) != 0)
		return 1;
	if (b->rc == 0 && (b->leaves_ready < b->leaf_count || b->next < b->order_count))
		return 1;
	if (b->rc == 0)
		b->rc = verify(b);
	if (b->rc > 0) {
		b->rc = 0;
		return 1;
	}
	return b->rc == -ERR_IO ? -ERR_CORRUPT : b->rc; /* a read error equals a bad checksum */
}

/* Home writes: 1: wait; 0: all written; or -ERR_IO. */
static int write_step(struct fold_batch *b)
{
	int rc = batch_reqs_rc(b);

	b->rc = b->rc == 0 ? rc : b->rc;
	if (b->rc == 0)
		batch_submit(b, DISK_WRITE);
	if ((b->op.waits & BIT_REQS) != 0)
		return 1;
	return b->rc;
}

/* The blocks that the next phase reads or writes, in the order of their places. */
static void order_make(struct fold_batch *b, bool home)
{
	batch_order_clear(b);
	batch_order_add(b, home);
	batch_order_by(b, home);
}

/* One phase: 1: wait; 0: it is done; or an error. */
static int phase_step(struct fold_batch *b)
{
	switch (b->phase) {
	case BATCH_IDLE:
		return 1;
	case BATCH_GATHER:
		return gather(b);
	case BATCH_RECALL:
		return recall_step(b);
	case BATCH_MOVE:
		return move_step(b);
	case BATCH_PLAN:
		return plan(b);
	case BATCH_WRITE:
		return write_step(b);
	case BATCH_APPLY:
		return apply(b);
	}
	UNREACHABLE("phase of a batch");
}

static void phase_next(struct fold_batch *b)
{
	b->phase++;
	if (b->phase == BATCH_RECALL && b->spilled_count == 0)
		b->phase++;
	b->leaf_at = b->block_at = b->entry_at = 0;
	if (b->phase == BATCH_RECALL || b->phase == BATCH_MOVE || b->phase == BATCH_WRITE)
		order_make(b, b->phase == BATCH_WRITE);
}

static void batch_step(struct op *op)
{
	struct fold_batch *b = container_of(op, struct fold_batch, op);
	int rc;

	if ((op->waits & BIT_BREATH) != 0)
		return; /* wait: our next turn */
	rc = phase_step(b);
	if (rc > 0)
		return; /* wait: see phase_step */
	if (rc < 0 || b->phase == BATCH_APPLY || b->leaf_count == 0) {
		release(b);
		finish(b, rc);
		return;
	}
	phase_next(b);
	(void)breathe(b);
}

static void finish(struct fold_batch *b, int rc)
{
	struct completion *done = b->done;

	b->phase = BATCH_IDLE;
	b->done = NULL;
	if (rc == 0)
		counter_add(b->s->env->counters, CTR_HOME_BYTES,
			    (uint64_t)b->order_count * BLOCK_BYTES);
	completion_fire(done, rc);
}

/* --- gather --- */

/* Fill the batch from the window: 0: filled or nothing left; 1: go on in the next turn. */
static int gather(struct fold_batch *b)
{
	uint32_t leaves = b->leaf_count + LEAVES_PER_STEP, blocks = b->block_count + BLOCKS_PER_STEP;

	for (uint32_t i = 0; i < SKIPS_PER_STEP && b->leaf_count < leaves && b->block_count < blocks; i++)
		if (b->leaf_count == BATCH_LEAVES || b->slots > cache_dirty_limit(b->s->cache) / 3 * 2 ||
		    b->at == b->item_count || !gather_leaf(b))
			return 0;
	return breathe(b);
}

static uint32_t grain_blocks(const struct index_item *it)
{
	return it->grain == GRAIN_BLOCK ? 1 : it->grain == GRAIN_CHUNK ? CHUNK_BLOCKS : LEAF_BLOCKS;
}

/* Blocks of data that win, and who wins where. FB1 */
static uint32_t winners(struct fold_batch *b, struct batch_leaf *l, uint32_t end)
{
	uint32_t data = 0;

	memset(l->wins, 0, sizeof(l->wins));
	for (uint32_t i = b->at; i < end; i++) {
		const struct index_item *it = &b->items[i];
		uint32_t first = (uint32_t)(it->block % LEAF_BLOCKS), n = grain_blocks(it);

		for (uint32_t k = first; k < first + n && k < LEAF_BLOCKS; k++) {
			uint32_t win = l->wins[k];

			if (win == 0 || b->items[win - 1].lsn.v < it->lsn.v)
				l->wins[k] = i + 1;
		}
	}
	for (uint32_t k = 0; k < LEAF_BLOCKS; k++)
		data += l->wins[k] != 0 && b->items[l->wins[k] - 1].kind == INDEX_DATA;
	return data;
}

static bool is_adopted(const struct batch_leaf *l, uint32_t block)
{
	return (l->adopted >> block / CHUNK_BLOCKS & 1) != 0;
}

/* The chunk that has exactly what wins in entry i; DISK_NONE: there is none.  FB7 */
static uint64_t adoptable_chunk(const struct fold_batch *b, const struct batch_leaf *l, uint32_t i)
{
	uint64_t chunk = DISK_NONE;

	for (uint32_t k = 0; k < CHUNK_BLOCKS; k++) {
		uint32_t win = l->wins[i * CHUNK_BLOCKS + k];
		const struct index_item *it = win == 0 ? NULL : &b->items[win - 1];

		if (it == NULL || it->kind != INDEX_DATA || it->crc == crc32c_block_of_zeroes())
			return DISK_NONE; /* FB6: to be looked at */
		if (k == 0)
			chunk = it->off;
		if (it->off != chunk + (uint64_t)k * BLOCK_BYTES)
			return DISK_NONE;
	}
	if (chunk % CHUNK_BYTES != 0 || !space_chunk_is_named(b->s->space, chunk) ||
	    space_chunk_is_used(b->s->space, chunk))
		return DISK_NONE;
	return chunk;
}

static uint32_t adoptable(const struct fold_batch *b, const struct batch_leaf *l)
{
	uint32_t mask = 0;

	for (uint32_t i = 0; i < LEAF_CHUNKS; i++)
		if (adoptable_chunk(b, l, i) != DISK_NONE)
			mask |= 1u << i;
	return mask;
}

/* A primary can reserve more than this store holds. */
static bool reserves(const struct fold_batch *b, const struct batch_leaf *l, uint32_t end)
{
	for (uint32_t i = b->at; i < end; i++)
		if (b->items[i].kind == INDEX_ZERO)
			return b->s->ledger.reserved_bytes < usage_room_bytes(b->s, true);
	return false;
}

/* Known only if no later record has replaced the block. */
static struct block_version version_of(const struct fold_batch *b, const struct batch_block *k)
{
	uint64_t block = b->leaves[k->leaf].leaf_no * LEAF_BLOCKS + k->block;
	struct index_hit hit = index_get(b->r->index, k->volume, block);

	if ((b->maps != NULL && !b->merging) || (hit.kind != INDEX_NONE && hit.off != k->from))
		return (struct block_version){0};
	return replica_block_version(b->r, k->volume, block);
}

/* Block k of the leaf that is being gathered. */
static void gather_data(struct fold_batch *b, const struct index_item *it, uint32_t k)
{
	uint8_t *copy = b->maps == NULL ? write_cache_take(replica_cached(b->r), it) : NULL;
	bool cached = copy != NULL && (block_checksum(it->checksum, copy) == it->crc ||
				       SEEDED_BUG(b->s->opts.mutant, STORE_MUTANT_CACHE_STALE));

	b->blocks[b->block_count] = (struct batch_block){
		.from = it->off,
		.data = cached ? copy : b->data + (uint64_t)b->block_count * BLOCK_BYTES,
		.crc = it->crc,
		.checksum = it->checksum,
		.volume = it->volume,
		.leaf = (uint16_t)b->leaf_count,
		.block = (uint16_t)k,
		.cached = cached};
	if (!cached && b->maps == NULL && b->r->spill.count > 0) {
		b->blocks[b->block_count].spilled = spill_find(b->r, it);
		b->spilled_count += b->blocks[b->block_count].spilled.scratch.loan != 0;
	}
	b->block_count++;
}

/* Take the items of one leaf; false: they do not fit this batch any more. */
static bool gather_leaf(struct fold_batch *b)
{
	const struct index_item *first = &b->items[b->at];
	struct batch_leaf *l = &b->leaves[b->leaf_count];
	uint32_t end = b->at + 1, data;
	struct leaf *there;

	while (end < b->item_count && b->items[end].volume == first->volume &&
	       b->items[end].block / LEAF_BLOCKS == first->block / LEAF_BLOCKS)
		end++;
	l->map = b->maps != NULL ? b->maps[first->volume] : replica_map(b->r, first->volume);
	l->leaf_no = first->block / LEAF_BLOCKS;
	l->leaf = NULL;
	l->begin = b->at;
	l->ready = l->loading = false;
	if (l->map == NULL) { /* the volume was deleted */
		b->at = end;
		return true;
	}
	l->reserves = reserves(b, l, end);
	if (first->kind != INDEX_DATA && !b->marks_trims && !l->reserves &&
	    map_leaf_get(l->map, l->leaf_no, &there) == 0) {
		if (there != NULL)
			leaf_unpin(there);
		else if (first->grain == GRAIN_LEAF && end == b->at + 1) {
			b->at = end; /* a hole stays a hole */
			return true;
		}
	}
	data = winners(b, l, end);
	l->has_data = data > 0;
	l->adopted = adoptable(b, l);
	data -= CHUNK_BLOCKS * (uint32_t)__builtin_popcount(l->adopted);
	if (b->block_count + data > BATCH_BLOCKS)
		return false;
	if (b->maps == NULL && data > 1)
		write_cache_prefetch(replica_cached(b->r), first, end - b->at);
	for (uint32_t k = 0; k < LEAF_BLOCKS && data > 0; k++) {
		const struct index_item *it = l->wins[k] == 0 ? NULL : &b->items[l->wins[k] - 1];

		if (it != NULL && it->kind == INDEX_DATA && !is_adopted(l, k))
			gather_data(b, it, k);
	}
	b->at = end;
	b->leaf_count++;
	b->slots += 2 + MAP_DEPTH_MAX;
	return true;
}

/* --- leaves --- */

/* One leaf: 1 when ready; 0: wait; or an error. */
static int leaf_step(struct fold_batch *b, uint32_t i)
{
	struct batch_leaf *l = &b->leaves[i];
	int rc;

	if (l->leaf == NULL) {
		if (l->has_data || l->reserves || b->marks_trims)
			rc = map_leaf_edit(l->map, l->leaf_no, &l->leaf);
		else
			rc = map_leaf_get(l->map, l->leaf_no, &l->leaf);
		if (rc == -ERR_NOMEM)
			return rc;
		if (rc == 0 && l->leaf == NULL)
			return 1; /* a hole stays a hole */
		if (rc < 0) {
			uint32_t slot = wait_set_free_slot(&b->loading);

			l->loading = b->loads[slot].background = true;
			b->load_leaf[slot] = (uint16_t)i;
			b->loads[slot].leaf_no = l->leaf_no;
			wait_set_arm(&b->loading, slot, &b->loads[slot].done);
			map_leaf_load(l->map, &b->loads[slot]);
			return 0;
		}
	}
	if (leaf_lock(l->leaf)) /* FB2 */
		return 1;
	leaf_lock_wait(b->s->cache, &b->op);
	return 0;
}

/* Only the worker can write dirty pages out, so it must not wait here for long. */
static int retry_soon(struct fold_batch *b)
{
	if ((b->op.waits & BIT_TIMER) != 0)
		return 0;
	if (b->retries++ == RETRIES_MAX)
		return -ERR_NOMEM;
	b->timer.deadline.v = clock_now(b->s->env->clock).v + RETRY_NS;
	completion_arm(&b->timer.done, &b->op, BIT_TIMER);
	clock_timer_arm(b->s->env->clock, &b->timer);
	return 0;
}

/*
 * A deleted volume keeps its map for the snapshots that are not destaged yet.  Writes to a lost leaf of it must not
 * hold up the journal for ever.  The leaf stays unreadable, so those snapshots never show older data in their place.
 */
static bool is_beyond_saving(const struct fold_batch *b, const struct batch_leaf *l)
{
	return b->maps == NULL && b->r->volumes[b->items[l->begin].volume].v.deleted &&
	       b->r->entry != NULL && b->r->entry->retry_rc == -ERR_CORRUPT;
}

/* Pass over the blocks of leaf n, which is not changed.  They are not written. */
static void skip_blocks(struct fold_batch *b, uint32_t n)
{
	while (b->block_at < b->block_count && b->blocks[b->block_at].leaf == n)
		b->blocks[b->block_at++].zero = true;
}

static int leaves_step(struct fold_batch *b)
{
	for (uint32_t i; wait_set_collect(&b->loading, &i);) {
		struct batch_leaf *l = &b->leaves[b->load_leaf[i]];
		int rc = b->loads[i].done.rc;

		l->loading = false;
		if (rc == -ERR_CORRUPT && is_beyond_saving(b, l)) {
			l->ready = true;
			b->leaves_ready++;
			continue;
		}
		if (rc == -ERR_NOMEM)
			rc = retry_soon(b);
		if (rc < 0)
			return rc;
	}
	if ((b->op.waits & BIT_TIMER) != 0)
		return 0;
	for (uint32_t i = 0, n = 0; i < b->leaf_count; i++) {
		struct batch_leaf *l = &b->leaves[i];
		int rc;

		if (l->ready || l->loading)
			continue;
		if (n == LEAVES_PER_STEP) {
			(void)breathe(b);
			return 0;
		}
		rc = leaf_step(b, i);
		if (rc == -ERR_NOMEM)
			return retry_soon(b); /* readers have all pages pinned for a moment */
		if (rc < 0)
			return rc;
		l->ready = rc > 0;
		b->leaves_ready += l->ready;
		n += l->ready;
	}
	return 0;
}

/* --- moving --- */

/*
 * Destage a placeholder for the block that could not be mended, so that it does not hold up the journal.
 * A read error can be temporary, and so fails the first attempt.
 */
static void give_up_block(struct fold_batch *b)
{
	struct batch_block *k = &b->blocks[b->verified];
	bool is_retry = b->r->entry != NULL && b->r->entry->retry_rc == -ERR_CORRUPT;

	if (b->maps != NULL || b->mend.done.rc == -ERR_FAILED ||
	    (b->mend.done.rc == -ERR_IO && !is_retry))
		return;
	placeholder_fill(k->data, k->crc, k->checksum);
	k->zero = false;
	b->verified++;
	b->mend.done.rc = 0;
}

/* FB3.  1: a block is being mended. */
static int verify(struct fold_batch *b)
{
	struct batch_block *k;
	uint8_t *data;

	if (b->mend.done.rc < 0)
		give_up_block(b);
	if (b->mend.done.rc < 0) {
		log_error(
			b->s->env->log, "store",
			"checksum mismatch in the journal payload at %llu of %s; it was not destaged",
			(unsigned long long)b->mend.off, b->s->disk->name);
		return -ERR_CORRUPT;
	}
	for (uint32_t n = 0; b->verified < b->block_count; b->verified++) {
		if (!b->blocks[b->verified].cached && n++ == BLOCKS_PER_STEP)
			return breathe(b);
		k = &b->blocks[b->verified];
		data = k->data;
		k->zero = block_is_zeroes(data, k->crc); /* FB6 */
		if (k->cached || block_checksum(k->checksum, data) == k->crc)
			continue;
		b->mend.off = k->from;
		b->mend.q = (struct repair_request){
			.group = *replica_uuid(b->r),
			.staged = b->r->staging,
			.volume = k->volume,
			.block = b->leaves[k->leaf].leaf_no * LEAF_BLOCKS + k->block,
			.crc = k->crc,
			.checksum = k->checksum,
			.version = version_of(b, k),
			.data = data};
		completion_arm(&b->mend.done, &b->op, BIT_MEND);
		mend_begin(b->s, &b->mend);
		return 1;
	}
	return 0;
}

/* Which blocks of each entry of leaf n are stored, and which are nothing any more. *at: in blocks. */
static void leaf_masks(const struct fold_batch *b, uint32_t n, uint32_t *at, uint16_t *dirty,
		       uint16_t *gone)
{
	const struct batch_leaf *l = &b->leaves[n];

	memset(dirty, 0, LEAF_CHUNKS * sizeof(*dirty));
	memset(gone, 0, LEAF_CHUNKS * sizeof(*gone));
	for (uint32_t k = 0; k < LEAF_BLOCKS; k++) {
		uint16_t *mask = &gone[k / CHUNK_BLOCKS];

		if (l->wins[k] == 0 || is_adopted(l, k))
			continue;
		if (b->items[l->wins[k] - 1].kind == INDEX_DATA && !b->blocks[(*at)++].zero)
			mask = &dirty[k / CHUNK_BLOCKS];
		*mask = (uint16_t)(*mask | 1u << k % CHUNK_BLOCKS);
	}
}

/* Where blocks [first, end) go, of the entries from e on; both are in the order of the leaf. */
static void blocks_place(struct fold_batch *b, uint32_t first, uint32_t end,
			 const struct batch_entry *e)
{
	for (uint32_t i = first; i < end; i++) {
		struct batch_block *blk = &b->blocks[i];

		if (blk->zero)
			continue;
		while (e->plan.entry != blk->block / CHUNK_BLOCKS)
			e++;
		blk->to = e->plan.to[blk->block % CHUNK_BLOCKS];
	}
}

/* Leaf n: 0, or an error.  *at: in blocks. */
static int plan_leaf(struct fold_batch *b, uint32_t n, uint32_t *at)
{
	struct leaf *l = b->leaves[n].leaf;
	uint16_t dirty[LEAF_CHUNKS], gone[LEAF_CHUNKS];
	uint32_t first = *at, begin = b->entry_count;
	int rc = leaf_own(l);
	bool pack;

	leaf_masks(b, n, at, dirty, gone);
	pack = pack_backlog(b, *at - first);
	for (uint32_t i = 0; i < LEAF_CHUNKS && rc == 0; i++) {
		struct batch_entry *e = &b->entries[b->entry_count];

		if (dirty[i] == 0 && !is_adopted(&b->leaves[n], i * CHUNK_BLOCKS))
			continue;
		e->leaf = (uint16_t)n;
		if (is_adopted(&b->leaves[n], i * CHUNK_BLOCKS))
			e->plan = leaf_plan_adopt(i, adoptable_chunk(b, &b->leaves[n], i));
		else
			leaf_plan(l, i, dirty[i], gone[i], &e->plan);
		if (b->merging)
			e->plan.moved = e->plan.dirty;
		else if (pack)
			pack_entry(&e->plan);
		rc = leaf_plan_take(l, &e->plan);
		b->entry_count++;
	}
	if (rc == 0)
		blocks_place(b, first, *at, &b->entries[begin]);
	return rc;
}

static void leaf_release(struct batch_leaf *l)
{
	if (l->leaf == NULL)
		return;
	if (l->ready)
		leaf_unlock(l->leaf);
	leaf_unpin(l->leaf);
	l->leaf = NULL;
}

/* Trims and zeroes can leave a leaf as it is.  A shared one is then not copied. */
static bool leaf_stays_shared(const struct fold_batch *b, const struct batch_leaf *l)
{
	if (l->has_data || b->marks_trims || leaf_is_private(l->leaf))
		return false;
	for (uint32_t k = 0; k < LEAF_BLOCKS; k++) {
		if (l->wins[k] == 0)
			continue;
		if (b->items[l->wins[k] - 1].kind == INDEX_DISCARD
			    ? leaf_block_is_set(l->leaf, k)
			    : leaf_place(l->leaf, k).kind == PLACE_HOME ||
				      (l->reserves && !leaf_block_is_reserved(l->leaf, k)))
			return false;
	}
	return true;
}

/* Places for everything, some leaves at a time: 1: go on in the next turn; or an error: nothing is taken. */
static int plan(struct fold_batch *b)
{
	for (uint32_t i = 0; b->leaf_at < b->leaf_count; i++, b->leaf_at++) {
		struct batch_leaf *l = &b->leaves[b->leaf_at];
		int rc = 0;

		if (i == LEAVES_PER_STEP)
			return breathe(b);
		if (l->leaf != NULL && leaf_stays_shared(b, l))
			leaf_release(l);
		if (l->leaf != NULL)
			rc = plan_leaf(b, b->leaf_at, &b->block_at);
		else
			skip_blocks(b, b->leaf_at);
		if (rc < 0) {
			plan_give(b);
			return rc == -ERR_IO ? -ERR_CORRUPT : rc;
		}
	}
	return 0;
}

static void plan_give(struct fold_batch *b)
{
	for (uint32_t i = 0; i < b->entry_count; i++)
		leaf_plan_give(b->leaves[b->entries[i].leaf].leaf, &b->entries[i].plan);
	b->entry_count = 0;
}

/*
 * Filesystems and databases write zeroes to allocate their journals, and cannot survive ENOSPC there.
 * So zeroes that arrive as data are reserved, but only up to a limit: copies of sparse images stay thin.
 */
static bool reserves_zero_data(const struct fold_batch *b, const struct map *m)
{
	uint64_t limit = min_u64(min_u64(m->bytes / 8, b->s->disk->bytes / 4), ZERO_DATA_BYTES_MAX);

	return m->usage.reserved_blocks * BLOCK_BYTES < limit;
}

static enum leaf_empty empty_kind(const struct fold_batch *b, const struct batch_leaf *l,
				  const struct index_item *it)
{
	if (it->kind == INDEX_DATA ? reserves_zero_data(b, l->map)
				   : it->kind == INDEX_ZERO && l->reserves)
		return LEAF_RESERVED;
	if (it->kind != INDEX_DISCARD)
		return LEAF_ZERO;
	return b->marks_trims ? LEAF_TRIMMED : LEAF_HOLE; /* F6 */
}

static void apply_entry(struct fold_batch *b, const struct batch_leaf *l, uint32_t i, uint32_t *at)
{
	uint16_t empty[LEAF_EMPTY_KINDS] = {0};
	struct lsn newest = {0};

	for (uint32_t k = i * CHUNK_BLOCKS; k < (i + 1) * CHUNK_BLOCKS; k++) {
		const struct index_item *it = l->wins[k] == 0 ? NULL : &b->items[l->wins[k] - 1];

		if (it == NULL)
			continue;
		newest = lsn_max(newest, (struct lsn){it->lsn.v & ~(uint64_t)(BLOCK_BYTES - 1)});
		if (it->kind == INDEX_DATA && (is_adopted(l, k) || !b->blocks[(*at)++].zero))
			leaf_put_home(l->leaf, k, it->crc, it->checksum, newest);
		else
			empty[empty_kind(b, l, it)] |= (uint16_t)(1u << k % CHUNK_BLOCKS);
	}
	b->r->newest_destaged = lsn_max(b->r->newest_destaged, newest);
	for (enum leaf_empty how = LEAF_HOLE; how < LEAF_EMPTY_KINDS; how++)
		if (empty[how] != 0)
			leaf_put_empty(l->leaf, i, empty[how], how, newest);
}

static void apply_leaf(struct fold_batch *b, const struct batch_leaf *l, uint32_t *at)
{
	for (uint32_t i = 0; i < LEAF_CHUNKS; i++)
		apply_entry(b, l, i, at);
	if (!b->staging)
		leaf_tidy(l->leaf);
	page_charge_note_leaf(b->r, l->leaf);
}

/* What was written is in the leaves, some at a time: a reader finds the same in the journal until the window ends. */
static int apply(struct fold_batch *b)
{
	for (uint32_t i = 0; b->leaf_at < b->leaf_count; i++, b->leaf_at++) {
		struct leaf *l = b->leaves[b->leaf_at].leaf;

		if (i == LEAVES_PER_STEP)
			return breathe(b);
		for (; b->entry_at < b->entry_count; b->entry_at++) {
			struct batch_entry *e = &b->entries[b->entry_at];

			if (e->leaf != b->leaf_at)
				break;
			leaf_plan_apply(l, &e->plan);
		}
		if (l != NULL)
			apply_leaf(b, &b->leaves[b->leaf_at], &b->block_at);
		else
			skip_blocks(b, b->leaf_at);
	}
	assert(b->block_at == b->block_count && b->entry_at == b->entry_count);
	return 0;
}

static void release(struct fold_batch *b)
{
	for (uint32_t i = 0; i < b->leaf_count; i++)
		leaf_release(&b->leaves[i]);
	leaf_lock_forget(b->s->cache, &b->op);
	write_cache_release_taken(b->s->write_cache);
}
