/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/state/replica_store.c
 * Purpose.     Fields, holds and back pressure of a replica, for all modules of the store.
 */
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/port/clock.h"
#include "engine/port/env.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define DELAY_US_MAX 50000u

struct store *replica_store(const struct replica *r)
{
	return r->s;
}

const char *replica_name(const struct replica *r)
{
	return r->name;
}

struct replica_entry *replica_entry(const struct replica *r)
{
	return r->entry;
}

void replica_set_entry(struct replica *r, struct replica_entry *e)
{
	r->entry = e;
}

void replica_release_memory(struct replica *r)
{
	index_budget_repay(r);
	journal_release_memory(r->journal);
}

struct index *replica_index(struct replica *r)
{
	return r->index;
}

struct write_cache_user *replica_cached(struct replica *r)
{
	return &r->cached;
}

struct map *replica_map(struct replica *r, uint32_t volume)
{
	return volume < r->volume_count ? r->volumes[volume].map : NULL;
}

struct lsn replica_commit_lsn(const struct replica *r)
{
	return lsn_min(lsn_min(r->commit, r->stable),
		       journal_durable(r->journal)); /* `received`: fold follows what is stable */
}

struct lsn replica_fold_lsn(const struct replica *r)
{
	return r->fold;
}

struct lsn replica_fold_cap_lsn(const struct replica *r)
{
	return r->fold_cap;
}

bool replica_is_staging(const struct replica *r)
{
	return r->staging;
}

const struct uuid *replica_uuid(const struct replica *r)
{
	return &r->group;
}

bool replica_is_deleted(const struct replica *r)
{
	return r->deleted;
}

void replica_wake(struct replica *r)
{
	if (r->watcher != NULL)
		op_wake(r->watcher);
}

bool replica_is_writing(const struct replica *r)
{
	return journal_is_busy(r->journal);
}

/* Thousandths of the journal's share in use, not counting what every replica holds anyhow. */
static uint64_t share_fill(const struct store *s)
{
	const struct space *sp = s->space;
	uint64_t used = space_journal_used_bytes(sp), share = space_journal_share_bytes(sp);
	uint64_t own =
		2 * space_segment_bytes(sp) * s->entry_count + s->destage_watch.failing_bytes;

	/* With hardly anything to spare, a single segment would switch the longest delay on and off. */
	share = max_u64(sub_or_zero(share, own), max_u64(share / 4, space_segment_bytes(sp)));
	return sub_or_zero(used, own) * 1000 / share;
}

static uint64_t journal_fill(const struct replica *r)
{
	uint64_t used = share_fill(r->s);

	if (r->s->depth.rate.bytes_s != 0) /* the client that destaging yields to needs the rest */
		used = used * 3 / 2;
	used = min_u64(used, 1000);
	return r->s->sweeps.active > 0 ? sweep_scale_fill(used) : used;
}

bool store_journals_are_nearly_full(const struct store *s)
{
	FOR_EACH_ACTIVE(e, s)
		if (!e->leaving && (e->r->space_waiter_count > 0 ||
				    sweep_backlog_fill(e->r) >= 10ull * SCHED_URGENT_INDEX_PERCENT))
			return true;
	return share_fill(s) >= 10ull * SCHED_URGENT_JOURNAL_PERCENT;
}

/* It has at least three quarters of the cached blocks that were written at random. */
static bool is_main_random_writer(const struct replica *r)
{
	uint64_t blocks = 0;

	if (!write_cache_is_scattered(&r->cached))
		return false;
	FOR_EACH_ACTIVE(e, r->s)
		if (!e->leaving && write_cache_is_scattered(&e->r->cached))
			blocks += e->r->cached.count;
	return 4ull * r->cached.count >= 3 * blocks;
}

/*
 * When destaging yields to a sparse client, a random writer must not get the operations that this frees.
 * It would fill the journal with blocks that all have to be read back, and that a snapshot waits for.
 * So it is delayed enough to stay within the write cache, unless it has already outgrown that.
 * Several such groups are not delayed, because their pauses would differ, and so would their rates.
 */
static uint64_t cache_fill(const struct replica *r)
{
	if (r->s->depth.rate.bytes_s == 0 || r->sweep.active || r->spill.count > 0 ||
	    r->cached.overflowed.v > r->fold.v || !write_cache_wants_destage(&r->cached) ||
	    !is_main_random_writer(r))
		return 0;
	/* The longest delay is reached where the cache would be spilled. */
	return min_u64(1000, 500 + write_cache_pressure(r->s->write_cache) * 1000 /
					     WRITE_CACHE_PRESSURE_MAX);
}

uint32_t replica_delay_us(const struct replica *r)
{
	uint64_t fill = max_u64(max_u64(journal_fill(r), sweep_backlog_fill(r)),
				max_u64(crowding_fill(r), max_u64(cache_fill(r), r->pace.fill)));

	if (fill <= 500)
		return 0;
	fill -= 500; /* 0..500; the cube keeps the middle gentle */
	return (uint32_t)(fill * fill * fill * DELAY_US_MAX / (500ull * 500 * 500));
}

bool replica_checkpoint_wanted(const struct replica *r)
{
	if (!list_empty(&r->snaps.marks))
		return true; /* a snapshot holds index entries back, a restore holds readers back */
	if (r->was_full || journal_fill(r) > 500 || crowding_fill(r) > 500)
		return true;
	if (r->sweep.active && (sweep_is_due(r) || sweep_backlog_fill(r) > 500))
		return true;
	if (!r->sweep.active && !space_journals_are_few(r->s->space) &&
	    journal_full_segments(r->journal) > 0 &&
	    space_journal_used_bytes(r->s->space) > space_journal_share_bytes(r->s->space) / 2)
		return true;
	return idle_destage_is_due(r);
}

bool replica_fold_wanted(const struct replica *r)
{
	if (r->fold.v >= replica_commit_lsn(r).v || r->failed || r->deleted)
		return false;
	if (!r->sweep.active && (r->spill.count > 0 || write_cache_wants_destage(&r->cached) ||
				 sweep_backlog_fill(r) > 500))
		return true;
	return pace_wants_destage(r) || replica_checkpoint_wanted(r);
}

bool store_journals_want_checkpoint(const struct store *s)
{
	return share_fill(s) >= 400;
}

void replica_hold(struct replica *r)
{
	r->holds++;
}

void replica_release(struct replica *r)
{
	assert(r->holds > 0);
	r->holds--;
	if (r->holds == 0 && r->destroy != NULL)
		op_wake(&r->destroy->op);
}

bool store_may_replace(const struct store *s)
{
	return (supers_content(s->supers)->incompat & STORE_INCOMPAT_REPLACE) != 0;
}

bool replica_slot_is_cloning(const struct replica *r, uint32_t slot)
{
	return slot < r->volume_count && r->volumes[slot].cloning != 0;
}

bool replica_restore_is_hopeless(const struct replica *r)
{
	return r->failed || r->deleted || r->s->closing || r->s->opts.read_only;
}
