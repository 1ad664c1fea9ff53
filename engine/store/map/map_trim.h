/* SPDX-License-Identifier: Apache-2.0 */
/* The map pages that a trim copies; see map_trim.c. */
#ifndef TS_STORE_MAP_TRIM_H
#define TS_STORE_MAP_TRIM_H

#include "engine/store/map/map.h"

/*
 * How many pages the map has gained once blocks [begin, end) are trimmed.  Returns 0, or -ERR_AGAIN
 * if the leaf of *ret_missing_block must be loaded first.
 */
MUST_CHECK int map_trim_pages(const struct map *m, uint64_t begin, uint64_t end,
			      uint64_t *ret_pages, uint64_t *ret_missing_block);

#endif
