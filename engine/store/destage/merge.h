/* SPDX-License-Identifier: Apache-2.0 */
/* Background merging of packed blocks, run by the worker (fold.c) when it has nothing to destage. */
#ifndef TS_STORE_MERGE_H
#define TS_STORE_MERGE_H

#include "engine/base/attr.h"
#include "engine/base/op.h"
#include "engine/base/types.h"

struct fold_batch;
struct merge;
struct store;

MUST_CHECK int merge_open(struct store *s, struct merge **ret);
void merge_close(struct merge **m);

/* When there will be work; 0: none. */
struct mono_ns merge_next_turn(struct merge *m);
bool merge_wants_turn(struct merge *m);
/* Do a bounded amount of work.  `done` fires 0; a failed write fails the store. */
void merge_turn(struct merge *m, struct fold_batch *batch, struct completion *done);

#endif
