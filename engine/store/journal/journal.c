/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/journal/journal.c
 *
 * Purpose.     Order records, give each its place, keep them until they are durable and committed.
 *              Disk writes are in journal_write.c, recovery in journal_recover.c.
 * Invariants.  J1  Records follow each other without gap: begin == tail, prev_chain == tail_chain.
 *              J2  A record lies in one segment, after the record before it or at the segment's
 *                  start; so its place follows from its LSN (journal_locate).
 *              J3  Every opened segment has room for the footer of all its records.
 *              J4  A segment is opened only when the one to follow it is reserved: its header can
 *                  name it, and recovery finds every segment through the chain.
 *              J5  durable moves in order: a record counts when it and everything before it, the
 *                  headers of its segments too, are on stable storage.
 *              J6  The queue holds [min(durable, committed), tail); commit_at and durable_at move
 *                  forward only, but for a cut, which removes records beyond both.
 *              J7  low and end of the segments are monotonic along the chain, [low, end) are
 *                  disjoint and cover [trim, tail); what their records name is in that order, too.
 * States.      recovering -> closed tail -> open tail (first append) -> failed (store_fail).
 * Ownership.   A queued record holds one reference.
 * Failure.     Any failed write: store_fail; queued appends end with -ERR_FAILED.
 * Limits.      records_max records in the queue; segments bounded by the disk.
 */
#include "engine/store/journal/journal.h"

#include <stdlib.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/base/memory.h"
#include "engine/port/env.h"
#include "engine/port/random.h"
#include "engine/store/journal/journal_state.h"
#include "engine/store/store.h"

static uint64_t power_of_two(uint64_t n)
{
	uint64_t p = 16;

	while (p < n)
		p *= 2;
	return p;
}

static uint32_t footer_max_of(uint64_t segment_bytes)
{
	uint64_t n = segment_bytes / 8;

	return n > SEGMENT_FOOTER_BYTES_MAX ? SEGMENT_FOOTER_BYTES_MAX : (uint32_t)n;
}

static int journal_alloc(const struct journal_opts *opts, struct journal **ret)
{
	struct journal *j = memory_alloc_sparse(1, sizeof(*j));
	uint64_t segments;
	uint32_t headers = 0;

	if (j == NULL)
		return -ERR_NOMEM;
	j->o = *opts;
	op_init(&j->op, opts->env->ready, journal_step);
	j->segment_bytes = space_segment_bytes(opts->space);
	j->footer_max = footer_max_of(j->segment_bytes);
	segments = power_of_two(opts->disk->bytes / j->segment_bytes + 2);
	j->segments = memory_alloc_sparse(segments, sizeof(*j->segments));
	j->segment_mask = segments - 1;
	j->queue_mask = power_of_two(opts->records_max + 1) - 1;
	j->queue = memory_alloc_sparse(j->queue_mask + 1, sizeof(*j->queue));
	for (uint32_t i = 0; i < JOURNAL_WRITES; i++) {
		j->writes[i].header = aligned_alloc(BLOCK_BYTES, BLOCK_BYTES);
		headers += j->writes[i].header != NULL;
	}
	for (uint32_t i = 0; i < 2; i++)
		j->footers[i].data = aligned_alloc(BLOCK_BYTES, j->footer_max + 2 * BLOCK_BYTES);
	if (journal_names_open(j) < 0 || j->segments == NULL || j->queue == NULL ||
	    headers < JOURNAL_WRITES ||
	    j->footers[0].data == NULL || j->footers[1].data == NULL) {
		journal_free(&j);
		return -ERR_NOMEM;
	}
	*ret = j;
	return 0;
}

int journal_create(const struct journal_opts *opts, struct lsn begin, uint64_t chain,
		   struct journal **ret)
{
	struct journal *j;
	uint32_t id;
	int rc = journal_alloc(opts, &j);

	if (rc < 0)
		return rc;
	if (!journal_segment_take(j, &id)) {
		journal_free(&j);
		return -ERR_FULL;
	}
	j->next_id = id;
	j->next_seq = 1;
	j->next_link = random_u64(opts->env->random);
	j->tail = j->durable = begin.v;
	j->tail_chain = chain;
	j->fresh = true;
	*ret = j;
	return 0;
}

int journal_from_root(const struct journal_opts *opts, const struct journal_root *root,
		      struct journal **ret)
{
	struct journal *j;
	int rc = journal_alloc(opts, &j);

	if (rc < 0)
		return rc;
	j->next_id = root->segment;
	j->next_seq = root->segment_seq;
	j->next_link = root->segment_link;
	j->recover_tail_seq = root->tail_seq;
	j->tail = j->durable = root->trim.v;
	j->tail_chain = root->trim_chain;
	*ret = j;
	return 0;
}

static void pending_clear(struct jpending *p)
{
	record_unref(&p->rec);
	free(p->header);
	p->header = NULL;
	p->done = NULL;
}

void journal_free(struct journal **journal)
{
	struct journal *j = *journal;

	if (j == NULL)
		return;
	op_unqueue(&j->op);
	journal_recovery_unqueue(j);
	for (uint64_t n = j->head; n < j->queue_tail; n++)
		pending_clear(journal_pending(j, n));
	journal_abandon(journal);
}

void journal_abandon(struct journal **journal)
{
	struct journal *j = *journal;

	*journal = NULL;
	if (j == NULL)
		return;
	journal_recovery_free(j);
	for (uint64_t n = j->head; n < j->queue_tail; n++)
		free(journal_pending(j, n)->header);
	for (uint32_t i = 0; i < JOURNAL_WRITES; i++)
		free(j->writes[i].header);
	for (uint32_t i = 0; i < 2; i++)
		free(j->footers[i].data);
	free(j->segments);
	free(j->queue);
	journal_names_close(j);
	free(j);
}

void journal_give_all(struct journal *j)
{
	journal_names_trim(j, j->names.tail);
	for (; j->segment_head < j->segment_tail; j->segment_head++)
		journal_segment_give(j, journal_segment(j, j->segment_head)->id, true);
	if (j->next_id != SEGMENT_NONE)
		journal_segment_give(j, j->next_id, true);
	j->next_id = SEGMENT_NONE;
	j->failed = true;
}

void journal_segment_append(struct journal *j, const struct jsegment *s)
{
	assert(j->segment_tail - j->segment_head <= j->segment_mask);
	assert(j->segment_tail == j->segment_head ||
	       journal_segment(j, j->segment_tail - 1)->end <= s->low); /* J7 */
	*journal_segment(j, j->segment_tail++) = *s;
}

int journal_append(struct journal *j, struct record *rec, struct completion *done)
{
	const struct record_view *v = &rec->view;
	struct jsegment *s;
	struct jpending *p;
	uint32_t chunks;
	int rc;

	if (j->failed)
		return -ERR_FAILED;
	if (j->hole)
		return -ERR_CORRUPT;
	if (v->begin.v != j->tail || v->prev_chain != j->tail_chain)
		return -ERR_FORK; /* J1 */
	if (j->queue_tail - j->head > j->queue_mask)
		return -ERR_JOURNAL_FULL;
	chunks = journal_chunks_want(j, rec);
	rc = journal_make_room(j, v, chunks);
	if (rc < 0)
		return rc;
	s = journal_segment(j, j->segment_tail - 1);
	assert(s->end == j->tail && j->used == BLOCK_BYTES + (j->tail - s->first)); /* J2 */
	p = journal_pending(j, j->queue_tail++);
	p->rec = record_ref(rec);
	p->header = NULL;
	p->done = done;
	p->view = *v;
	p->off = journal_segment_off(j, s->id) + j->used;
	p->segment = j->segment_tail - 1;
	p->chunks.count = p->chunks_left = 0;
	if (chunks > 0)
		journal_chunks_take(j, p, chunks);
	s->named_end = j->names.tail;
	j->used += v->end.v - v->begin.v;
	j->footer_used += footer_entry_bytes(v, p->chunks.count);
	j->tail = s->end = v->end.v;
	j->tail_chain = v->chain;
	op_wake(&j->op);
	return 0;
}

/* Forget the records beyond lsn; their appends are over. */
static void queue_cut(struct journal *j, uint64_t lsn)
{
	uint64_t names = 0;

	while (j->queue_tail > j->head &&
	       journal_pending(j, j->queue_tail - 1)->view.begin.v >= lsn) {
		names += journal_pending(j, j->queue_tail - 1)->chunks.count;
		pending_clear(journal_pending(j, --j->queue_tail));
	}
	assert(j->queue_tail >= j->commit_at); /* J6 */
	j->durable_at = j->submit_at = j->chunk_at = j->queue_tail;
	journal_names_cut(j, names);
}

void journal_cut(struct journal *j, struct lsn lsn, uint64_t chain, struct completion *done)
{
	uint32_t id;

	assert(j->submit_at == j->queue_tail && j->cut_done == NULL);
	assert(lsn.v <= j->tail);
	if (j->failed || j->hole) {
		completion_fire(done, j->failed ? -ERR_FAILED : -ERR_CORRUPT);
		return;
	}
	if (lsn.v == j->tail) {
		completion_fire(done, 0);
		return;
	}
	assert(j->write_count == 0);
	if (!journal_segment_take(j, &id)) {
		completion_fire(done, -ERR_FULL);
		return;
	}
	queue_cut(j, lsn.v);
	for (uint64_t n = j->segment_head; n < j->segment_tail; n++) {
		struct jsegment *s = journal_segment(j, n);

		s->low = s->low < lsn.v ? s->low : lsn.v; /* J7 */
		s->end = s->end < lsn.v ? s->end : lsn.v;
		if (s->named_end > j->names.cut_from)
			s->named_end = j->names.cut_from; /* the new segment has them till then */
	}
	if (j->footers[j->footer_now].state == FOOTER_FILLING)
		j->footers[j->footer_now].state =
			FOOTER_FREE; /* it stays unsealed: it is scanned */
	j->tail = j->durable = lsn.v;
	j->tail_chain = chain;
	j->tail_open = false;
	j->fresh = false;
	journal_segment_open(j, id); /* its header, written alone, is the cut */
	assert(journal_segment(j, j->segment_tail - 1)->alone);
	j->cut_done = done;
	op_wake(&j->op);
}

struct lsn journal_tail(const struct journal *j)
{
	return (struct lsn){j->tail};
}

uint64_t journal_tail_chain(const struct journal *j)
{
	return j->tail_chain;
}

struct lsn journal_durable(const struct journal *j)
{
	return (struct lsn){j->durable};
}

struct lsn journal_trim(const struct journal *j)
{
	if (j->segment_head == j->segment_tail)
		return (struct lsn){j->tail};
	return (struct lsn){journal_segment(j, j->segment_head)->low};
}

bool journal_has_hole(const struct journal *j)
{
	return j->hole;
}

void journal_close_hole(struct journal *j)
{
	j->hole = false;
}

bool journal_is_busy(const struct journal *j)
{
	if (j->write_count > 0 || journal_chunks_busy(j) || j->footers[0].state == FOOTER_WRITING ||
	    j->footers[1].state == FOOTER_WRITING)
		return true;
	return !j->failed && (j->submit_at < j->queue_tail || j->cut_done != NULL ||
			      (j->tail_open &&
			       journal_segment(j, j->segment_tail - 1)->header != HEADER_DURABLE));
}

void journal_segments(const struct journal *j, uint64_t *ret_begin, uint64_t *ret_end)
{
	*ret_begin = j->segment_head;
	*ret_end = j->segment_tail;
}

struct lsn journal_segment_low(const struct journal *j, uint64_t n)
{
	if (n < j->segment_head) /* trimmed meanwhile */
		n = j->segment_head;
	return n < j->segment_tail ? (struct lsn){journal_segment(j, n)->low} : journal_tail(j);
}

int journal_locate(const struct journal *j, struct lsn lsn, struct journal_position *ret)
{
	uint64_t low = j->segment_head, high = j->segment_tail;
	const struct jsegment *s;

	if (lsn.v >= j->tail)
		return -ERR_RANGE;
	if (lsn.v < journal_trim(j).v)
		return -ERR_TRIMMED;
	while (high - low > 1) { /* the last segment with low <= lsn */
		uint64_t mid = low + (high - low) / 2;

		if (journal_segment(j, mid)->low <= lsn.v)
			low = mid;
		else
			high = mid;
	}
	s = journal_segment(j, low);
	assert(lsn.v >= s->low && lsn.v < s->end); /* J7 */
	ret->block = (uint32_t)(1 + (lsn.v - s->first) / BLOCK_BYTES);
	ret->off = journal_segment_off(j, s->id) + (uint64_t)ret->block * BLOCK_BYTES;
	ret->seq = s->seq;
	ret->salt = s->salt;
	ret->segment_end = journal_segment_off(j, s->id) + journal_segment_bytes(j, s->id);
	ret->last.v = s->end;
	ret->is_segment_first = lsn.v == s->first;
	ret->chain_before = s->chain_before;
	return 0;
}

/* Its footer is still to be written, or on its way: the segment must stay ours till then, or the
 * footer lands in what somebody else put there. */
static bool awaits_footer(const struct journal *j, uint64_t n)
{
	if (journal_segment(j, n)->header != HEADER_DURABLE)
		return true;
	for (uint32_t i = 0; i < 2; i++) {
		const struct jfooter *f = &j->footers[i];

		if (f->state == FOOTER_FILLING && n == j->submit_segment)
			return true;
		if ((f->state == FOOTER_SEALED || f->state == FOOTER_WRITING) &&
		    f->segment.id == journal_segment(j, n)->id)
			return true;
	}
	return false;
}

void journal_root_at(const struct journal *j, struct lsn keep, struct journal_root *ret)
{
	uint64_t n = j->segment_head, last = j->tail_open ? j->segment_tail - 1 : j->segment_tail;

	while (n < last && journal_segment(j, n)->end <= keep.v && !awaits_footer(j, n))
		n++;
	if (n < j->segment_tail) {
		const struct jsegment *s = journal_segment(j, n);

		*ret = (struct journal_root){.segment = s->id,
					     .segment_seq = s->seq,
					     .trim = {s->first},
					     .trim_chain = s->chain_before,
					     .segment_link = s->link};
	} else {
		*ret = (struct journal_root){.segment = j->next_id,
					     .segment_seq = j->next_seq,
					     .trim = {j->tail},
					     .trim_chain = j->tail_chain,
					     .segment_link = j->next_link};
	}
	ret->tail_seq = j->next_seq - 1;
}

bool journal_can_trim(const struct journal *j, struct lsn keep)
{
	struct journal_root root;

	journal_root_at(j, keep, &root);
	return !j->hole && j->segment_head < j->segment_tail &&
	       journal_segment(j, j->segment_head)->seq < root.segment_seq;
}

bool journal_trim_to(struct journal *j, const struct journal_root *root)
{
	bool any = false;

	while (j->segment_head < j->segment_tail &&
	       journal_segment(j, j->segment_head)->seq < root->segment_seq) {
		assert(!j->tail_open || j->segment_head < j->segment_tail - 1);
		journal_segment_give(j, journal_segment(j, j->segment_head)->id, false);
		journal_names_trim(j, journal_segment(j, j->segment_head)->named_end);
		j->segment_head++;
		any = true;
	}
	return any;
}
