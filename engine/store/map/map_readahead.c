/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reading ahead in a map that is being freed.
 *
 * We walk the cached inner pages in order, and load the children that are missing.  The walk that frees
 * the map takes any cached page for its own, so a page that another map shares must never be loaded.
 * A page with one reference stays unshared, because no other map can reach it.
 *
 * Errors are ignored.  The walk meets them again when it needs the page.
 */
#include "engine/store/map/map_readahead.h"

#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/store/map/map_cache.h"
#include "engine/store/store.h"

#define LOOKS_MAX 4096u /* at entries, in one call */
#define INNER_SLOTS 4u	/* of the limit, so that the cache keeps it until its leaves are due */

struct scan {
	struct map_readahead *ahead;
	struct map *map;
	uint64_t leaf_no, looks_left, slots_left;
};

static void load(struct scan *s, uint32_t level, uint64_t index)
{
	uint32_t slot = wait_set_free_slot(&s->ahead->flying);
	struct leaf_load *l = &s->ahead->loads[slot];

	s->slots_left = sub_or_zero(s->slots_left, level > 0 ? INNER_SLOTS : 1);
	*l = (struct leaf_load){
		.leaf_no = index << level * MAP_FAN_SHIFT, .level = level, .background = true};
	wait_set_arm(&s->ahead->flying, slot, &l->done);
	map_leaf_load(s->map, l);
}

static bool is_unshared(const struct map_cache *c, uint64_t address)
{
	return address != DISK_NONE && (space_refs(c->opts.space, address) == 1 ||
					SEEDED_BUG(c->opts.mutant, STORE_MUTANT_AHEAD_SHARED));
}

/* The recursion is as deep as the map. */
static void scan_page(struct scan *s, struct cpage *p)
{
	const struct disk_inner *inner = (const void *)p->image;
	uint64_t current, index;

	if (p->level == 0 || p->loading)
		return;
	current = s->leaf_no >> (p->level - 1u) * MAP_FAN_SHIFT;
	cpage_pin(p);
	for (index = max_u64(current, p->index * MAP_FAN);
	     index / MAP_FAN == p->index && s->looks_left > 0 && s->slots_left > 0; index++) {
		struct cpage *child = cache_find(s->map->cache, s->map, p->level - 1u, index);

		s->looks_left--;
		if (child != NULL)
			scan_page(s, child);
		else if (index > current &&
			 is_unshared(s->map->cache, inner->entries[index % MAP_FAN].address))
			load(s, p->level - 1u, index);
	}
	cpage_unpin(p);
}

void map_readahead_unshared(struct map_readahead *ahead, struct map *m, uint64_t leaf_no)
{
	struct scan s = {ahead, m, leaf_no, LOOKS_MAX,
			 min_u64(cache_load_limit(m->cache), WAIT_SET_SLOTS)};

	wait_set_discard(&ahead->flying);
	if (m->root_page != NULL && ahead->flying.count == 0)
		scan_page(&s, m->root_page);
}
