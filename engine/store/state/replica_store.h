/* SPDX-License-Identifier: Apache-2.0 */
/* Fields and holds of a replica, for code that does not need its structure. */
#ifndef TS_STORE_REPLICA_STORE_H
#define TS_STORE_REPLICA_STORE_H

#include "engine/store/journal/index.h"
#include "engine/store/journal/write_cache.h"
#include "engine/store/map/map.h"
#include "engine/store/replica.h"

struct replica_entry;

/* After a destage window: return the memory that the index and the journal no longer use. */
void replica_release_memory(struct replica *r);
struct index *replica_index(struct replica *r);
struct write_cache_user *replica_cached(struct replica *r);
struct map *replica_map(struct replica *r,
			uint32_t volume); /* NULL: no such volume (deleted: skip its items) */
struct lsn replica_commit_lsn(const struct replica *r);
struct lsn replica_fold_lsn(const struct replica *r);
struct lsn replica_fold_cap_lsn(const struct replica *r);
bool replica_fold_wanted(const struct replica *r); /* journal share or index above half, or idle */
bool replica_is_staging(const struct replica *r);
/* What the store keeps of it; NULL: it is not in the store, or not any more. */
struct replica_entry *replica_entry(const struct replica *r);
void replica_set_entry(struct replica *r, struct replica_entry *e);
bool replica_is_writing(const struct replica *r); /* its journal has writes in flight or to come */
/* Fold holds a replica while it works on it: a deleted one is freed when the last hold ends. */
void replica_hold(struct replica *r);
void replica_release(struct replica *r);
bool replica_is_deleted(const struct replica *r); /* fold: stop soon, then release */
struct store *replica_store(const struct replica *r);
const char *replica_name(const struct replica *r);
const struct uuid *replica_uuid(const struct replica *r);
void replica_wake(struct replica *r);

/* It wants more than room in memory: its journal, a request or a pause in its writes asks for a checkpoint. */
bool replica_checkpoint_wanted(const struct replica *r);
/* A checkpoint that starts now frees journal before writers are delayed. */
bool store_journals_want_checkpoint(const struct store *s);

#endif
