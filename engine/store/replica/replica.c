/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/replica/replica.c
 *
 * Purpose.     One group's replica: appends, positions, watchers, back pressure.  Commit is in
 *              replica_commit.c, checkpoints and recovery in replica_root.c, creation and staging in
 *              replica_life.c, reads in replica_read.c and replica_journal_read.c.
 * Invariants.  L1  trim <= fold <= commit <= tail, and commit <= durable unless the group
 *                  acknowledges `received`: then replica_commit_lsn is what is stable, and this one what is visible.
 *              L2  The index holds exactly the committed records at or above fold, newest content
 *                  first; home and maps hold everything below.
 *              L3  epochs are those of EPOCH records in [0, tail), in order.
 * Ownership.   The store lists replicas; a deleted one lives until fold's last hold ends.
 * Failure.     The store fails as a whole; a hole in the journal makes only its replica refuse
 *              appends.
 */
#include "engine/store/replica.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/base/memory.h"
#include "engine/base/seeded_bug.h"
#include "engine/port/clock.h"
#include "engine/port/env.h"
#include "engine/store/repair/rewrite.h"
#include "engine/store/replica/journal_pool.h"
#include "engine/store/replica/replica_private.h"
#include "engine/store/snapshot/names.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define PIN_SPARED_BYTES (4ull << 20)
#define PIN_QUOTA_SHARE 4u /* a quarter of the journal's share */

static bool is_idle(const struct replica *r);
static void replica_step(struct op *op);
static void release_step(struct op *op);

int replica_make(struct store *s, const struct replica_spec *spec, struct replica **ret)
{
	struct replica *r = memory_alloc_sparse(1, sizeof(*r));
	int rc = -ERR_NOMEM;

	if (r == NULL)
		return rc;
	r->s = s;
	r->env = store_env(s);
	op_init(&r->op, r->env->ready, replica_step);
	op_init(&r->release_op, r->env->ready, release_step);
	r->group = spec->group;
	memcpy(r->name, spec->name, strnlen(spec->name, NAME_BYTES_MAX));
	r->staging = spec->staging;
	list_link_init(&r->link);
	replica_snaps_init(r);
	ledger_init(r);
	write_cache_join(s->write_cache, &r->cached);
	r->cached.mutant = s->opts.mutant;
	r->fold_cap.v = r->stable.v = UINT64_MAX;
	for (uint32_t i = 0; i < REPLICA_PINS; i++)
		r->pins[i].v = UINT64_MAX;
	if (index_open(INDEX_BASE_ENTRIES, &r->index) < 0)
		goto err_after_calloc;
	rc = replica_jobs_open(r);
	if (rc < 0)
		goto err_after_index;
	*ret = r;
	return 0;

err_after_index:
	index_close(&r->index);
err_after_calloc:
	free(r);
	assert(rc < 0);
	return rc;
}

void replica_journal_opts(struct replica *r, struct journal_opts *ret)
{
	*ret = (struct journal_opts){
		.s = r->s,
		.fail = store_fail,
		.env = r->env,
		.disk = store_journal_disk(r->s),
		.shared = r->s->shared.disk,
		.may_lack_end = r->s->shared.damaged_until > checkpoint_seq(&r->s->progress),
		.destage = &r->s->depth.rate,
		.space = store_space(r->s),
		.store = *store_uuid(r->s),
		.group = r->group,
		.records_max = store_records_max(r->s),
		.mutant = store_opts(r->s)->mutant,
		.notify = &r->op,
	};
}

void replica_free(struct replica **replica)
{
	struct replica *r = *replica;

	if (r == NULL)
		return;
	op_unqueue(&r->op);
	op_unqueue(&r->recover_op);
	op_unqueue(&r->release_op);
	op_unqueue(&r->ledger.op);
	replica_destroy_unqueue(r);
	replica_jobs_release(r);
	journal_free(&r->journal);
	replica_abandon(replica);
}

void replica_abandon(struct replica **replica)
{
	struct replica *r = *replica;

	*replica = NULL;
	if (r == NULL)
		return;
	for (uint32_t i = 0; i < r->volume_count; i++) {
		if (r->volumes[i].map != NULL)
			map_free(&r->volumes[i].map);
	}
	replica_snaps_free(r);
	label_set_clear(&r->labels.set);
	journal_abandon(&r->journal);
	write_cache_drop_below(&r->cached, (struct lsn){UINT64_MAX});
	spill_forget(r);
	streamed_trims_clear(&r->streamed_trims);
	index_close(&r->index);
	replica_jobs_close(r);
	free(r->destroy);
	free(r);
}

/* --- small facts --- */

void replica_stable(struct replica *r, struct lsn lsn)
{
	bool more = lsn.v > r->stable.v;

	if (SEEDED_BUG(store_opts(r->s)->mutant, STORE_MUTANT_FOLD_AT_COMMIT))
		return;
	assert(lsn.v == UINT64_MAX || lsn.v >= r->fold.v);
	r->stable = lsn;
	if (more)
		store_kick(r->s);
}

void replica_fold_cap(struct replica *r, struct lsn cap)
{
	bool more = cap.v > r->fold_cap.v;

	if (SEEDED_BUG(store_opts(r->s)->mutant, STORE_MUTANT_NO_FOLD_CAP))
		cap.v = UINT64_MAX;
	r->fold_cap = cap;
	journal_set_capped(r->journal, cap.v != UINT64_MAX);
	if (more)
		store_kick(r->s);
}

struct lsn replica_stage_since(const struct replica *staging)
{
	return staging->stage_since;
}

struct uuid replica_stage_aside(const struct replica *staging)
{
	return staging->stage_aside;
}

void replica_stage_progress_set(struct replica *staging, struct stage_progress progress)
{
	assert(uuid_is_nil(&staging->stage_aside) && progress.position <= STAGE_POSITION_MAX);
	staging->stage_progress = progress;
}

struct stage_progress replica_stage_progress(const struct replica *staging)
{
	return staging->stage_progress;
}

void replica_stage_mark_set(struct replica *staging, const struct replica_stage_mark *m)
{
	staging->stage_mark = *m;
}

void replica_stage_mark(const struct replica *staging, struct replica_stage_mark *ret)
{
	*ret = staging->stage_mark;
}

void replica_trees_bad(struct replica *r)
{
	r->trees_bad = true;
}

bool replica_trees_are_bad(const struct replica *r)
{
	return r->trees_bad || replica_has_lost_data(r);
}

void replica_set_staging(struct replica *r, bool staging)
{
	replica_activate(r);
	r->staging = staging;
	streamed_trims_clear(&r->streamed_trims);
	stamps_raise_floor(r, r->commit);
	r->s->unreadable.version += replica_has_unreadable(r);
}

struct record_pool *replica_records(struct replica *r)
{
	return store_record_pool(r->s);
}

void replica_status(const struct replica *r, struct replica_status *ret)
{
	*ret = (struct replica_status){
		.group = r->group,
		.trim = lsn_max(journal_trim(r->journal), r->history.bad),
		.fold = r->fold,
		.commit = r->stable.v == UINT64_MAX ? r->commit : replica_commit_lsn(r),
		.visible = r->commit,
		.durable = journal_durable(r->journal),
		.tail = journal_tail(r->journal),
		.tail_chain = journal_tail_chain(r->journal),
		.newest = r->commit_wall,
		.content_generation = r->content_generation,
		.last_forced_epoch = r->last_forced_epoch,
		.is_staging = r->staging,
		.has_hole = journal_has_hole(r->journal),
		/* Destaging never passes the commit LSN of a checkpoint or limit (fold.c F7). */
		.beyond_hole = journal_has_hole(r->journal) &&
			       r->snaps.applied.v > journal_tail(r->journal).v,
		.journal_bytes = journal_used_bytes(r->journal),
	};
	if (r->epoch_count > 0)
		ret->epoch = r->epochs[r->epoch_count - 1].epoch;
	memcpy(ret->name, r->name, sizeof(ret->name));
}

void replica_head(const struct replica *r, struct lsn *ret_tail, struct lsn *ret_commit)
{
	*ret_tail = journal_tail(r->journal);
	*ret_commit = r->stable.v == UINT64_MAX ? r->commit : replica_commit_lsn(r);
}

uint32_t replica_epochs(const struct replica *r, struct epoch_entry *ret, uint32_t max)
{
	uint32_t n = 0;

	/* An epoch that was opened twice is listed once, because peers reject a repeated number. */
	for (uint32_t i = r->epoch_count; i-- > 0 && n < max;)
		if (i == 0 || r->epochs[i - 1].epoch.number != r->epochs[i].epoch.number)
			ret[max - ++n] = r->epochs[i];
	memmove(ret, ret + (max - n), n * sizeof(*ret)); /* the newest, oldest first */
	return n;
}

uint32_t replica_volumes(const struct replica *r, struct replica_volume *ret, uint32_t max)
{
	uint32_t n = 0;

	for (uint32_t i = 0; i < r->volume_count && n < max; i++) {
		const struct rvolume *v = &r->volumes[i];

		if (!v->used)
			continue;
		ret[n] = v->v;
		ret[n].used_bytes = v->map != NULL ? map_used_bytes(v->map) : 0;
		n++;
	}
	volumes_apply_names(r, ret, n);
	return n;
}

/* --- append --- */

void replica_epoch_add(struct replica *r, const struct record_view *v)
{
	if (r->epoch_count > 0 && r->epochs[r->epoch_count - 1].first.v >= v->begin.v)
		return; /* recovery reads again what the checkpoint knew (L3) */
	if (r->epoch_count == EPOCHS_MAX) {
		memmove(r->epochs, r->epochs + 1, (EPOCHS_MAX - 1) * sizeof(r->epochs[0]));
		r->epoch_count--;
	}
	r->epochs[r->epoch_count++] = (struct epoch_entry){.epoch = v->epoch, .first = v->begin};
}

static void release_step(struct op *op)
{
	struct replica *r = container_of(op, struct replica, release_op);

	op_wake(&r->op); /* someone may wait for us to be idle */
}

/* Journal before fold that only an old checkpoint names: make another. */
void replica_journal_release(struct replica *r)
{
	if (!journal_can_trim(r->journal, replica_journal_keep(r, r->fold)) ||
	    r->release_op.waits != 0)
		return;
	completion_arm(&r->released, &r->release_op, 1);
	store_checkpoint(r->s, &r->released);
}

/* Breaking it would free a segment at most, restart the resync, and unthrottle the writers. */
static bool pin_is_spared(const struct replica *r, uint32_t i)
{
	return r->peer_rejoins && i != REPLICA_PIN_AWAY &&
	       r->fold.v - r->pins[i].v <= PIN_SPARED_BYTES;
}

static void pins_break(struct replica *r)
{
	for (uint32_t i = 0; i < REPLICA_PINS; i++) {
		if (r->pins[i].v >= r->fold.v || pin_is_spared(r, i))
			continue;
		log_warn(r->env->log, "store",
			 "group %s: the journal is full; a peer that %s from LSN %" PRIu64 " will "
			 "resync by comparison",
			 r->name,
			 i == REPLICA_PIN_AWAY ? "is unreachable and needs it" : "is catching up",
			 r->pins[i].v);
		r->pins[i].v = UINT64_MAX;
		r->pin_broken[i] = true;
	}
}

static bool history_give_way(struct replica *r)
{
	return replica_history_shrink(r) ||
	       (replica_past_keep(r).v < r->fold.v && replica_pasts_give(r));
}

void replica_journal_give_way(struct replica *r)
{
	pins_break(r);
	(void)history_give_way(r);
}

/* No room: if a pin holds the journal back, it goes; if history does, half of it; if snapshots in the making
 * do, they.  Space is shared: so
 * is the loss. */
static void make_room_wanted(struct replica *r)
{
	r->was_full = true;
	pins_break(r);
	for (struct replica *x = store_first_replica(r->s); x != NULL;
	     x = store_next_replica(r->s, x))
		if (history_give_way(x))
			replica_journal_release(x);
	replica_journal_release(r);
	store_kick(r->s);
}

int replica_append(struct replica *r, struct record *rec, struct completion *done)
{
	int rc;

	if (r->failed)
		return -ERR_FAILED;
	if (store_opts(r->s)->read_only)
		return -ERR_READONLY;
	if (!volume_record_is_enabled(r, rec))
		return -ERR_AGAIN;
	replica_activate(r);
	replica_note_checksum(r, rec->view.checksum);
	rc = journal_append(r->journal, rec, done);
	if (rc == -ERR_JOURNAL_FULL)
		make_room_wanted(r);
	if (rc < 0)
		return rc;
	ledger_appended(r, rec);
	journal_turn_appended(r, rec->view.end.v - rec->view.begin.v);
	if (rec->view.type == RECORD_EPOCH)
		replica_epoch_add(r, &rec->view);
	if (origin_claim(r, rec->head->data, &rec->view) < 0)
		store_fail(r->s, -ERR_NOMEM, "append of a clone's record");
	return 0;
}

void replica_cut(struct replica *r, struct lsn lsn, struct completion *done)
{
	uint64_t chain;

	if (r->failed) {
		completion_fire(done, -ERR_FAILED);
		return;
	}
	if (lsn.v < r->commit.v || !journal_chain_in_memory(r->journal, lsn, &chain)) {
		completion_fire(done, -ERR_INVALID);
		return;
	}
	replica_activate(r);
	while (r->epoch_count > 0 && r->epochs[r->epoch_count - 1].first.v >= lsn.v)
		r->epoch_count--;
	journal_cut(r->journal, lsn, chain, done);
	origin_claims_release(r, lsn);
	r->seen_durable = journal_durable(r->journal);
	assert(r->commit.v <= journal_tail(r->journal).v); /* L1 */
}

/* --- watching --- */

void replica_watch(struct replica *r, struct op *op)
{
	assert(op == NULL || r->watcher == NULL || r->watcher == op);
	r->watcher = op;
}

static bool is_idle(const struct replica *r)
{
	return !journal_is_busy(r->journal) && r->reads == 0 && r->release_op.waits == 0;
}

static void replica_step(struct op *op)
{
	struct replica *r = container_of(op, struct replica, op);
	struct lsn durable = journal_durable(r->journal);

	if (durable.v != r->seen_durable.v) {
		r->seen_durable = durable;
		if (SEEDED_BUG(store_opts(r->s)->mutant, STORE_MUTANT_FOLD_BEYOND_COMMIT) &&
		    !r->failed)
			(void)!replica_commit(r, durable);
		replica_wake(r);
	}
	if (r->space_waiter_count > 0)
		replica_journal_release(r); /* a footer that held its segment back may have been written */
	if (r->idle_wake != NULL && is_idle(r)) {
		struct op *wake = r->idle_wake;

		r->idle_wake = NULL;
		op_wake(wake);
	}
	/* wait: the journal's news */
}

bool replica_is_idle(struct replica *r, struct op *wake)
{
	if (is_idle(r))
		return true;
	r->idle_wake = wake;
	replica_reads_go(r);
	return false;
}

uint32_t replica_stalled(struct replica *r)
{
	return journal_stalled(r->journal);
}

uint32_t replica_reads_stalled(struct replica *r)
{
	return stall_look(&r->read_stall, r->reads_on_disk > 0, r->reads_ended);
}

void replica_store_failed(struct replica *r)
{
	r->failed = true;
	journal_store_failed(r->journal);
	for (uint32_t i = 0; i < r->space_waiter_count; i++)
		completion_fire(r->space_waiters[i], -ERR_FAILED);
	r->space_waiter_count = 0;
	replica_reads_go(r);
	replica_wake(r);
	op_wake(&r->op);
}

/* --- back pressure --- */

void replica_space_freed(struct replica *r)
{
	uint32_t n = r->space_waiter_count;

	r->was_full = false;
	r->space_waiter_count = 0;
	for (uint32_t i = 0; i < n; i++)
		completion_fire(r->space_waiters[i], 0);
}

void replica_space_wait(struct replica *r, struct completion *done)
{
	if (r->failed) {
		completion_fire(done, -ERR_FAILED);
	} else if (!r->was_full) {
		completion_fire(done, 0); /* freed since the refusal */
	} else {
		assert(r->space_waiter_count < REPLICA_SPACE_WAITERS_MAX);
		r->space_waiters[r->space_waiter_count++] = done;
		store_kick(r->s);
	}
}

void replica_space_wait_cancel(struct replica *r, struct completion *done)
{
	for (uint32_t i = 0; i < r->space_waiter_count; i++) {
		if (r->space_waiters[i] != done)
			continue;
		r->space_waiter_count--;
		for (; i < r->space_waiter_count; i++)
			r->space_waiters[i] = r->space_waiters[i + 1];
		completion_fire(done, -ERR_CANCELED);
		return;
	}
}

bool replica_lacks_room(const struct replica *r)
{
	const struct replica_entry *e = store_entry(r->s, r);

	return e != NULL && e->retry_rc == -ERR_FULL;
}

void replica_pin(struct replica *r, enum replica_pin_for whom, struct lsn lsn)
{
	if (lsn.v > r->pins[whom].v && !fold_is_polling(&r->s->fold_queue) &&
	    journal_full_segments(r->journal) > 0 && !space_journals_are_few(r->s->space))
		store_kick(r->s); /* the journal pool may now take its segments back */
	r->pins[whom] = lsn;
	r->pin_broken[whom] = false;
}

void replica_set_rejoining(struct replica *r, bool rejoining)
{
	bool ends = r->peer_rejoins && !rejoining;

	r->peer_rejoins = rejoining;
	if (ends && r->space_waiter_count > 0)
		replica_space_freed(r); /* the next attempt may break the pin */
}

bool replica_pin_broken(const struct replica *r, enum replica_pin_for whom)
{
	return r->pin_broken[whom];
}

uint64_t replica_pin_quota_bytes(const struct replica *r)
{
	uint64_t quota = space_journal_share_bytes(store_space(r->s)) / PIN_QUOTA_SHARE;

	return quota > BLOCK_BYTES ? quota : BLOCK_BYTES;
}

void replica_journal_bad(struct replica *r, struct lsn lsn)
{
	struct journal_position at;
	struct lsn end;

	if (lsn.v >= r->commit.v || journal_locate(r->journal, lsn, &at) < 0)
		return; /* trimmed meanwhile; or in memory, and read from there */
	end = lsn_min(at.last, r->commit);
	if (end.v <= r->history.bad.v)
		return;
	r->history.bad = end; /* replica_history.c H6 */
	r->history.begin = lsn_max(r->history.begin, end);
	log_warn(r->env->log, "store",
		 "group %s: the journal is damaged at LSN %" PRIu64
		 "; the history now starts at %" PRIu64,
		 r->name, lsn.v, end.v);
	repair_journal_bad(r->s, &r->group, lsn);
}
