/* SPDX-License-Identifier: Apache-2.0 */
/* The contents of the group and volume tables, kept between checkpoints; see root_cache.c. */
#ifndef TS_STORE_ROOT_CACHE_H
#define TS_STORE_ROOT_CACHE_H

#include "engine/store/checkpoint/checkpoint.h"
#include "proto/store.h"

struct cached_root {
	struct replica *r;	  /* NULL: the last capture passed over it, or it went away since */
	struct replica_root root; /* without its `volumes` */
};

/* One entry of the volume table: a replica's volume, or a ghost. */
struct cached_volume {
	uint32_t group;
	struct volume_root root;
};

/* All zero is an empty cache. */
struct root_cache {
	/* By the index of the replica: */
	struct cached_root *roots;
	uint64_t *digests;	/* root_group_digest */
	uint32_t *first_volume; /* with one more element, at which the ghosts begin */
	uint32_t root_count, root_max;
	uint32_t *captured; /* the indexes that the last capture has read */
	uint32_t captured_count;
	struct cached_volume *volumes;
	uint64_t *page_crcs; /* for each page of the volume table; 0: not known */
	uint32_t volume_count;
};

/* Bring the cache up to date with the store.  After -ERR_NOMEM it can only be freed. */
MUST_CHECK int root_cache_capture(struct root_cache *c, struct store *s);
/* The last capture is durable: tell its replicas. */
void root_cache_durable(struct root_cache *c, struct store *s);
void root_cache_replica_gone(struct root_cache *c, const struct replica *r);
void root_cache_encode_volumes(const struct root_cache *c, uint32_t page, struct disk_volumes *ret);
void root_cache_free(struct root_cache *c);

#endif
