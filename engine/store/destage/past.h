/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/destage/past.h: makes snapshots of moments in the past, one at a time, in the background: an anchor's
 * roots, and the records between it and the moment folded onto them.  Only the store room includes it.
 */
#ifndef TS_STORE_PAST_H
#define TS_STORE_PAST_H

#include "engine/store/snapshot/snapshot_state.h"

struct fold_batch;
struct past;

MUST_CHECK int past_open(struct store *s, struct past **ret);
void past_close(struct past **p);
/* The store closes: stops; op is woken when it has. */
bool past_is_idle(struct past *p, struct op *op);

/* For the worker (fold.c): one bounded piece of work, when nothing else of it runs. */
bool past_wants_turn(struct past *p);
void past_turn(struct past *p, struct fold_batch *batch, struct completion *done);

#endif
