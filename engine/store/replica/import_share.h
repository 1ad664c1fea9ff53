/* SPDX-License-Identifier: Apache-2.0 */
/* The steps of an import that share blocks and leaves with other maps of the store. */
#ifndef TS_STORE_IMPORT_SHARE_H
#define TS_STORE_IMPORT_SHARE_H

#include "engine/port/disk.h"
#include "engine/store/map/map.h"
#include "engine/store/replica/donors.h"

#define SHARE_WAIT_BIT (1u << 16) /* of the import's op */
#define SHARE_MASK_WORDS (IO_BYTES_MAX / BLOCK_BYTES / 64)

/* What a step waits for; a result of 0 means that it has finished. */
enum share_wait {
	SHARE_WAITS = 1, /* the op will be woken */
	SHARE_GATED,	 /* the caller must wake the op when a checkpoint has ended */
};

enum share_phase { SHARE_CHOOSE, SHARE_MATCH, SHARE_LOCK, SHARE_VERIFY, SHARE_APPLY };

/* Masks have a bit for each block of the import. */
struct import_share {
	struct replica_import *im; /* NULL: this import shares nothing */
	struct donors *donors;
	struct donor_search search;
	uint64_t wanted[SHARE_MASK_WORDS]; /* have data, and no donor yet */
	uint64_t shared[SHARE_MASK_WORDS];

	/* The current donor */
	enum share_phase phase;
	struct donor donor;
	uint64_t matching[SHARE_MASK_WORDS];
	struct leaf *theirs, *own;
	bool locked, loading;
	struct leaf_load load;
	struct disk_req read;
	uint8_t *buffer;
	uint32_t verified, reading; /* the first block that is being read, and their number */

	bool leaf_begun, unwritten, flushed;
	struct completion checkpoint;
};

/* `sh` is zeroed.  The import has been validated. */
void share_begin(struct import_share *sh, struct donors *donors, struct replica_import *im);
/* Whether an earlier import brings some of the same blocks to another map.  It becomes a candidate. */
bool share_follows(struct import_share *sh, const struct import_share *earlier);
/* Before the import writes: refer to the blocks that the store already has.  It cannot fail. */
int share_blocks_step(struct import_share *sh);
bool share_has_block(const struct import_share *sh, uint32_t i);
/* After it has written and unlocked its leaf: share the leaf if that duplicates another. */
int share_leaf_step(struct import_share *sh);
void share_free(struct import_share *sh); /* memory only */

#endif
