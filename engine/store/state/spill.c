/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Spilling: an external sort for destaging.
 *
 * A block that does not fit the write cache has to be read back from the journal by itself, which
 * halves the rate of a disk that limits operations.  On such a disk we empty a full cache into a
 * *run*: the blocks of one replica, in the order in which destaging will want them, written to scratch
 * space with large requests.  A batch then finds several adjacent blocks in each run.
 *
 * The runs of a replica cover disjoint ranges of LSNs, so a block's LSN names its run.  Its index entry
 * holds its position there.  That is set when the write has completed, and vanishes when the block
 * is overwritten, so a position always refers to the version that the entry describes.
 *
 * Runs are only a cache.  They are never flushed or recovered, and the allocator can take their space
 * at any time (space_scratch.c).  Whatever is missing or damaged is read from the journal.
 */
#include "engine/store/state/spill.h"

#include <stdlib.h>
#include <string.h>

#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/store/common/wait_set.h"
#include "engine/store/state/beside.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define RUN_BLOCKS_MIN 64U
#define RUN_BLOCKS_MAX 16384U
#define RUN_BLOCKS_FORCED 12U /* with spill_always */
#define RUN_SEGMENTS 6U
#define RUNS_MAX 4096U /* of a replica */
#define WRITES 4U
#define WRITE_BLOCKS ((uint32_t)(BESIDE_REQ_BYTES / BLOCK_BYTES))
#define BIT_WRITES 1U

static_assert(RUN_BLOCKS_MAX <= INDEX_SPILL_MAX, "an index entry holds a position");

struct spill_run {
	struct lsn newest;
	uint32_t first_block; /* in its first segment */
	struct scratch segments[RUN_SEGMENTS];
};

struct spill_write {
	struct disk_req req;
	uint32_t position, count;
	struct index_item items[WRITE_BLOCKS];
};

struct spill {
	struct store *s;
	struct op op, *idle_wake;
	struct scratch open; /* the segment that is being filled */
	uint32_t open_blocks;

	/* The run that is being written, which is the last one of its replica: */
	struct replica *r; /* NULL: none, or the replica is gone */
	struct write_cache_key *keys;
	uint32_t key_count, next_key, position;

	struct wait_set flying;
	struct spill_write writes[WRITES];
	uint8_t *data;
};

static void spill_step(struct op *op);

int spill_open(struct store *s, struct spill **ret)
{
	struct spill *p = calloc(1, sizeof(*p));

	if (p == NULL)
		return -ERR_NOMEM;
	p->s = s;
	op_init(&p->op, s->env->ready, spill_step);
	wait_set_init(&p->flying, &p->op, BIT_WRITES);
	p->keys = malloc(RUN_BLOCKS_MAX * sizeof(*p->keys));
	p->data = aligned_alloc(BLOCK_BYTES, (size_t)WRITES * BESIDE_REQ_BYTES);
	if (p->keys == NULL || p->data == NULL) {
		spill_close(&p);
		return -ERR_NOMEM;
	}
	*ret = p;
	return 0;
}

void spill_close(struct spill **spill)
{
	struct spill *p = *spill;

	*spill = NULL;
	if (p == NULL)
		return;
	if (!p->s->abandoned) {
		assert(p->flying.count == 0);
		op_unqueue(&p->op);
	}
	free(p->keys);
	free(p->data);
	free(p);
}

bool spill_is_idle(struct spill *p, struct op *wake)
{
	p->idle_wake = p->flying.count > 0 ? wake : NULL;
	return p->flying.count == 0;
}

static uint32_t segment_blocks(const struct store *s)
{
	return (uint32_t)(space_segment_bytes(s->space) / BLOCK_BYTES);
}

/* --- runs --- */

struct spill_place spill_find(const struct replica *r, const struct index_item *item)
{
	const struct replica_spill *runs = &r->spill;
	uint32_t begin = 0, end = runs->count, at = item->spill;
	struct scratch scratch;

	while (begin < end) {
		uint32_t middle = (begin + end) / 2;

		if (runs->runs[middle].newest.v < item->lsn.v)
			begin = middle + 1;
		else
			end = middle;
	}
	if (begin < runs->count && at == 0)
		at = index_get_spill(r->index, item); /* spilled since the window was taken */
	if (begin == runs->count || at == 0)
		return (struct spill_place){0};
	at += runs->runs[begin].first_block - 1;
	scratch = runs->runs[begin].segments[at / segment_blocks(r->s)];
	return (struct spill_place){space_segment_off(r->s->space, scratch.segment) +
					    (uint64_t)(at % segment_blocks(r->s)) * BLOCK_BYTES,
				    scratch};
}

static void close_segment(struct spill *p)
{
	space_scratch_unref(p->s->space, p->open);
	p->open = (struct scratch){0};
	p->open_blocks = 0;
}

/* Make sure that the open segment has room for a block. */
static int open_segment(struct spill *p)
{
	if (p->open_blocks == segment_blocks(p->s))
		close_segment(p);
	if (p->open.loan != 0)
		return 0;
	return space_scratch_borrow(p->s->space, p->s->opts.spill == STORE_SPILL_COLLIDING,
				    &p->open);
}

void spill_drop_below(struct replica *r, struct lsn lsn)
{
	struct replica_spill *runs = &r->spill;
	struct spill *p = r->s->spill;
	uint32_t n = 0;

	for (; n < runs->count && runs->runs[n].newest.v < lsn.v; n++)
		for (uint32_t i = 0; i < RUN_SEGMENTS; i++)
			space_scratch_unref(r->s->space, runs->runs[n].segments[i]);
	if (n == 0)
		return;
	runs->count -= n;
	memmove(runs->runs, runs->runs + n, runs->count * sizeof(*runs->runs));
	if (runs->count > 0)
		return;
	free(runs->runs);
	*runs = (struct replica_spill){0};
	if (p->r == r)
		p->r = NULL;
	if (p->r == NULL && p->flying.count == 0)
		close_segment(p);
}

void spill_forget(struct replica *r)
{
	spill_drop_below(r, (struct lsn){UINT64_MAX});
}

static int runs_reserve(struct replica_spill *runs)
{
	uint32_t capacity = 2 * runs->capacity + 8;
	struct spill_run *more;

	if (runs->count < runs->capacity)
		return 0;
	more = realloc(runs->runs, capacity * sizeof(*more));
	if (more == NULL)
		return -ERR_NOMEM;
	runs->runs = more;
	runs->capacity = capacity;
	return 0;
}

/* --- choosing --- */

static bool is_enabled(const struct store *s)
{
	return (s->depth.limited || s->opts.spill != STORE_SPILL_AUTO) && s->ready && !s->closing &&
	       !s->failed && !s->opts.read_only;
}

static bool is_due(const struct store *s)
{
	return s->opts.spill != STORE_SPILL_AUTO || write_cache_is_nearly_full(s->write_cache);
}

/* Blocks that were written in order are adjacent in the journal too. */
static struct replica *largest_scattered(struct store *s)
{
	bool forced = s->opts.spill != STORE_SPILL_AUTO;
	uint32_t least = forced ? RUN_BLOCKS_FORCED : RUN_BLOCKS_MIN;
	struct replica *largest = NULL;

	if (!forced) /* or what is left beside a sequential writer would make tiny runs */
		least = (uint32_t)max_u64(least, write_cache_average_blocks(s->write_cache));
	FOR_EACH_ACTIVE(e, s) {
		if (e->leaving || e->r->cached.count < least || e->r->spill.count == RUNS_MAX ||
		    !(forced || write_cache_is_scattered(&e->r->cached)))
			continue;
		largest = e->r;
		least = e->r->cached.count;
	}
	return largest;
}

static int key_compare(const void *a, const void *b)
{
	const struct write_cache_key *x = a, *y = b;

	if (x->order != y->order)
		return x->order < y->order ? -1 : 1;
	return (x->lsn.v > y->lsn.v) - (x->lsn.v < y->lsn.v);
}

static void run_begin(struct spill *p)
{
	struct store *s = p->s;
	struct replica *r = is_enabled(s) && is_due(s) ? largest_scattered(s) : NULL;
	uint32_t most =
		(uint32_t)min_u64(RUN_BLOCKS_MAX, (RUN_SEGMENTS - 1ULL) * segment_blocks(s));
	struct lsn after = {0};

	if (r == NULL || !space_scratch_is_available(s->space))
		return;
	if (!space_scratch_is_intact(s->space, p->open))
		close_segment(p);
	if (open_segment(p) < 0)
		return;
	if (r->spill.count > 0)
		after = r->spill.runs[r->spill.count - 1].newest;
	p->key_count = write_cache_list(&r->cached, after, p->keys, most);
	if (p->key_count == 0 || runs_reserve(&r->spill) < 0)
		return;
	r->spill.runs[r->spill.count++] = (struct spill_run){
		.newest = p->keys[p->key_count - 1].lsn, .first_block = p->open_blocks};
	for (uint32_t i = 0; i < p->key_count; i++)
		p->keys[i].order = sweep_order(r, p->keys[i].volume, p->keys[i].block);
	qsort(p->keys, p->key_count, sizeof(*p->keys), key_compare);
	p->r = r;
	p->next_key = p->position = 0;
}

void spill_poll(struct spill *p)
{
	struct store *s = p->s;
	bool enabled = is_enabled(s) && (p->r != NULL || space_scratch_is_available(s->space));

	write_cache_set_spilling(s->write_cache, enabled);
	if (enabled && is_due(s))
		op_wake(&p->op);
}

/* --- writing --- */

/* Pin a segment that has room for the next block of the run.  Nothing is in flight. */
static int segment_pin(struct spill *p)
{
	struct store *s = p->s;
	struct spill_run *run = &p->r->spill.runs[p->r->spill.count - 1];
	struct scratch *own = &run->segments[(run->first_block + p->position) / segment_blocks(s)];
	int rc = open_segment(p);

	if (rc == 0 && !SEEDED_BUG(s->opts.mutant, STORE_MUTANT_SPILL_UNPINNED))
		rc = space_scratch_pin(s->space, p->open);
	if (rc == 0 && own->loan == 0) {
		*own = p->open;
		space_scratch_ref(s->space, *own);
	}
	return rc;
}

/* Blocks that were destaged or overwritten since the run began are left out. */
static void write_next(struct spill *p)
{
	struct store *s = p->s;
	uint32_t slot = wait_set_free_slot(&p->flying);
	uint32_t most = (uint32_t)min_u64(WRITE_BLOCKS, segment_blocks(s) - p->open_blocks);
	struct spill_write *w = &p->writes[slot];
	uint8_t *data = p->data + (size_t)slot * BESIDE_REQ_BYTES;

	for (w->count = 0; w->count < most && p->next_key < p->key_count; p->next_key++)
		w->count +=
			write_cache_evict(&p->r->cached, &p->keys[p->next_key], &w->items[w->count],
					  data + (size_t)w->count * BLOCK_BYTES);
	if (w->count == 0)
		return;
	w->position = p->position;
	wait_set_arm(&p->flying, slot, &w->req.done);
	disk_io(s->disk, &w->req, DISK_WRITE, 0,
		space_segment_off(s->space, p->open.segment) +
			(uint64_t)p->open_blocks * BLOCK_BYTES,
		data, (uint64_t)w->count * BLOCK_BYTES);
	p->position += w->count;
	p->open_blocks += w->count;
}

/* No later run could take the remaining blocks, and they must not clog the cache. */
static void run_abort(struct spill *p)
{
	struct index_item item;

	for (; p->next_key < p->key_count; p->next_key++)
		(void)write_cache_evict(&p->r->cached, &p->keys[p->next_key], &item, NULL);
}

static void write_ended(struct spill *p, const struct spill_write *w)
{
	if (w->req.done.rc < 0) {
		if (!p->s->failed)
			store_fail(p->s, -ERR_IO, "spill write");
		return;
	}
	counter_add(p->s->env->counters, CTR_SPILL_BYTES, (uint64_t)w->count * BLOCK_BYTES);
	for (uint32_t i = 0; i < w->count && p->r != NULL; i++)
		index_set_spill(p->r->index, &w->items[i], w->position + i + 1);
}

/*
 * The writes bypass the queue of destaging, because they must keep up with the journal.  One at a time
 * delays clients least, and is enough unless the cache goes on filling.
 */
static bool may_write(const struct spill *p)
{
	const struct store *s = p->s;

	if (p->r == NULL || p->next_key == p->key_count || s->failed || s->closing)
		return false;
	return p->flying.count == 0 ||
	       (p->flying.count < WRITES && p->open_blocks < segment_blocks(s) && is_due(s));
}

static void spill_step(struct op *op)
{
	struct spill *p = container_of(op, struct spill, op);
	bool dropped = p->r == NULL && p->flying.count > 0;

	for (uint32_t i; wait_set_collect(&p->flying, &i);)
		write_ended(p, &p->writes[i]);
	if (p->flying.count == 0) {
		if (dropped)
			close_segment(p);
		space_scratch_unpin(p->s->space);
		if (!may_write(p)) {
			p->r = NULL;
			run_begin(p);
		}
		if (p->r != NULL && segment_pin(p) < 0)
			run_abort(p);
	}
	while (may_write(p))
		write_next(p);
	if (p->flying.count > 0)
		return; /* wait: the disk */
	space_scratch_unpin(p->s->space);
	p->r = NULL;
	if (p->idle_wake != NULL)
		op_wake(p->idle_wake);
	p->idle_wake = NULL;
}
