/* SPDX-License-Identifier: Apache-2.0 */
#include "engine/shard/group/store_choice.h"

#include "engine/base/assert.h"
#include "engine/base/saturate.h"
#include "engine/shard/state/shard_map.h"

/* Reports differ in age, so stores whose space differs by less than this part count as equal. */
#define EQUAL_SPACE_PART 16u

uint32_t store_candidate_groups(const struct store_candidate *store)
{
	return (uint32_t)max_u64(store->named + store->proposed,
				 max_u64(store->reported, store->expected));
}

static uint64_t space_per_group(const struct store_candidate *store, uint32_t group_limit)
{
	uint32_t groups = store_candidate_groups(store);
	uint64_t space = shard_space_per_group(store->writable_bytes, groups);

	/* If all are full, one is still chosen, so that the request is refused with the reason. */
	return groups >= group_limit ? space != 0 : space;
}

static bool is_equal(const struct store_candidate *store, const struct store_candidate *best)
{
	return store_candidate_groups(store) == store_candidate_groups(best) &&
	       store->writable_bytes >=
		       best->writable_bytes - best->writable_bytes / EQUAL_SPACE_PART;
}

int store_candidate_choose(const struct store_candidate *stores, uint32_t count,
			   uint32_t group_limit, uint32_t turn)
{
	const struct store_candidate *best = NULL;
	int equal[SHARDS_MAX];
	uint32_t equal_count = 0;
	uint64_t most = 0;

	assert(count <= SHARDS_MAX);
	for (uint32_t i = 0; i < count; i++) {
		uint64_t space = space_per_group(&stores[i], group_limit);

		if (space > most) {
			most = space;
			best = &stores[i];
		}
	}
	/* A first group goes to the largest or the first store, whichever shard creates it. */
	if (best != NULL && store_candidate_groups(best) == 0)
		return (int)(best - stores);
	for (uint32_t i = 0; best != NULL && i < count; i++)
		if (is_equal(&stores[i], best))
			equal[equal_count++] = (int)i;
	return equal_count != 0 ? equal[turn % equal_count] : -1;
}
