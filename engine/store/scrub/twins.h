/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/scrub/twins.h: pages have a second copy half a segment away (proto/store.h, page_twin).  Here both are looked at
 * and what is bad is written again.  Only the store room includes it.
 *
 * Copies are written by checkpoints (checkpoint.c K9), and read in the place of bad pages by whoever
 * knows the checksum that the page must have (map_cache.c, table.c, open.c, check.c).
 */
#ifndef TS_STORE_TWINS_H
#define TS_STORE_TWINS_H

#include "engine/base/op.h"
#include "engine/base/types.h"

struct store;
struct twins;

MUST_CHECK int twins_open(struct store *s, struct twins **ret);
void twins_close(struct twins **t);

/* A page was bad and its second copy was right: both are looked at soon. */
void twins_suspect(struct twins *t, uint64_t page);

/* Look at the next pages of the store; borrowed until done, which fires 0 or -ERR_FAILED. */
struct twins_look {
	struct completion done;
	uint32_t segment, pair; /* from here on, {0, 0} first; then where to go on */
	bool end;		/* all of them were looked at */
	uint64_t bytes;		/* read */
	uint32_t repaired;	/* pages that were bad and are right again */
	uint32_t bad;		/* pages of which no copy is right */
};
void twins_look(struct twins *t, struct twins_look *q);

/* For the worker: in its turn no page is taken, given or written by others. */
bool twins_wait(const struct twins *t);
void twins_run(struct twins *t, struct completion *done);
void twins_fail(struct twins *t); /* the store has failed: there will be no turn */

#endif
