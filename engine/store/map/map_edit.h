/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/map/map_edit.h: how fold, import and discard change a map.  Whoever changes a leaf over
 * several steps locks it (map_cache.h) from the first look to the last change.
 */
#ifndef TS_STORE_MAP_EDIT_H
#define TS_STORE_MAP_EDIT_H

#include "engine/store/map/map_root.h"
#include "engine/store/map/map.h"
#include "proto/store.h"

struct map_cache;

MUST_CHECK int map_create(struct map_cache *c, const struct volume_root *root,
			  struct map **ret_map);
void map_destroy(struct map **m);	/* memory only; nothing pinned or loading */
bool map_is_quiet(const struct map *m); /* no load in flight */

/* The leaf, pinned, made if it is a hole.  -ERR_AGAIN: load it first; -ERR_NOMEM: all pinned. */
MUST_CHECK int map_leaf_edit(struct map *m, uint64_t leaf_no, struct leaf **ret_leaf);
/* Whether the tree is deep enough for the leaf.  If not, map_leaf_edit gives it a new, dirty root. */
bool map_covers(const struct map *m, uint64_t leaf_no);
/*
 * Before the first change: pages of its path that other trees have, too, are copied, so that this tree
 * alone has the leaf.  Pinned and locked; not while a checkpoint is captured and not yet durable, unless
 * the leaf is private and counts by block.  0; -ERR_FULL (no room for pages), -ERR_NOMEM: no content has changed.
 */
MUST_CHECK int leaf_own(struct leaf *l);
bool leaf_is_private(const struct leaf *l);

/* Convert a private leaf that holds whole chunks, which frees the blocks that it does not use. */
void leaf_count_by_block(struct leaf *l);
/* Those of the given blocks of entry i that no other leaf refers to. */
uint16_t leaf_unshared(const struct leaf *l, uint32_t i, uint16_t blocks);

/* An entry with fewer blocks gets no chunk of its own: its blocks are packed. */
uint32_t leaf_chunk_blocks_min(const struct leaf *l);

/* Blocks of one entry on their way home (map_leaf.c). */
struct leaf_plan {
	uint64_t to[CHUNK_BLOCKS]; /* where each dirty block is written */
	uint64_t chunk;		   /* receives the aligned blocks */
	uint16_t entry, dirty, gone;
	uint16_t moved;		  /* the dirty blocks that need a new address */
	uint16_t aligned, packed; /* the moved blocks, by where they were allocated */
	bool adopt; /* chunk is one that a record names: all 16 blocks are there already */
};
/*
 * Plan a write of the blocks `dirty` (not empty) of entry i, while the blocks `gone` become zeroes or
 * holes.  This changes nothing.  Then take, write and apply, and call leaf_put_home for each dirty
 * block and leaf_put_empty for the others.  The leaf comes from map_leaf_edit and stays locked.
 */
void leaf_plan(const struct leaf *l, uint32_t i, uint16_t dirty, uint16_t gone,
	       struct leaf_plan *ret);
/* The entry takes over a chunk that a record names, with all its blocks: nothing is written. */
struct leaf_plan leaf_plan_adopt(uint32_t i, uint64_t chunk);
MUST_CHECK int leaf_plan_take(struct leaf *l, struct leaf_plan *p); /* -ERR_FULL */
void leaf_plan_give(const struct leaf *l, struct leaf_plan *p);	    /* it is not applied */
void leaf_plan_apply(struct leaf *l, const struct leaf_plan *p);
/* Applying it drops references: not while a checkpoint is captured. */
bool leaf_plan_drops(const struct leaf *l, const struct leaf_plan *p);

bool leaf_block_is_set(const struct leaf *l, uint32_t block); /* in home, or zero */
void leaf_put_home(struct leaf *l, uint32_t block, uint32_t crc, enum checksum_kind checksum,
		   struct lsn lsn);
/* LEAF_ZERO keeps an existing reservation, LEAF_RESERVED makes one, and LEAF_HOLE ends it.
 * LEAF_TRIMMED ends it too, but leaves the block set. */
enum leaf_empty { LEAF_HOLE, LEAF_ZERO, LEAF_RESERVED, LEAF_TRIMMED, LEAF_EMPTY_KINDS };
void leaf_put_empty(struct leaf *l, uint32_t i, uint16_t blocks, enum leaf_empty how,
		    struct lsn lsn);
bool leaf_block_is_reserved(const struct leaf *l, uint32_t block); /* l may be NULL */
/* A leaf with nothing but unreserved zeroes forgets them.  Not for a staging tree (QUORUM J8). */
void leaf_tidy(struct leaf *l);
/* Drop everything in it. */
void leaf_clear(struct leaf *l);

/* One reference more to the root, for a table that keeps *ret: the tree is shared from now on.  Only
 * when all of it is written out, and no checkpoint is captured: -ERR_NOMEM, -ERR_FULL. */
MUST_CHECK int map_root_share(struct map *m, struct volume_root *ret);

/*
 * Give a tree back that nobody else uses (no page pinned or dirty when it begins), a bit per call, from
 * leaf load->leaf_no on: what other trees refer to, too, is dropped and not walked.  0: go on;
 * -ERR_AGAIN: map_leaf_load first; -ERR_NOT_FOUND: nothing is left but what the next checkpoint drops.
 */
MUST_CHECK int map_discard_next(struct map *m, struct leaf_load *load);
/* The first page on the way to that leaf that is not in memory cannot be read: it is given back without what it
 * names, which stays counted as used until `store check --repair` finds that nothing refers to it. */
void map_discard_lost(struct map *m, uint64_t leaf_no);

/* The first leaf from leaf_no on that may have content, as far as pages in memory tell: maybe beyond the
 * end of the volume; leaf_no itself when it has some, or is not known to have none. */
uint64_t map_hole_end(const struct map *m, uint64_t leaf_no);

/* Children of page `index` of `level` (1..MAP_DEPTH_MAX), a bit each; see replica_page (map_page.c). */
struct map_page {
	uint64_t present, known, changed;
	uint64_t digests[MAP_FAN];
};
/* 0; -ERR_AGAIN: load that page (leaf_load.level) first. */
MUST_CHECK int map_page(const struct map *m, uint32_t level, uint64_t index, struct lsn since,
			struct map_page *ret);
/*
 * Leaves [leaf_no, *ret_end) are the same pages on disk in both trees, or holes in both, and nothing in memory has
 * changed them; none (*ret_end is leaf_no): they may differ.  b may be NULL: a tree of holes.
 * 0; -ERR_AGAIN: load that page first.
 */
struct map_missing {
	struct map *map;
	uint32_t level;
};
MUST_CHECK int map_alike(struct map *a, struct map *b, uint64_t leaf_no, uint64_t *ret_end,
			 struct map_missing *ret_page);
struct lsn leaf_newest(const struct leaf *l, uint32_t i); /* written to entry i */

/* Something of it is pinned: somebody reads it. */
bool map_is_pinned(const struct map *m);
bool map_is_dirty(
	const struct map *m); /* some page was changed and not written out: its root is older */
/* Every page of it leaves memory; -ERR_BUSY: somebody reads it; -ERR_AGAIN: some are not written out. */
MUST_CHECK int map_forget(struct map *m);

void map_load_continue(struct leaf_load *load); /* for map_cache.c */

#endif
