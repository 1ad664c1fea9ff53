/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The address page of a cached leaf.
 *
 * A leaf borrows a second cache slot while it has packed blocks or is being edited, so a volume
 * without packed blocks costs no extra memory.  On disk, an address page belongs to exactly one
 * leaf page.
 *
 * The address page moves whenever its leaf does, even if it has not changed.  The two then stay
 * adjacent and are read with one request.  They are also freed together, whereas a page that stayed
 * would split the free space into single blocks, each of which takes a write request of its own.
 */
#include "engine/base/err.h"
#include "engine/store/map/map_cache.h"

int addresses_attach(struct cpage *leaf)
{
	struct map_cache *c = leaf->map->cache;

	assert(leaf->level == 0 && leaf->pins > 0);
	if (leaf->addresses != NULL)
		return 0;
	leaf->addresses = cache_slot_take(c);
	if (leaf->addresses == NULL)
		return -ERR_NOMEM;
	c->address_count++;
	return 0;
}

void addresses_detach(struct cpage *leaf)
{
	if (leaf->addresses == NULL)
		return;
	leaf->map->cache->address_count--;
	cache_slot_give(leaf->map->cache, leaf->addresses);
	leaf->addresses = NULL;
}

/* Neither page has been written for this checkpoint, so the leaf is about to get a new place. */
static bool stays_behind(struct cpage *leaf)
{
	uint64_t seq = leaf->map->cache->seq;

	return leaf->birth != seq && cpage_addresses(leaf)->page.birth != seq;
}

int addresses_write(struct cpage *leaf, struct page_writer *w)
{
	struct map_cache *c = leaf->map->cache;
	struct disk_ref *ref = &cpage_leaf(leaf)->addresses;
	struct cpage *p = leaf->addresses;
	struct page_name name = {
		.address = ref->address, .kind = PAGE_ADDRESSES, .index = leaf->index};

	if (!leaf_has_packed(cpage_leaf(leaf))) {
		if (ref->address != 0)
			space_page_drop(c->opts.space, ref->address);
		*ref = (struct disk_ref){0};
		return 0;
	}
	if (!p->dirty && !stays_behind(leaf))
		return 0;
	/* Reuse the place only if no checkpoint refers to it and no write to it is in flight. */
	if (ref->address == 0 || cpage_addresses(leaf)->page.birth != c->seq || p->needs_twin) {
		int rc = space_map_page_take(c->opts.space, &name.address);

		if (rc < 0)
			return rc;
		if (ref->address != 0)
			space_page_drop(c->opts.space, ref->address);
	}
	cpage_unpromise(c, p);
	*ref = (struct disk_ref){name.address, page_seal(p->image, &name, c->seq, &c->opts.store)};
	page_writer_put(w, name.address, p->image);
	p->dirty = false;
	p->needs_twin = true;
	return 1;
}
