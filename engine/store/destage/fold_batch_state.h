/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/destage/fold_batch_state.h: the inside of a batch of fold, shared by fold_batch*.c only.
 */
#ifndef TS_STORE_FOLD_BATCH_STATE_H
#define TS_STORE_FOLD_BATCH_STATE_H

#include "engine/port/clock.h"
#include "engine/port/disk.h"
#include "engine/store/common/wait_set.h"
#include "engine/store/destage/fold_batch.h"
#include "engine/store/journal/index.h"
#include "engine/store/map/map_edit.h"
#include "engine/store/repair/rewrite.h"
#include "engine/store/state/spill.h"
#include "engine/store/state/store_state.h"

#define BATCH_BLOCKS 1024u
#define BATCH_LEAVES 128u
#define LOADS WAIT_SET_SLOTS
#define REQS WAIT_SET_SLOTS
#define REQ_IOVS 40u

#define BIT_LOADS (1u << 0)
#define BIT_REQS (1u << 1)
#define BIT_TIMER (1u << 2)
#define BIT_BREATH (1u << 3)
#define BIT_MEND (1u << 4)

_Static_assert(LOADS >= BATCH_LEAVES, "all leaves load at once");
_Static_assert(BATCH_BLOCKS >= LEAF_BLOCKS, "one leaf fits a batch");
_Static_assert(BATCH_BLOCKS <= UINT16_MAX, "order[]");

enum batch_phase {
	BATCH_IDLE,
	BATCH_GATHER,
	BATCH_RECALL,
	BATCH_MOVE,
	BATCH_PLAN,
	BATCH_WRITE,
	BATCH_APPLY,
};

struct batch_leaf {
	struct map *map;
	uint64_t leaf_no;
	struct leaf *leaf; /* pinned; NULL: a hole that stays one, or a lost leaf of a deleted volume */
	bool has_data, ready, loading;
	bool reserves; /* its zeroed blocks get a reservation */
	uint32_t adopted;	    /* FB7, one bit per chunk */
	uint32_t begin;		    /* its first item */
	uint32_t wins[LEAF_BLOCKS]; /* index of the winning item plus 1; 0: untouched */
};

struct batch_block {
	uint64_t from; /* byte offset in the journal; of a merged one, in home */
	uint64_t to;   /* in home */
	struct spill_place spilled;
	uint8_t *data; /* in the batch's buffer, or in the write cache */
	uint32_t crc;
	uint32_t volume;
	uint16_t leaf;	/* index in leaves */
	uint16_t block; /* in the leaf */
	bool zero;	/* FB6 */
	bool cached;	/* its data came from the write cache or a spill run, and is verified */
	enum checksum_kind checksum;
};

/* An entry of a leaf that gets data. */
struct batch_entry {
	struct leaf_plan plan;
	uint16_t leaf;
};

struct fold_batch {
	struct store *s;
	struct op op;
	enum batch_phase phase;
	struct completion *done;
	int rc;

	struct replica *r;
	bool staging;
	bool marks_trims; /* fold.c F6 */
	bool merging; /* the items are blocks of the map that move to a better place */
	struct map *const *maps; /* by slot; NULL: the replica's */
	const struct index_item *items;
	uint32_t item_count, at; /* next item to gather */

	struct batch_leaf leaves[BATCH_LEAVES];
	uint32_t leaf_count, leaves_ready;
	uint32_t slots; /* of the cache that these leaves and their paths can pin */
	struct batch_block blocks[BATCH_BLOCKS];
	uint32_t block_count, spilled_count;
	struct batch_entry entries[BATCH_LEAVES * LEAF_CHUNKS];
	uint32_t entry_count;
	uint16_t order[BATCH_BLOCKS]; /* of blocks, by the place read or written */
	uint32_t order_count, next;		    /* next in order: not yet submitted */

	struct leaf_load loads[LOADS];
	uint16_t load_leaf[LOADS];
	struct wait_set loading, flying; /* of loads and reqs */
	struct disk_req reqs[REQS];
	struct iovec iov[REQS][REQ_IOVS];
	struct timer timer;
	bool recall_failed;
	uint32_t retries; /* for lack of cache slots */
	struct mend mend;
	uint32_t verified; /* blocks */
	uint32_t leaf_at;  /* PLAN, APPLY: the next leaf; its first block and entry */
	uint32_t block_at, entry_at;
	struct timer breath;
	uint8_t *data;	  /* of blocks[] */
	uint8_t *scratch; /* what lies between payloads */
};

/* --- fold_batch_io.c --- */

void batch_order_clear(struct fold_batch *b);
/* The blocks that have to be written, or read. */
void batch_order_add(struct fold_batch *b, bool home);
/* Sorted by where they go, or come from. */
void batch_order_by(struct fold_batch *b, bool home);
/* As many requests as there is room for, of what is next in order. */
void batch_submit(struct fold_batch *b, enum disk_kind kind);
/* First failure among the requests that have ended. */
int batch_reqs_rc(struct fold_batch *b);

#endif
