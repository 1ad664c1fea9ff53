/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The metadata that admission charges to a write.
 *
 * In the worst case a write adds a leaf, its address page and a path of inner pages.  Charging that to
 * every write would exhaust the free space long before the data does, and reading the leaf to find out
 * would cost a read per write.  So a small cache records which leaves destaging has seen to own their
 * pages, and which a pending write has already paid for.  Sharing the map invalidates both.
 */
#include "engine/store/replica/page_charge.h"

#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

bool maps_are_current(const struct replica *r)
{
	return r->commit.v >= r->ledger.reshaped.v && list_empty(&r->snaps.marks);
}

/* The cache's place for a leaf, and in *ret what it knows; m may be NULL. */
static struct leaf_group *group_find(const struct replica *r, const struct map *m, uint64_t leaf_no,
				     struct leaf_group *ret)
{
	uint64_t map = m != NULL ? m->id + (m->times_shared << 32) : 0;
	uint64_t key = (map * 0xbf58476d1ce4e5b9ULL + r->ledger.reshaped.v / BLOCK_BYTES) *
			       0x9e3779b97f4a7c15ULL +
		       leaf_no / MAP_FAN;
	struct leaf_group *place = &r->s->ledger.leaf_groups[key % LEDGER_LEAF_GROUPS];

	*ret = place->key == key ? *place : (struct leaf_group){.key = key};
	return place;
}

/* A map grows only when it is destaged, so it may not have the levels above this leaf yet. */
static uint32_t path_pages(const struct map *m, uint64_t leaf_no)
{
	uint32_t depth = m != NULL ? m->depth : 0;

	while (depth < MAP_DEPTH_MAX && leaf_no >> depth * MAP_FAN_SHIFT != 0)
		depth++;
	return depth;
}

uint64_t page_charge(struct replica *r, const struct record_extent *x, bool pay)
{
	const struct map *m = replica_map(r, x->volume);
	uint64_t first = x->block / LEAF_BLOCKS, last = (x->block + x->count - 1) / LEAF_BLOCKS;
	uint64_t pages = 2 * (last - first), leaf = 1ULL << first % MAP_FAN;
	struct leaf_group known, *place = group_find(r, m, first, &known);

	if (known.paid == 0 || (r->entry != NULL && known.paid_since.v < r->entry->folded.v)) {
		known.paid = 0;
		known.paid_since = journal_tail(r->journal);
	}
	if ((known.paid | known.own_leaf) == 0)
		pages += path_pages(m, last);
	if ((known.paid & leaf) == 0)
		pages += (uint64_t)((known.own_leaf & leaf) == 0) +
			 ((known.own_addresses & leaf) == 0);
	known.paid |= leaf;
	if (pay)
		*place = known;
	return pages;
}

/* The leaves between its ends become empty, unless destaging marks them (fold.c F6). */
uint64_t page_charge_trim(struct replica *r, const struct record_extent *x)
{
	struct record_extent end = {.volume = x->volume, .block = x->block, .count = 1};
	uint64_t pages = page_charge(r, r->streamed_trims.overflowed ? x : &end, false);

	end.block += x->count - 1;
	if (end.block / LEAF_BLOCKS != x->block / LEAF_BLOCKS)
		pages += page_charge(r, &end, false);
	return pages;
}

void page_charge_note_leaf(struct replica *r, const struct leaf *l)
{
	const struct disk_leaf *leaf = cpage_leaf(&l->page);
	uint64_t bit = 1ULL << l->page.index % MAP_FAN;
	struct leaf_group known, *place = group_find(r, l->page.map, l->page.index, &known);
	uint32_t stored = 0, packed = 0;

	for (uint32_t i = 0; i < LEAF_CHUNKS && maps_are_current(r); i++) {
		stored |= chunk_stored(&leaf->chunks[i]);
		packed |= leaf->chunks[i].packed;
	}
	known.own_leaf = stored != 0 ? known.own_leaf | bit : known.own_leaf & ~bit;
	known.own_addresses = packed != 0 ? known.own_addresses | bit : known.own_addresses & ~bit;
	if (place->key == known.key) /* only writes decide what the cache holds */
		*place = known;
}
