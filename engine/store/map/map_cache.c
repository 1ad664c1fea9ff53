/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/map/map_cache.c
 * Purpose.     Map pages in memory within a budget: found by (map, level, index), least recently used
 *              ones forgotten, dirty ones kept until written.
 * Invariants.  C1  The parent of a page in memory is in memory (`children` keeps it).
 *              C2  A page is forgotten only when clean, unpinned and childless: then it is on disk under
 *                  the address its parent's entry holds, or empty.
 *              C3  A page is in one list: free, lru, dirty of its level, writing, or none (pinned,
 *                  loading, or with children).
 *              C4  A page whose write is in flight is pinned: nobody reads it from the disk meanwhile.
 *              C5  One read per page is in flight; whoever else needs it waits for the same read.
 * Ownership.   Pages and images are one arena, taken at open.  leaf_loads are borrowed until they fire.
 *              C6  A page that does not check out is read from its second copy, which counts only with the same
 *                  checksum, that of its parent.
 * Failure.     A page of which both copies do not check out is -ERR_CORRUPT for all who wait for it; never served.
 */
#include "engine/store/map/map_cache.h"

#include <stdlib.h>

#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/base/memory.h"
#include "engine/base/saturate.h"
#include "engine/store/common/gather.h"
#include "engine/store/map/map_edit.h"

#define PAGES_MIN 256u
#define SLOT_BYTES (PAGE_BYTES + sizeof(struct leaf) + 2 * sizeof(void *))
#define UNLOCK_WAITERS_STEP 32u
#define SLOTS_PER_LOAD 16u
#define BACKGROUND_LOADS_MIN 12u

_Static_assert(CACHE_LOADS_MAX - 1 <= UINT8_MAX, "cpage.load");

struct cache_load {
	struct op op;
	struct disk_req req;
	struct map_cache *cache;
	struct cpage *page; /* NULL: slot is free */
	struct disk_ref ref;
	bool twin;	     /* C6: the second copy is being read */
	struct cpage *into;  /* the page, or its address page */
	struct list waiters; /* leaf_load.link */
	bool paired;	     /* the block before the leaf is read with it, as its address page */
	struct iovec iov[2];
	struct list_link link; /* map_cache.free_loads */
	bool background;
	struct sched_charge charge;
};

static void load_step(struct op *op);
static bool load_may_begin(const struct map_cache *c, bool background);
static void load_queue_run(struct map_cache *c, struct list *queue, bool background);
static void cpage_settle(struct cpage *p);
static void cpage_unlist(struct cpage *p);
static uint32_t hash_of(const struct map_cache *c, const struct map *m, uint32_t level,
			uint64_t index);
static void hash_remove(struct map_cache *c, struct cpage *p);

static void slot_add(struct map_cache *c)
{
	struct cpage *p = &c->pages[c->page_count].page;

	assert(c->page_count < c->page_count_max);
	p->image = c->arena + (uint64_t)c->page_count++ * PAGE_BYTES;
	p->on = ON_FREE;
	list_push_back(&c->free, &p->link);
}

int map_cache_open(const struct map_cache_opts *opts, struct map_cache **ret_cache)
{
	struct map_cache *c = calloc(1, sizeof(*c));
	uint64_t count = opts->memory_bytes / SLOT_BYTES;

	if (c == NULL)
		return -ERR_NOMEM;
	count = count < PAGES_MIN ? PAGES_MIN : count;
	count = count > 1u << 26 ? 1u << 26 : count;
	c->opts = *opts;
	c->seq = 1;
	c->usable_count = (uint32_t)count;
	count = min_u64(count + opts->growth_bytes / SLOT_BYTES, 1u << 26);
	c->arena = aligned_alloc(PAGE_BYTES, count * PAGE_BYTES);
	if (c->arena == NULL && count > c->usable_count) { /* the kernel does not overcommit */
		count = c->usable_count;
		c->arena = aligned_alloc(PAGE_BYTES, count * PAGE_BYTES);
	}
	c->page_count_max = (uint32_t)count;
	c->growth_count = c->page_count_max - c->usable_count;
	c->hash_size = 1;
	while (c->hash_size < c->page_count_max)
		c->hash_size *= 2;
	c->pages = calloc(count, sizeof(*c->pages));
	c->hash = calloc(c->hash_size, sizeof(struct cpage *));
	c->loads = calloc(CACHE_LOADS_MAX, sizeof(*c->loads));
	if (c->arena == NULL || c->pages == NULL || c->hash == NULL || c->loads == NULL) {
		map_cache_close(&c, true);
		return -ERR_NOMEM;
	}
	list_init(&c->free);
	list_init(&c->lru);
	list_init(&c->writing);
	list_init(&c->load_queue);
	list_init(&c->background_queue);
	list_init(&c->free_loads);
	for (uint32_t i = 0; i <= MAP_DEPTH_MAX; i++)
		list_init(&c->dirty[i]);
	for (uint32_t i = 0; i < CACHE_LOADS_MAX; i++) {
		op_init(&c->loads[i].op, opts->env->ready, load_step);
		c->loads[i].cache = c;
		list_push_back(&c->free_loads, &c->loads[i].link);
		list_init(&c->loads[i].waiters);
	}
	while (c->page_count < c->usable_count)
		slot_add(c);
	*ret_cache = c;
	return 0;
}

void map_cache_close(struct map_cache **cp, bool abandoned)
{
	struct map_cache *c = *cp;

	*cp = NULL;
	if (c == NULL)
		return;
	for (uint32_t i = 0; i < CACHE_LOADS_MAX && !abandoned; i++)
		op_unqueue(&c->loads[i].op);
	free(c->arena);
	free(c->pages);
	free(c->hash);
	free(c->loads);
	free(c->unlock_waiters);
	free(c);
}

struct cpage *cache_find(const struct map_cache *c, const struct map *m, uint32_t level,
			 uint64_t index)
{
	struct cpage *p = c->hash[hash_of(c, m, level, index)];

	while (p != NULL && (p->map != m || p->level != level || p->index != index))
		p = p->hash_next;
	return p;
}

uint32_t cache_dirty_slots(const struct map_cache *c)
{
	return c->dirty_count +
	       (c->address_count < c->dirty_count ? c->address_count : c->dirty_count);
}

uint32_t cache_dirty_limit(const struct map_cache *c)
{
	return (uint32_t)min_u64((c->usable_count + c->growth_count) / 2,
				 space_dirty_pages_max(c->opts.space));
}

static struct cpage *slot_evict(struct map_cache *c)
{
	struct cpage *p;

	if (list_empty(&c->free) && !list_empty(&c->lru))
		cache_forget(c, container_of(list_first(&c->lru), struct cpage, link));
	if (list_empty(&c->free))
		return NULL;
	p = container_of(list_first(&c->free), struct cpage, link);
	cpage_unlist(p);
	return p;
}

struct cpage *cache_slot_take(struct map_cache *c)
{
	struct cpage *p;

	if (list_empty(&c->free) && c->page_count < c->page_count_max)
		slot_add(c);
	c->has_evicted |= list_empty(&c->free);
	p = slot_evict(c);
	if (p != NULL)
		memset(p->image, 0, PAGE_BYTES);
	return p;
}

void map_cache_shrink(struct map_cache *c, uint32_t count)
{
	while (c->usable_count > count && c->usable_count / 2 > cache_dirty_slots(c)) {
		struct cpage *p = slot_evict(c);

		if (p == NULL)
			return;
		if (!c->has_shrunk)
			memory_advise_small(c->arena, (size_t)c->page_count_max * PAGE_BYTES);
		c->has_shrunk = true;
		c->usable_count--;
		memory_release(p->image, PAGE_BYTES);
	}
}

void cache_slot_give(struct map_cache *c, struct cpage *p)
{
	cpage_unpromise(c, p);
	p->dirty = p->needs_twin = false;
	p->map = NULL;
	p->parent = NULL;
	p->on = ON_FREE;
	list_push_front(&c->free, &p->link);
}

int cpage_promise(struct map_cache *c, struct cpage *p)
{
	int rc = p->promised ? 0 : space_page_promise(c->opts.space);

	p->promised = rc == 0;
	return rc;
}

void cpage_unpromise(struct map_cache *c, struct cpage *p)
{
	if (p->promised)
		space_page_unpromise(c->opts.space);
	p->promised = false;
}

struct cpage *cache_create(struct map_cache *c, struct map *m, struct cpage *parent, uint32_t level,
			   uint64_t index)
{
	uint32_t h = hash_of(c, m, level, index);
	struct cpage *p;

	if (parent != NULL)
		cpage_pin(parent); /* neither the victim, nor forgotten with its last child */
	p = cache_slot_take(c);
	if (parent != NULL)
		cpage_unpin(parent);
	if (p == NULL)
		return NULL;
	p->map = m;
	p->parent = parent;
	p->level = (uint8_t)level;
	p->index = index;
	p->address = DISK_NONE;
	p->birth = 0;
	p->children = 0;
	p->pins = 1;
	p->dirty = p->loading = p->locked = false;
	p->hash_next = c->hash[h];
	c->hash[h] = p;
	m->pages++;
	list_link_init(&p->of_map);
	list_push_back(&m->cached, &p->of_map);
	if (parent != NULL) {
		parent->children++; /* C1 */
		cpage_settle(parent);
	} else {
		m->root_page = p;
	}
	return p;
}

void cache_forget(struct map_cache *c, struct cpage *p)
{
	struct cpage *parent = p->parent;

	assert(!p->dirty && p->pins == 0 && p->children == 0); /* C2 */
	cpage_unlist(p);
	hash_remove(c, p);
	p->map->pages--;
	list_remove(&p->of_map);
	if (p->map->root_page == p)
		p->map->root_page = NULL;
	addresses_detach(p);
	cache_slot_give(c, p);
	if (parent != NULL) {
		assert(parent->children > 0);
		parent->children--;
		cpage_settle(parent);
	}
}

void cache_forget_map(struct map_cache *c, struct map *m)
{
	for (struct list_link *link; (link = list_pop_front(&m->cached)) != NULL;) {
		struct cpage *p = container_of(link, struct cpage, of_map);

		assert(c->closing || (p->pins == 0 && !p->loading));
		cpage_unlist(p);
		c->dirty_count -= p->dirty;
		hash_remove(c, p);
		m->pages--;
		addresses_detach(p);
		cache_slot_give(c, p);
	}
	m->root_page = NULL;
}

void map_cache_forget_clean(struct map *m)
{
	for (uint32_t level = 0; level <= m->depth; level++) {
		LIST_FOR_EACH_SAFE(link, &m->cached) {
			struct cpage *p = container_of(link, struct cpage, of_map);

			if (p->on == ON_LRU)
				cache_forget(m->cache, p);
		}
	}
}

void map_cache_disown(struct map_cache *c, uint64_t address)
{
	for (uint32_t level = 0; level <= MAP_DEPTH_MAX; level++) {
		LIST_FOR_EACH(link, &c->dirty[level]) {
			struct cpage *p = container_of(link, struct cpage, link);

			if (p->address != address)
				continue;
			p->address = DISK_NONE;
			p->birth = 0;
			(void)!cpage_promise(c, p); /* or it comes out of the reserve for rewrites */
		}
	}
}

void cpage_pin(struct cpage *p)
{
	p->pins++;
	cpage_settle(p);
}

void cpage_unpin(struct cpage *p)
{
	assert(p->pins > 0);
	p->pins--;
	if (p->pins == 0 && p->addresses != NULL && !leaf_has_packed(cpage_leaf(p)))
		addresses_detach(p);
	if (p->pins == 0 && p->level == 0 && !p->dirty)
		cpage_unpromise(p->map->cache, p);
	cpage_settle(p);
}

void cpage_set_dirty(struct cpage *p)
{
	/* The parents cannot leave the cache before the page is written, so they count as well. */
	for (; p != NULL && !p->dirty; p = p->parent) {
		p->dirty = true;
		p->map->cache->dirty_count++;
		if (p->on != ON_WRITING)
			cpage_settle(p);
	}
}

static void load_begin(struct cache_load *slot, bool paired)
{
	struct cpage *p = slot->page;

	slot->paired = paired;
	completion_arm(&slot->req.done, &slot->op, 1);
	if (!paired) {
		disk_io(slot->cache->opts.disk, &slot->req, DISK_READ, 0, p->address, p->image,
			PAGE_BYTES);
		return;
	}
	gather_begin(&slot->req, slot->iov, DISK_READ, p->address - PAGE_BYTES);
	gather_block(&slot->req, slot->iov, p->addresses->image);
	gather_block(&slot->req, slot->iov, p->image);
	disk_submit(slot->cache->opts.disk, &slot->req);
}

static struct cache_load *load_take(struct map_cache *c, bool background)
{
	struct cache_load *slot =
		container_of(list_pop_front(&c->free_loads), struct cache_load, link);

	c->load_count++;
	c->background_count += background;
	slot->background = background;
	if (background)
		slot->charge = disk_depth_begin(c->opts.depth, PAGE_BYTES);
	return slot;
}

static void load_give(struct map_cache *c, struct cache_load *slot)
{
	c->load_count--;
	c->background_count -= slot->background;
	if (slot->background)
		disk_depth_end(c->opts.depth, &slot->charge);
	slot->page = NULL;
	list_push_front(&c->free_loads, &slot->link);
}

void cache_read(struct map_cache *c, struct map *m, struct cpage *parent, uint32_t level,
		uint64_t index, const struct disk_ref *ref, struct leaf_load *load)
{
	struct cpage *p = cache_find(c, m, level, index);
	struct cache_load *slot;

	if (p != NULL) {
		assert(p->loading && c->loads[p->load].page == p); /* C5 */
		list_push_back(&c->loads[p->load].waiters, &load->link);
		return;
	}
	if (!load_may_begin(c, load->background)) {
		list_push_back(load->background ? &c->background_queue : &c->load_queue,
			       &load->link);
		return;
	}
	p = cache_create(c, m, parent, level, index);
	if (p == NULL) {
		m->loads--;
		completion_fire(&load->done, -ERR_NOMEM);
		return;
	}
	slot = load_take(c, load->background);
	p->load = (uint8_t)(slot - c->loads);
	p->loading = true;
	p->address = ref->address;
	slot->page = slot->into = p;
	slot->ref = *ref;
	slot->twin = false;
	list_push_back(&slot->waiters, &load->link);
	load_begin(slot, level == 0 && m->reads_pairs && ref->address >= PAGE_BYTES &&
				 addresses_attach(p) == 0);
}

static int load_check(struct cache_load *slot)
{
	const struct map_cache *c = slot->cache;
	const struct cpage *p = slot->page;
	struct page_name name = {.address = slot->ref.address,
				 .crc = slot->ref.crc,
				 .kind = p->level == 0 ? PAGE_LEAF : PAGE_INNER,
				 .level = p->level,
				 .index = p->index};
	int rc = slot->req.done.rc;

	if (rc == 0 && slot->into != p)
		rc = addresses_check(cpage_addresses(p), cpage_leaf(p), c->opts.disk_bytes);
	else if (rc == 0)
		rc = page_check(p->image, &name, &c->opts.store);
	if (rc == 0 && slot->into == p)
		rc = p->level == 0 ? leaf_check((const struct disk_leaf *)(const void *)p->image,
						c->opts.disk_bytes)
				   : inner_check((const struct disk_inner *)(const void *)p->image,
						 c->opts.disk_bytes);
	if (rc < 0) {
		counter_add(c->opts.env->counters, CTR_CHECKSUM_MAP, 1);
		log_error(c->opts.env->log, "store", "map page at %llu of %s%s: %s",
			  (unsigned long long)slot->ref.address, c->opts.disk->name,
			  slot->twin ? ", second copy" : "", err_text(rc));
	}
	return rc;
}

/* The page is bad.  True when its second copy is being read.  C6 */
static bool load_twin(struct cache_load *slot)
{
	const struct map_cache *c = slot->cache;
	uint64_t segment_bytes = space_segment_bytes(c->opts.space);

	if (slot->twin)
		return false;
	slot->twin = true;
	completion_arm(&slot->req.done, &slot->op, 1);
	disk_io(c->opts.disk, &slot->req, DISK_READ, 0, page_twin(slot->ref.address, segment_bytes),
		slot->into->image, PAGE_BYTES);
	return true;
}

/* A valid page has arrived.  Returns 1 if its address page is now being read, 0 or -ERR_NOMEM. */
static int load_addresses(struct cache_load *slot)
{
	struct cpage *p = slot->page;

	if (p->level > 0 || slot->into != p)
		return 0;
	p->map->reads_pairs = cpage_leaf(p)->addresses.address + PAGE_BYTES == p->address;
	if (cpage_leaf(p)->addresses.address == 0) {
		addresses_detach(p);
		return 0;
	}
	if (slot->paired && p->map->reads_pairs &&
	    addresses_check(cpage_addresses(p), cpage_leaf(p), slot->cache->opts.disk_bytes) == 0)
		return 0;
	slot->paired = false;
	if (addresses_attach(p) < 0)
		return -ERR_NOMEM;
	slot->into = p->addresses;
	slot->ref = cpage_leaf(p)->addresses;
	slot->twin = false;
	completion_arm(&slot->req.done, &slot->op, 1);
	disk_io(slot->cache->opts.disk, &slot->req, DISK_READ, 0, slot->ref.address,
		slot->into->image, PAGE_BYTES);
	return 1;
}

static void load_step(struct op *op)
{
	struct cache_load *slot = container_of(op, struct cache_load, op);
	struct map_cache *c = slot->cache;
	struct cpage *p = slot->page;
	struct list_link *link;
	struct list waiters;
	int rc;

	if (op->waits != 0 || p == NULL)
		return; /* wait: the page */
	if (slot->paired && !slot->twin && slot->req.done.rc < 0) {
		load_begin(slot, false); /* the other block may be the unreadable one */
		return;
	}
	rc = load_check(slot);
	if (rc < 0 && load_twin(slot))
		return; /* wait: the second copy */
	if (slot->twin && p->map->store != NULL)
		p->map->cache->opts.page_suspect(p->map->store, slot->ref.address);
	if (rc < 0 && p->map->store != NULL)
		p->map->cache->opts.page_lost(
			p->map->store, p->map, slot->ref.address,
			(p->index << p->level * MAP_FAN_SHIFT) * LEAF_BLOCKS,
			(uint64_t)LEAF_BLOCKS << p->level * MAP_FAN_SHIFT);
	if (rc == 0)
		rc = load_addresses(slot);
	if (rc > 0)
		return; /* wait: the address page */
	load_give(c, slot);
	list_init(&waiters); /* who continues may take this very slot for the next level */
	while ((link = list_pop_front(&slot->waiters)) != NULL)
		list_push_back(&waiters, link);
	p->loading = false;
	p->birth = ((const struct disk_page *)(const void *)p->image)->birth;
	if (rc < 0) {
		cpage_unpin(p);
		cache_forget(c, p);
		while ((link = list_pop_front(&waiters)) != NULL) {
			struct leaf_load *load = container_of(link, struct leaf_load, link);

			((struct map *)load->private[0])->loads--;
			completion_fire(&load->done, rc);
		}
	} else {
		while ((link = list_pop_front(&waiters)) != NULL)
			map_load_continue(container_of(link, struct leaf_load, link));
		cpage_unpin(p);
	}
	/* A waiter may have taken a slot again; the queue gets what is left. */
	if (c->background_count < BACKGROUND_LOADS_MIN) /* readers must not starve destaging */
		load_queue_run(c, &c->background_queue, true);
	load_queue_run(c, &c->load_queue, false);
	load_queue_run(c, &c->background_queue, true);
}

static void load_queue_run(struct map_cache *c, struct list *queue, bool background)
{
	while (!list_empty(queue) && load_may_begin(c, background))
		map_load_continue(container_of(list_pop_front(queue), struct leaf_load, link));
}

uint32_t cache_load_limit(const struct map_cache *c)
{
	return (uint32_t)min_u64(max_u64(c->usable_count / SLOTS_PER_LOAD, CACHE_LOADS_MIN),
				 CACHE_LOADS_MAX);
}

static bool load_may_begin(const struct map_cache *c, bool background)
{
	if (c->load_count >= cache_load_limit(c))
		return false;
	return !background ||
	       (c->background_count < cache_load_limit(c) / 4 * 3 &&
		disk_depth_admits(c->opts.depth, c->background_count, BACKGROUND_LOADS_MIN));
}

/* --- locks --- */

bool leaf_lock(struct leaf *l)
{
	if (l->page.locked)
		return false;
	assert(l->page.pins > 0);
	l->page.locked = true;
	return true;
}

void leaf_unlock(struct leaf *l)
{
	struct map_cache *c = l->page.map->cache;
	uint32_t n = c->unlock_waiter_count;

	assert(l->page.locked);
	l->page.locked = false;
	c->unlock_waiter_count = 0;
	for (uint32_t i = 0; i < n; i++)
		op_wake(c->unlock_waiters[i]);
}

void leaf_lock_wait(struct map_cache *c, struct op *op)
{
	for (uint32_t i = 0; i < c->unlock_waiter_count; i++)
		if (c->unlock_waiters[i] == op)
			return;
	if (c->unlock_waiter_count == c->unlock_waiter_max) {
		uint32_t max = c->unlock_waiter_max + UNLOCK_WAITERS_STEP;
		struct op **more = realloc(c->unlock_waiters, max * sizeof(struct op *));

		assert(more != NULL); /* a few hundred bytes */
		c->unlock_waiters = more;
		c->unlock_waiter_max = max;
	}
	c->unlock_waiters[c->unlock_waiter_count++] = op;
}

void leaf_lock_forget(struct map_cache *c, struct op *op)
{
	for (uint32_t i = 0; i < c->unlock_waiter_count; i++)
		if (c->unlock_waiters[i] == op)
			c->unlock_waiters[i--] = c->unlock_waiters[--c->unlock_waiter_count];
}

/* --- write-out --- */

struct cpage *cache_dirty_first(struct map_cache *c, uint32_t level)
{
	struct list_link *link = list_first(&c->dirty[level]);

	return link == NULL ? NULL : container_of(link, struct cpage, link);
}

static bool page_is_empty(const struct cpage *p)
{
	if (p->level == 0) {
		const struct disk_leaf *l = (const void *)p->image;

		for (uint32_t i = 0; i < LEAF_CHUNKS; i++)
			if (chunk_stored(&l->chunks[i]) != 0 || l->chunks[i].zero != 0)
				return false;
		return true;
	}
	for (uint32_t i = 0; i < MAP_FAN; i++)
		if (((const struct disk_inner *)(const void *)p->image)->entries[i].address !=
		    DISK_NONE)
			return false;
	return true;
}

int cache_write_page(struct map_cache *c, struct cpage *p, struct page_writer *w)
{
	struct disk_inner_entry entry = {.address = DISK_NONE};
	uint64_t at = p->address;
	int rc;

	assert(p->dirty && !p->loading && page_writer_room(w));
	if (at != DISK_NONE && space_refs(c->opts.space, at) > 1) { /* M6 */
		log_error(c->opts.env->log, "store",
			  "map page at %llu of %s was changed although it is shared",
			  (unsigned long long)at, c->opts.disk->name);
		return -ERR_CORRUPT;
	}
	if (at != DISK_NONE && space_refs(c->opts.space, at) == 0) {
		space_page_drop(c->opts.space, at); /* notes it, before the place is taken again */
		at = p->address = DISK_NONE;
	}
	rc = p->level == 0 ? addresses_write(p, w) : 0;
	if (rc != 0)
		return rc < 0 ? rc : 0;
	cpage_unpromise(c, p);
	if (p->level == 0)
		leaf_summary((const struct disk_leaf *)(const void *)p->image, &entry);
	else
		inner_summary((const struct disk_inner *)(const void *)p->image, &entry);
	if (page_is_empty(p)) {
		if (at != DISK_NONE)
			space_page_drop(c->opts.space, at);
		p->address = DISK_NONE;
	} else {
		struct page_name name = {.kind = p->level == 0 ? PAGE_LEAF : PAGE_INNER,
					 .level = p->level,
					 .index = p->index};

		if (at == DISK_NONE || p->birth != c->seq) {
			uint64_t fresh;

			rc = space_map_page_take(c->opts.space, &fresh);
			if (rc < 0)
				return rc;
			if (at != DISK_NONE)
				space_page_drop(c->opts.space, at);
			p->address = fresh;
			p->birth = c->seq;
		} /* else nothing durable refers to it yet: written again in its place */
		name.address = p->address;
		entry.crc = page_seal(p->image, &name, p->birth, &c->opts.store);
		entry.address = p->address;
		entry.birth = p->birth;
		page_writer_put(w, p->address, p->image);
	}
	p->dirty = false;
	c->dirty_count--;
	cpage_unlist(p);
	p->pins++; /* C4 */
	p->on = ON_WRITING;
	list_push_back(&c->writing, &p->link);
	if (p->parent != NULL) {
		((struct disk_inner *)(void *)p->parent->image)->entries[p->index % MAP_FAN] =
			entry;
		cpage_set_dirty(p->parent);
	} else {
		map_note_change(p->map);
		p->map->root = entry;
	}
	return 0;
}

void cache_written(struct map_cache *c)
{
	struct list_link *link;

	while ((link = list_pop_front(&c->writing)) != NULL) {
		struct cpage *p = container_of(link, struct cpage, link);

		p->on = ON_NONE;
		cpage_unpin(p);
	}
}

/* --- helpers --- */

static void cpage_unlist(struct cpage *p)
{
	if (p->on != ON_NONE)
		list_remove(&p->link);
	p->on = ON_NONE;
}

/* Put p into the list it belongs to.  C3. */
static void cpage_settle(struct cpage *p)
{
	struct map_cache *c = p->map->cache;

	if (p->on == ON_WRITING)
		return;
	if (p->dirty) {
		if (p->on == ON_DIRTY)
			return;
		cpage_unlist(p);
		p->on = ON_DIRTY;
		list_push_back(&c->dirty[p->level], &p->link);
		return;
	}
	cpage_unlist(p);
	if (p->pins != 0 || p->children != 0 || p->loading)
		return;
	p->on = ON_LRU;
	list_push_back(&c->lru, &p->link);
}

static uint32_t hash_of(const struct map_cache *c, const struct map *m, uint32_t level,
			uint64_t index)
{
	uint64_t x = m->id * 0x9e3779b97f4a7c15ull ^ (index + 1) * 0xbf58476d1ce4e5b9ull ^
		     (uint64_t)level * 0x94d049bb133111ebull;

	x ^= x >> 31;
	x *= 0xd6e8feb86659fd93ull;
	x ^= x >> 32;
	return (uint32_t)x & (c->hash_size - 1);
}

static void hash_remove(struct map_cache *c, struct cpage *p)
{
	struct cpage **at = &c->hash[hash_of(c, p->map, p->level, p->index)];

	while (*at != p)
		at = &(*at)->hash_next;
	*at = p->hash_next;
	p->hash_next = NULL;
}
