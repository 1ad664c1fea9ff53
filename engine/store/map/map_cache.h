/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/map/map_cache.h: the pages of all maps of a store in memory, within one budget, and the
 * reads that bring them in.  Only map.c, delta.c, fold.c, import.c and checkpoint.c include it.
 */
#ifndef TS_STORE_MAP_CACHE_H
#define TS_STORE_MAP_CACHE_H

#include "engine/port/disk.h"
#include "engine/port/env.h"
#include "engine/store/common/disk_depth.h"
#include "engine/store/map/map.h"
#include "engine/store/map/map_root.h"
#include "engine/store/space/page_writer.h"
#include "engine/store/space/space.h"
#include "proto/store_leaf.h"

#define CACHE_LOADS_MIN 32u
#define CACHE_LOADS_MAX 256u

struct map_cache;

struct store;

struct map_cache_opts {
	uint32_t mutant; /* enum store_mutant */
	struct env *env;
	struct disk *disk;
	struct disk_depth *depth; /* needed only for background loads */
	struct space *space;
	struct uuid store;
	uint64_t disk_bytes; /* of the store's geometry */
	uint64_t memory_bytes;
	uint64_t growth_bytes; /* further slots, which become resident only in place of an eviction */
	/* For maps of a store: the first copy of a page was bad, and the second one was read instead. */
	void (*page_suspect)(struct store *s, uint64_t address);
	/* Both copies of a page of m are bad; the first block below it, and their number. */
	void (*page_lost)(struct store *s, const struct map *m, uint64_t address, uint64_t block,
			  uint64_t count);
};

enum cpage_list { ON_NONE, ON_FREE, ON_LRU, ON_DIRTY, ON_WRITING };

/* A page in memory. */
struct cpage {
	uint8_t *image; /* struct disk_leaf or disk_inner */
	struct map *map;
	struct cpage *parent; /* NULL: root of its map, or free */
	struct cpage *hash_next;
	struct cpage *addresses; /* of a leaf: the slot with its address page (map_addresses.c) */
	struct list_link link;
	struct list_link of_map; /* in map.cached, unless it is an address page */
	uint64_t index, address, birth; /* address DISK_NONE: not on disk */
	uint32_t children;		/* in memory */
	uint32_t pins;
	uint8_t level; /* 0: leaf */
	uint8_t on;    /* enum cpage_list */
	uint8_t load;  /* while loading: its index in map_cache.loads */
	bool dirty, loading, locked;
	bool promised;	 /* space_page_promise */
	bool needs_twin; /* an address page whose second copy is still to be written */
};

/* struct leaf of map.h */
struct leaf {
	struct cpage page;
};

struct cache_load; /* one read in flight */

struct map_cache {
	/* read-only outside map_cache.c, but for `seq` and `staging_writes` */
	struct map_cache_opts opts;
	uint64_t seq; /* of the checkpoint being built: birth of new pages */
	uint64_t next_map_id;
	struct leaf *pages;
	uint8_t *arena;
	uint32_t page_count, dirty_count, address_count;
	uint32_t usable_count; /* the slots of memory_bytes that map_cache_shrink has not retired */
	uint32_t growth_count; /* the slots of growth_bytes */
	uint32_t page_count_max;
	bool has_evicted;
	bool has_shrunk;
	struct cpage **hash;
	uint32_t hash_size; /* power of two */
	bool closing;	    /* all maps go; nothing is asserted about pins any more */
	struct list free, lru, writing, dirty[MAP_DEPTH_MAX + 1];
	struct cache_load *loads;
	struct list free_loads;
	uint32_t load_count, background_count;	  /* in flight */
	struct list load_queue, background_queue; /* leaf_load.link: waiting for a load slot */
	struct op **unlock_waiters;
	uint32_t unlock_waiter_count, unlock_waiter_max;
};

/* A tree being given back after its volume or replica went; in the store's list of ghosts. */
struct ghost {
	struct list_link link;
	struct map *map;
	uint64_t next;	/* leaf to look at */
	uint64_t after; /* checkpoint that must be durable before the first drop (G1 in fold.c) */
	bool begun;	/* nobody reads it any more, nothing of it is in memory but by the walk */
	bool cleared;	/* all leaves were; a checkpoint drops its pages */
	bool stuck;	/* a page of it cannot be read */
};

struct map {
	struct map_cache *cache;
	struct store *store; /* NULL in tests of the map alone */
	struct ghost ghost;
	struct map_watch {
		void (*on_change)(void *owner); /* NULL: nobody watches */
		void *owner;
	} watch;
	uint64_t id, times_shared;
	uint64_t bytes;
	uint32_t depth;	   /* inner levels; 0: the root is a leaf */
	uint32_t pages;	   /* in memory */
	uint32_t loads;	   /* leaf_loads that have not fired */
	bool reads_pairs;  /* the last leaf that was read lay just after its address page */
	bool is_new_clone; /* it has owned no block yet, and is recounted even if it is thin */
	bool borrowed;	   /* its tree can be freed while its pages are still cached */
	struct list cached;
	struct cpage *root_page;
	struct disk_inner_entry root; /* as of the last write-out */
	uint64_t used_blocks;
	struct map_usage usage;
	struct map_loss *loss; /* state/audit_state.c; NULL: none */
	uint64_t grace_blocks; /* admitted since the store became full (admission.c) */
	struct map_recount {   /* what merge.c has found in the leaves below leaf_no */
		uint64_t leaf_no, owned_blocks;
		uint64_t round; /* the last one that finished this map */
		bool merged;
	} recount;
};

/* Call when the result of map_root_get changes other than by a record of the map's replica. */
static inline void map_note_change(struct map *m)
{
	if (m->watch.on_change != NULL)
		m->watch.on_change(m->watch.owner);
}

static inline struct disk_leaf *cpage_leaf(const struct cpage *p)
{
	return (void *)p->image;
}

static inline struct disk_addresses *cpage_addresses(const struct cpage *p)
{
	return p->addresses == NULL ? NULL : (void *)p->addresses->image;
}

MUST_CHECK int map_cache_open(const struct map_cache_opts *opts, struct map_cache **ret_cache);
void map_cache_close(struct map_cache **c, bool abandoned);
/* Retire clean slots until `count` remain, but keep twice the dirty ones.  Not during a destage batch. */
void map_cache_shrink(struct map_cache *c, uint32_t count);

/* A page in memory (maybe still loading), or NULL. */
struct cpage *cache_find(const struct map_cache *c, const struct map *m, uint32_t level,
			 uint64_t index);
/* A new page, zero-filled, clean, pinned once, child of parent (NULL: root).  NULL: all pinned. */
struct cpage *cache_create(struct map_cache *c, struct map *m, struct cpage *parent, uint32_t level,
			   uint64_t index);
void cache_forget(struct map_cache *c, struct cpage *p);   /* clean, unpinned, childless */
void cache_forget_map(struct map_cache *c, struct map *m); /* every page of it, dirty or not */
void map_cache_forget_clean(struct map *m);		   /* all pages that can be read again */
/* Dirty pages at this address leave it, with its reference, to another map that names it too. */
void map_cache_disown(struct map_cache *c, uint64_t address);
void cpage_pin(struct cpage *p);
void cpage_unpin(struct cpage *p);
void cpage_set_dirty(struct cpage *p);
/* Read page (level, index), named by ref, for `load`, which goes on when it is there. */
void cache_read(struct map_cache *c, struct map *m, struct cpage *parent, uint32_t level,
		uint64_t index, const struct disk_ref *ref, struct leaf_load *load);

/* How many pages may be read at once.  Each pins slots, so a small cache allows fewer. */
uint32_t cache_load_limit(const struct map_cache *c);
/* Slots that cannot be evicted before a write-out. */
uint32_t cache_dirty_slots(const struct map_cache *c);
/* With more of those, nothing new should be changed until pages have been written out. */
uint32_t cache_dirty_limit(const struct map_cache *c);
/* A zero-filled slot outside all lists, or NULL if everything is pinned; and its return. */
struct cpage *cache_slot_take(struct map_cache *c);
void cache_slot_give(struct map_cache *c, struct cpage *p);
/* Set disk space aside for a page that has none yet.  Idempotent.  Returns 0 or -ERR_FULL. */
MUST_CHECK int cpage_promise(struct map_cache *c, struct cpage *p);
void cpage_unpromise(struct map_cache *c, struct cpage *p);

/* --- address pages (map_addresses.c) --- */
MUST_CHECK int addresses_attach(struct cpage *leaf); /* pinned; 0 or -ERR_NOMEM */
void addresses_detach(struct cpage *leaf);
/* Precedes the write of the leaf.  Returns 1 if a page was put into w, 0 if not, or -ERR_FULL. */
MUST_CHECK int addresses_write(struct cpage *leaf, struct page_writer *w);

/* Locks: one who changes a leaf over several steps.  The op is woken at the next unlock. */
bool leaf_lock(struct leaf *l); /* false: someone has it */
void leaf_unlock(struct leaf *l);
void leaf_lock_wait(struct map_cache *c, struct op *op);
void leaf_lock_forget(struct map_cache *c, struct op *op);

/* --- write-out, by checkpoint.c --- */
struct cpage *cache_dirty_first(struct map_cache *c, uint32_t level);
/* Give p its place under c->seq and put it into w; an empty page is dropped instead.  0; -ERR_FULL;
 * -ERR_CORRUPT if another map has the page too, which the write would damage.
 * A leaf stays dirty if its address page had to be written first.
 * Only with room in w; p is pinned until cache_written. */
MUST_CHECK int cache_write_page(struct map_cache *c, struct cpage *p, struct page_writer *w);
void cache_written(struct map_cache *c); /* all that was put has reached the disk */

#endif
