/* SPDX-License-Identifier: Apache-2.0 */
/* The state of an offline check, shared by check.c and check_leaf.c. */
#ifndef TS_STORE_CHECK_STATE_H
#define TS_STORE_CHECK_STATE_H

#include "engine/store/check.h"
#include "engine/store/fsck/check_digest.h"
#include "engine/store/scrub/tree_walk.h"
#include "engine/store/space/refs.h"
#include "engine/store/state/store_state.h"

#define LINE_BYTES 240
#define BIT_PART 1u

enum check_phase {
	CHECK_OPEN,
	CHECK_JOURNAL,
	CHECK_TABLES,
	CHECK_TREE,
	CHECK_PAGE,
	CHECK_ADDRESSES,
	CHECK_DATA,
	CHECK_CLOSE
};

/* One tree to walk. */
struct check_tree {
	char name[3 * NAME_BYTES_MAX + 8];
	struct replica *r; /* NULL: a ghost, or a snapshot's */
	struct lsn upto;   /* of r: fold was at work on no record from here on */
	struct volume_root root;
	struct leaf_digests leaves;
	uint64_t leaf_count; /* of the volume; 0: no digest was asked for */
};

/* A page on the way from the root down. */
struct check_frame {
	uint8_t *page;
	struct disk_inner_entry entry; /* what its parent says */
	uint16_t level;
	uint64_t index;
	uint32_t next; /* entry to look at, of an inner page */
	bool again;    /* reached before: for the digest only */
	bool twin;     /* its second copy was read */
	int rc;	       /* is the page right? */
};

struct checking {
	struct op op;
	struct store_check *c;
	struct env *env;
	struct disk *disk;
	struct store *s;
	struct completion part;
	enum check_phase phase;

	struct replica *r; /* whose journal is read */
	struct replica_journal_read jr;
	bool reading;

	uint8_t *seen;			  /* one bit per 4 KiB of the disk */
	uint64_t overflow_pages;	  /* reached in data segments */
	struct refs more;		  /* how often again, in units of 256 */
	struct disk_addresses *addresses; /* of the leaf in the topmost frame */
	struct check_tree *trees;
	uint32_t tree_count, tree;
	struct lsn *uptos; /* of each replica in order: check_tree.upto */
	uint32_t upto_count;
	struct check_frame frames[MAP_DEPTH_MAX + 1];
	uint32_t depth; /* frames in use */
	struct disk_req page_req;
	struct tree_walk *walk;
	struct walk_round round;
	uint8_t *arena;
};

PRINTF_LIKE(3, 4)
void check_say(struct checking *k, enum check_line kind, const char *fmt, ...);
/* Count a reference to a 4 KiB unit, or to a page.  Returns false for the first one. */
bool check_see(struct checking *k, uint64_t unit);
bool check_see_page(struct checking *k, uint64_t address, const char *what);

void check_leaf_begin(struct checking *k, const struct check_frame *f);
int check_addresses_step(struct checking *k);
/* Verify all data blocks.  Returns 1 while it waits, 0 at the end, or -ERR_NOMEM. */
int check_data_step(struct checking *k);

#endif
