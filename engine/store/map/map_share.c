/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sharing blocks and leaves between maps that were filled separately.
 *
 * A snapshot or clone shares a whole tree from its root.  A resync instead builds each tree from
 * blocks, so it has to restore the sharing from below: first block by block, and then, when a leaf
 * has come to name exactly the blocks of another, by replacing it with that page.  Inner pages follow
 * in the same way, because a sparse volume has as many of them as it has leaves.  The result obeys
 * the ordinary rules of map.c, so later writes copy what is shared.
 */
#include "engine/store/map/map_share.h"

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/store/map/map_cache.h"
#include "engine/store/space/space_blocks.h"
#include "engine/store/store.h"

/* These blocks of the leaf can no longer be overwritten in place. */
static void disown(struct leaf *l, uint32_t count)
{
	struct map *m = l->page.map;

	map_note_change(m);
	m->usage.owned_blocks = sub_or_zero(m->usage.owned_blocks, count);
	if (l->page.index < m->recount.leaf_no)
		m->recount.owned_blocks = sub_or_zero(m->recount.owned_blocks, count);
}

/* A write of the blocks to the places where the donor has them. */
static struct leaf_plan plan_make(const struct leaf *l, const struct leaf *donor, uint32_t i,
				  uint16_t blocks)
{
	const struct disk_chunk *own = &cpage_leaf(&l->page)->chunks[i];
	const struct disk_chunk *theirs = &cpage_leaf(&donor->page)->chunks[i];
	struct leaf_plan p = {.entry = (uint16_t)i,
			      .dirty = blocks,
			      .moved = blocks,
			      .chunk = (own->valid & ~blocks) != 0 ? own->chunk : theirs->chunk};

	for (uint32_t k = 0; k < CHUNK_BLOCKS; k++)
		if (mask_has(blocks, k))
			p.to[k] = leaf_place(donor, i * CHUNK_BLOCKS + k).off;
	if (p.chunk == theirs->chunk && p.chunk != own->base)
		p.aligned = blocks & theirs->valid;
	p.packed = blocks ^ p.aligned;
	return p;
}

static int plan_reference(struct space *sp, const struct leaf_plan *p)
{
	struct chunk_part parts[CHUNK_BLOCKS];
	uint32_t count = 0;

	if (p->aligned != 0)
		parts[count++] = (struct chunk_part){p->chunk, p->aligned};
	for (uint32_t k = 0; k < CHUNK_BLOCKS; k++)
		if (mask_has(p->packed, k))
			parts[count++] = chunk_part_at(p->to[k]);
	for (uint32_t done = 0; done < count; done++) {
		int rc = space_part_share(sp, parts[done]);

		if (rc == 0)
			continue;
		while (done-- > 0)
			(void)space_part_drop(sp, parts[done]);
		return rc;
	}
	return 0;
}

int leaf_share_blocks(struct leaf *l, struct leaf *donor, uint32_t i, uint16_t blocks,
		      struct lsn lsn)
{
	struct map_cache *c = l->page.map->cache;
	struct leaf_plan plan = plan_make(l, donor, i, blocks);
	uint16_t owned = leaf_is_private(donor) ? leaf_unshared(donor, i, blocks) : 0;
	int rc = 0;

	if (plan.packed != 0 && cpage_leaf(&l->page)->addresses.address == 0)
		rc = cpage_promise(c, l->page.addresses);
	if (rc == 0 && !SEEDED_BUG(c->opts.mutant, STORE_MUTANT_SHARE_UNCOUNTED))
		rc = plan_reference(c->opts.space, &plan);
	if (rc < 0)
		return rc;
	leaf_plan_apply(l, &plan);
	disown(l, mask_count(blocks));
	disown(donor, mask_count(owned));
	for (uint32_t block = i * CHUNK_BLOCKS; block < (i + 1) * CHUNK_BLOCKS; block++)
		if (mask_has(blocks, block % CHUNK_BLOCKS))
			leaf_put_home(l, block, leaf_place(donor, block).crc,
				      leaf_place(donor, block).checksum, lsn);
	return 0;
}

bool leaf_duplicates(const struct leaf *l, const struct leaf *donor)
{
	bool any = false;

	if (l->page.address == donor->page.address && l->page.address != DISK_NONE)
		return false;
	for (uint32_t block = 0; block < LEAF_BLOCKS; block++) {
		struct block_place a = leaf_place(l, block), b = leaf_place(donor, block);

		if (a.kind != b.kind || a.off != b.off || a.crc != b.crc ||
		    leaf_block_is_reserved(l, block) != leaf_block_is_reserved(donor, block))
			return false;
		any |= a.kind == PLACE_HOME;
	}
	return any;
}

static struct disk_inner *inner_of(const struct cpage *p)
{
	return (void *)p->image;
}

static struct disk_inner_entry *entry_of(const struct cpage *p)
{
	if (p->parent == NULL)
		return &p->map->root;
	return &inner_of(p->parent)->entries[p->index % MAP_FAN];
}

/* The disk has exactly what the cache has, so another map can read it by its address. */
static bool is_on_disk(const struct cpage *p)
{
	struct page_name name = {.address = p->address,
				 .crc = entry_of(p)->crc,
				 .kind = p->level == 0 ? PAGE_LEAF : PAGE_INNER,
				 .level = p->level,
				 .index = p->index};

	return !p->dirty && p->on != ON_WRITING && p->address != DISK_NONE &&
	       page_check(p->image, &name, &p->map->cache->opts.store) == 0;
}

/* A dirty page becomes the donor's, to which the caller has taken a reference. */
static void page_replace(struct cpage *p, const struct cpage *from)
{
	struct map_cache *c = p->map->cache;
	struct disk_inner_entry *entry = entry_of(p);

	assert(p->dirty);
	if (p->address != DISK_NONE)
		space_page_drop(c->opts.space, p->address);
	cpage_unpromise(c, p);
	c->dirty_count--;
	p->dirty = false;
	cpage_pin(p); /* takes it off the dirty list */
	cpage_unpin(p);
	memcpy(p->image, from->image, PAGE_BYTES);
	p->address = from->address;
	p->birth = from->birth;
	if (p->level == 0)
		leaf_summary(cpage_leaf(p), entry);
	else
		inner_summary(inner_of(p), entry);
	entry->address = p->address;
	entry->crc = entry_of(from)->crc;
	entry->birth = p->birth;
	map_note_change(p->map);
}

/* Release the blocks and the address page of a private leaf. */
static void leaf_release(struct leaf *l)
{
	struct cpage *p = &l->page;
	struct map_cache *c = p->map->cache;
	uint64_t used_blocks = p->map->used_blocks;
	uint64_t reserved_blocks = p->map->usage.reserved_blocks;

	leaf_clear(l);
	p->map->used_blocks = used_blocks; /* the donor's leaf has as many of both */
	p->map->usage.reserved_blocks = reserved_blocks;
	if (cpage_leaf(p)->addresses.address != 0)
		space_page_drop(c->opts.space, cpage_leaf(p)->addresses.address);
	cpage_unpromise(c, p->addresses);
	p->addresses->dirty = false;
}

/*
 * Whether the entries of the page's parent describe all its children.  Whoever has locked another leaf
 * may already have made its path private, and marks the leaf dirty only after writing its blocks.
 */
static bool siblings_are_settled(const struct cpage *p)
{
	for (uint64_t i = 0; i < MAP_FAN; i++) {
		const struct cpage *other =
			cache_find(p->map->cache, p->map, p->level, p->parent->index * MAP_FAN + i);

		if (other != NULL && other != p && (other->dirty || other->locked))
			return false;
	}
	return true;
}

/* `child` has just been replaced, so its parent is private and dirty. */
static bool parent_share(const struct cpage *child, const struct cpage *from)
{
	const struct map_cache_opts *o = &child->map->cache->opts;
	struct cpage *p = child->parent;

	if (p == NULL || from == NULL || p->on == ON_WRITING ||
	    memcmp(inner_of(p)->entries, inner_of(from)->entries, sizeof(inner_of(p)->entries)) !=
		    0 ||
	    !siblings_are_settled(child) || !is_on_disk(from))
		return false;
	if (!SEEDED_BUG(o->mutant, STORE_MUTANT_PARENT_UNCOUNTED) &&
	    space_ref_add(o->space, from->address) < 0)
		return false;
	for (uint32_t i = 0; i < MAP_FAN; i++)
		if (inner_of(p)->entries[i].address != DISK_NONE)
			space_page_drop(o->space, inner_of(p)->entries[i].address);
	page_replace(p, from);
	return true;
}

int leaf_share_page(struct leaf *l, const struct leaf *donor)
{
	const struct cpage *from = &donor->page;
	struct cpage *p = &l->page;
	int rc;

	if (p->on == ON_WRITING || !is_on_disk(from))
		return -ERR_AGAIN;
	rc = leaf_own(l);
	if (rc == 0)
		rc = space_ref_add(p->map->cache->opts.space, from->address);
	if (rc < 0)
		return rc;
	leaf_release(l);
	page_replace(p, from);
	if (leaf_has_packed(cpage_leaf(from)))
		memcpy(p->addresses->image, from->addresses->image, PAGE_BYTES);
	while (parent_share(p, from->parent)) {
		p = p->parent;
		from = from->parent;
	}
	return 0;
}
