/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The map pages that a trim copies.
 *
 * A page that lies wholly inside the trimmed range becomes empty and is dropped, so only the pages
 * on the paths to the two ends of the range matter.  Such a page costs a copy if it is shared, if
 * the trim removes something below it, and if something else remains there.
 */
#include "engine/store/map/map_trim.h"

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/store/map/map_cache.h"
#include "engine/store/map/map_edit.h"

struct trim {
	const struct map *map;
	uint64_t begin, end;
	uint64_t pages;
	uint64_t missing_block; /* UINT64_MAX: every page was in memory */
};

enum { CHANGES = 1, REMAINS = 2 };

static uint64_t span_blocks(uint32_t level)
{
	return (uint64_t)LEAF_BLOCKS << level * MAP_FAN_SHIFT;
}

static uint32_t leaf_effect(const struct trim *t, struct cpage *p)
{
	const struct leaf *l = container_of(p, struct leaf, page);
	uint32_t effect = 0;

	for (uint32_t k = 0; k < LEAF_BLOCKS; k++) {
		uint64_t block = p->index * LEAF_BLOCKS + k;

		if (leaf_block_is_set(l, k))
			effect |= block >= t->begin && block < t->end ? CHANGES : REMAINS;
	}
	return effect;
}

/* NOLINTNEXTLINE(misc-no-recursion): at most MAP_DEPTH_MAX levels */
static uint32_t page_effect(struct trim *t, uint32_t level, uint64_t index, uint64_t address,
			    bool shared)
{
	struct cpage *p = cache_find(t->map->cache, t->map, level, index);
	uint64_t begin = index * span_blocks(level), end = begin + span_blocks(level);
	uint32_t effect = 0;

	if (p == NULL && address == DISK_NONE)
		return 0;
	if (end <= t->begin || begin >= t->end)
		return REMAINS;
	if (begin >= t->begin && end <= t->end)
		return CHANGES;
	if (p == NULL || p->loading) {
		t->missing_block = max_u64(begin, t->begin);
		return 0;
	}
	shared |= p->address != DISK_NONE && space_refs(t->map->cache->opts.space, p->address) > 1;
	if (level == 0)
		effect = shared ? leaf_effect(t, p) : CHANGES | REMAINS;
	for (uint32_t i = 0; level > 0 && i < MAP_FAN; i++) {
		const struct disk_inner *inner = (const void *)p->image;

		effect |= page_effect(t, level - 1, index * MAP_FAN + i, inner->entries[i].address,
				      shared);
	}
	if (shared && effect == (CHANGES | REMAINS))
		t->pages += level == 0 && leaf_has_packed(cpage_leaf(p)) ? 2 : 1;
	return effect;
}

int map_trim_pages(const struct map *m, uint64_t begin, uint64_t end, uint64_t *ret_pages,
		   uint64_t *ret_missing_block)
{
	struct trim t = {.map = m, .begin = begin, .end = end, .missing_block = UINT64_MAX};

	(void)page_effect(&t, m->depth, 0, m->root.address, false);
	*ret_pages = t.pages;
	*ret_missing_block = t.missing_block;
	return t.missing_block == UINT64_MAX ? 0 : -ERR_AGAIN;
}
