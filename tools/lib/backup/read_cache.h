/* SPDX-License-Identifier: Apache-2.0 */
/* What a reader has downloaded, in least-recently-used order.  Private to tools/lib/backup. */
#ifndef TS_BACKUP_READ_CACHE_H
#define TS_BACKUP_READ_CACHE_H

#include "engine/base/list.h"
#include "tools/lib/backup/catalog.h"

#define CACHE_BUCKETS 4096u

enum cache_kind { CACHE_PAGE, CACHE_SECTION, CACHE_HEAD, CACHE_FRAME };

struct cache_key {
	const struct layer *layer;
	enum cache_kind kind;
	uint64_t number;
};

struct read_cache {
	struct list by_use, buckets[CACHE_BUCKETS];
	size_t bytes;
};

void cache_init(struct read_cache *c);
/* NULL if it is absent.  `ret_bytes` may be NULL.  A value stays valid until cache_trim. */
void *cache_get(struct read_cache *c, struct cache_key key, size_t *ret_bytes);
/* Takes the value, which is one allocation.  If the key is present, its value stays. */
void cache_put(struct read_cache *c, struct cache_key key, void *value, size_t bytes);
/* Evict values until the cache has at most this size. */
void cache_trim(struct read_cache *c, size_t bytes);

#endif
