/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/replica/stage.c
 * Purpose.     Put a finished staging replica in the place of the visible one (QUORUM J8), fold and
 *              digest on request.
 * Invariants.  SG1 One checkpoint does it: before it is durable a crash finds the old replica and drops
 *                  the staging one; after it, the new one is all there is.
 *              SG2 It happens in a turn of the worker, when the old replica is idle: nobody holds it.  The
 *                  window of another replica, or of the staging one, may be between two batches.
 *              SG3 The old replica's snapshots become the new one's, with their readers.
 * States.      switch: TURN -> DURABLE -> done.
 * Failure.     A failed checkpoint has failed the store: -ERR_FAILED.
 */
#include <stdlib.h>

#include "engine/base/crc.h"
#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/port/clock.h"
#include "engine/store/map/map_edit.h"
#include "engine/store/replica/replica_fold.h"
#include "engine/store/snapshot/snapshot_state.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"
#include "engine/store/snapshot/past_state.h"

#define RETRY_NS (5 * MS_NS)
#define KEEP_TRIES 8u
#define WAIT_PART 1u
#define WAIT_TIMER 2u

struct stage_switch {
	struct op op;
	struct list_link all; /* store.switches */
	struct store *s;
	struct uuid group;
	struct fold_turn turn;
	struct replica *old;
	struct lsn old_commit;
	bool switched, needs_branch;
	struct timer timer;
	uint32_t tries; /* checkpoints that did not pin what is to be kept */
	struct completion part, *done;
	struct replica_branch branch;
};

static void switch_step(struct op *op);

static void switch_end(struct stage_switch *w, int rc)
{
	struct completion *done = w->done;

	if (w->old != NULL)
		replica_free(&w->old);
	list_remove(&w->all);
	free(w);
	completion_fire(done, rc);
}

/* Nobody is at work on it, and its snapshots are pinned or never will be. */
static bool old_is_ready(struct store *s, struct replica *old)
{
	const struct replica_entry *e = store_entry(s, old);

	if (!past_let_go(s->past, old))
		return false;
	if (replica_is_held_by_others(old) || !replica_is_idle(old, NULL))
		return false;
	if (replica_snapshots_unpinned(old) == 0)
		return true;
	if (replica_snaps_needed(old) || e == NULL || e->retry_rc == 0)
		return false;
	log_warn(s->env->log, "store",
		 "group %s: the resync replaces a replica that cannot be destaged; its newest "
		 "snapshots are discarded",
		 replica_name(old));
	return true;
}

/* In the worker's turn: nothing is folded or captured now. */
static void switch_turn(struct fold_turn *t)
{
	struct stage_switch *w = container_of(t, struct stage_switch, turn);
	struct replica *staging = replica_staging(w->s, &w->group);
	struct replica *old = replica_find(w->s, &w->group);

	if (w->s->failed || staging == NULL) {
		completion_fire(&w->part, w->s->failed ? -ERR_FAILED : -ERR_NOT_FOUND);
		return;
	}
	if (old != NULL && !old_is_ready(w->s, old)) {
		completion_fire(&w->part, -ERR_AGAIN); /* SG2: looked at again in a moment */
		return;
	}
	if ((old != NULL && labels_keep_local(old, staging) < 0) ||
	    replica_keep_mark(staging) < 0) {
		completion_fire(&w->part, -ERR_NOMEM);
		return;
	}
	if (old != NULL) {
		struct replica_status st;

		replica_status(old, &st);
		w->old_commit = st.commit;
		replica_snaps_move(old, staging); /* SG3 */
		store_exchange_indexes(w->s, old, staging);
		store_forget_replica(w->s, old);
		replica_give_all(old);
	}
	replica_set_staging(staging, false);
	store_resort_replica(w->s, staging);
	w->old = old;
	w->switched = true;
	store_checkpoint(w->s, &w->part); /* SG1 */
}

/* A snapshot that it came as is pinned in the switch's own checkpoint, but for a lack of memory. */
static bool switch_keeps_waiting(struct stage_switch *w)
{
	const struct replica *r = replica_find(w->s, &w->group);

	if (r == NULL || !replica_keep_waits(r))
		return false;
	if (++w->tries == KEEP_TRIES) {
		w->part.rc = -ERR_NOMEM;
		return false;
	}
	completion_arm(&w->part, &w->op, WAIT_PART);
	store_checkpoint(w->s, &w->part);
	return true;
}

/* That snapshot can be pinned only when everything before it is destaged. */
static bool switch_keeps_snapshot(const struct stage_switch *w)
{
	const struct replica *staging = replica_staging(w->s, &w->group);

	return staging != NULL && staging->stage_kept.name[0] != '\0';
}

static void switch_step(struct op *op)
{
	struct stage_switch *w = container_of(op, struct stage_switch, op);

	if (op->waits != 0)
		return; /* wait: the turn, or the checkpoint */
	if (w->needs_branch && w->branch.done.rc < 0)
		w->part.rc = -ERR_CORRUPT;
	if (w->switched && w->part.rc == 0 && switch_keeps_waiting(w))
		return; /* wait: another checkpoint */
	if (w->switched || (w->part.rc < 0 && w->part.rc != -ERR_AGAIN)) {
		switch_end(w, w->part.rc);
		return;
	}
	if (w->part.rc == -ERR_AGAIN) {
		w->part.rc = 0;
		w->timer.deadline.v = clock_now(w->s->env->clock).v + RETRY_NS;
		completion_arm(&w->timer.done, op, WAIT_TIMER);
		clock_timer_arm(w->s->env->clock, &w->timer);
		return; /* wait: the old replica's last reader */
	}
	completion_arm(&w->part, op, WAIT_PART);
	w->turn.between_batches = !switch_keeps_snapshot(w);
	fold_want_turn(&w->s->fold_queue, &w->turn);
}

/*
 * The old replica has a block that the source has lost, in a version that cannot be proved the same.  We
 * must neither serve it nor destroy it, so it is kept in a branch.  A failure does not stop the switch.
 *
 * A damaged replica was not compared, so it may have any block that the source has lost.  It is replaced only
 * once it is a branch.  So is any replica that may have the last copy of what a lost map page named.
 */
static void keep_displaced_data(struct stage_switch *w)
{
	const struct replica *staging = replica_staging(w->s, &w->group);
	struct replica *old = replica_find(w->s, &w->group);
	struct snapshot_info existing;

	if (staging == NULL || old == NULL || replica_branch_at_tail(old, &existing))
		return;
	w->needs_branch = (staging->has_placeholders && replica_has_lost_data(old)) ||
			  (staging->has_lost_pages && old->volume_count > 0);
	if (!staging->displaces_data && !w->needs_branch)
		return;
	log_warn(w->s->env->log, "store",
		 "group %s: this site may have blocks that are unreadable at the primary; keeping "
		 "its content as a branch",
		 replica_name(old));
	w->branch = (struct replica_branch){
		.common = {UINT64_MAX}, .time = clock_wall(w->s->env->clock), .keep = true};
	completion_arm(&w->branch.done, &w->op, WAIT_PART);
	replica_branch(old, &w->branch);
}

void replica_stage_switch(struct store *s, const struct uuid *group, struct completion *done)
{
	struct stage_switch *w = calloc(1, sizeof(*w));

	if (w == NULL) {
		completion_fire(done, -ERR_NOMEM);
		return;
	}
	op_init(&w->op, s->env->ready, switch_step);
	w->s = s;
	w->group = *group;
	w->turn.turn = switch_turn;
	w->done = done;
	list_link_init(&w->all);
	list_push_back(&s->switches, &w->all);
	keep_displaced_data(w);
	op_wake(&w->op);
}

bool replica_stage_is_switching(struct store *s, const struct uuid *group, struct lsn *ret_commit)
{
	LIST_FOR_EACH(link, &s->switches) {
		const struct stage_switch *w = container_of(link, struct stage_switch, all);

		if (w->switched && uuid_equal(&w->group, group)) {
			*ret_commit = w->old_commit;
			return true;
		}
	}
	return false;
}

void stage_switches_abandon(struct store *s)
{
	struct list_link *link;

	while ((link = list_pop_front(&s->switches)) != NULL) {
		struct stage_switch *w = container_of(link, struct stage_switch, all);

		op_unqueue(&w->op);
		if (w->branch.r != NULL)
			op_unqueue(&w->branch.op);
		if (w->old != NULL)
			replica_abandon(&w->old);
		free(w);
	}
}

void replica_stage_progress_save(struct replica *staging, struct completion *done)
{
	store_checkpoint(replica_store(staging), done);
}

void replica_fold(struct replica *r, struct completion *done)
{
	store_fold_now(replica_store(r), r, done);
}
