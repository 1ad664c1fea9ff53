/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/checkpoint/checkpoint.h: makes the maps, tables and roots of a store durable.
 */
#ifndef TS_STORE_CHECKPOINT_H
#define TS_STORE_CHECKPOINT_H

#include "engine/store/journal/journal.h"
#include "engine/store/map/map_root.h"
#include "engine/store/replica/replica_root.h"

struct map;
struct store;
struct table;

/* --- the work of a checkpoint (checkpoint.c); one per store, started by fold.c --- */

struct checkpoint;

MUST_CHECK int checkpoint_open(struct store *s, struct checkpoint **ret_checkpoint);
void checkpoint_close(struct checkpoint **cp);
bool checkpoint_is_idle(const struct checkpoint *cp);
struct table *checkpoint_table(struct checkpoint *cp,
			       uint32_t index); /* for open; enum store_table */
void checkpoint_count_tables(struct checkpoint *cp); /* they are loaded: tell space their size */
void checkpoint_set_durable(struct checkpoint *cp, uint64_t seq, uint64_t root_address); /* open */

void checkpoint_replica_gone(struct checkpoint *cp,
			     const struct replica *r); /* forget the pointer */
/* How many looks in a row its flush has been the same (stall.h); look at every one of them. */
uint32_t checkpoint_stalled(struct checkpoint *cp);

/* Write dirty leaves to fresh pages, so that they may leave memory; nothing durable changes. */
void checkpoint_steal(struct checkpoint *cp, struct completion *done);
/* Everything as it is; done when durable, or -ERR_FAILED (the store has failed). */
void checkpoint_run(struct checkpoint *cp, struct completion *done);

#endif
