/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The space that a sequence of deletions would release.
 *
 * We simulate the deletions on the reference counts.  A page or block is released if the items account for all of its
 * references, and it is credited to the last of them.  Only released pages are read, so the cost follows the answer.
 * Maps share only at equal volume offsets.  We therefore walk all of them together in order of offset, and need memory
 * for one path through each.
 *
 * A thick volume reserves space for each block that it shares.  Such volumes take part in the walk, and a block also
 * counts if just one of them would be left with it.
 *
 * Nothing is held, so a measurement delays no deletion.  A page that was reused meanwhile fails its checksum, and is
 * left out like a damaged one.
 */
#include "engine/store/release_size.h"

#include <stdlib.h>

#include "engine/base/assert.h"
#include "engine/base/saturate.h"
#include "engine/store/admission.h"
#include "engine/store/journal/journal.h"
#include "engine/store/map/map_cache.h"
#include "engine/store/snapshot/snapshot_state.h"
#include "engine/store/space/space_blocks.h"
#include "engine/store/state/ledger.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define READS 32u /* one for each wait bit */
#define READS_MIN 4u
#define NO_ITEM (-1)

/* Who reaches a page or block. */
struct owners {
	int32_t last_item;
	uint32_t thick_volumes;
};

struct reference {
	uint64_t address, crc, first_leaf;
	uint32_t level;
	struct owners owners;
};

struct references {
	struct reference *all; /* when sorted, the next to visit is last */
	size_t count, capacity;
	bool is_sorted;
};

struct page_read {
	struct disk_req req;
	struct sched_charge charge;
	struct reference page;
	bool is_reading, is_valid, has_addresses;
};

struct release_size {
	struct op op, *wake;
	struct store *s;
	struct release_item *items;
	uint32_t item_count, read_count;
	struct references pages, blocks; /* the blocks are the shared ones of one leaf offset */
	struct page_read reads[READS];
	uint8_t *arena; /* two pages for each read */
	struct release_result result;
	bool is_canceled, has_ended;
};

static void add_reference(struct release_size *m, struct references *to, struct reference r)
{
	if (r.address == DISK_NONE)
		return;
	if (to->count == to->capacity) {
		size_t capacity = 2 * to->capacity + MAP_FAN;
		struct reference *all = realloc(to->all, capacity * sizeof(*all));

		if (all == NULL) {
			m->result.may_grow = true;
			return;
		}
		to->all = all;
		to->capacity = capacity;
	}
	to->all[to->count++] = r;
	to->is_sorted = false;
}

static int compare_references(const void *left, const void *right)
{
	const struct reference *a = left, *b = right;

	if (a->first_leaf != b->first_leaf)
		return a->first_leaf > b->first_leaf ? -1 : 1;
	if (a->level != b->level)
		return a->level < b->level ? -1 : 1;
	return (a->address < b->address) - (a->address > b->address);
}

static const struct reference *next_reference(struct references *from)
{
	assert(from->count > 0);
	if (!from->is_sorted)
		qsort(from->all, from->count, sizeof(*from->all), compare_references);
	from->is_sorted = true;
	return &from->all[from->count - 1];
}

static uint32_t family_of(struct release_item *items, uint32_t i)
{
	while (items[i].family != i) {
		items[i].family = items[items[i].family].family;
		i = items[i].family;
	}
	return i;
}

static void join_families(struct release_size *m, int32_t a, int32_t b)
{
	uint32_t family = family_of(m->items, (uint32_t)a);

	m->items[family_of(m->items, (uint32_t)b)].family = family;
}

/* Remove all references to the next page or block, and merge them.  False if it is not released. */
static bool take_released(struct release_size *m, struct references *from, struct reference *ret)
{
	struct owners owners = {NO_ITEM};
	size_t end = from->count;

	*ret = *next_reference(from);
	while (from->count > 0 && compare_references(next_reference(from), ret) == 0) {
		struct owners other = from->all[--from->count].owners;

		owners.thick_volumes += other.thick_volumes;
		if (other.last_item > owners.last_item)
			owners.last_item = other.last_item;
	}
	if (end - from->count != space_refs(m->s->space, ret->address) ||
	    owners.thick_volumes > 1) {
		m->result.may_grow |= owners.last_item != NO_ITEM;
		return false;
	}
	for (size_t i = from->count; i < end; i++)
		if (from->all[i].owners.last_item != NO_ITEM)
			join_families(m, owners.last_item, from->all[i].owners.last_item);
	ret->owners = owners;
	return true;
}

static void credit(struct release_size *m, struct owners owners, uint64_t blocks)
{
	uint64_t bytes = blocks * BLOCK_BYTES;

	if (owners.last_item != NO_ITEM)
		m->items[owners.last_item].bytes += usage_less_metadata(bytes);
}

static void credit_shared_blocks(struct release_size *m)
{
	struct reference block;

	while (m->blocks.count > 0)
		if (take_released(m, &m->blocks, &block))
			credit(m, block.owners, 1);
}

static void visit_leaf(struct release_size *m, const struct reference *page,
		       const struct disk_leaf *leaf, const struct disk_addresses *addresses)
{
	struct reference block = *page;
	struct chunk_part part;

	if (m->blocks.count > 0 && m->blocks.all[0].first_leaf != page->first_leaf)
		credit_shared_blocks(m);
	for (uint32_t cursor = 0; leaf_next_part(leaf, addresses, &cursor, &part);) {
		uint16_t unshared = space_part_unshared(m->s->space, part);

		credit(m, page->owners, mask_count(unshared));
		for (uint32_t k = 0; unshared != part.blocks && k < CHUNK_BLOCKS; k++) {
			block.address = part.chunk + (uint64_t)k * BLOCK_BYTES;
			if (mask_has(part.blocks ^ unshared, k))
				add_reference(m, &m->blocks, block);
		}
	}
}

static uint64_t index_of(const struct reference *page)
{
	return page->first_leaf >> (page->level * MAP_FAN_SHIFT);
}

static struct reference child_of(const struct reference *page, const struct disk_inner *inner,
				 uint64_t i)
{
	uint32_t level = page->level - 1;

	return (struct reference){inner->entries[i].address, inner->entries[i].crc,
				  page->first_leaf + (i << (level * MAP_FAN_SHIFT)), level,
				  page->owners};
}

/* --- the roots --- */

/* Dirty pages are private and differ from the disk, so they are visited at once. */
/* NOLINTNEXTLINE(misc-no-recursion): at most MAP_DEPTH_MAX levels */
static void add_live_page(struct release_size *m, const struct map *map, struct reference page)
{
	const struct cpage *p = cache_find(map->cache, map, page.level, index_of(&page));

	if (p == NULL || (!p->dirty && p->on != ON_WRITING)) {
		add_reference(m, &m->pages, page);
	} else if (page.level == 0) {
		visit_leaf(m, &page, cpage_leaf(p), cpage_addresses(p));
	} else {
		for (uint32_t i = 0; i < MAP_FAN; i++)
			add_live_page(m, map, child_of(&page, (const void *)p->image, i));
	}
}

static void add_map(struct release_size *m, const struct map *map, struct owners owners)
{
	add_live_page(m, map,
		      (struct reference){map->root.address, map->root.crc, 0, map->depth, owners});
}

/* The first of the items below `end` that deletes the snapshot, or for NULL the replica. */
static int32_t find_item(const struct release_size *m, int32_t end, const struct replica *r,
			 const struct snapshot *snap)
{
	for (int32_t i = 0; i < end; i++)
		if (uuid_equal(&m->items[i].group, &r->group) &&
		    (uuid_is_nil(&m->items[i].snapshot) ||
		     (snap != NULL && uuid_equal(&m->items[i].snapshot, &snap->uuid))))
			return i;
	return NO_ITEM;
}

static void add_snapshot(struct release_size *m, const struct snapshot *snap, int32_t item)
{
	int32_t earlier = find_item(m, item, snap->r, snap);

	if (earlier != NO_ITEM) {
		join_families(m, item, earlier);
		return;
	}
	m->result.may_grow |= !snap->pinned;
	for (uint32_t i = 0; snap->pinned && i < snap->volume_count; i++) {
		struct volume_root v = snapshot_root(snap, i);

		add_reference(m, &m->pages,
			      (struct reference){v.root, v.root_crc, 0, v.depth, {item}});
	}
}

static void add_item(struct release_size *m, int32_t item)
{
	struct release_item *it = &m->items[item];
	const struct replica *r = replica_find(m->s, &it->group);
	const struct snapshot *snap;
	struct replica_usage usage;

	if (r == NULL)
		return;
	if (!uuid_is_nil(&it->snapshot)) {
		snap = replica_snap_find(r, &it->snapshot);
		if (snap != NULL)
			add_snapshot(m, snap, item);
		return;
	}
	LIST_FOR_EACH(link, &r->snaps.list)
		add_snapshot(m, container_of(link, struct snapshot, link), item);
	for (uint32_t i = 0; i < r->volume_count; i++)
		if (r->volumes[i].map != NULL)
			add_map(m, r->volumes[i].map, (struct owners){item});
	replica_usage(r, &usage);
	it->bytes +=
		usage.reserved_bytes + usage_less_metadata(space_replica_cost_bytes(m->s->space));
	m->result.may_grow |= r->fold.v < journal_tail(r->journal).v;
}

static void add_thick_volumes(struct release_size *m, const struct replica *r)
{
	for (const struct rvolume *v = r->volumes; v < r->volumes + r->volume_count; v++)
		if (v->map != NULL && !v->v.deleted && v->v.options.reserve &&
		    v->map->usage.owned_blocks < v->map->used_blocks &&
		    find_item(m, (int32_t)m->item_count, r, NULL) == NO_ITEM)
			add_map(m, v->map, (struct owners){NO_ITEM, 1});
}

/* --- reading, one batch at a time --- */

static void *buffer_of(const struct release_size *m, uint32_t slot, bool addresses)
{
	return m->arena + (size_t)(2 * slot + addresses) * PAGE_BYTES;
}

static void start_read(struct release_size *m, uint32_t slot, uint64_t address)
{
	struct page_read *rd = &m->reads[slot];

	rd->is_reading = true;
	rd->charge = disk_depth_begin(&m->s->depth, PAGE_BYTES);
	m->result.pages_read++;
	completion_arm(&rd->req.done, &m->op, 1u << slot);
	disk_io(m->s->disk, &rd->req, DISK_READ, 0, address, buffer_of(m, slot, rd->has_addresses),
		PAGE_BYTES);
}

static int check_read(const struct release_size *m, uint32_t slot)
{
	const struct page_read *rd = &m->reads[slot];
	const struct page_name name = {.address = rd->page.address,
				       .crc = rd->page.crc,
				       .kind = rd->page.level == 0 ? PAGE_LEAF : PAGE_INNER,
				       .level = (uint16_t)rd->page.level,
				       .index = index_of(&rd->page)};
	uint64_t disk_bytes = m->s->cache->opts.disk_bytes;
	const void *page = buffer_of(m, slot, false);
	int rc;

	if (rd->has_addresses)
		return addresses_check(buffer_of(m, slot, true), page, disk_bytes);
	rc = page_check(page, &name, store_uuid(m->s));
	if (rc < 0)
		return rc;
	return name.level == 0 ? leaf_check(page, disk_bytes) : inner_check(page, disk_bytes);
}

static void end_read(struct release_size *m, uint32_t slot)
{
	const struct disk_leaf *leaf = buffer_of(m, slot, false);
	struct page_read *rd = &m->reads[slot];

	disk_depth_end(&m->s->depth, &rd->charge);
	rd->is_reading = false;
	rd->is_valid = rd->req.done.rc == 0 && check_read(m, slot) == 0;
	if (rd->is_valid && !rd->has_addresses && rd->page.level == 0 && leaf_has_packed(leaf)) {
		rd->has_addresses = true;
		start_read(m, slot, leaf->addresses.address);
	}
}

static void visit_page(struct release_size *m, uint32_t slot)
{
	const struct reference *page = &m->reads[slot].page;

	if (!m->reads[slot].is_valid) {
		m->result.may_grow = true;
	} else if (page->level == 0) {
		visit_leaf(m, page, buffer_of(m, slot, false), buffer_of(m, slot, true));
	} else {
		for (uint32_t i = 0; i < MAP_FAN; i++)
			add_reference(m, &m->pages, child_of(page, buffer_of(m, slot, false), i));
	}
}

/* The children of an inner page precede everything but the other pages at its position. */
static bool batch_may_grow(struct release_size *m)
{
	const struct reference *next = next_reference(&m->pages), *last;

	if (m->read_count == 0)
		return true;
	last = &m->reads[m->read_count - 1].page;
	return m->read_count < READS && disk_depth_admits(&m->s->depth, m->read_count, READS_MIN) &&
	       (last->level == 0 ||
		(last->level == next->level && last->first_leaf == next->first_leaf));
}

static void measure_step(struct op *op)
{
	struct release_size *m = container_of(op, struct release_size, op);
	struct reference page;

	for (uint32_t i = 0; i < m->read_count; i++)
		if (m->reads[i].is_reading && (op->waits & 1u << i) == 0)
			end_read(m, i);
	if (op->waits != 0)
		return; /* wait: the batch */
	for (uint32_t i = 0; i < m->read_count; i++)
		visit_page(m, i);
	m->read_count = 0;
	while (!m->is_canceled && m->pages.count > 0 && batch_may_grow(m)) {
		if (!take_released(m, &m->pages, &page))
			continue;
		m->reads[m->read_count] = (struct page_read){.page = page};
		start_read(m, m->read_count++, page.address);
	}
	if (m->read_count != 0)
		return; /* wait: the batch */
	credit_shared_blocks(m);
	for (uint32_t i = 0; i < m->item_count; i++)
		m->items[i].family = family_of(m->items, i);
	m->has_ended = true;
	op_wake(m->wake);
}

struct release_size *release_size_start(struct store *s, struct release_item *items, uint32_t count,
					struct op *wake)
{
	struct release_size *m = malloc(sizeof(*m));
	uint8_t *arena = aligned_alloc(PAGE_BYTES, (size_t)2 * READS * PAGE_BYTES);

	if (m == NULL || arena == NULL) {
		free(m);
		free(arena);
		return NULL;
	}
	*m = (struct release_size){
		.wake = wake, .s = s, .items = items, .item_count = count, .arena = arena};
	for (uint32_t i = 0; i < count; i++) {
		items[i].bytes = 0;
		items[i].family = i;
		add_item(m, (int32_t)i);
	}
	for (struct replica *r = replica_next(s, NULL); r != NULL; r = replica_next(s, r))
		add_thick_volumes(m, r);
	op_init(&m->op, s->env->ready, measure_step);
	op_wake(&m->op);
	return m;
}

bool release_size_result(const struct release_size *m, struct release_result *ret)
{
	*ret = m->result;
	return m->has_ended;
}

void release_size_cancel(struct release_size *m)
{
	m->is_canceled = true;
}

void release_size_free(struct release_size **m)
{
	if (*m == NULL)
		return;
	op_unqueue(&(*m)->op);
	free((*m)->pages.all);
	free((*m)->blocks.all);
	free((*m)->arena);
	free(*m);
	*m = NULL;
}

/* Each change of a reference count leads to a checkpoint.  The other terms show most of them earlier. */
uint64_t release_size_version(const struct store *s)
{
	return (s->cache->seq << 44) + space_data_bytes(s->space) +
	       2ull * store_snapshot_volumes(s) + store_gives_back(s);
}
