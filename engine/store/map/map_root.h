/* SPDX-License-Identifier: Apache-2.0 */
/* What a checkpoint or a snapshot records of a map. */
#ifndef TS_STORE_MAP_ROOT_H
#define TS_STORE_MAP_ROOT_H

#include "engine/store/replica.h"

struct map;

/* Space accounting of one map. */
struct map_usage {
	uint64_t reserved_blocks; /* zeroed with a guarantee that they can be written */
	uint64_t owned_blocks;	  /* at least so many blocks are shared with no other map */
	bool merged;		  /* merge.c has nothing to do here */
};

struct volume_root {
	struct replica_volume volume;
	uint64_t root;	      /* page address; CHUNK_NONE: empty tree */
	uint64_t root_crc;    /* CRC64 of that page */
	uint64_t root_digest; /* logical digest */
	uint32_t depth;
	struct lsn deleted_lsn; /* of a deleted volume; 0: unknown */
	uint64_t stamp_floor;	/* as in struct disk_volume */
	struct map_usage usage;
};

/* root, root_crc, root_digest and depth as of the last map_write_out (replica_to_root fills its
 * volume_root with it). */
void map_root_get(const struct map *m, struct volume_root *ret);
void map_resize(struct map *m,
		uint64_t bytes); /* grows the tree when needed; shrink is refused earlier */

#endif
