/* SPDX-License-Identifier: Apache-2.0 */
/*
 * New addresses for the changed pages of the allocation tables.
 *
 * Taking and giving pages changes these tables themselves, so we go round until nothing changes.  A
 * full TiB can have 50,000 changed pages, so the work is done in steps.  Between two steps only the
 * journals change the tables, and recovery does not depend on what a checkpoint says about those.
 */
#include "engine/store/checkpoint/table_assign.h"

#include "engine/base/saturate.h"
#include "engine/store/space/space_blocks.h"
#include "engine/store/space/space_tables.h"

#define LOOKS_PER_ADDRESS 16u

static const struct allocation_table {
	enum store_table id;
	uint32_t (*pages)(const struct space *sp);
	bool (*is_dirty)(const struct space *sp, uint32_t page);
} kinds[] = {
	{TABLE_REFS, space_refs_pages, space_refs_dirty},
	{TABLE_BITMAPS, space_bitmaps_pages, space_bitmaps_dirty},
	{TABLE_SEGMENTS, space_segments_pages, space_segments_dirty},
};

static int resize(struct table_assign *a, struct table *t, struct space *sp)
{
	uint32_t pages = kinds[a->table].pages(sp);

	if (kinds[a->table].id == TABLE_REFS)
		pages = a->refs_pages = (uint32_t)max_u64(a->refs_pages, pages);
	a->resized = t->count[0] != pages;
	a->changed |= a->resized;
	return table_resize(t, sp, pages);
}

/* New pages are written even if empty.  Rewriting the last page updates a shortened index. */
static bool needs_address(const struct table_assign *a, const struct table *t,
			  const struct space *sp)
{
	if (a->page >= t->count[0] || t->pages[0][a->page].fresh)
		return false;
	return kinds[a->table].is_dirty(sp, a->page) ||
	       t->pages[0][a->page].ref.address == DISK_NONE ||
	       (a->resized && a->page + 1 == t->count[0]);
}

int table_assign_step(struct table_assign *a, struct table tables[TABLE_COUNT], struct space *sp)
{
	for (uint32_t work = 0, limit = space_step_looks(sp); work < limit; work++) {
		struct table *t = &tables[kinds[a->table].id];
		int rc = a->page == 0 ? resize(a, t, sp) : 0;

		if (rc == 0 && needs_address(a, t, sp)) {
			rc = table_freshen(t, sp, a->page);
			a->changed = true;
			work += LOOKS_PER_ADDRESS;
		}
		if (rc < 0)
			return rc;
		if (++a->page < t->count[0])
			continue;
		a->page = 0;
		if (++a->table < ARRAY_COUNT(kinds))
			continue;
		if (!a->changed)
			return space_blocks_error(sp);
		a->table = 0;
		a->changed = false;
	}
	return 1;
}
