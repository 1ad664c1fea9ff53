/* SPDX-License-Identifier: Apache-2.0 */
/* The point-in-time snapshot that is being built; see past_state.c. */
#ifndef TS_STORE_PAST_STATE_H
#define TS_STORE_PAST_STATE_H

#include "engine/port/clock.h"
#include "engine/port/disk.h"
#include "engine/store/journal/index.h"
#include "engine/store/snapshot/snapshot_state.h"

enum past_phase {
	PAST_IDLE,
	PAST_BEGIN,
	PAST_READ,
	PAST_TAKE,
	PAST_FOLD,
	PAST_PIN,
	PAST_PINNED,
	PAST_LOST,
};

struct past {
	struct store *s;
	struct op op, *closer;
	enum past_phase phase;
	int rc;	     /* why the last capture did not pin it */
	bool let_go; /* the replica is wanted for something else */
	uint32_t tries;
	struct timer timer;

	struct replica *r;     /* held */
	struct snapshot *snap; /* held */
	struct replica_volume volumes[VOLUMES_MAX];
	bool used[VOLUMES_MAX];
	struct map *maps[VOLUMES_MAX];

	struct index *index;
	struct lsn read, folded; /* the index has [folded, read) */
	struct index_window window;
	uint32_t item_at; /* those before it are folded */

	struct disk_req req;
	uint8_t *data;
	uint64_t data_off, data_bytes;

	struct fold_batch *batch;
	struct completion *turn;
	struct completion batch_done, checkpoint_done;
};

/* 0, or the reason to abandon the snapshot. */
int past_why_not(const struct past *p);
/* For a capture: a snapshot is to be pinned by it, all maps being written out; pin it. */
bool past_pin_wanted(const struct past *p);
void past_pin(struct past *p);
/* Trees in the making, by number, NULL beyond the last: no replica has them, and after a crash nobody. */
#define PAST_MAPS VOLUMES_MAX
struct map *past_map(const struct past *p, uint32_t i); /* NULL: none with that number */
void past_kick(struct past *p); /* there may be one to make, or one that is not wanted any more */
/* Nothing of it holds r: true.  Else it gives up what it makes of r, soon, for good. */
bool past_let_go(struct past *p, const struct replica *r);
/* Its anchor and the journal from there on; all but pinned, it can do without them, but for a crash. */
bool past_needs(const struct past *p, const struct snapshot *snap);
bool past_makes(const struct past *p, const struct snapshot *snap); /* it is at work on it */

#endif
