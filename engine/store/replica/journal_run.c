/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Bulk reads of the journal.
 *
 * Small records lie back to back in their segment, so one read fetches many of them, and their
 * payloads stay in the shared buffer.  A run ends before the first record that is cut off by the
 * end of the buffer, keeps its payload in the data area (a large write), or fails a check.  If that
 * is the very first record, the single-record reader fetches it and classifies any error.
 *
 * Each read is sized at twice what the previous one could use, so little is read in vain when small
 * and large writes alternate.
 */
#include "engine/store/journal_run.h"

#include <string.h>

#include "engine/port/env.h"
#include "engine/store/replica/replica_fold.h"
#include "engine/store/state/replica_state.h"

#define READ_BYTES_MIN (16u << 10)
#define READ_BYTES_MAX (1u << 20)

enum { WAIT_READ = 1 };
enum run_phase { RUN_START, RUN_READING, RUN_SINGLE };

static struct read_wait *wait_of(struct journal_run *run)
{
	return (struct read_wait *)(void *)run->private;
}

static uint32_t read_bytes_clamp(uint64_t bytes)
{
	if (bytes < READ_BYTES_MIN)
		return READ_BYTES_MIN;
	return bytes < READ_BYTES_MAX ? (uint32_t)bytes : READ_BYTES_MAX;
}

/* Returns false if the position is no longer in the journal or no buffer can be spared. */
static bool run_submit(struct journal_run *run, struct disk_req *req)
{
	struct replica *r = run->replica;
	struct lsn end = {run->begin.v + read_bytes_clamp(run->read_bytes)};
	struct journal_position at;

	if (journal_locate(r->journal, run->begin, &at) < 0)
		return false;
	end = lsn_min(lsn_min(end, at.last), lsn_min(run->limit, journal_durable(r->journal)));
	if (end.v <= run->begin.v)
		return false;
	run->read_bytes = (uint32_t)(end.v - run->begin.v);
	run->buf = buf_take_reserve(r->env->bufs, run->read_bytes, JOURNAL_RUN_BUFS_RESERVE);
	if (run->buf == NULL)
		return false;
	completion_arm(&req->done, &run->op, WAIT_READ);
	disk_io(store_disk(r->s), req, DISK_READ, 0, at.off, run->buf->data, run->read_bytes);
	return true;
}

/* Append the record at `header` to the run.  Returns false if memory is short or it is corrupt. */
static bool run_add(struct journal_run *run, uint8_t *header, const struct record_view *view)
{
	struct record_pool *pool = replica_records(run->replica);
	struct record *rec;

	if (run->count > 0 && record_pool_free_count(pool) <= JOURNAL_RUN_RECORDS_RESERVE)
		return false;
	rec = record_take(pool, run->replica->env->bufs);
	if (rec == NULL)
		return false;
	memcpy(rec->head->data, header, view->logical_bytes);
	memset(rec->head->data + view->logical_bytes, 0, RECORD_HEADER_BYTES - view->logical_bytes);
	if (view->payload_blocks > 0)
		record_add_payload(rec, run->buf, header + RECORD_HEADER_BYTES,
				   view->payload_blocks);
	if (record_open_received(rec) < 0 || record_verify_payload(rec) < 0) {
		record_unref(&rec);
		return false;
	}
	run->records[run->count++] = rec;
	return true;
}

static void run_parse(struct journal_run *run)
{
	uint64_t buf_end = run->begin.v + run->read_bytes, usable_bytes = 0;
	struct lsn at = run->begin;

	while (at.v < buf_end && run->count < JOURNAL_RUN_RECORDS_MAX) {
		uint8_t *header = run->buf->data + (at.v - run->begin.v);
		struct record_chunks chunks;
		struct record_view view;

		if (replica_header_check(run->replica, at, header, &view, &chunks) < 0)
			break;
		if (run->count == 0)
			run->end = view.end;
		if (chunks.count > 0)
			break;
		usable_bytes = view.end.v - run->begin.v;
		if (view.end.v > buf_end || !run_add(run, header, &view))
			break;
		at = run->end = view.end;
	}
	run->read_bytes = read_bytes_clamp(2 * usable_bytes);
}

static void run_single_done(struct journal_run *run)
{
	if (run->single.done.rc == 0) {
		run->records[run->count++] = run->single.record;
		run->end = run->single.record->view.end;
	}
	completion_fire(&run->done, run->single.done.rc);
}

static void run_step(struct op *op)
{
	struct journal_run *run = container_of(op, struct journal_run, op);
	struct read_wait *w = wait_of(run);

	if (op->waits != 0)
		return;
	if (w->phase == RUN_SINGLE) {
		run_single_done(run);
		return;
	}
	if (!read_wait_job(run->replica, w))
		return;
	if (w->phase == RUN_START && run_submit(run, &w->job->reqs[0])) {
		w->phase = RUN_READING;
		return;
	}
	if (w->phase == RUN_READING && w->job->reqs[0].done.rc >= 0)
		run_parse(run);
	buf_unref(&run->buf);
	read_wait_end(run->replica, w);
	if (run->count > 0) {
		completion_fire(&run->done, 0);
		return;
	}
	w->phase = RUN_SINGLE;
	run->single.lsn = run->begin;
	completion_arm(&run->single.done, op, WAIT_READ);
	replica_journal_read(run->replica, &run->single);
	op_wake(run->done.op);
}

void journal_run_read(struct replica *r, struct journal_run *run)
{
	assert(completion_armed(&run->done) && run->begin.v < run->limit.v);
	run->replica = r;
	run->buf = NULL;
	run->count = 0;
	run->end.v = 0;
	op_init(&run->op, r->env->ready, run_step);
	read_wait_begin(r, wait_of(run), &run->op);
}
