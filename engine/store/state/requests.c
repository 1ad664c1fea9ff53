/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Replicas and snapshots never call destaging or checkpoints directly.  They record what they need
 * in the fold queue and wake the worker (destage/fold.c), which serves the requests one at a time.
 * In the other direction, the checkpoint publishes its progress here.
 */
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/store/state/store_state.h"

#define WAITS_STEP 16u

void waits_add(struct waits *w, struct completion *done)
{
	if (w->count == w->max) {
		struct completion **more =
			realloc(w->done, (w->max + WAITS_STEP) * sizeof(struct completion *));

		if (more == NULL) {
			completion_fire(done, -ERR_NOMEM);
			return;
		}
		w->done = more;
		w->max += WAITS_STEP;
	}
	w->done[w->count++] = done;
}

void waits_fire_all(struct waits *w, int rc)
{
	uint32_t n = w->count;

	w->count = 0;
	for (uint32_t i = 0; i < n; i++)
		completion_fire(w->done[i], rc);
}

void fold_kick(struct fold_queue *f)
{
	if (!f->busy)
		op_wake(f->worker);
}

bool fold_is_polling(const struct fold_queue *f)
{
	return f->busy || f->worker->waits != 0;
}

void fold_want_checkpoint(struct fold_queue *f, struct completion *done)
{
	waits_add(&f->checkpoint_waits, done);
	op_wake(f->worker);
}

void fold_want_space(struct fold_queue *f)
{
	f->freed = true;
	fold_kick(f);
}

void fold_want_fold(struct fold_queue *f, struct replica_entry *e, struct completion *done)
{
	if (e->wait_count == e->wait_max) {
		uint32_t max = e->wait_max + 8;
		struct fold_wait *more = realloc(e->waits, max * sizeof(*more));

		if (more == NULL) {
			completion_fire(done, -ERR_NOMEM);
			return;
		}
		e->waits = more;
		e->wait_max = max;
	}
	replica_activate(e->r);
	e->waits[e->wait_count++] =
		(struct fold_wait){.done = done, .upto = replica_commit_lsn(e->r)};
	e->retry.v = 0;
	op_wake(f->worker);
}

void fold_want_turn(struct fold_queue *f, struct fold_turn *t)
{
	list_link_init(&t->link);
	list_push_back(&f->turns, &t->link);
	op_wake(f->worker);
}

void merge_suggest(struct fold_queue *f, bool unshared)
{
	f->suggested = true;
	f->recount_suggested |= unshared;
}

uint64_t checkpoint_seq(const struct checkpoint_progress *cp)
{
	return cp->seq;
}

uint64_t checkpoint_capture_seq(const struct checkpoint_progress *cp)
{
	return cp->seq + (cp->captured ? 2 : 1);
}

void checkpoint_wake(struct checkpoint_progress *cp)
{
	op_wake(cp->op);
}

void store_kick(struct store *s)
{
	fold_kick(&s->fold_queue);
}

void store_checkpoint(struct store *s, struct completion *done)
{
	fold_want_checkpoint(&s->fold_queue, done);
}

void store_fold_now(struct store *s, struct replica *r, struct completion *done)
{
	struct replica_entry *e = store_entry(s, r);

	if (s->failed || e == NULL)
		completion_fire(done, s->failed ? -ERR_FAILED : -ERR_NOT_FOUND);
	else if (s->opts.read_only)
		completion_fire(done, -ERR_READONLY);
	else if (replica_fold_lsn(r).v >= replica_commit_lsn(r).v && store_gives_back(s))
		store_checkpoint(s, done); /* who asks for room has it sooner */
	else if (replica_fold_lsn(r).v >= replica_commit_lsn(r).v)
		completion_fire(done, 0);
	else
		fold_want_fold(&s->fold_queue, e, done);
}
