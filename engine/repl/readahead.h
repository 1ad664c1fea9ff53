/* SPDX-License-Identifier: Apache-2.0 */
/* Journal read-ahead of a source whose follower is behind.  All zero is an empty queue. */
#ifndef TS_REPL_READAHEAD_H
#define TS_REPL_READAHEAD_H

#include "engine/store/journal_run.h"

#define READAHEAD_RUNS 4u

struct repl_source;

struct readahead {
	struct journal_run runs[READAHEAD_RUNS]; /* a ring of consecutive runs */
	uint32_t first, count;
	uint32_t taken;	 /* records of the first run that were consumed */
	bool discarding; /* the runs in flight are no longer wanted */
};

/* Start reading what follows the queue, or s->next if it is empty, up to a durable boundary. */
void readahead_fill(struct repl_source *s, struct lsn limit);

/* 0, or once the error of reading the oldest record, after which the queue starts over. */
MUST_CHECK int readahead_poll(struct readahead *a);

/* The oldest record, borrowed until readahead_pop; NULL if it has not arrived. */
struct record *readahead_peek(const struct readahead *a);
void readahead_pop(struct readahead *a);

/* Only the first record of a run can take the last buffer or record of a pool. */
bool readahead_may_hold_reserve(const struct readahead *a);

/* Release every record.  Reads in flight are released by a later call, or by readahead_poll. */
void readahead_discard(struct readahead *a);

static inline bool readahead_is_empty(const struct readahead *a)
{
	return a->count == 0;
}

#endif
