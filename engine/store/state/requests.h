/* SPDX-License-Identifier: Apache-2.0 */
/* Requests to the background worker, and the progress of checkpoints; see requests.c. */
#ifndef TS_STORE_REQUESTS_H
#define TS_STORE_REQUESTS_H

#include "engine/base/list.h"
#include "engine/base/op.h"
#include "engine/base/types.h"

struct replica_entry;

/* A growing array of completions that fire together (control plane). */
struct waits {
	struct completion **done;
	uint32_t count, max;
};
void waits_add(struct waits *w, struct completion *done); /* fires -ERR_NOMEM when it cannot */
void waits_fire_all(struct waits *w, int rc);

struct fold_queue {
	struct op *worker;		   /* NULL: not open */
	bool busy;			   /* it will look for work without being woken */
	bool freed;			   /* the next checkpoint frees space */
	bool suggested, recount_suggested; /* the next round of merging */
	struct waits checkpoint_waits;
	struct list turns;
};

void fold_kick(struct fold_queue *f);
bool fold_is_polling(const struct fold_queue *f); /* it will look for work soon without a kick */
void fold_want_checkpoint(struct fold_queue *f, struct completion *done);
void fold_want_space(struct fold_queue *f); /* a checkpoint, so that what was freed can be reused */
void fold_want_fold(struct fold_queue *f, struct replica_entry *e, struct completion *done);
/*
 * Run `turn` once, when neither a window nor a checkpoint is under way (nothing is held).  It also runs
 * in a store that has failed, and must check for that.
 */
struct fold_turn {
	struct list_link link;
	void (*turn)(struct fold_turn *t);
	bool between_batches; /* or sooner, while a window holds its replica */
};
void fold_want_turn(struct fold_queue *f, struct fold_turn *t);
/* Maps have changed.  `unshared`: blocks may have lost their last other reference. */
void merge_suggest(struct fold_queue *f, bool unshared);

/* Only checkpoint.c changes this. */
struct checkpoint_progress {
	struct op *op;
	uint64_t seq;	 /* durable */
	uint64_t limits; /* how often destage limits were taken */
	bool captured;	 /* the content of the next one is fixed */
};

uint64_t checkpoint_seq(const struct checkpoint_progress *cp); /* of the durable one */
/* Of the first checkpoint that will show what is so now. */
uint64_t checkpoint_capture_seq(const struct checkpoint_progress *cp);
void checkpoint_wake(
	struct checkpoint_progress *cp); /* no import is between its changes any more */

#endif
