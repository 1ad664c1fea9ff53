/* SPDX-License-Identifier: Apache-2.0 */
/* A walk over all maps of a store together, in the order of volume offsets; see tree_walk.c. */
#ifndef TS_STORE_TREE_WALK_H
#define TS_STORE_TREE_WALK_H

#include "engine/base/op.h"
#include "engine/base/uuid.h"
#include "proto/store_leaf.h"

/* The block after the last one of the largest map. */
#define TREE_WALK_END ((uint64_t)LEAF_BLOCKS << MAP_DEPTH_MAX * MAP_FAN_SHIFT)

struct store;
struct tree_walk;

struct block_range {
	uint64_t begin, end;
};

/* One distinct map page, or the address page of a leaf. */
struct walk_page {
	uint64_t address;
	struct block_range range; /* of the volume, below it */
	uint32_t refs;		  /* from distinct parents and roots */
	bool is_dirty;		  /* it has changed in memory, and was not read */
	int rc;			  /* of reading it; its second copy counts */
	int first_rc;		  /* the same for its first copy alone */
	bool is_overwritten;	  /* a later page has taken its place */
};

enum walk_use {
	WALK_DATA,
	WALK_UNUSED,	   /* a leaf without LEAF_BY_BLOCK holds it with its chunk */
	WALK_ADDRESS_PAGE, /* here too, because two leaves can claim the same one */
};

/* The leaves at one offset that agree on what a block of the disk holds. */
struct walk_block {
	uint64_t address;
	uint64_t owners; /* private */
	uint32_t crc;
	uint32_t refs;	  /* distinct leaves */
	uint32_t readers; /* trees that somebody can read */
	uint16_t offset;  /* in the leaf */
	uint8_t use;	  /* enum walk_use */
	uint8_t checksum; /* enum checksum_kind */
	bool verify;	  /* set by the visitor: read it, and compare its checksum */
	bool is_lost;	  /* set by the visitor: report it as damage without reading it */
	bool alone;	  /* private */
};

/* A live volume or a snapshot's volume.  It may have been deleted since the round began. */
struct walk_owner {
	struct uuid group;
	struct uuid snapshot; /* nil: the live volume */
	uint32_t slot;
	bool exists;
};

struct walk_damage {
	const struct walk_owner *owner;
	struct block_range range;
	uint64_t address;
	uint32_t readers; /* of a block; 0 for a page */
	int rc;		  /* -ERR_CORRUPT or -ERR_IO */
};

/* A page or block can be visited more than once, but `is_repeat` is false only once for a block. */
struct walk_visitor {
	void *ctx;
	/* Returns true if its owners have lost it. */
	bool (*page)(void *ctx, const struct walk_page *page);
	/* All blocks of the leaves that begin at `first`, sorted by address. */
	void (*blocks)(void *ctx, uint64_t first, struct walk_block *blocks, uint32_t count,
		       bool is_repeat);
	/* Once for each owner of a lost page, or of a block that is lost or fails its checksum. */
	void (*damage)(void *ctx, const struct walk_damage *damage);
};

struct walk_round {
	struct completion done; /* 0 or -ERR_NOMEM; the outputs are valid in both cases */
	uint64_t block;		/* in and out: everything before it has been visited */
	bool is_short;		/* in: others are waiting, so end after a few tenths of a second */
	uint64_t pages;		/* out: visited for the first time */
	uint64_t verified;	/* out: blocks */
	uint64_t read_bytes;	/* out */
};

/* Returns 0 or -ERR_NOMEM. */
MUST_CHECK int tree_walk_open(struct store *s, const struct walk_visitor *visitor,
			      struct tree_walk **ret);
void tree_walk_close(struct tree_walk **walk); /* between rounds, or after a crash */
/* Visit the next offsets.  No map and no reference count may change until `round` is done. */
void tree_walk_round(struct tree_walk *w, struct walk_round *round);

#endif
