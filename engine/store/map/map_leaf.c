/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The entries of a map leaf: where each block is, and where a write to it goes.
 *
 * An exclusive block is overwritten in place.  Any other block needs a new address, which is, in
 * order of preference, its own offset in the entry's chunk, the same offset in an empty chunk if the
 * entry has no other use for its chunk, or the next free block anywhere ("packed").  A write never
 * copies its neighbors, so it takes exactly as much space as it brings data.
 *
 * A write is planned, performed and then applied.  Until it is applied the leaf is unchanged, and
 * only the allocation can fail.  The caller keeps the leaf pinned, locked and private throughout.
 */
#include "engine/base/crc.h"
#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/store/map/map_cache.h"
#include "engine/store/map/map_edit.h"
#include "engine/store/space/space_blocks.h"
#include "engine/store/store.h"

typedef uint16_t part_test_fn(const struct space *sp, struct chunk_part part);

static struct disk_leaf *leaf_of(const struct leaf *l)
{
	return cpage_leaf(&l->page);
}

static struct space *space_of(const struct leaf *l)
{
	return l->page.map->cache->opts.space;
}

static uint64_t address_of(const struct leaf *l, uint32_t block)
{
	return leaf_address(leaf_of(l), cpage_addresses(&l->page), block);
}

/* Those of the given blocks of entry i that have data and pass the test. */
static uint16_t entry_filter(const struct leaf *l, uint32_t i, uint16_t blocks, part_test_fn *test)
{
	const struct disk_chunk *c = &leaf_of(l)->chunks[i];
	uint16_t passed = 0;

	if ((c->valid & blocks) != 0)
		passed |= test(space_of(l), (struct chunk_part){c->chunk, c->valid & blocks});
	if ((c->based & blocks) != 0)
		passed |= test(space_of(l), (struct chunk_part){c->base, c->based & blocks});
	for (uint32_t k = 0; (c->packed & blocks) >> k != 0; k++)
		if (mask_has(c->packed & blocks, k) &&
		    test(space_of(l), chunk_part_at(address_of(l, i * CHUNK_BLOCKS + k))) != 0)
			passed |= (uint16_t)(1u << k);
	return passed;
}

static void owned_change(struct leaf *l, uint32_t gained, uint32_t lost)
{
	struct map *m = l->page.map;

	m->usage.owned_blocks = sub_or_zero(m->usage.owned_blocks + gained, lost);
	if (l->page.index < m->recount.leaf_no)
		m->recount.owned_blocks = sub_or_zero(m->recount.owned_blocks + gained, lost);
}

static void reserved_set(struct leaf *l, uint32_t i, uint16_t blocks)
{
	struct map_usage *u = &l->page.map->usage;

	u->reserved_blocks = sub_or_zero(u->reserved_blocks + mask_count(blocks),
					 mask_count(leaf_of(l)->reserved[i]));
	leaf_of(l)->reserved[i] = blocks;
}

/* Turn blocks of entry i into holes and release their space. */
static void entry_clear(struct leaf *l, uint32_t i, uint16_t blocks)
{
	struct disk_chunk *c = &leaf_of(l)->chunks[i];
	struct map *m = l->page.map;
	struct space *sp = space_of(l);
	uint16_t keep = (uint16_t)~blocks;
	uint32_t freed = 0;

	assert(l->page.pins > 0 && (leaf_of(l)->flags & LEAF_BY_BLOCK) != 0);
	if ((c->valid & blocks) != 0)
		freed += space_part_drop(sp, (struct chunk_part){c->chunk, c->valid & blocks});
	if ((c->based & blocks) != 0)
		freed += space_part_drop(sp, (struct chunk_part){c->base, c->based & blocks});
	for (uint32_t k = 0; (c->packed & blocks) >> k != 0; k++)
		if (mask_has(c->packed & blocks, k))
			freed += space_part_drop(
				sp, chunk_part_at(address_of(l, i * CHUNK_BLOCKS + k)));
	owned_change(l, 0, freed);
	m->used_blocks = sub_or_zero(m->used_blocks, mask_count(chunk_stored(c) & blocks));
	c->valid &= keep;
	c->based &= keep;
	c->packed &= keep;
	c->zero &= keep;
	c->chunk = c->valid == 0 ? DISK_NONE : c->chunk;
	c->base = c->based == 0 ? DISK_NONE : c->base;
	cpage_set_dirty(&l->page);
}

/* Record that blocks of entry i changed at `lsn`. */
static void entry_stamp(struct leaf *l, uint32_t i, struct lsn lsn)
{
	struct disk_chunk *c = &leaf_of(l)->chunks[i];

	if (lsn.v > c->last)
		c->last = lsn.v;
	cpage_set_dirty(&l->page);
}

struct block_place leaf_place(const struct leaf *l, uint32_t block_in_leaf)
{
	const struct disk_chunk *c = &leaf_of(l)->chunks[block_in_leaf / CHUNK_BLOCKS];
	uint32_t b = block_in_leaf % CHUNK_BLOCKS;
	struct block_place place = {.kind = PLACE_HOLE};

	assert(block_in_leaf < LEAF_BLOCKS);
	if (mask_has(chunk_stored(c), b)) {
		place.kind = PLACE_HOME;
		place.crc = c->crcs[b];
		place.checksum = leaf_checksum_kind(leaf_of(l), block_in_leaf);
		place.off = address_of(l, block_in_leaf);
	} else if (mask_has(c->zero, b)) {
		place.kind = PLACE_ZERO;
		place.crc = crc32c_block_of_zeroes();
	}
	return place;
}

struct lsn leaf_newest(const struct leaf *l, uint32_t i)
{
	assert(i < LEAF_CHUNKS);
	return (struct lsn){leaf_of(l)->chunks[i].last};
}

bool leaf_block_is_set(const struct leaf *l, uint32_t block)
{
	return leaf_place(l, block).kind != PLACE_HOLE;
}

bool leaf_block_is_reserved(const struct leaf *l, uint32_t block)
{
	return l != NULL && leaf_place(l, block).kind != PLACE_HOME &&
	       mask_has(leaf_of(l)->reserved[block / CHUNK_BLOCKS], block % CHUNK_BLOCKS);
}

uint16_t leaf_unshared(const struct leaf *l, uint32_t i, uint16_t blocks)
{
	return entry_filter(l, i, blocks, space_part_unshared);
}

void leaf_count_by_block(struct leaf *l)
{
	struct disk_leaf *leaf = leaf_of(l);

	if ((leaf->flags & LEAF_BY_BLOCK) != 0)
		return;
	for (uint32_t i = 0; i < LEAF_CHUNKS; i++) {
		struct disk_chunk *c = &leaf->chunks[i];

		if (c->chunk != DISK_NONE)
			(void)space_part_drop(space_of(l),
					      (struct chunk_part){c->chunk, (uint16_t)~c->valid});
		if (c->base != DISK_NONE)
			(void)space_part_drop(space_of(l),
					      (struct chunk_part){c->base, (uint16_t)~c->based});
		c->chunk = c->valid == 0 ? DISK_NONE : c->chunk;
	}
	leaf->flags |= LEAF_BY_BLOCK;
	cpage_set_dirty(&l->page);
}

/* --- writing to an entry --- */

static uint16_t writable_in_place(const struct leaf *l, uint32_t i, uint16_t dirty)
{
	const struct disk_chunk *c = &leaf_of(l)->chunks[i];
	uint32_t mutant = l->page.map->cache->opts.mutant;
	uint16_t blocks = entry_filter(l, i, dirty, space_part_exclusive);

	if (SEEDED_BUG(mutant, STORE_MUTANT_SHARED_IN_PLACE))
		blocks |= (chunk_stored(c) & dirty) ^ leaf_unshared(l, i, dirty);
	if (SEEDED_BUG(mutant, STORE_MUTANT_NAMED_IN_PLACE) && c->valid != 0 &&
	    space_chunk_is_named(space_of(l), c->chunk))
		blocks |= leaf_unshared(l, i, dirty & c->valid);
	return blocks;
}

void leaf_plan(const struct leaf *l, uint32_t i, uint16_t dirty, uint16_t gone,
	       struct leaf_plan *ret)
{
	assert(i < LEAF_CHUNKS && dirty != 0 && (dirty & gone) == 0);
	*ret = (struct leaf_plan){.entry = (uint16_t)i,
				  .chunk = leaf_of(l)->chunks[i].chunk,
				  .dirty = dirty,
				  .gone = gone,
				  .moved = dirty ^ writable_in_place(l, i, dirty)};
	for (uint32_t k = 0; k < CHUNK_BLOCKS; k++)
		if (mask_has(dirty ^ ret->moved, k))
			ret->to[k] = address_of(l, i * CHUNK_BLOCKS + k);
}

struct leaf_plan leaf_plan_adopt(uint32_t i, uint64_t chunk)
{
	return (struct leaf_plan){.entry = (uint16_t)i,
				  .chunk = chunk,
				  .dirty = WHOLE_CHUNK,
				  .moved = WHOLE_CHUNK,
				  .aligned = WHOLE_CHUNK,
				  .adopt = true};
}

bool leaf_plan_drops(const struct leaf *l, const struct leaf_plan *p)
{
	return (chunk_stored(&leaf_of(l)->chunks[p->entry]) & (p->moved | p->gone)) != 0;
}

/*
 * The rest of a chunk stays free for the entry's other blocks.  Those are likely to come only if the
 * store can hold the whole volume.
 */
uint32_t leaf_chunk_blocks_min(const struct leaf *l)
{
	const struct map *m = l->page.map;

	return m->bytes <= map_used_bytes(m) + space_free_bytes(space_of(l)) ? 1 : CHUNK_BLOCKS / 2;
}

static bool deserves_chunk(const struct leaf *l, uint16_t blocks)
{
	return blocks == WHOLE_CHUNK || (mask_count(blocks) >= leaf_chunk_blocks_min(l) &&
					 space_has_spare_chunks(space_of(l)));
}

/* Allocate the blocks that can lie at their own offset in the entry's chunk. */
static void take_aligned(const struct leaf *l, struct leaf_plan *p)
{
	struct space *sp = space_of(l);
	bool stays = (leaf_of(l)->chunks[p->entry].valid & ~(p->moved | p->gone)) != 0;

	if (!stays && deserves_chunk(l, p->moved) &&
	    space_part_take_new(sp, p->moved, &p->chunk) == 0) {
		p->aligned = p->moved;
		return;
	}
	if (p->chunk != DISK_NONE)
		p->aligned = p->moved & space_vacant(sp, p->chunk);
	if (p->aligned != 0)
		space_part_take(sp, (struct chunk_part){p->chunk, p->aligned});
}

int leaf_plan_take(struct leaf *l, struct leaf_plan *p)
{
	int rc = 0;

	if (p->adopt || p->moved == 0)
		return 0;
	if (space_free_bytes(space_of(l)) < mask_count(p->moved) * BLOCK_BYTES)
		return -ERR_FULL; /* the blocks that remain are reserved for pages */
	take_aligned(l, p);
	if (p->aligned != p->moved && leaf_of(l)->addresses.address == 0)
		rc = cpage_promise(l->page.map->cache, l->page.addresses);
	for (uint32_t k = 0; k < CHUNK_BLOCKS && rc == 0; k++) {
		if (mask_has(p->aligned, k)) {
			p->to[k] = p->chunk + (uint64_t)k * BLOCK_BYTES;
		} else if (mask_has(p->moved, k)) {
			rc = space_block_take(space_of(l), &p->to[k]);
			p->packed |= (uint16_t)((rc == 0) << k);
		}
	}
	if (rc < 0)
		leaf_plan_give(l, p);
	return rc;
}

void leaf_plan_give(const struct leaf *l, struct leaf_plan *p)
{
	if (p->aligned != 0 && !p->adopt)
		space_part_untake(space_of(l), (struct chunk_part){p->chunk, p->aligned});
	for (uint32_t k = 0; k < CHUNK_BLOCKS; k++)
		if (mask_has(p->packed, k))
			space_part_untake(space_of(l), chunk_part_at(p->to[k]));
	p->aligned = p->packed = 0;
}

void leaf_plan_apply(struct leaf *l, const struct leaf_plan *p)
{
	struct disk_chunk *c = &leaf_of(l)->chunks[p->entry];
	struct map *m = l->page.map;

	assert((p->aligned | p->packed) == p->moved);
	entry_clear(l, p->entry, p->moved | p->gone);
	reserved_set(l, p->entry, leaf_of(l)->reserved[p->entry] & (uint16_t)~p->dirty);
	if (p->adopt)
		space_chunk_adopt(space_of(l), p->chunk);
	if (p->aligned != 0 && c->chunk != p->chunk) {
		assert(c->valid == 0);
		c->chunk = p->chunk;
		c->birth = m->cache->seq;
	}
	c->valid |= p->aligned;
	c->packed |= p->packed;
	m->used_blocks += mask_count(p->moved);
	owned_change(l, mask_count(p->moved), 0);
	if (p->packed == 0)
		return;
	for (uint32_t k = 0; k < CHUNK_BLOCKS; k++)
		if (mask_has(p->packed, k))
			addresses_set(cpage_addresses(&l->page), p->entry * CHUNK_BLOCKS + k,
				      p->to[k]);
	l->page.addresses->dirty = true;
	if (c->chunk != DISK_NONE || mask_count(chunk_stored(c)) >= leaf_chunk_blocks_min(l))
		m->usage.merged = m->recount.merged = false;
}

void leaf_put_home(struct leaf *l, uint32_t block, uint32_t crc, enum checksum_kind checksum,
		   struct lsn lsn)
{
	struct disk_chunk *c = &leaf_of(l)->chunks[block / CHUNK_BLOCKS];
	uint16_t *xxh3 = &leaf_of(l)->xxh3[block / CHUNK_BLOCKS];
	uint32_t bit = 1u << block % CHUNK_BLOCKS;

	assert(mask_has(chunk_stored(c), block % CHUNK_BLOCKS)); /* M2 */
	c->crcs[block % CHUNK_BLOCKS] = crc;
	*xxh3 = (uint16_t)(checksum == CHECKSUM_XXH3 ? *xxh3 | bit : *xxh3 & ~bit);
	entry_stamp(l, block / CHUNK_BLOCKS, lsn);
}

void leaf_put_empty(struct leaf *l, uint32_t i, uint16_t blocks, enum leaf_empty how,
		    struct lsn lsn)
{
	uint16_t reserved = leaf_of(l)->reserved[i];

	entry_clear(l, i, blocks);
	if (how != LEAF_HOLE)
		leaf_of(l)->chunks[i].zero |= blocks;
	if (how != LEAF_ZERO)
		reserved_set(l, i,
			     how == LEAF_RESERVED ? reserved | blocks
						  : reserved & (uint16_t)~blocks);
	entry_stamp(l, i, lsn);
}

void leaf_tidy(struct leaf *l)
{
	struct disk_leaf *leaf = leaf_of(l);

	for (uint32_t i = 0; i < LEAF_CHUNKS; i++)
		if ((chunk_stored(&leaf->chunks[i]) | leaf->reserved[i]) != 0)
			return;
	for (uint32_t i = 0; i < LEAF_CHUNKS; i++)
		if (leaf->chunks[i].zero != 0)
			entry_clear(l, i, WHOLE_CHUNK);
}

void leaf_clear(struct leaf *l)
{
	leaf_count_by_block(l);
	for (uint32_t i = 0; i < LEAF_CHUNKS; i++)
		leaf_put_empty(l, i, WHOLE_CHUNK, LEAF_HOLE, (struct lsn){0});
}
