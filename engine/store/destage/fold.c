/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/destage/fold.c
 * Purpose.     Move committed content from the journal to its home, oldest first, one replica after the
 *              other, so that the journal can be trimmed; everything else that moves space runs in
 *              turns with it.
 * Invariants.  F1  Only index entries (committed records) are folded; a window ends at a record boundary.
 *              F2  Home blocks are written, then leaves are changed in memory, then, at the end of the
 *                  window, the index forgets: a reader finds the same content at every moment.
 *              F3  In place is safe: until a checkpoint, which flushes first, says otherwise, recovery
 *                  has the block in the journal.
 *              F4  A leaf is locked from the first look to the last change.
 *              F5  Where entries overlap the highest LSN wins.
 *              F6  In a staging tree whose list of trims has overflowed (streamed_trims.c) a discard leaves a zero, so
 *                  that no base block comes after it (QUORUM J8).
 *              F7  Only what is below a commit LSN that a crash does not take back (commit_durable) is
 *                  folded: else recovery would show, for a while, the block before an uncommitted record
 *                  whose place the record had already taken.  Only a checkpoint or a destage limit
 *                  (limits.c) makes one so: a commit that recovery read in records is taken back by a cut of these records.
 *              F8  References of a tree nobody uses are dropped only when a durable checkpoint says that it
 *                  is such a tree (ghost.after).  Before, a crash would bring its reader back, while what
 *                  was shared with it looked like another tree's own and was written in place.
 *              F9  A window ends where a snapshot begins: the next checkpoint pins it and goes on behind it.
 *              F10 Nothing from a replica's fold cap on is folded (import.c I5): no checkpoint helps then.
 *              F11 No step takes long: what grows with the window is done in parts, with a turn of the loop between.
 * States.      IDLE -> WINDOW -> GATHER -> MOVE (loads, locks and journal reads) -> WRITE -> GATHER ...
 *              -> FORGET -> IDLE;  IDLE -> DISCARD -> IDLE;  IDLE -> REWRITE -> IDLE (repair.c, twins.c);  IDLE -> PAST -> IDLE (past.c, merge.c);  IDLE -> LIMITS, STEAL, CHECKPOINT ->
 *              back.
 * Ownership.   The replica of a window is held; leaves of a batch are pinned.
 * Failure.     A read error, a lost map page or a full store ends the window; the replica is retried later and
 *              who waits for it is told.  A failed home write fails the store.
 * Limits.      A window: WINDOW_ITEMS_MAX entries; a batch: BATCH_BLOCKS of payload, BATCH_LEAVES.
 */
#include "engine/store/destage/fold.h"

#include <inttypes.h>
#include <stdlib.h>

#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/base/seeded_bug.h"
#include "engine/port/clock.h"
#include "engine/store/common/breath.h"
#include "engine/store/checkpoint/checkpoint.h"
#include "engine/store/checkpoint/limits.h"
#include "engine/store/destage/backlog.h"
#include "engine/store/destage/fold_batch.h"
#include "engine/store/journal/index.h"
#include "engine/store/map/map_edit.h"
#include "engine/store/map/map_readahead.h"
#include "engine/store/destage/merge.h"
#include "engine/store/destage/past.h"
#include "engine/store/repair/rewrite.h"
#include "engine/store/snapshot/snapshot_state.h"
#include "engine/store/scrub/audit_turn.h"
#include "engine/store/scrub/twins.h"
#include "engine/store/replica/journal_pool.h"
#include "engine/store/replica/replica_fold.h"
#include "engine/store/state/pace.h"
#include "engine/store/state/spill.h"

#define WINDOW_ITEMS_MAX 131072u
#define WINDOW_ITEMS_MIN 4096u
#define RETRY_NS (100 * MS_NS)
#define RETRY_READ_NS (2 * SEC_NS) /* before a block that the disk cannot read is given up */
#define RETRY_BAD_NS (30 * SEC_NS) /* a lost map page does not mend itself */
#define POLL_MS 100u
#define DISCARD_LEAVES 256u /* in one turn */
#define DISCARD_STEP_LEAVES 16u
#define GHOST_TURNS 8u
#define PAST_TURNS 8u /* between two windows */

#define BIT_LOAD (1u << 0)
#define BIT_CHECKPOINT (1u << 1)
#define BIT_BATCH (1u << 2)
#define BIT_TIMER (1u << 3)
#define BIT_REWRITE (1u << 4)
#define BIT_PAST (1u << 5)
#define BIT_BREATH (1u << 6)
#define BIT_AHEAD (1u << 7)

enum fold_phase {
	FOLD_IDLE,
	FOLD_WINDOW,
	FOLD_BATCH,
	FOLD_FORGET,
	FOLD_DISCARD,
	FOLD_DISCARDED, /* until what was read ahead has arrived */
	FOLD_REWRITE,
	FOLD_PAST,
	FOLD_LIMITS,
	FOLD_AUDIT,	 /* then back to `after` */
	FOLD_STEAL,	 /* the same */
	FOLD_CHECKPOINT, /* the same */
};

struct fold {
	struct store *s;
	struct fold_queue *queue;
	struct op op;
	enum fold_phase phase, after;
	struct fold_batch *batch;
	struct completion batch_done, checkpoint_done, rewrite_done, past_done;
	uint32_t past_turns, ghost_turns; /* since the last window */
	struct leaf_load load;
	struct map_readahead ahead;
	int discard_rc;	     /* how the turn ended */
	bool audited;	     /* the audit had the last turn */
	bool loading;	     /* load was started and not looked at */
	struct ghost *ghost; /* FOLD_DISCARD: being given back */
	struct mono_ns ghost_retry; /* no ghost gets a turn before this */
	uint32_t discarded;  /* leaves, in this turn */
	struct timer timer;

	struct replica_entry *entry; /* of the window; NULL: it left meanwhile */
	struct replica *r;	     /* held while a window is under way */
	struct index_window window;  /* its items are ours for life */
	bool taking;		     /* a window was begun, not all of it is taken and sorted */
	struct timer breath;
	struct backlog backlog;
	struct uuid last; /* whose turn it was */

	struct waits checkpoint_now;
	struct completion *stop;
	bool stopped;	      /* it fired: nothing begins any more */
	enum store_room room; /* as told last */
};

static void fold_step(struct op *op);
static int idle_step(struct fold *f);
static int work_step(struct fold *f);
static int window_step(struct fold *f);
static int batch_step(struct fold *f);
static int forget_step(struct fold *f);
static int discard_step(struct fold *f);
static int discarded_step(struct fold *f);
static void window_end(struct fold *f, int rc);
static void waits_check(struct fold *f);
static void timer_set(struct fold *f);
static void timer_arm(struct fold *f);
static void timer_arm_at(struct fold *f, struct mono_ns deadline);
static void past_ended(struct fold *f);

static void phase_set(struct fold *f, enum fold_phase phase)
{
	f->phase = phase;
	f->queue->busy = phase != FOLD_IDLE;
}

int fold_open(struct store *s, struct fold **ret_fold)
{
	struct fold *f = calloc(1, sizeof(*f));
	int rc = -ERR_NOMEM;

	if (f == NULL)
		return -ERR_NOMEM;
	f->s = s;
	f->queue = &s->fold_queue;
	f->queue->worker = &f->op;
	op_init(&f->op, s->env->ready, fold_step);
	wait_set_init(&f->ahead.flying, &f->op, BIT_AHEAD);
	list_init(&f->queue->turns);
	f->window.items_max = s->index_max < WINDOW_ITEMS_MAX ? s->index_max : WINDOW_ITEMS_MAX;
	if (f->window.items_max < WINDOW_ITEMS_MIN)
		f->window.items_max = WINDOW_ITEMS_MIN;
	f->window.items = malloc(f->window.items_max * sizeof(*f->window.items));
	if (f->window.items != NULL)
		rc = fold_batch_open(s, &f->batch);
	if (rc < 0) {
		fold_close(&f);
		return rc;
	}
	*ret_fold = f;
	return 0;
}

void fold_close(struct fold **fp)
{
	struct fold *f = *fp;

	*fp = NULL;
	if (f == NULL)
		return;
	if (timer_armed(&f->timer) && !f->s->abandoned)
		clock_timer_disarm(f->s->env->clock, &f->timer);
	if (!f->s->abandoned) {
		breath_end(f->s->env, &f->breath);
		op_unqueue(&f->op);
	}
	fold_batch_close(&f->batch);
	free(f->window.items);
	free(f->queue->checkpoint_waits.done);
	free(f->checkpoint_now.done);
	*f->queue = (struct fold_queue){0};
	free(f);
}

static void entry_waits_fire(struct replica_entry *e, int rc)
{
	uint32_t n = e->wait_count;

	e->wait_count = 0;
	for (uint32_t i = 0; i < n; i++)
		completion_fire(e->waits[i].done, rc);
}

void fold_replica_gone(struct fold *f, struct replica_entry *e)
{
	entry_waits_fire(e, -ERR_NOT_FOUND);
	if (f->entry == e)
		f->entry = NULL;
	op_wake(&f->op);
}

void fold_stop(struct fold *f, struct completion *done)
{
	assert(f->stop == NULL);
	f->stop = done;
	op_wake(&f->op);
}

static void turns_run(struct fold *f)
{
	struct list_link *link;

	while ((link = list_pop_front(&f->queue->turns)) != NULL) {
		struct fold_turn *t = container_of(link, struct fold_turn, link);

		t->turn(t);
	}
}

static void fail_all(struct fold *f)
{
	LIST_FOR_EACH(link, &f->s->entries)
		entry_waits_fire(container_of(link, struct replica_entry, link), -ERR_FAILED);
	waits_fire_all(&f->checkpoint_now, -ERR_FAILED);
	waits_fire_all(&f->queue->checkpoint_waits, -ERR_FAILED);
	twins_fail(f->s->twins);
	turns_run(f);
}

/* A window can take a minute on a slow disk. */
static void turns_run_between_batches(struct fold *f)
{
	LIST_FOR_EACH_SAFE(link, &f->queue->turns) {
		struct fold_turn *t = container_of(link, struct fold_turn, link);

		if (t->between_batches) {
			list_remove(link);
			t->turn(t);
		}
	}
}

static void fold_step(struct op *op)
{
	struct fold *f = container_of(op, struct fold, op);
	int rc = 0;

	while (rc == 0) {
		if (f->s->failed && (op->waits & ~BIT_TIMER) == 0) {
			if (f->r != NULL)
				window_end(f, -ERR_FAILED);
			phase_set(f, FOLD_IDLE);
			fail_all(f);
		}
		switch (f->phase) {
		case FOLD_IDLE:
			rc = idle_step(f);
			break;
		case FOLD_WINDOW:
			rc = window_step(f);
			break;
		case FOLD_BATCH:
			rc = batch_step(f);
			break;
		case FOLD_FORGET:
			rc = forget_step(f);
			break;
		case FOLD_DISCARD:
			rc = discard_step(f);
			break;
		case FOLD_DISCARDED:
			rc = discarded_step(f);
			break;
		case FOLD_REWRITE:
			if ((op->waits & BIT_REWRITE) != 0)
				return; /* wait: repair.c, twins.c */
			phase_set(f, FOLD_IDLE);
			break;
		case FOLD_PAST:
			if ((op->waits & BIT_PAST) != 0)
				return; /* wait: past.c, merge.c */
			past_ended(f);
			break;
		case FOLD_LIMITS:
		case FOLD_AUDIT:
		case FOLD_STEAL:
		case FOLD_CHECKPOINT:
			if ((op->waits & BIT_CHECKPOINT) != 0)
				return; /* wait: checkpoint.c, audit.c */
			if (f->phase == FOLD_LIMITS && f->checkpoint_done.rc == 0)
				limits_written(f->s);
			if (f->phase == FOLD_CHECKPOINT) {
				waits_fire_all(&f->checkpoint_now, f->checkpoint_done.rc);
				waits_check(f);
				usage_refresh(f->s);
				budget_enforce(f->s);
			}
			phase_set(f, f->after);
			break;
		}
	}
	if (f->phase == FOLD_IDLE && f->stop != NULL && op->waits == 0) {
		struct completion *stop = f->stop;

		f->stop = NULL;
		f->stopped = true;
		completion_fire(stop, 0);
	}
}

static bool too_dirty(const struct fold *f)
{
	return cache_dirty_slots(f->s->cache) > cache_dirty_limit(f->s->cache);
}

static void start_checkpoint(struct fold *f)
{
	struct waits now = f->checkpoint_now;

	assert(now.count == 0);
	f->checkpoint_now = f->queue->checkpoint_waits;
	f->queue->checkpoint_waits = now;
	f->after = f->phase;
	phase_set(f, FOLD_CHECKPOINT);
	f->backlog = (struct backlog){};
	f->queue->freed = false;
	completion_arm(&f->checkpoint_done, &f->op, BIT_CHECKPOINT);
	checkpoint_run(f->s->checkpoint, &f->checkpoint_done);
}

static void start_steal(struct fold *f)
{
	f->after = f->phase;
	phase_set(f, FOLD_STEAL);
	completion_arm(&f->checkpoint_done, &f->op, BIT_CHECKPOINT);
	checkpoint_steal(f->s->checkpoint, &f->checkpoint_done);
}

/* The audit takes turns with all other work.  True: it has begun one. */
static bool start_audit(struct fold *f)
{
	bool had_turn = f->audited && !audit_goes_first(f->s->audit);

	f->audited = !had_turn && audit_wants_turn(f->s->audit);
	if (!f->audited)
		return false;
	f->after = f->phase;
	phase_set(f, FOLD_AUDIT);
	completion_arm(&f->checkpoint_done, &f->op, BIT_CHECKPOINT);
	audit_turn(f->s->audit, &f->checkpoint_done);
	return true;
}

static void past_ended(struct fold *f)
{
	phase_set(f, FOLD_IDLE);
	if (too_dirty(f))
		start_steal(f);
}

static void start_past(struct fold *f)
{
	f->past_turns++;
	phase_set(f, FOLD_PAST);
	completion_arm(&f->past_done, &f->op, BIT_PAST);
	past_turn(f->s->past, f->batch, &f->past_done);
}

/* Those who waited for a fold that is durable now. */
static void waits_check(struct fold *f)
{
	FOR_EACH_ACTIVE(e, f->s) {
		uint32_t kept = 0, n = e->wait_count;

		if (e->leaving)
			continue;
		for (uint32_t i = 0; i < n; i++) {
			if (e->waits[i].upto.v <= replica_fold_lsn(e->r).v)
				completion_fire(e->waits[i].done, 0);
			else
				e->waits[kept++] = e->waits[i];
		}
		e->wait_count = kept;
	}
}

/* Records that may go home now.  F7, F10 */
static struct lsn entry_upto(const struct replica_entry *e)
{
	return lsn_min(lsn_min(lsn_min(replica_commit_lsn(e->r), e->commit_durable),
			       replica_mark_lsn(e->r)), /* F9 */
		       replica_fold_cap_lsn(e->r));
}

static bool entry_has_work(const struct replica_entry *e)
{
	return !e->leaving && e->folded.v < replica_commit_lsn(e->r).v;
}

static bool entry_may_run(const struct fold *f, const struct replica_entry *e)
{
	if (!entry_has_work(e))
		return false;
	if (e->retry.v != 0 && clock_now(f->s->env->clock).v < e->retry.v)
		return false;
	return e->wait_count > 0 || replica_fold_wanted(e->r) || ledger_is_urgent(f->s);
}

/* The next replica after `last` in uuid order that wants a window; NULL: none. */
static struct replica_entry *entry_next(const struct fold *f)
{
	struct replica_entry *first[2] = {NULL, NULL}; /* up to `last`, and after it */

	FOR_EACH_ACTIVE(e, f->s) {
		struct replica_entry **best = &first[uuid_compare(&e->group, &f->last) > 0];

		if ((*best == NULL || uuid_compare(&e->group, &(*best)->group) < 0 ||
		     (uuid_equal(&e->group, &(*best)->group) && !replica_is_staging(e->r))) &&
		    entry_may_run(f, e) && e->folded.v < entry_upto(e).v)
			*best = e;
	}
	return first[1] != NULL ? first[1] : first[0];
}

/* F7: the replica wants a window, but first its commit LSN has to be durable. */
static bool awaits_commit(const struct fold *f, const struct replica_entry *e)
{
	return entry_may_run(f, e) && e->folded.v >= entry_upto(e).v &&
	       e->folded.v < replica_fold_cap_lsn(e->r).v;
}

/* Is it time, although nobody asked?  Something was folded and its journal is wanted, or all is quiet. */
static bool checkpoint_due(const struct fold *f, bool more)
{
	bool defers = backlog_can_wait(&f->backlog, f->s);

	if (f->queue->freed || space_wants_checkpoint(f->s->space))
		return true;
	if (more && backlog_is_shared(&f->backlog, f->s))
		return false;
	if (f->backlog.windows >= BACKLOG_WINDOWS_MAX && !defers)
		return true;
	FOR_EACH_ACTIVE(e, f->s) {
		if (awaits_commit(f, e) && !limits_can_cover(f->s, e))
			return true;
		if (!e->leaving && replica_anchor_reached(e->r, e->folded))
			return true;
		if (e->leaving || e->folded.v <= replica_fold_lsn(e->r).v)
			continue;
		if (defers && e->wait_count == 0 ? replica_checkpoint_wanted(e->r)
						 : !more || replica_fold_wanted(e->r))
			return true;
	}
	return false;
}

/* True: it has begun to write them. */
static bool start_limits(struct fold *f)
{
	FOR_EACH_ACTIVE(e, f->s) {
		if (!awaits_commit(f, e) || !limits_can_cover(f->s, e))
			continue;
		f->after = FOLD_IDLE;
		phase_set(f, FOLD_LIMITS);
		completion_arm(&f->checkpoint_done, &f->op, BIT_CHECKPOINT);
		limits_write(f->s, &f->checkpoint_done);
		return true;
	}
	return false;
}

/* Nobody reads it any more, and after a crash nobody will.  F8 */
static bool ghost_begin(struct fold *f, struct ghost *g)
{
	int rc = -ERR_AGAIN;

	if (g->begun)
		return true;
	if (checkpoint_seq(&f->s->progress) >= g->after)
		rc = map_forget(g->map);
	if (rc == -ERR_AGAIN)
		f->queue->freed = true; /* a checkpoint first */
	else if (rc == -ERR_BUSY)
		timer_arm(f);
	g->begun = rc == 0;
	return g->begun;
}

static struct ghost *ghost_next(struct fold *f)
{
	if (audit_is_first(f->s) && !SEEDED_BUG(f->s->opts.mutant, STORE_MUTANT_AUDIT_FREES))
		return NULL; /* another tree may need what it would free */
	if (f->ghost_retry.v != 0 && clock_now(f->s->env->clock).v < f->ghost_retry.v) {
		timer_arm(f);
		return NULL;
	}
	f->ghost_retry.v = 0;
	LIST_FOR_EACH(link, &f->s->ghosts) {
		struct ghost *g = container_of(link, struct ghost, link);

		if (!g->stuck && ghost_begin(f, g))
			return g;
	}
	return NULL;
}

/* What next?  0: go on; 1: nothing to do now. */
static int idle_step(struct fold *f)
{
	if (f->stopped || f->s->failed || !f->s->ready || f->s->opts.read_only)
		return 1;
	/* A window, and what is written while it runs, then fit the journal without throttling. */
	write_cache_set_target(f->s->write_cache, space_journal_share_bytes(f->s->space) / 5 * 2);
	index_budget_enforce(f->s);
	store_watch_destaging(f->s);
	crowding_update(f->s);
	turns_run(f);
	if (f->queue->checkpoint_waits.count > 0) {
		start_checkpoint(f);
		return 0;
	}
	if (f->stop != NULL) {
		if (timer_armed(&f->timer))
			clock_timer_disarm(f->s->env->clock, &f->timer);
		return 1;
	}
	if (journal_pool_poll(f->s))
		timer_arm(f);
	if (rewrites_wait(f->s->rewrites)) {
		phase_set(f, FOLD_REWRITE);
		completion_arm(&f->rewrite_done, &f->op, BIT_REWRITE);
		rewrites_run(f->s->rewrites, &f->rewrite_done);
		return 0;
	}
	if (twins_wait(f->s->twins)) {
		phase_set(f, FOLD_REWRITE);
		completion_arm(&f->rewrite_done, &f->op, BIT_REWRITE);
		twins_run(f->s->twins, &f->rewrite_done);
		return 0;
	}
	return start_audit(f) || work_step(f) == 0 || start_audit(f) ? 0 : 1;
}

/* Destaging, and what frees space.  Returns as idle_step. */
static int work_step(struct fold *f)
{
	struct replica_entry *e = entry_next(f);

	if (checkpoint_due(f, e != NULL)) {
		start_checkpoint(f);
		return 0;
	}
	if (!(e != NULL && backlog_is_shared(&f->backlog, f->s)) && start_limits(f))
		return 0;
	if (too_dirty(f)) { /* by imports */
		start_steal(f);
		return 0;
	}
	if (past_wants_turn(f->s->past) && (e == NULL || f->past_turns < PAST_TURNS)) {
		start_past(f);
		return 0;
	}
	f->past_turns = 0;
	/* Freeing deleted data takes turns with destaging, which never pauses under load. */
	f->ghost = e == NULL || f->ghost_turns < GHOST_TURNS ? ghost_next(f) : NULL;
	if (f->ghost != NULL) {
		f->ghost_turns++;
		phase_set(f, FOLD_DISCARD);
		return 0;
	}
	if (e != NULL) {
		f->ghost_turns = 0;
		crowding_note_window(f->s);
		f->entry = e;
		f->r = e->r;
		f->last = *replica_uuid(e->r);
		replica_hold(f->r);
		phase_set(f, FOLD_WINDOW);
		return 0;
	}
	if (!f->queue->freed && merge_wants_turn(f->s->merge)) {
		phase_set(f, FOLD_PAST);
		completion_arm(&f->past_done, &f->op, BIT_PAST);
		merge_turn(f->s->merge, f->batch, &f->past_done);
		return 0;
	}
	if (f->queue->freed)
		return 0; /* the checkpoint that a ghost waits for */
	timer_set(f);
	return 1; /* wait: a kick, or the timer */
}

/* Look again soon while something could be folded: idleness is seen by looking. */
static void timer_set(struct fold *f)
{
	struct mono_ns merge = merge_next_turn(f->s->merge);
	bool any = merge.v != 0;

	if (any && merge.v < clock_now(f->s->env->clock).v + POLL_MS * MS_NS)
		timer_arm_at(f, merge);
	FOR_EACH_ACTIVE(e, f->s)
		any = any || entry_has_work(e) ||
		      (!e->leaving && e->folded.v > replica_fold_lsn(e->r).v);
	if (any)
		timer_arm(f);
}

static void timer_arm(struct fold *f)
{
	timer_arm_at(f, (struct mono_ns){clock_now(f->s->env->clock).v + POLL_MS * MS_NS});
}

static void timer_arm_at(struct fold *f, struct mono_ns deadline)
{
	if ((f->op.waits & BIT_TIMER) != 0)
		return;
	f->timer.deadline = deadline;
	completion_arm(&f->timer.done, &f->op, BIT_TIMER);
	clock_timer_arm(f->s->env->clock, &f->timer);
}

/* --- a window --- */

/* The next part of the work in the next turn.  F11 */
static int breathe(struct fold *f)
{
	breath_take(f->s->env, &f->breath, &f->op, BIT_BREATH);
	return 1; /* wait: our next turn */
}

static int window_begin(struct fold *f)
{
	struct index *x = replica_index(f->r);
	struct index_window *w = &f->window;
	uint32_t need = index_window_need(x);

	assert(f->entry->folded.v < entry_upto(f->entry).v);
	if (need > w->items_max) { /* one record of very many discards */
		struct index_item *more = realloc(w->items, need * sizeof(*more));

		if (more == NULL)
			return -ERR_NOMEM;
		w->items = more;
		w->items_max = need;
	}
	w->upto = entry_upto(f->entry); /* F1 */
	replica_cached(f->r)->destaging = w->upto;
	sweep_window_begin(f->r, w,
			   f->entry->wait_count > 0 || replica_mark_lsn(f->r).v != UINT64_MAX);
	index_window_begin(x, w);
	f->taking = true;
	return 0;
}

static int window_step(struct fold *f)
{
	int rc = 0;

	if ((f->op.waits & BIT_BREATH) != 0)
		return 1; /* wait: our next turn */
	if (f->entry == NULL || replica_is_deleted(f->r))
		rc = -ERR_NOT_FOUND;
	else if (!f->taking)
		rc = window_begin(f);
	if (rc == 0 && index_window_step(replica_index(f->r), &f->window))
		return breathe(f);
	f->taking = false;
	if (rc < 0 || f->window.count == 0) {
		window_end(f, rc); /* 0: records without content only */
		return 0;
	}
	fold_batch_begin(f->batch, f->r, f->window.items, f->window.count);
	phase_set(f, FOLD_BATCH);
	completion_arm(&f->batch_done, &f->op, BIT_BATCH);
	fold_batch_run(f->batch, &f->batch_done);
	return 1; /* wait: the first batch */
}

static int batch_step(struct fold *f)
{
	if ((f->op.waits & BIT_BATCH) != 0)
		return 1; /* wait: the batch */
	usage_refresh(f->s);
	budget_enforce(f->s);
	if (f->batch_done.rc < 0) {
		if (f->batch_done.rc == -ERR_IO)
			store_fail(f->s, -ERR_IO, "destage write");
		window_end(f, f->batch_done.rc);
		return 0;
	}
	if (f->entry == NULL || replica_is_deleted(f->r)) {
		window_end(f, -ERR_NOT_FOUND);
		return 0;
	}
	f->s->destage_watch.progress++;
	f->s->ledger.advanced = clock_now(f->s->env->clock);
	pace_update(f->r, fold_batch_done(f->batch));
	if (!fold_batch_more(f->batch)) {
		phase_set(f, FOLD_FORGET);
		return 0;
	}
	turns_run_between_batches(f);
	if (f->queue->checkpoint_waits.count > 0 || space_wants_checkpoint(f->s->space)) {
		f->batch_done.rc = 0;
		start_checkpoint(f); /* in the middle: what was folded is in the journal, too */
		return 0;
	}
	if (too_dirty(f)) {
		start_steal(f);
		return 0;
	}
	if (start_audit(f))
		return 0;
	completion_arm(&f->batch_done, &f->op, BIT_BATCH);
	fold_batch_run(f->batch, &f->batch_done);
	return 1; /* wait: the next batch */
}

/* The index forgets what is in home now, oldest first: what is left of it is newer, so it wins where both have a
 * block.  F2 */
static int forget_step(struct fold *f)
{
	if ((f->op.waits & BIT_BREATH) != 0)
		return 1; /* wait: our next turn */
	if (f->entry == NULL || replica_is_deleted(f->r))
		window_end(f, -ERR_NOT_FOUND);
	else if (index_window_drop(replica_index(f->r), &f->window))
		return breathe(f);
	else
		window_end(f, 0);
	return 0;
}

/* A person should hear of it well before writes are refused, once per change. */
static void room_tell(struct fold *f)
{
	enum store_room room = store_room(f->s);

	if (room > f->room)
		log_warn(f->s->env->log, "store", "%s: %s: %" PRIu64 " MiB left for data",
			 f->s->disk->name,
			 room == STORE_ROOM_LITTLE ? "the store is almost full"
						   : "free space is low",
			 store_writable_bytes(f->s) >> 20);
	f->room = room;
}

static void window_end(struct fold *f, int rc)
{
	struct replica_entry *e = f->entry;

	if (rc == 0 && e != NULL) {
		assert(f->window.upto.v >= e->folded.v);
		e->folded = sweep_window_done(f->r, &f->window);
		write_cache_drop_below(replica_cached(f->r), e->folded);
		spill_drop_below(f->r, e->folded);
		replica_release_memory(f->r);
		if (f->window.sliced)
			ledger_settle_slice(f->r, f->window.slice, f->window.upto);
		ledger_settle(f->r, e->folded);
		merge_suggest(&f->s->fold_queue, false);
		f->s->destage_watch.progress++;
		e->retry.v = 0;
		e->retry_rc = 0;
		backlog_add(&f->backlog, f->s, &f->window);
		counter_add(f->s->env->counters, CTR_FOLDS, 1);
		room_tell(f);
	} else if (e != NULL) {
		uint64_t bad_ns = e->retry_rc == rc ? RETRY_BAD_NS : RETRY_READ_NS;

		if (rc != e->retry_rc && !f->s->failed)
			log_warn(f->s->env->log, "store",
				 "group %s: cannot destage the journal: %s; retrying",
				 replica_name(e->r), err_text(rc));
		e->retry_rc = rc;
		e->retry.v = clock_now(f->s->env->clock).v +
			     (rc == -ERR_CORRUPT ? bad_ns : RETRY_NS);
		entry_waits_fire(e, rc);
		if (rc == -ERR_FULL)
			journal_pool_reclaim(f->s); /* what discards gave comes back, too */
	}
	if (e != NULL)
		pace_update(f->r, 0);
	sweep_window_end(&f->s->sweeps);
	f->entry = NULL;
	f->taking = false;
	replica_release(f->r);
	f->r = NULL;
	phase_set(f, FOLD_IDLE);
}

/* --- ghosts --- */

/* Everything in it was given.  False: look again later. */
static bool ghost_end(struct fold *f, struct ghost *g)
{
	struct map *m = g->map;

	if (m->root.address != DISK_NONE || (m->root_page != NULL && m->root_page->dirty)) {
		g->stuck = g->cleared; /* a damaged page keeps it from going; check names it */
		f->queue->freed = f->queue->freed ||
			   !g->cleared; /* the checkpoint drops the pages that became empty */
		g->cleared = true;
		return true;
	}
	if (!map_is_quiet(m) || map_is_pinned(m))
		return false;
	if ((f->s->audit_state.saved.flags & AUDIT_WAS_DANGLING) != 0)
		store_audit_request(f->s); /* it may have dropped the reference of another tree */
	list_remove(&g->link);
	map_destroy(&m); /* g is in it */
	return true;
}

static int discard_end(struct fold *f, int rc)
{
	f->discard_rc = rc;
	f->discarded = 0;
	f->loading = false;
	phase_set(f, FOLD_DISCARDED);
	return breathe(f);
}

/* A page is given up only while no other load can change which pages of its path are cached. */
static int discard_load_alone(struct fold *f)
{
	if ((f->op.waits & BIT_AHEAD) != 0)
		return 1; /* wait: what was read ahead */
	wait_set_discard(&f->ahead.flying);
	completion_arm(&f->load.done, &f->op, BIT_LOAD);
	map_leaf_load(f->ghost->map, &f->load);
	return 1; /* wait: the page */
}

static int discard_step(struct fold *f)
{
	struct ghost *g = f->ghost;
	int rc = 0;

	if ((f->op.waits & (BIT_LOAD | BIT_BREATH)) != 0)
		return 1; /* wait: a page of the tree, our next turn */
	if (f->loading && f->load.done.rc == -ERR_NOMEM) /* readers have pinned the whole cache */
		return discard_end(f, -ERR_NOMEM);
	if (f->loading && f->load.done.rc < 0 && f->ahead.flying.count > 0)
		return discard_load_alone(f);
	if (f->loading && f->load.done.rc < 0) {
		log_warn(f->s->env->log, "store",
			 "cannot read a map page of deleted data; run 'twinshore store check "
			 "--repair' to free its space");
		map_discard_lost(g->map, f->load.leaf_no);
		f->s->lost_page = true;
	}
	f->loading = false;
	f->load.leaf_no = g->next;
	for (uint32_t n = 0; n < DISCARD_STEP_LEAVES && rc == 0 && !too_dirty(f); n++) {
		rc = map_discard_next(g->map, &f->load);
		f->discarded += rc == 0;
	}
	g->next = f->load.leaf_no;
	if (rc == -ERR_NOT_FOUND)
		return discard_end(f, rc);
	if (f->discarded >= DISCARD_LEAVES || too_dirty(f))
		return discard_end(f, 0);
	if (rc == 0)
		return breathe(f);
	f->loading = true;
	completion_arm(&f->load.done, &f->op, BIT_LOAD);
	map_leaf_load(g->map, &f->load);
	map_readahead_unshared(&f->ahead, g->map, g->next);
	return 1; /* wait: a page of the tree */
}

static int discarded_step(struct fold *f)
{
	int rc = f->discard_rc;

	if ((f->op.waits & (BIT_AHEAD | BIT_BREATH)) != 0)
		return 1; /* wait: pages, our next turn */
	merge_suggest(&f->s->fold_queue, true);
	phase_set(f, FOLD_IDLE);
	if (rc == -ERR_NOMEM || (rc == -ERR_NOT_FOUND && !ghost_end(f, f->ghost))) /* readers */
		f->ghost_retry.v = clock_now(f->s->env->clock).v + RETRY_NS;
	if (rc == 0 && too_dirty(f))
		start_steal(f);
	return 0;
}
