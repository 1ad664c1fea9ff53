/* SPDX-License-Identifier: Apache-2.0 */
/* Returns full-size journal segments to the pool when other groups or data need them. */
#ifndef TS_STORE_JOURNAL_POOL_H
#define TS_STORE_JOURNAL_POOL_H

#include "engine/base/types.h"

struct replica;
struct store;

/* Data is waiting for space that journals hold, or that a checkpoint would free. */
void journal_pool_reclaim(struct store *s);
/* Called by the background worker.  Returns true if it should be called again soon. */
bool journal_pool_poll(struct store *s);
/* journal_pinned.c: keeps segments available beside those that hold uncommitted records. */
void journal_pinned_poll(struct store *s, bool shortage);
/* journal_turn.c: the order in which replicas that wait for a segment retry. */
void journal_turn_appended(struct replica *r, uint64_t bytes);
void journal_turn_wake(struct store *s);

#endif
