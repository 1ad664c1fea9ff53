/* SPDX-License-Identifier: Apache-2.0 */
/* Reading consecutive journal records with one disk request, for a peer that is catching up. */
#ifndef TS_STORE_JOURNAL_RUN_H
#define TS_STORE_JOURNAL_RUN_H

#include "engine/store/replica.h"

#define JOURNAL_RUN_RECORDS_MAX 96u

/* Read-ahead leaves this many records, and buffers of each size, to the write path. */
#define JOURNAL_RUN_RECORDS_RESERVE 192u
#define JOURNAL_RUN_BUFS_RESERVE 8u

struct journal_run {
	struct completion done;
	struct lsn begin, limit; /* record boundaries; begin < limit <= durable */
	uint32_t read_bytes; /* in: size of the read, 0 for the default; out: for the next run */
	/*
	 * Where the next run begins; 0 until that is known.  This can be before `done` fires, in
	 * which case the waiting operation is woken so that it can start the next run.
	 */
	struct lsn end;
	struct record *records[JOURNAL_RUN_RECORDS_MAX]; /* out: one reference each, verified */
	uint32_t count;
	/* The fields below are private. */
	struct op op;
	struct replica *replica;
	struct buf *buf;
	struct replica_journal_read single;
	void *private[8];
};

/*
 * Read at least one record of [begin, limit).  `run` is borrowed until `done` fires, with 0 or an
 * error of replica_journal_read, which always concerns the first record.
 */
void journal_run_read(struct replica *r, struct journal_run *run);

#endif
