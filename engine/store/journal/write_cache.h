/* SPDX-License-Identifier: Apache-2.0 */
/* Copies of journaled blocks that await destaging; see write_cache.c. */
#ifndef TS_STORE_WRITE_CACHE_H
#define TS_STORE_WRITE_CACHE_H

#include "engine/base/list.h"
#include "engine/store/journal/index.h"

struct write_cache;

/* The part of the cache that one replica uses.  It must not move while it holds blocks. */
struct write_cache_user {
	struct write_cache *cache;
	struct list blocks; /* oldest first */
	uint32_t count;
	struct lsn destaging;  /* blocks below this LSN are needed even if they are overwritten */
	uint32_t mutant;       /* enum store_mutant */
	struct lsn overflowed; /* the last block that did not fit */
	uint64_t last_key;     /* that was put */
	uint32_t scatter;      /* how many recent blocks did not follow their predecessor */
	bool deferred; /* its blocks wait long for destaging, so they get only half of the cache */
};

uint64_t write_cache_bytes_max(void); /* more would stay unused */
/* Uses at most `bytes`, which become resident as they are needed.  -ERR_NOMEM. */
MUST_CHECK int write_cache_open(uint64_t bytes, struct write_cache **ret);
void write_cache_close(struct write_cache **cache);
uint32_t write_cache_capacity(const struct write_cache *cache); /* in blocks */
/* Reduce the capacity, dropping the copies that lie beyond it. */
void write_cache_shrink(struct write_cache *cache, uint32_t blocks);
/* Leave `bytes` in all unused, for the benefit of indexes, but no more than is lendable. */
void write_cache_lend(struct write_cache *cache, uint64_t bytes);
uint64_t write_cache_lendable_bytes(const struct write_cache *cache);
/* The blocks that the cache would collect before destaging starts, if it had lent nothing. */
uint32_t write_cache_window_blocks(const struct write_cache *cache);
uint32_t write_cache_target_blocks(const struct write_cache *cache); /* at full pressure */
/* Report pressure as if the cache were no larger than this. */
void write_cache_set_target(struct write_cache *cache, uint64_t bytes);
void write_cache_join(struct write_cache *cache, struct write_cache_user *user);

/* Overlap the cache misses of the puts or takes of these items, which follow at once. */
void write_cache_prefetch(const struct write_cache_user *user, const struct index_item *items,
			  uint32_t count);
/* Keep a copy of the block that `item` describes, unless the cache is full.  Call in LSN order. */
void write_cache_put(struct write_cache_user *user, const struct index_item *item,
		     const void *data);
/* The copy of the block, which is valid until the cache changes; NULL: there is none. */
const uint8_t *write_cache_peek(const struct write_cache_user *user, const struct index_item *item);
/*
 * Remove the block and return its data; NULL: it has to be read from the journal.  The data stays valid
 * until write_cache_release_taken, and the cache must not shrink or lend more until then.
 */
uint8_t *write_cache_take(struct write_cache_user *user, const struct index_item *item);
void write_cache_release_taken(struct write_cache *cache);
void write_cache_drop_below(struct write_cache_user *user, struct lsn lsn);

/* --- spilling (state/spill.c) --- */

struct write_cache_key {
	uint64_t order; /* for the caller */
	uint64_t block : 48, volume : 16;
	struct lsn lsn;
};

/* While a full cache is spilled, deferred users may fill all of it. */
void write_cache_set_spilling(struct write_cache *cache, bool spilling);
bool write_cache_is_nearly_full(const struct write_cache *cache);
uint32_t write_cache_average_blocks(const struct write_cache *cache); /* of those who hold any */
bool write_cache_is_scattered(const struct write_cache_user *user);
/* The oldest blocks with an LSN above `after`, in LSN order.  Returns their number. */
uint32_t write_cache_list(const struct write_cache_user *user, struct lsn after,
			  struct write_cache_key *ret, uint32_t max);
/* Copy the block to `ret_data`, unless that is NULL, and remove it.  Returns false if it is gone. */
bool write_cache_evict(struct write_cache_user *user, const struct write_cache_key *key,
		       struct index_item *ret_item, void *ret_data);

/* 0 while there is ample space, then rising to WRITE_CACHE_PRESSURE_MAX for a full cache. */
#define WRITE_CACHE_PRESSURE_MAX 32u
uint32_t write_cache_pressure(const struct write_cache *cache);
/* The cache is under pressure, and this user holds enough of it that destaging is worthwhile. */
bool write_cache_wants_destage(const struct write_cache_user *user);

#endif
