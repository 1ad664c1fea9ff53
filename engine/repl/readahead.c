/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Journal read-ahead.
 *
 * A source keeps several consecutive runs of records queued or in flight, so that reading overlaps
 * with sending.  A run starts as soon as the one before it knows where it ends.  Only the first run
 * is needed for progress; the others start only while the pools shared with the write path have
 * plenty left and the follower's window would admit them.
 */
#include "engine/repl/readahead.h"

#include "engine/repl/source.h"

static bool may_read_ahead(const struct repl_source *s, struct lsn begin)
{
	return begin.v < s->received.v + s->window_bytes && !source_is_limited(s) &&
	       record_pool_free_count(replica_records(s->replica)) >=
		       JOURNAL_RUN_RECORDS_RESERVE + JOURNAL_RUN_RECORDS_MAX &&
	       buf_pool_free_count(s->env->bufs, BUF_1M) > JOURNAL_RUN_BUFS_RESERVE;
}

void readahead_fill(struct repl_source *s, struct lsn limit)
{
	struct readahead *a = &s->ahead;
	uint32_t slot = (a->first + a->count) % READAHEAD_RUNS;
	const struct journal_run *last = &a->runs[(slot + READAHEAD_RUNS - 1) % READAHEAD_RUNS];
	struct journal_run *run = &a->runs[slot];
	struct lsn begin = a->count > 0 ? last->end : s->next;

	if (a->discarding || a->count == READAHEAD_RUNS || begin.v >= limit.v)
		return;
	if (a->count > 0 && (begin.v == 0 || !may_read_ahead(s, begin)))
		return;
	run->begin = begin;
	run->limit = limit;
	run->read_bytes = last->read_bytes;
	a->count++;
	completion_arm(&run->done, &s->op, (uint32_t)SOURCE_BIT_RUNS << slot);
	journal_run_read(s->replica, run);
}

static bool first_is_done(const struct readahead *a)
{
	return a->count > 0 && !completion_armed(&a->runs[a->first].done);
}

static void first_release(struct readahead *a)
{
	struct journal_run *run = &a->runs[a->first];

	while (a->taken < run->count)
		record_unref(&run->records[a->taken++]);
	a->first = (a->first + 1) % READAHEAD_RUNS;
	a->count--;
	a->taken = 0;
}

void readahead_discard(struct readahead *a)
{
	while (first_is_done(a))
		first_release(a);
	a->discarding = a->count > 0;
}

int readahead_poll(struct readahead *a)
{
	int rc = !a->discarding && first_is_done(a) ? a->runs[a->first].done.rc : 0;

	if (rc < 0 || a->discarding)
		readahead_discard(a);
	return rc;
}

struct record *readahead_peek(const struct readahead *a)
{
	const struct journal_run *run = &a->runs[a->first];

	if (a->discarding || !first_is_done(a) || run->done.rc < 0)
		return NULL;
	return run->records[a->taken];
}

bool readahead_may_hold_reserve(const struct readahead *a)
{
	return readahead_peek(a) != NULL && (a->taken == 0 || a->count > 1);
}

void readahead_pop(struct readahead *a)
{
	struct journal_run *run = &a->runs[a->first];

	record_unref(&run->records[a->taken++]);
	if (a->taken == run->count)
		first_release(a);
}
