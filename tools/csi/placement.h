/* SPDX-License-Identifier: Apache-2.0 */
/* The choice of a pool and of sites for a new group. */
#ifndef TS_CSI_PLACEMENT_H
#define TS_CSI_PLACEMENT_H

#include "tools/csi/storage_class.h"

struct placement {
	const struct pool *pool;
	const struct site *primary, *sync, *async; /* the last two may be NULL */
	uint64_t free_bytes; /* the least of the reachable ones among these sites */
	char *origin_group;  /* whose stores to share, for a clone; may be NULL */
	bool degraded;	     /* one of them is unreachable */
};

/* `pool` restricts the choice unless it is NULL.  `near` is the preferred primary, or "". */
MUST_CHECK int placement_choose(struct call *call, const struct storage_class *class,
				const struct pool *pool, const char *near, struct placement *ret);

#endif
