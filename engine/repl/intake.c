/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/repl/intake.c
 * Purpose.     Records of a follower: check, append, commit, acknowledge.
 * Invariants.  N1  A record is appended only if it is of this group, begins at the own tail,
 *                  continues the own chain, and every block has its checksum.  Its own epoch is
 *                  history (QUORUM J10) and may be older than the session's, never newer.
 *              N2  durable in an ACK is durable here, 0 while staging (W4).
 *              N3  commit never passes min(told, durable) (W5).
 * Failure.     A record that does not fit fails the follower; a full journal, pool or queue makes
 *              the frame wait in its connection.
 * Limits.      One record is held in `pending` while the journal is full.
 */
#include <string.h>

#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/base/seeded_bug.h"
#include "engine/repl/follower.h"
#include "engine/store/admission.h"
#include "engine/store/snapshot.h"
#include "engine/store/watermark.h"
#include "proto/record_snap.h"

#define RECEIPT_BYTES (256u << 10)

#define ORIGIN_WAIT_NS (500 * MS_NS) /* for the commit of a clone's snapshot */

static int intake_base(struct repl_follower *f, const struct record *rec);
static int intake_open(struct repl_follower *f, const struct conn_frame *frame,
		       struct record **ret_rec);
static int intake_check(struct repl_follower *f, const struct record *rec);
static int intake_append(struct repl_follower *f);

int intake_record(struct repl_follower *f, const struct conn_frame *frame)
{
	int rc;

	f->told = lsn_max(f->told, frame->h.lsn);
	if (f->phase == FOLLOWER_SWITCH || f->switch_wanted)
		return follower_wait(f);
	if (f->phase != FOLLOWER_READY && f->phase != FOLLOWER_STAGING) {
		follower_fail(f, -ERR_PROTOCOL, "received a record too early");
		return 0;
	}
	if (f->measure && f->phase == FOLLOWER_STAGING)
		return 0;
	if (f->pending == NULL) {
		rc = intake_open(f, frame, &f->pending);
		if (rc == -ERR_AGAIN)
			return follower_wait(f);
		if (rc == 0)
			rc = intake_check(f, f->pending);
		if (rc == 0)
			rc = intake_base(f, f->pending);
		if (rc == -ERR_AGAIN) {
			record_unref(&f->pending);
			return follower_wait(f); /* until what comes before it is committed */
		}
		if (rc < 0) {
			counter_add(f->env->counters, CTR_CHECKSUM_WIRE, rc == -ERR_CORRUPT);
			follower_fail(
				f, rc,
				f->wants_full
					? "received a record that needs a snapshot which is not available here"
					: "received a record that does not continue the journal");
			return 0;
		}
	}
	return intake_append(f);
}

/* The record of a frame: its logical part is copied to a head buf, its payload is shared. */
static int intake_open(struct repl_follower *f, const struct conn_frame *frame,
		       struct record **ret_rec)
{
	struct record *rec = record_take(replica_records(f->replica), f->env->bufs);
	int rc;

	if (rec == NULL) {
		counter_add(f->env->counters, CTR_QUEUE_FULL_RECORD, 1);
		return -ERR_AGAIN;
	}
	memset(rec->head->data, 0, RECORD_HEADER_BYTES);
	memcpy(rec->head->data, frame->head, frame->h.head_bytes);
	rc = record_open_received(rec);
	if (rc == 0 && (rec->view.logical_bytes != frame->h.head_bytes ||
			rec->view.payload_blocks * BLOCK_BYTES != frame->h.payload_bytes))
		rc = -ERR_CORRUPT;
	if (rc == 0 && rec->view.payload_blocks > 0) {
		record_add_payload(rec, frame->payload, frame->payload->data,
				   rec->view.payload_blocks);
		rc = record_verify_payload(rec);
	}
	if (rc < 0) {
		record_unref(&rec);
		return rc == -ERR_AGAIN ? -ERR_CORRUPT : rc;
	}
	*ret_rec = rec;
	return 0;
}

/* N1 */
static int intake_check(struct repl_follower *f, const struct record *rec)
{
	const struct record_view *v = &rec->view;
	struct replica_status st;

	replica_status(f->replica, &st);
	if (!uuid_equal(&v->group, &f->member.group))
		return -ERR_PROTOCOL;
	if (f->purpose == REPL_STREAM && v->epoch.number > f->epoch.number)
		return -ERR_STALE;
	if (v->begin.v != st.tail.v)
		return -ERR_FORK;
	if (v->prev_chain != st.tail_chain && !SEEDED_BUG(f->mutant, REPL_MUTANT_SKIP_CHAIN))
		return -ERR_FORK;
	return 0;
}

/* The source had committed its target before it wrote the RESTORE: so will this site have. */
static bool intake_knows_target(const struct repl_follower *f, const struct record *rec)
{
	struct replica_status st;

	replica_status(f->replica, &st);
	return st.commit.v >= lsn_min(f->told, rec->view.begin).v;
}

/* A cloned volume needs its origin.  Other groups share the connection, so the wait is short. */
static int intake_origin(struct repl_follower *f, const struct record *rec)
{
	struct record_extension x;
	int rc;

	if (!record_extension_of(rec->head->data, &rec->view, &x) ||
	    uuid_is_nil(&x.origin.snapshot))
		return 0;
	rc = replica_origin_check(f->replica, &x.origin);
	if (rc == -ERR_AGAIN && f->stall_since.v != 0 &&
	    clock_now(f->env->clock).v - f->stall_since.v > ORIGIN_WAIT_NS)
		rc = -ERR_NOT_FOUND;
	f->wants_full = rc == -ERR_NOT_FOUND;
	return rc;
}

/* W7.  Also while staging: the copy may be switched in, and acknowledged, before the record commits. */
static int intake_base(struct repl_follower *f, const struct record *rec)
{
	const struct record_view *v = &rec->view;
	struct record_restore back;
	struct record_clone base;
	int rc;

	if (v->type == RECORD_VOLUME)
		return intake_origin(f, rec);
	if (v->type == RECORD_CLONE) {
		rc = record_clone_decode(record_body(rec->head->data, v), v->body_bytes, &base);
	} else if (v->type == RECORD_RESTORE) {
		if (!intake_knows_target(f, rec))
			return -ERR_AGAIN;
		rc = record_restore_decode(record_body(rec->head->data, v), v->body_bytes, &back);
		base = (struct record_clone){.source = f->member.group, .snapshot = back.target};
	} else {
		return 0;
	}
	if (rc == 0)
		rc = replica_clone_check(f->store, &base.source, &base.snapshot);
	f->wants_full = rc == -ERR_NOT_FOUND;
	return rc;
}

static int intake_append(struct repl_follower *f)
{
	struct mono_ns since = f->stall_since.v != 0 ? f->stall_since : clock_now(f->env->clock);
	enum admit_result admitted = replica_admit_record(f->replica, f->pending, since);
	struct append_slot *slot;
	int rc;

	f->admission_waiting = admitted == ADMIT_WAIT;
	if (f->admission_waiting)
		return follower_wait(f);
	if (admitted != ADMIT_OK) {
		follower_fail(f, -ERR_FULL, "appending a record");
		return 0;
	}
	if (list_empty(&f->append_free))
		return follower_wait(f); /* until one is durable */
	slot = container_of(list_first(&f->append_free), struct append_slot, link);
	slot->began = since;
	completion_arm(&slot->done, &slot->op, 1);
	rc = replica_append(f->replica, f->pending, &slot->done);
	if (rc < 0) { /* without effect: disarm by hand */
		slot->op.waits = 0;
		slot->done.op = NULL;
	}
	if (rc == -ERR_JOURNAL_FULL) {
		counter_add(f->env->counters, CTR_QUEUE_FULL_JOURNAL, 1);
		if (!f->space_waiting) {
			f->space_waiting = true;
			completion_arm(&f->space_done, &f->op, FOLLOWER_BIT_SPACE);
			replica_space_wait(f->replica, &f->space_done);
		}
		return follower_wait(f);
	}
	if (rc == -ERR_POOL_EMPTY || rc == -ERR_AGAIN || rc == -ERR_BUSY)
		return follower_wait(f);
	if (rc < 0) {
		follower_fail(f, rc, "appending a record");
		return 0;
	}
	f->head = lsn_max(f->head, f->pending->view.end);
	list_remove(&slot->link);
	f->appends_flying++;
	record_unref(&f->pending);
	return 0;
}

void intake_commit(struct repl_follower *f)
{
	struct replica_status st;
	struct lsn to;
	int rc;

	replica_status(f->replica, &st);
	to = lsn_min(f->told, st.durable); /* N3 */
	if (to.v <= st.commit.v)
		return;
	rc = replica_commit(f->replica, to);
	f->commit_again = rc == -ERR_AGAIN;
	if (rc == -ERR_AGAIN)
		follower_arm(f, 5 * MS_NS);
	if (rc < 0 && rc != -ERR_AGAIN) {
		f->wants_full = rc == -ERR_NOT_FOUND; /* W7 */
		follower_fail(f, rc, "committing");
	}
}

/* Backpressure is reported only while destaging advances: a hung disk or a full store is no excuse. */
static uint64_t intake_pressure(const struct repl_follower *f)
{
	uint64_t drop_ns = f->repl->opts.drop_ms * MS_NS, pressure;

	if (!replica_is_destaging(f->replica, drop_ns))
		return 0;
	pressure = replica_delay_us(f->replica) & FRAME_ACK_DELAY_US_MASK;
	if ((f->space_waiting || f->admission_waiting || f->commit_again) &&
	    clock_now(f->env->clock).v >= f->full_told.v + drop_ns / 8)
		pressure |= FRAME_ACK_JOURNAL_FULL;
	return pressure;
}

void repl_follower_ack_durable_only(struct repl_follower *f, bool only)
{
	if (f->acks_durable_only && !only)
		op_wake(&f->op);
	f->acks_durable_only = only;
}

/* An ACK costs the source a wake-up.  It needs the receipt of larger amounts for its send window. */
static bool receipt_is_due(const struct repl_follower *f, struct lsn received)
{
	if (f->acks_durable_only && f->phase == FOLLOWER_READY)
		return received.v - f->acked_received.v >= RECEIPT_BYTES;
	return received.v != f->acked_received.v;
}

/* One ACK for all that moved since the last: it runs once per turn of the loop. */
void intake_ack(struct repl_follower *f)
{
	uint8_t head[FRAME_ACK_BYTES];
	struct replica_status st;
	struct frame_header h;
	struct frame_ack m;
	uint64_t pressure;
	bool full;

	if (f->phase != FOLLOWER_READY && f->phase != FOLLOWER_STAGING)
		return;
	if (f->walk != NULL && !f->compare_sent)
		return; /* wait: room for COMPARE */
	replica_status(f->replica, &st);
	m = (struct frame_ack){.durable = st.durable, .received = st.tail};
	if (f->phase == FOLLOWER_STAGING) {
		m.staging = true;
		m.received = st.durable; /* so that the source is paced by our disk */
		if (SEEDED_BUG(f->mutant, REPL_MUTANT_ACK_WHILE_STAGING) && f->acked_once)
			m.staging = false;
		else
			m.durable.v = 0; /* N2 */
	}
	if (SEEDED_BUG(f->mutant, REPL_MUTANT_ACK_BEFORE_DURABLE) && f->phase == FOLLOWER_READY)
		m.durable = m.received;
	pressure = intake_pressure(f) | f->append_ns / 1000 << FRAME_ACK_JOURNAL_US_SHIFT;
	full = (pressure & FRAME_ACK_JOURNAL_FULL) != 0;
	if (!full && f->acked_once && m.durable.v == f->acked_durable.v &&
	    !receipt_is_due(f, m.received) && m.staging == f->acked_staging)
		return;
	if (!SEEDED_BUG(f->mutant, REPL_MUTANT_WATERMARK_LATE))
		watermark_raise(f->replica);
	pressure |= (uint64_t)sched_timestamp(clock_now(f->env->clock)) << FRAME_TIMESTAMP_SHIFT;
	member_header(&f->member, FRAME_ACK, f->epoch.number, (struct lsn){pressure}, &h);
	if (member_send(&f->member, FRAME_CONN_DATA, &h, head, frame_ack_encode(head, &m)) < 0)
		return; /* wait: room; or the session has ended */
	if (full)
		f->full_told = clock_now(f->env->clock);
	f->acked_once = true;
	f->acked_durable = m.durable;
	f->acked_received = m.received;
	f->acked_staging = m.staging;
	op_wake(f->state == REPL_STREAMING ? f->progress : f->wake);
}
