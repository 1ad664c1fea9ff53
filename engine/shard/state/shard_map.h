/* SPDX-License-Identifier: Apache-2.0 */
/* Which shard of a site owns which group.  The site keeps the map, and each shard has a copy. */
#ifndef TS_SHARD_SHARD_MAP_H
#define TS_SHARD_SHARD_MAP_H

#include "engine/base/change_log.h"
#include "engine/base/types.h"
#include "engine/base/uuid.h"

#define SHARD_NONE SHARDS_MAX
#define SHARD_MAP_MAX 4096u /* the quorum's groups, and unregistered copies */

struct shard_map_entry {
	struct uuid group;
	uint32_t shard;
	uint64_t epoch, tail, floor_cfg; /* of the replica that was found there */
	uint64_t switch_cfg; /* up to which an earlier process may have proposed another store */
};

struct shard_map {
	uint64_t version; /* grows with each change */
	uint32_t shard_count;
	struct uuid stores[SHARDS_MAX]; /* nil: never opened */
	bool incomplete;		/* the groups of some store are not known */
	struct change_log changes;	/* of entries */
	uint32_t count;
	struct shard_map_entry entries[SHARD_MAP_MAX]; /* sorted by UUID */
};

const struct shard_map_entry *shard_map_find(const struct shard_map *m, const struct uuid *group);
/* These return SHARD_NONE if there is no such shard. */
uint32_t shard_map_owner(const struct shard_map *m, const struct uuid *group);
uint32_t shard_map_store(const struct shard_map *m, const struct uuid *store);
/* Adds or replaces an entry.  A full map stays as it is. */
void shard_map_put(struct shard_map *m, const struct shard_map_entry *entry);
void shard_map_remove(struct shard_map *m, uint32_t index);
void shard_map_copy(struct shard_map *m, const struct shard_map *from);

/* A new group goes where this is largest.  Counting groups spreads those that are still empty. */
static inline uint64_t shard_space_per_group(uint64_t writable_bytes, uint32_t group_count)
{
	return writable_bytes / ((uint64_t)group_count + 1);
}

#endif
