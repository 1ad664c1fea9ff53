/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sweeps: destaging writes that are scattered over a large map.
 *
 * An ordinary window holds what fits the write cache.  If its blocks lie in nearly as many leaves, and
 * the map cache cannot keep those dirty, each block costs a read and up to four writes of map pages.
 * The replica then starts a sweep, as it does when a burst has left the write cache behind: writes
 * stay in the journal, which is already a durable log of the pending map changes, until each leaf has
 * collected several of them.
 *
 * The leaves are divided into INDEX_SLICES slices.  A window takes all pending writes of the slice
 * that has waited longest, and a checkpoint follows it.  The windows are spread evenly over the
 * journal that the sweep may hold, so destaging, checkpoints and trimming advance in small steps.
 * A leaf is rewritten once for each revolution.  With the same journal, that is half as often as
 * with whole windows, of which one fills while the other is destaged.
 *
 * The slices are not recorded on disk.  A checkpoint has the LSN of the oldest slice, and recovery
 * destages everything after it again, as it does after a crash in the middle of a window.
 */
#include "engine/store/state/sweep.h"

#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/port/clock.h"
#include "engine/store/map/map_edit.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define START_LEAVES_MIN 256U
#define START_BLOCKS_PER_LEAF 3U /* with fewer, map pages cost more than reading the journal */
#define STOP_BLOCKS_PER_LEAF 4U	 /* in a window of the write cache's size */
#define SEQUENTIAL_BLOCKS_PER_LEAF (LEAF_BLOCKS / 2)
#define JOURNAL_PERCENT 70U /* of the journals' share */
#define FREE_SPACE_PART 2U  /* admitted writes hold free space until they are destaged */
#define INDEX_DUE_PERCENT 70U
#define DELAY_PERCENT 80U /* of the index, the journal or the free space; otherwise it is 50 */
#define INTERVAL_NS (8 * SEC_NS) /* between windows at most, which bounds a light load's backlog */
/* A snapshot drains a longer backlog in slices too, because only the end of a window frees space. */
#define DRAIN_ENTRIES 4096U

static void set_active(struct replica *r, bool active)
{
	if (r->sweep.active == active)
		return;
	r->sweep.active = r->cached.deferred = active;
	r->sweep.windows = 0;
	if (active)
		r->s->sweeps.active++;
	else
		r->s->sweeps.active--;
}

void sweep_forget(struct replica *r)
{
	set_active(r, false);
}

/* Snapshots and rollbacks advance the replica without a window. */
static struct lsn slice_lsn(const struct replica *r, uint32_t slice)
{
	return lsn_max(r->sweep.slices[slice].destaged, r->entry->folded);
}

static uint32_t oldest_slice(const struct replica *r)
{
	uint32_t oldest = 0;

	for (uint32_t i = 1; i < INDEX_SLICES; i++)
		if (slice_lsn(r, i).v < slice_lsn(r, oldest).v)
			oldest = i;
	return oldest;
}

/* The bytes of journal that one revolution may cover. */
static uint64_t revolution_bytes(const struct store *s)
{
	return min_u64(space_journal_share_bytes(s->space) / 100 * JOURNAL_PERCENT,
		       space_free_bytes(s->space) / FREE_SPACE_PART) /
	       s->sweeps.active;
}

/*
 * The last LSN for the next window, so that at one window per step no slice waits too long.  A window
 * ends at the commit LSN of the previous checkpoint, so even the newest slice is already a step behind.
 */
static struct lsn next_due(const struct replica *r)
{
	uint64_t step = revolution_bytes(r->s) / (INDEX_SLICES + 1), due = UINT64_MAX;

	for (uint32_t i = 0; i < INDEX_SLICES; i++) {
		uint64_t lsn = slice_lsn(r, i).v, later = 0;

		for (uint32_t k = 0; k < INDEX_SLICES; k++)
			later += slice_lsn(r, k).v > lsn;
		due = min_u64(due, lsn + (later + 2) * step);
	}
	return (struct lsn){due};
}

bool sweep_is_due(const struct replica *r)
{
	return index_count(r->index) > (uint64_t)index_max(r->index) * INDEX_DUE_PERCENT / 100 ||
	       r->commit.v > r->sweep.due.v ||
	       clock_now(r->env->clock).v > r->sweep.ended.v + INTERVAL_NS;
}

uint64_t sweep_scale_fill(uint64_t fill)
{
	uint64_t knee = 10ULL * DELAY_PERCENT;

	fill = min_u64(fill, 1000);
	return fill <= knee ? fill * 500 / knee : 500 + (fill - knee) * 500 / (1000 - knee);
}

uint64_t sweep_backlog_fill(const struct replica *r)
{
	uint64_t fill = (uint64_t)index_count(r->index) * 1000 / index_max(r->index);

	if (!r->sweep.active)
		return fill;
	/* A write that has to wait for free space can wait for a whole window. */
	return sweep_scale_fill(max_u64(fill, space_committed_bytes(r->s->space) * 1000 /
						      (space_free_bytes(r->s->space) + 1)));
}

uint32_t sweep_slice_shift(const struct store *s)
{
	return s->opts.sweep_always ? 0 : MAP_FAN_SHIFT; /* an inner page belongs to one slice */
}

uint64_t sweep_order(const struct replica *r, uint32_t volume, uint64_t block)
{
	uint64_t slice =
		r->sweep.active ? index_slice_of(volume, block, sweep_slice_shift(r->s)) : 0;

	return (slice * VOLUMES_MAX + volume) << 48 | block;
}

void sweep_window_begin(struct replica *r, struct index_window *w, bool drain)
{
	bool forced = r->s->opts.sweep_always;

	w->sliced = r->sweep.active && (forced || !drain || index_count(r->index) > DRAIN_ENTRIES);
	w->slice = oldest_slice(r);
	w->slice_shift = sweep_slice_shift(r->s);
	r->s->sweeps.running = r->sweep.active;
}

void sweep_window_end(struct store_sweeps *sweeps)
{
	sweeps->running = false;
}

/* Would ordinary windows have been cheap during the last revolution? */
static bool has_locality(const struct replica *r)
{
	uint64_t leaves = 0, blocks = 0;

	if (r->sweep.windows < INDEX_SLICES)
		return false;
	for (uint32_t i = 0; i < INDEX_SLICES; i++) {
		leaves += r->sweep.slices[i].leaves;
		blocks += r->sweep.slices[i].blocks;
	}
	return leaves * STOP_BLOCKS_PER_LEAF < write_cache_window_blocks(r->s->write_cache) ||
	       leaves * SEQUENTIAL_BLOCKS_PER_LEAF < blocks;
}

bool sweep_maps_fit(const struct store *s)
{
	uint64_t leaves = 0;

	if (s->opts.previous_format)
		return false; /* each window then needs a checkpoint */
	FOR_EACH_ACTIVE(e, s) {
		const struct replica *r = e->r;

		if (e->leaving || !write_cache_is_scattered(&r->cached))
			continue;
		for (const struct rvolume *v = r->volumes; v < r->volumes + r->volume_count; v++)
			if (v->map != nullptr)
				leaves += min_u64(v->v.bytes / LEAF_BYTES,
						  map_used_bytes(v->map) / BLOCK_BYTES);
	}
	return leaves < cache_dirty_limit(s->cache);
}

static bool should_sweep(const struct replica *r, const struct index_window *w)
{
	if (r->entry->leaving)
		return false;
	if (r->s->opts.sweep_always)
		return true;
	if (index_count(r->index) == 0)
		return false;
	/* A burst needs slices too, because only the end of a window frees its index entries. */
	if (index_count(r->index) < write_cache_target_blocks(r->s->write_cache) &&
	    sweep_maps_fit(r->s))
		return false;
	if (r->sweep.active)
		return !has_locality(r);
	return w->data_leaves >= START_LEAVES_MIN &&
	       w->data_blocks < (uint64_t)w->data_leaves * START_BLOCKS_PER_LEAF;
}

struct lsn sweep_window_done(struct replica *r, const struct index_window *w)
{
	struct replica_sweep *sweep = &r->sweep;
	struct lsn destaged = w->upto;

	if (w->sliced) {
		sweep->slices[w->slice] =
			(struct sweep_slice){w->upto, w->data_leaves, w->data_blocks};
		sweep->windows++;
		if (!SEEDED_BUG(r->s->opts.mutant, STORE_MUTANT_SWEEP_NEWEST))
			destaged = slice_lsn(r, oldest_slice(r));
	}
	for (uint32_t i = 0; i < INDEX_SLICES; i++)
		sweep->slices[i].destaged = lsn_max(sweep->slices[i].destaged, destaged);
	sweep->ended = clock_now(r->env->clock);
	set_active(r, should_sweep(r, w));
	if (sweep->active)
		sweep->due = next_due(r);
	return destaged;
}
