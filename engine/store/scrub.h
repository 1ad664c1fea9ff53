/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/scrub.h: read all that a group keeps in this store, slowly, so that what went bad is found
 * while a peer still has it.
 */
#ifndef TS_STORE_SCRUB_H
#define TS_STORE_SCRUB_H

#include "engine/base/op.h"
#include "engine/base/types.h"
#include "engine/base/uuid.h"
#include "engine/store/store.h"

#define SCRUB_BYTES_S_MIN (256u << 10) /* less is taken for this */

struct scrub_result {
	uint64_t bytes;	       /* of blocks that were read and are right, or are bad */
	uint64_t bad;	       /* blocks, and pages of maps, that were not right */
	uint64_t repaired;     /* of them: came from a peer, and are written again in place */
	uint64_t unrepairable; /* of them: nobody had them */
};

/* Everything of a group before this block of this volume slot has been read, in all snapshots too. */
struct scrub_position {
	uint32_t volume;
	uint64_t block;
};

/* One pass over the pages of the store, and the live volumes and the snapshots of one group; borrowed until done.  The pass ends by writing the superblocks and floors anew.
 * done.rc: 0, whatever was found; -ERR_NOT_FOUND (no such replica, or it went meanwhile), -ERR_CLOSED
 * (stopped), -ERR_FAILED, -ERR_NOMEM, -ERR_READONLY.  `result` counts as it goes. */
struct store_scrub {
	struct completion done;
	struct uuid group;
	bool no_pages; /* those of the store, common to all groups, were looked at a moment ago */
	struct sched_jobs *jobs; /* with which it yields to clients; may be NULL */
	struct scrub_position from; /* zero: the beginning */
	struct scrub_result result;
	struct scrub_position reached; /* out, as it goes */
	struct scrub_result result_reached;
};
/* 0: started; -ERR_BUSY: one is under way; -ERR_NOMEM.  At most bytes_s are read per second; 0: no cap. */
MUST_CHECK int store_scrub_start(struct store *s, struct store_scrub *q, uint64_t bytes_s);
void store_scrub_stop(struct store *s); /* done soon, -ERR_CLOSED; none: nothing */

/* What a scrub needs to continue after a restart. */
struct scrub_bookmark {
	struct uuid group;
	bool all_groups;
	struct scrub_position position;
	struct scrub_result result; /* of all groups, up to the position */
};
/* Durable when the store closes, and every 30 s while it is being set.  NULL removes it. */
void store_scrub_bookmark_set(struct store *s, const struct scrub_bookmark *b);
bool store_scrub_bookmark(const struct store *s, struct scrub_bookmark *ret); /* false: none */

/* --- for store.c only --- */
struct scrub;
MUST_CHECK int scrub_open(struct store *s, struct scrub **ret);
/* Is none under way?  Else it is stopped, and op is woken when it has ended. */
bool scrub_is_idle(struct store *s, struct op *op);
void scrub_close(struct scrub **x, bool abandoned);

#endif
