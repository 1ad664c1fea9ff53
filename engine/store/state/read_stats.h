/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Recent reads of live volumes.  A read that waits for a map page takes two disk reads in a row.  That
 * counts as a miss only once the cache is full, because more memory would not help before.  Both counts
 * are halved regularly, so that their ratio follows the load.
 */
#ifndef TS_STORE_READ_STATS_H
#define TS_STORE_READ_STATS_H

#include "engine/base/saturate.h"
#include "engine/base/types.h"

#define READ_STATS_MIN 4096U
#define READ_STATS_MAX 131072U

struct read_stats {
	struct mono_ns last;
	uint64_t reads, map_misses;
};

static inline void read_stats_count(struct read_stats *s, struct mono_ns now)
{
	s->last = now;
	if (++s->reads < READ_STATS_MAX)
		return;
	s->reads /= 2;
	s->map_misses /= 2;
}

static inline uint32_t read_stats_miss_percent(const struct read_stats *s)
{
	return (uint32_t)min_u64(100, s->map_misses * 100 / max_u64(s->reads, READ_STATS_MIN));
}

#endif
