/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The memory budget of a store.
 *
 * The segment table is charged first.  Of the rest, an eighth is for indexes, an eighth for buffers,
 * and three quarters for the map cache, the write cache and the growth of the space tables.  Those
 * tables hold the reference counts, which must all be in memory, so the caches yield to them, and
 * to the fixed cost of each group.  The caches do not grow back until the store is reopened, because
 * the allocator keeps freed memory.
 *
 * Without a setting, the map cache may also grow beyond the budget instead of evicting a page.
 *
 * Each cache retains a minimum.  If the tables need more, the store exceeds the budget and warns:
 * refusing to open it or to destage would make its data unavailable.
 */
#include "engine/store/state/budget.h"

#include <inttypes.h>

#include "engine/base/log.h"
#include "engine/base/saturate.h"
#include "engine/store/state/store_state.h"

#define MEMORY_MIN (8ull << 20)
#define DATA_PER_MAP_BYTE 512u
#define STEP_BYTES (1ull << 20)	 /* smaller growth comes out of the share for buffers */
#define GROUP_BYTES (144u << 10) /* in the store and above it; bench/groups measures it */
#define CACHE_MIN_PART 16u	 /* of the budget, for each cache */
#define CACHE_MIN_BYTES (2ull << 20)
#define SETTING_PER_BUDGET 2u /* the daemon gives a store half of `memory` */

void budget_divide(struct store *s, uint64_t disk_bytes)
{
	struct store_budget *b = &s->budget;
	uint64_t total = max_u64(s->opts.memory_bytes, MEMORY_MIN);
	uint64_t memory = max_u64(sub_or_zero(total, space_memory_bytes(s->space)), MEMORY_MIN);
	/* The write cache gets the memory that the maps of a small store cannot use. */
	uint64_t maps =
		min_u64(memory / 2, memory / 4 + MEMORY_MIN / 4 + disk_bytes / DATA_PER_MAP_BYTE);
	/* The counts of blocks that snapshots share take up to a byte per block. */
	uint64_t counts = min_u64(memory / 4, disk_bytes / BLOCK_BYTES);

	b->index_bytes = memory / 8;
	b->map_bytes = maps - counts;
	/* Address pages double a map, and the map of an open snapshot is cached apart. */
	b->map_growth_bytes =
		min_u64(s->opts.map_growth_bytes,
			sub_or_zero(disk_bytes / DATA_PER_MAP_BYTE * 4, b->map_bytes));
	b->write_bytes = min_u64(memory / 4 * 3 - maps, write_cache_bytes_max());
	b->table_bytes = total - memory / 4 - b->map_bytes - b->write_bytes;
}

/* Warn again only when the previous advice has become too small. */
static void warn(struct store *s, uint64_t table_bytes)
{
	if (table_bytes <= s->budget.advised_bytes / 16 * 9)
		return;
	s->budget.advised_bytes = 2 * table_bytes + MEMORY_MIN;
	log_warn(
		s->env->log, "store",
		"cannot keep store %s within the memory setting: its groups, snapshots, allocation tables and reference counts take %" PRIu64
		" MiB. Set \"memory: %" PRIu64 "MiB\" or more and restart the daemon",
		s->disk->name, table_bytes >> 20,
		(s->budget.advised_bytes * SETTING_PER_BUDGET >> 20) + 1);
}

uint64_t budget_snapshot_bytes(const struct store *s)
{
	return sub_or_zero(s->opts.memory_bytes / 8 * 5,
			   space_memory_bytes(s->space) + (uint64_t)s->entry_count * GROUP_BYTES);
}

void budget_enforce(struct store *s)
{
	struct store_budget *b = &s->budget;
	uint64_t tables = space_memory_bytes(s->space) + (uint64_t)s->entry_count * GROUP_BYTES +
			  s->snapshots.memory_bytes + s->labels.memory_bytes +
			  s->shared.memory_bytes;
	uint64_t excess = sub_or_zero(tables, b->table_bytes) / STEP_BYTES * STEP_BYTES;
	uint64_t owed = sub_or_zero(excess / PAGE_BYTES, b->released_pages);
	uint64_t least, maps, writes, spare, from_writes;

	index_budget_enforce(s);
	if (owed == 0)
		return;
	least = max_u64(s->opts.memory_bytes / CACHE_MIN_PART, CACHE_MIN_BYTES) / PAGE_BYTES;
	maps = s->cache->usable_count;
	writes = write_cache_capacity(s->write_cache);
	spare = sub_or_zero(maps, least) + sub_or_zero(writes, least);
	if (owed > spare) {
		warn(s, tables);
		owed = spare;
	}
	if (spare == 0)
		return;
	from_writes = owed * sub_or_zero(writes, least) / spare;
	write_cache_shrink(s->write_cache, (uint32_t)(writes - from_writes));
	map_cache_shrink(s->cache, (uint32_t)(maps - (owed - from_writes)));
	b->released_pages += from_writes + maps - s->cache->usable_count;
}
