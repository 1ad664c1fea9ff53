/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Progress reports for a peer's scheduler.
 *
 * A RECEIPT tells the peer how many payload bytes of copies this site has finished with, over all
 * groups.  It also says when the data connection is held up for a good reason: a large record is
 * still arriving, or the next one is waiting for a store that is busy.  Without that, the peer could
 * not tell these cases from a hung disk.
 *
 * Connections that compete for a saturated link lose packets, and TCP can then pause one of them for
 * longer than peer_drop.  While the peer reports a backlog on the link connection, silence on the data
 * connection is therefore blamed on the network, until the session times out.  A dead or frozen peer
 * reports nothing, and one with a hung disk still exchanges keepalives.
 */
#include "engine/repl/peer.h"
#include "engine/store/store.h"

#define REPLY_BACKLOG_NS (5 * SEC_NS) /* full sockets take seconds to drain on a slow link */

static void send_receipt(struct repl_peer *p, uint64_t flags)
{
	struct peer_receipts *r = &p->receipts;
	struct frame_header h = {.kind = FRAME_RECEIPT, .session = p->session, .epoch = flags};

	assert(r->taken_bytes >= r->importing_bytes);
	h.epoch |= (uint64_t)sched_timestamp(clock_now(p->env->clock)) << FRAME_TIMESTAMP_SHIFT;
	h.lsn.v = r->taken_bytes - r->importing_bytes;
	if (sched_has_interactive_volume(p->schedule.budget.contention, clock_now(p->env->clock)))
		h.epoch |= FRAME_RECEIPT_INTERACTIVE;
	if (conn_send(p->conns[FRAME_CONN_LINK], &h, NULL, 0) == 0)
		r->reported_bytes = h.lsn.v;
}

void receipt_send(struct repl_peer *p)
{
	if (p->receipts.taken_bytes - p->receipts.importing_bytes > p->receipts.reported_bytes)
		send_receipt(p, 0);
}

static bool store_is_busy(const struct repl_peer *p)
{
	struct store *store = p->repl->opts.local;

	return store != NULL && store_room(store) == STORE_ROOM_OK &&
	       store_is_working(store, p->repl->opts.drop_ms * MS_NS / 8);
}

/* Replies to readers can fill the same link as records, and a lossy path stalls like a full one. */
bool receipt_has_backlog(const struct repl_peer *p)
{
	const struct sched_reports *site = p->schedule.budget.share.reports;

	if (dormant_is_quiet(p)) /* its timeout covers such stalls */
		return sched_has_backlog(&p->schedule.budget);
	if (sched_has_backlog(&p->schedule.budget) ||
	    (!p->dormancy.unused && path_has_mild_loss(p)))
		return true;
	return !p->dormancy.unused && site != NULL && site->replies_delayed_at.v != 0 &&
	       clock_now(p->env->clock).v < site->replies_delayed_at.v + REPLY_BACKLOG_NS;
}

bool receipt_expects_stalls(const struct repl_peer *p)
{
	return p->receipts.backlog_at.v != 0 &&
	       clock_now(p->env->clock).v <
		       p->receipts.backlog_at.v + p->repl->opts.drop_ms * MS_NS;
}

/* A keepalive is overdue. */
static bool network_is_stalled(const struct repl_peer *p)
{
	const struct conn *data = p->conns[FRAME_CONN_DATA];

	return !conn_is_deferred(data) && conn_silent_ns(data) > p->repl->opts.drop_ms * MS_NS / 2;
}

void receipt_tick(struct repl_peer *p)
{
	const struct conn *data = p->conns[FRAME_CONN_DATA];
	struct peer_receipts *r = &p->receipts;
	uint32_t arrived = conn_partial_payload_bytes(data, SCHED_UNLOADED_BYTES);
	bool same_frame = conn_heard_frames(data) == r->tick_frames;
	uint64_t flags = receipt_has_backlog(p) ? FRAME_RECEIPT_BACKLOG : 0;

	flags |= peer_schedule_flags(p);
	if (same_frame &&
	    (arrived > r->tick_payload_bytes || (conn_is_deferred(data) && store_is_busy(p))))
		flags |= FRAME_RECEIPT_WORKING;
	/* On a congested link, small records trickle too, and the peer's next report may be lost. */
	if (receipt_expects_stalls(p) &&
	    (network_is_stalled(p) || (same_frame && conn_partial_payload_bytes(data, 0) > 0)))
		flags |= FRAME_RECEIPT_WORKING;
	if (!conn_is_deferred(data) && conn_partial_payload_bytes(data, 0) > 0)
		p->schedule.record_arriving_at = conn_last_heard(data);
	if (flags != 0)
		send_receipt(p, flags);
	r->tick_frames = conn_heard_frames(data);
	r->tick_payload_bytes = arrived;
}

void receipt_received(struct repl_peer *p, const struct frame_header *h)
{
	struct mono_ns now = clock_now(p->env->clock);

	peer_schedule_told(p, h->epoch);
	if ((h->epoch & FRAME_RECEIPT_WORKING) != 0)
		p->schedule.working_at = now;
	if ((h->epoch & FRAME_RECEIPT_BACKLOG) != 0) {
		p->receipts.backlog_at = now;
		if (network_is_stalled(p)) {
			p->schedule.working_at = now; /* its acknowledgements are held up too */
			send_receipt(p, FRAME_RECEIPT_WORKING);
		}
	}
	p->receipts.confirmed_bytes = h->lsn.v;
	(void)sched_stream_acknowledge(&p->schedule.copies, h->lsn.v, now);
}
