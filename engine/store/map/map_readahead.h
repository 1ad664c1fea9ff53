/* SPDX-License-Identifier: Apache-2.0 */
/* Reading ahead in a map that is being freed; see map_readahead.c. */
#ifndef TS_STORE_MAP_READAHEAD_H
#define TS_STORE_MAP_READAHEAD_H

#include "engine/store/common/wait_set.h"
#include "engine/store/map/map.h"

struct map_readahead {
	struct wait_set flying; /* the owner initializes it */
	struct leaf_load loads[WAIT_SET_SLOTS];
};

/* Start to load the next pages that map_discard_next will need after the one at `leaf_no`. */
void map_readahead_unshared(struct map_readahead *ahead, struct map *m, uint64_t leaf_no);

#endif
