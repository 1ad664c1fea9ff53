/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/repl/tail.c
 * Purpose.     Records of a source in LSN order: from memory when the follower is near the head,
 *              read back from the journal when it is not, and from one to the other without a gap.
 * Invariants.  T1  The ring holds consecutive records, the newest ones; what falls out of it is
 *                  durable here (or will be) and is then read from the journal.
 *              T2  A record is sent when it begins at `next`, wherever it comes from; one in the
 *                  ring that begins below `next` was read from the journal and is dropped.  Thus
 *                  S2.
 *              T3  A record is read only below `durable`; the records that are not durable yet are
 *                  all in the ring, unless they were appended before the source was opened: for
 *                  those `durable` is looked at every POLL_NS.
 *              T4  The ring does not starve the pool it shares with the writers: durable records
 *                  are kept only within small bounds.
 *              T5  A commit that only records carried is told again on link when no ACK comes: those
 *                  records may wait behind a full journal or an empty pool of bufs at the follower,
 *                  which needs that very commit to make room.
 *              T6  An async follower (QUORUM J11) is sent what is committed here, nothing beyond: whoever is
 *                  primary next has it, too.
 *              T7  An async follower keeps the journal only up to its quota: then it gives way, before a
 *                  sync one's pin is broken; what it lacks is copied when the journal is gone.
 * Failure.     -ERR_TRIMMED (the pin was broken) fails the source; so does a record that was bad twice, and the next
 *              source finds that the journal does not reach back so far (replica_journal_bad): it compares.
 * Limits.      SOURCE_RING records; READAHEAD_RUNS reads in flight (readahead.c).
 */
#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/base/seeded_bug.h"
#include "engine/repl/source.h"

#define RING_DURABLE_COUNT 64u
#define RING_DURABLE_BYTES (4u << 20)
#define POOL_FREE_MIN 32u
#define BACKLOG_BYTES (2u << 20) /* queued for a follower that no write waits for */
#define BACKLOG_SCARCE_BYTES (128u << 10) /* small records can hold much larger buffers */
#define POLL_NS (5 * MS_NS)
#define TELL_NS (20 * MS_NS)
#define STUCK_NS (50 * MS_NS)
#define PIN_STEP_BYTES (1u << 20)

static void tail_read_done(struct repl_source *s);
static bool tail_send_next(struct repl_source *s);
static struct lsn tail_limit(const struct repl_source *s);
static int tail_send(struct repl_source *s, struct record *rec);
static void tail_ring_drop(struct repl_source *s);
static void tail_ring_trim(struct repl_source *s, struct lsn durable);
static void tail_read(struct repl_source *s, struct lsn durable);
static bool tail_window_open(const struct repl_source *s);
static bool tail_end_fetch(struct repl_source *s, struct lsn durable);
static void tail_tell(struct repl_source *s, struct lsn head, bool now);
static bool tail_may_be_stuck(const struct repl_source *s);
static void tail_pin(struct repl_source *s, struct lsn head);
static void tail_arm(struct repl_source *s, struct lsn head);

uint64_t record_bytes_all(const struct record *rec)
{
	return RECORD_HEADER_BYTES + (uint64_t)rec->view.payload_blocks * BLOCK_BYTES;
}

void tail_wait(struct repl_source *s)
{
	struct replica_status st;

	if (s->ring_count == 0)
		return;
	replica_status(s->replica, &st);
	tail_ring_trim(s, st.durable);
}

void tail_pump(struct repl_source *s)
{
	struct replica_status st;
	struct lsn head;

	if ((s->op.waits & SOURCE_BIT_TIMER) == 0)
		s->timer_running = false;
	if (s->phase != SOURCE_SENDING || s->state == REPL_DONE)
		return; /* a fetch that is over */
	replica_status(s->replica, &st);
	if (s->purpose == REPL_FETCH)
		s->commit = lsn_max(s->commit, st.commit);
	while (s->next.v < s->fetch_end.v && tail_send_next(s))
		;
	if (s->member.peer != NULL)
		tail_read_done(s);
	if (s->member.peer == NULL)
		return;
	tail_ring_trim(s, st.durable);
	if (s->purpose == REPL_FETCH && tail_end_fetch(s, st.durable))
		return;
	source_replay_release(s, tail_head(s, &st));
	tail_read(s, lsn_min(st.durable, tail_limit(s)));
	source_replay_settle(s);
	head = tail_head(s, &st);
	if (s->state == REPL_CATCHING_UP && s->next.v >= head.v) {
		s->state = REPL_STREAMING;
		op_wake(s->wake);
		tail_tell(s, head, true);
	}
	tail_tell(s, head, !s->told_once);
	tail_pin(s, st.tail);
	tail_arm(s, head);
}

static void tail_read_done(struct repl_source *s)
{
	bool was_reading = !readahead_is_empty(&s->ahead);
	int rc = readahead_poll(&s->ahead);

	if (was_reading && readahead_is_empty(&s->ahead))
		op_wake(&s->op); /* the ring may have the record */
	if (rc == 0)
		return;
	if (source_record_is_bad(rc) && s->bad.v != s->next.v) {
		s->bad = s->next; /* once more */
	} else if (rc != -ERR_RANGE && rc != -ERR_POOL_EMPTY && rc != -ERR_AGAIN) {
		if (source_record_is_bad(rc))
			replica_journal_bad(s->replica, s->next);
		source_fail(s, rc, "reading the journal");
	}
}

/* Send the record that begins at next, if it is in memory: true if it went. */
static bool tail_send_next(struct repl_source *s)
{
	struct record *rec = NULL;

	while (s->ring_count > 0 && s->ring[s->ring_begin]->view.begin.v < s->next.v)
		tail_ring_drop(s); /* T2 */
	if (s->read_record != NULL)
		rec = s->read_record;
	else if (!readahead_is_empty(&s->ahead))
		rec = readahead_peek(&s->ahead);
	else if (s->ring_count > 0 && s->ring[s->ring_begin]->view.begin.v == s->next.v)
		rec = s->ring[s->ring_begin];
	if (rec == NULL || !tail_window_open(s) || !source_may_send(s) ||
	    rec->view.end.v > tail_limit(s).v || !source_replay_has_turn(s, rec))
		return false;
	if (tail_send(s, rec) < 0)
		return false;
	if (rec == s->read_record)
		record_unref(&s->read_record);
	else if (!readahead_is_empty(&s->ahead))
		readahead_pop(&s->ahead);
	else
		tail_ring_drop(s);
	return true;
}

/* T6: the end of what may be sent. */
static struct lsn tail_limit(const struct repl_source *s)
{
	bool held = s->to != NULL ||
		    (s->at_commit && !SEEDED_BUG(s->repl->opts.mutant, REPL_MUTANT_BEYOND_COMMIT));

	return held ? s->commit : (struct lsn){UINT64_MAX};
}

struct lsn tail_head(const struct repl_source *s, const struct replica_status *st)
{
	return lsn_min(st->tail, tail_limit(s));
}

static int tail_send(struct repl_source *s, struct record *rec)
{
	uint64_t bytes = rec->view.logical_bytes + (uint64_t)rec->view.payload_blocks * BLOCK_BYTES;
	uint64_t backlog_bytes = s->at_commit && !buf_pool_has_plenty(s->env->bufs)
					 ? BACKLOG_SCARCE_BYTES
					 : BACKLOG_BYTES;
	struct frame_header h;
	int rc;

	if (s->member.peer == NULL)
		return -ERR_CLOSED;
	assert(rec->view.begin.v == s->next.v);	    /* T2 */
	assert(rec->view.end.v <= tail_limit(s).v); /* T6 */
	if (s->received.v < s->commit.v &&
	    conn_is_backlogged(s->member.peer->conns[FRAME_CONN_DATA], backlog_bytes) &&
	    s->next.v - s->received.v > backlog_bytes) {
		member_wait_for_room(&s->member);
		return -ERR_BUSY; /* T4: queued records hold the writers' buffers, too */
	}
	member_header(&s->member, FRAME_RECORD, s->epoch.number, s->commit, &h);
	rc = conn_send_record(s->member.peer->conns[FRAME_CONN_DATA], &h, rec);
	if (rc < 0) {
		member_wait_for_room(&s->member);
		return rc;
	}
	s->next = rec->view.end; /* S2 */
	if (rec->view.type == RECORD_SNAP)
		s->snapshot_end = rec->view.end;
	s->commit_told = s->commit;
	s->tell_at.v = 0;
	source_sent(s, bytes);
	source_compress_last(s, FRAME_CONN_DATA, h.payload_bytes);
	source_replay_sent(s, rec);
	counter_add(s->env->counters, CTR_REPL_RECORD_BYTES, bytes);
	return 0;
}

static bool tail_window_open(const struct repl_source *s)
{
	return s->next.v <= s->received.v || s->next.v - s->received.v < s->window_bytes;
}

static void tail_ring_drop(struct repl_source *s)
{
	s->ring_bytes -= record_bytes_all(s->ring[s->ring_begin]);
	record_unref(&s->ring[s->ring_begin]);
	s->ring_begin = (s->ring_begin + 1) % SOURCE_RING;
	s->ring_count--;
}

/* T4 */
static void tail_ring_trim(struct repl_source *s, struct lsn durable)
{
	while (s->ring_count > 0) {
		const struct record *oldest = s->ring[s->ring_begin];

		if (oldest->view.end.v > durable.v)
			return;
		if (s->ring_count <= RING_DURABLE_COUNT && s->ring_bytes <= RING_DURABLE_BYTES &&
		    record_pool_free_count(oldest->pool) >= POOL_FREE_MIN &&
		    (buf_pool_has_plenty(s->env->bufs) || oldest->view.end.v > s->commit.v))
			return;
		tail_ring_drop(s);
	}
}

static void tail_read(struct repl_source *s, struct lsn durable)
{
	struct lsn limit = lsn_min(durable, s->fetch_end); /* T3 */

	if (s->read_record != NULL || !tail_window_open(s))
		return;
	if (s->ring_count > 0) /* the rest is in memory */
		limit = lsn_min(limit, s->ring[s->ring_begin]->view.begin);
	if (s->next.v < limit.v && source_replay_may_read(s))
		readahead_fill(s, limit);
}

/* All that is durable here was sent: true if FETCH_END went, too. */
static bool tail_end_fetch(struct repl_source *s, struct lsn durable)
{
	struct lsn end = lsn_min(durable, s->fetch_end);
	uint8_t head[FRAME_NUMBER_BYTES];
	struct frame_header h;

	if (s->next.v < end.v || !readahead_is_empty(&s->ahead))
		return false;
	member_header(&s->member, FRAME_FETCH_END, s->epoch.number, s->next, &h);
	if (member_send(&s->member, FRAME_CONN_DATA, &h, head,
			frame_number_encode(head, s->commit.v)) < 0)
		return false; /* wait: room */
	s->fetch_end = s->next;
	s->state = REPL_DONE;
	op_wake(s->wake);
	return true;
}

static bool tail_may_be_stuck(const struct repl_source *s)
{
	return s->commit.v > s->commit_linked.v && s->next.v > s->received.v;
}

/* Tell commit and head, now or (unless a record carries it) within TELL_NS. */
static void tail_tell(struct repl_source *s, struct lsn head, bool now)
{
	uint8_t head_bytes[FRAME_NUMBER_BYTES];
	struct mono_ns t = clock_now(s->env->clock);
	struct frame_header h;

	if (tail_may_be_stuck(s) && t.v - s->last_ack.v >= STUCK_NS)
		now = true; /* T5 */
	/* A clone in another group would block the data connection until its snapshot is committed. */
	if (s->commit.v >= s->snapshot_end.v && s->commit_told.v < s->snapshot_end.v)
		now = true;
	if (!now && s->commit.v <= s->commit_told.v)
		return;
	if (!now && s->tell_at.v == 0)
		s->tell_at.v = t.v + TELL_NS;
	if (!now && t.v < s->tell_at.v)
		return; /* wait: the timer */
	member_header(&s->member, FRAME_COMMIT, s->epoch.number, s->commit, &h);
	if (member_send(&s->member, FRAME_CONN_LINK, &h, head_bytes,
			frame_number_encode(head_bytes, head.v)) < 0)
		return;
	s->told_once = true;
	s->commit_told = s->commit_linked = s->commit;
	s->tell_at.v = 0;
}

void repl_source_limit_pin(struct repl_source *s, bool on)
{
	s->pin_limited = on;
	if (on && s->pin.v != UINT64_MAX && s->to == NULL) {
		struct replica_status st; /* it may not step while its peer does not answer */

		replica_status(s->replica, &st);
		if (st.tail.v > s->pin.v + replica_pin_quota_bytes(s->replica))
			tail_pin(s, st.tail);
	}
}

/* While there is something to read back, keep it. */
static void tail_pin(struct repl_source *s, struct lsn head)
{
	struct lsn pin = {.v = UINT64_MAX};

	if (s->round != NULL)
		return; /* see round_pin */
	if (s->next.v < head.v && s->to == NULL) /* ship.c H2 */
		pin = s->next;
	if ((s->at_commit || s->pin_limited) &&
	    head.v - s->next.v > replica_pin_quota_bytes(s->replica))
		pin.v = UINT64_MAX; /* T7 */
	if (pin.v == s->pin.v ||
	    (pin.v != UINT64_MAX && s->pin.v != UINT64_MAX && pin.v - s->pin.v < PIN_STEP_BYTES))
		return;
	s->pin = pin;
	repl_pin(s);
}

static void tail_arm(struct repl_source *s, struct lsn head)
{
	struct mono_ns now = clock_now(s->env->clock);
	bool polls = s->next.v < head.v && s->op.waits < SOURCE_BIT_RUNS &&
		     (s->ring_count == 0 || !source_may_send(s)); /* W3 */
	bool stuck = tail_may_be_stuck(s);

	if (s->timer_running || (!polls && !stuck && s->tell_at.v == 0))
		return;
	s->timer.deadline.v = s->tell_at.v != 0 ? s->tell_at.v : now.v + TELL_NS; /* T5 */
	if (polls)
		s->timer.deadline.v = now.v + POLL_NS; /* T3 */
	s->timer_running = true;
	completion_arm(&s->timer.done, &s->op, SOURCE_BIT_TIMER);
	clock_timer_arm(s->env->clock, &s->timer);
}

void tail_release(struct repl_source *s)
{
	while (s->ring_count > 0)
		tail_ring_drop(s);
	readahead_discard(&s->ahead);
	record_unref(&s->read_record);
}
