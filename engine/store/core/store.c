/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/core/store.c
 * Purpose.     The store as one object: its parts, its replicas, its one way into failure, its end.
 * Invariants.  ST1 After a failed write or flush nothing more is promised; there is no way back but
 *                  reopening.
 *              ST2 Replicas are listed by uuid, a staging one after its visible one.
 *              ST3 A tree of a replica that leaves is a ghost in the same step.
 * States.      created -> ready (open.c) -> failed | closing -> gone.
 * Ownership.   Owns superblocks, space, cache, worker and replicas.
 * Limits.      memory_bytes: see state/budget.c.
 */
#include "engine/store/store.h"

#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/port/clock.h"
#include "engine/store/state/beside.h"
#include "engine/store/checkpoint/checkpoint.h"
#include "engine/store/destage/fold.h"
#include "engine/store/core/discard.h"
#include "engine/store/core/grow.h"
#include "engine/store/replica/import.h"
#include "engine/store/snapshot/snapshot_state.h"
#include "engine/store/map/map_edit.h"
#include "engine/store/destage/merge.h"
#include "engine/store/snapshot/block_match.h"
#include "engine/store/destage/past.h"
#include "engine/store/record.h"
#include "engine/store/repair/rewrite.h"
#include "engine/store/scrub.h"
#include "engine/store/snapshot/snapshot_state.h"
#include "engine/store/common/stall.h"
#include "engine/store/state/read_pool.h"
#include "engine/store/state/spill.h"
#include "engine/store/state/store_state.h"
#include "engine/store/scrub/audit_turn.h"
#include "engine/store/scrub/twins.h"
#include "engine/store/core/core.h"
#include "engine/store/log/shared_log.h"
#include "engine/store/replica/replica_fold.h"
#include "engine/store/snapshot/past_state.h"
#include "engine/store/state/replica_state.h"

#define MEMORY_DEFAULT (256ull << 20)
#define INDEX_ENTRY_BYTES 56u /* entry and its share of the buckets */

static void failed_from_supers(void *ctx, int rc, const char *what);

/* --- events from lower modules --- */

static void on_failed(struct store *s)
{
	LIST_FOR_EACH(link, &s->entries)
		replica_store_failed(container_of(link, struct replica_entry, link)->r);
	if (s->fold != NULL)
		fold_kick(&s->fold_queue);
	if (s->past != NULL)
		past_kick(s->past);
	if (s->checkpoint != NULL)
		checkpoint_wake(&s->progress);
	growing_stop(s);
	shared_log_wake(s->shared.log);
	if (s->audit != NULL)
		audit_wake_waiter(s->audit);
	store_imports_go(s);
}

static void on_replica_removed(struct store *s, struct replica_entry *e)
{
	ledger_settle(e->r, (struct lsn){UINT64_MAX});
	sweep_forget(e->r);
	index_budget_forget(e->r);
	fold_replica_gone(s->fold, e);
}

static void on_replica_forgotten(struct store *s, const struct replica *r)
{
	checkpoint_replica_gone(s->checkpoint, r);
}

static const struct store_events events = {.failed = on_failed,
					   .replica_removed = on_replica_removed,
					   .replica_forgotten = on_replica_forgotten};

static void store_page_suspect(struct store *s, uint64_t address)
{
	twins_suspect(s->twins, address);
}

/* --- life --- */

int store_create(struct env *env, struct disk *disk, const struct store_opts *opts,
		 struct store **ret)
{
	struct store *s = calloc(1, sizeof(*s));
	struct supers_opts so = {.env = env,
				 .disk = disk,
				 .mutant = opts->mutant,
				 .read_only = opts->read_only,
				 .failed = failed_from_supers};
	int rc;

	if (s == NULL)
		return -ERR_NOMEM;
	s->events = &events;
	s->env = env;
	s->device = disk;
	s->opts = *opts;
	if (s->opts.memory_bytes == 0)
		s->opts.memory_bytes = MEMORY_DEFAULT;
	list_init(&s->entries);
	list_init(&s->activity.active);
	for (uint32_t i = 0; i < UUID_BUCKETS; i++)
		list_init(&s->buckets[i]);
	list_init(&s->ghosts);
	list_init(&s->block_matches);
	list_init(&s->makers);
	list_init(&s->forgotten);
	list_init(&s->stage_makers);
	list_init(&s->shelvings);
	list_init(&s->switches);
	list_init(&s->import_queue);
	so.ctx = s;
	rc = shared_log_open(s, &s->shared.log);
	if (rc == 0)
		rc = supers_open(&so, &s->supers);
	if (rc < 0) {
		shared_log_close(&s->shared.log);
		free(s);
		return rc;
	}
	*ret = s;
	return 0;
}

int store_create_parts(struct store *s)
{
	const struct disk_super *super = supers_content(s->supers);
	struct map_cache_opts co = {.env = s->env, .disk = s->disk, .mutant = s->opts.mutant};
	int rc;

	memcpy(s->uuid.b, super->store, sizeof(s->uuid.b));
	rc = space_open(super->bytes, super->segment_bytes, &s->space);
	if (rc == 0 && super->grown_bytes != 0) {
		rc = space_grow(s->space, super->grown_bytes);
		if (rc == 0)
			space_grown(s->space);
	}
	if (rc < 0)
		return rc == -ERR_INVALID ? -ERR_CORRUPT : rc;
	space_set_share(s->space, s->opts.journal_percent != 0 ? s->opts.journal_percent
							       : super->journal_percent);
	space_cap_share(s->space, s->opts.journal_bytes_max);
	space_set_step(s->space, s->opts.short_steps ? 1 : SPACE_STEP_UNITS);
	budget_divide(s, super_disk_bytes(super));
	s->index_max = (uint32_t)(s->budget.index_bytes / INDEX_ENTRY_BYTES);
	co.page_suspect = store_page_suspect;
	co.page_lost = repair_page_lost;
	disk_depth_init(&s->depth, s->env->clock);
	co.depth = &s->depth;
	co.space = s->space;
	co.store = s->uuid;
	co.disk_bytes = super_disk_bytes(super);
	co.memory_bytes = s->budget.map_bytes;
	co.growth_bytes = s->budget.map_growth_bytes;
	rc = map_cache_open(&co, &s->cache);
	if (rc == 0)
		rc = write_cache_open(s->budget.write_bytes, &s->write_cache);
	if (rc == 0)
		rc = spill_open(s, &s->spill);
	if (rc == 0)
		rc = record_pool_open(store_records_max(s), &s->records);
	if (rc == 0)
		rc = read_pool_open(&s->read_pool);
	if (rc == 0)
		rc = beside_open(s, &s->beside);
	if (rc == 0)
		rc = checkpoint_open(s, &s->checkpoint);
	if (rc == 0)
		rc = fold_open(s, &s->fold);
	if (rc == 0)
		rc = import_pool_open(s, &s->import_pool);
	if (rc == 0)
		rc = store_snapshots_open(s);
	if (rc == 0)
		rc = rewrites_open(s, &s->rewrites);
	if (rc == 0)
		rc = twins_open(s, &s->twins);
	if (rc == 0)
		rc = scrub_open(s, &s->scrub);
	if (rc == 0)
		rc = past_open(s, &s->past);
	if (rc == 0)
		rc = merge_open(s, &s->merge);
	return rc;
}

void store_free(struct store **sp)
{
	struct store *s = *sp;
	struct list_link *link;

	*sp = NULL;
	if (s == NULL)
		return;
	store_opening_abandon(s);
	stage_switches_abandon(s);
	shelvings_abandon(s);
	growing_free(s);
	stall_watch_close(&s->stall);
	discard_close(&s->discard);
	if (s->cache != NULL)
		s->cache->closing = true;
	import_pool_close(&s->import_pool);
	scrub_close(&s->scrub, s->abandoned);
	audit_close(&s->audit);
	rewrites_close(&s->rewrites);
	twins_close(&s->twins);
	past_close(&s->past);
	merge_close(&s->merge);
	block_matches_free(s);
	fold_close(&s->fold);
	checkpoint_close(&s->checkpoint);
	beside_close(&s->beside);
	for (uint32_t i = 0; i < s->entry_count; i++)
		replica_activate(s->by_index[i]->r); /* freeing would link it to freed entries */
	while ((link = list_pop_front(&s->entries)) != NULL) {
		struct replica_entry *e = container_of(link, struct replica_entry, link);

		if (s->abandoned)
			replica_abandon(&e->r);
		else
			replica_free(&e->r);
		free(e->waits);
		free(e);
	}
	replica_makers_abandon(s);
	replica_deletions_abandon(s);
	free(s->by_index);
	free(s->unreadable.ranges);
	store_snapshots_close(s);
	while ((link = list_pop_front(&s->ghosts)) != NULL) {
		struct map *m = container_of(link, struct ghost, link)->map;

		map_destroy(&m);
	}
	record_pool_close(&s->records);
	spill_close(&s->spill);
	write_cache_close(&s->write_cache);
	read_pool_close(&s->read_pool);
	map_cache_close(&s->cache, s->abandoned);
	space_close(&s->space);
	supers_close(&s->supers, s->abandoned);
	shared_log_close(&s->shared.log);
	free(s);
}

void store_abandon(struct store **s)
{
	if (*s == NULL)
		return;
	(*s)->abandoned = true;
	store_free(s);
}

/* --- closing --- */

enum close_phase { CLOSE_QUIET, CLOSE_CHECKPOINT, CLOSE_STOP, CLOSE_SUPERS };

struct store_closing {
	struct op op;
	struct store *s;
	enum close_phase phase;
	struct completion part, *done;
	int rc;
};

static bool replicas_are_idle(struct store *s, struct op *op)
{
	LIST_FOR_EACH(link, &s->entries)
		if (!replica_is_idle(container_of(link, struct replica_entry, link)->r, op))
			return false;
	return true;
}

static void closing_step(struct op *op)
{
	struct store_closing *c = container_of(op, struct store_closing, op);
	struct store *s = c->s;
	struct completion *done = c->done;
	int rc;

	if (op->waits != 0)
		return; /* wait: the part */
	switch (c->phase) {
	case CLOSE_QUIET:
		if (!discard_is_idle(s->discard, op) || !growing_is_idle(s, op) || !scrub_is_idle(s, op) ||
		    !past_is_idle(s->past, op) || !spill_is_idle(s->spill, op) ||
		    !replicas_are_idle(s, op) || !shared_log_is_idle(s->shared.log, op))
			return; /* wait: their I/O */
		c->phase = CLOSE_CHECKPOINT;
		completion_arm(&c->part, op, 1);
		if (s->failed || s->opts.read_only)
			completion_fire(&c->part, 0);
		else
			fold_want_checkpoint(&s->fold_queue, &c->part);
		return; /* wait: the checkpoint */
	case CLOSE_CHECKPOINT:
		c->rc = c->part.rc;
		c->phase = CLOSE_STOP;
		completion_arm(&c->part, op, 1);
		fold_stop(s->fold, &c->part);
		return; /* wait: the worker */
	case CLOSE_STOP:
		c->phase = CLOSE_SUPERS;
		op_wake(op);
		return; /* wait: our turn */
	case CLOSE_SUPERS:
		rc = c->rc;
		store_free(&s);
		free(c);
		completion_fire(done, rc);
		return;
	}
}

void store_close(struct store **sp, struct completion *done)
{
	struct store *s = *sp;
	struct store_closing *c = calloc(1, sizeof(*c));

	*sp = NULL;
	assert(s != NULL && c != NULL);
	s->closing = true;
	op_init(&c->op, s->env->ready, closing_step);
	c->s = s;
	c->done = done;
	op_wake(&c->op);
}

/* --- failure --- */

static void failed_from_supers(void *ctx, int rc, const char *what)
{
	store_fail(ctx, rc, what);
}

void store_status_brief(const struct store *s, struct store_status *ret)
{
	memset(ret, 0, sizeof(*ret));
	ret->uuid = s->uuid;
	ret->incarnation = supers_content(s->supers)->incarnation;
	ret->bytes = super_disk_bytes(supers_content(s->supers));
	ret->used_bytes = space_used_bytes(s->space);
	ret->free_bytes = space_free_bytes(s->space);
	ret->journal_bytes = space_journal_share_bytes(s->space);
	ret->replica_cost_bytes = space_replica_cost_bytes(s->space);
	ret->has_chunks_for_replica = space_has_chunks_for_replica(s->space);
	ret->journal_used_bytes = space_journal_used_bytes(s->space);
	ret->segment_bytes = space_segment_bytes(s->space);
	ret->recovery_read_bytes = s->recovery_read_bytes;
	ret->checkpoint_seq = checkpoint_seq(&s->progress);
	ret->stalled_replicas = store_stalled_replicas(s);
	ret->map_miss_percent = read_stats_miss_percent(&s->read_stats);
	ret->duplicate_bytes = s->snapshots.duplicate_blocks * BLOCK_BYTES;
	ret->failed = s->failed;
}

void store_status(const struct store *s, struct store_status *ret)
{
	store_status_brief(s, ret);
	LIST_FOR_EACH(link, &s->entries) {
		struct index *x = replica_index(container_of(link, struct replica_entry, link)->r);

		ret->index_entries += index_count(x);
		ret->index_entries_max += index_max(x);
	}
	ret->shares = !list_empty(&s->ghosts);
	LIST_FOR_EACH(link, &s->entries) {
		const struct replica_snaps *n =
			replica_snaps(container_of(link, struct replica_entry, link)->r);

		ret->shares = ret->shares || n->cloned || !list_empty(&n->list);
	}
}
