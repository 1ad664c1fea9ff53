/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The quality of the network path to a peer.
 *
 * Loss is measured on the link connection, which carries a steady trickle of small packets.  A path that
 * delivers much data is full rather than faulty, so its losses do not count.  A lossy path gets longer
 * timeouts, because a new session would only meet the same loss in its handshakes.
 *
 * Mild loss matters too.  Before Linux 6.15, TCP waits at least 200 ms to repeat a lost retransmission, so a
 * few losses in a row stall one connection for longer than peer_drop.  The others are unlikely to stall at
 * the same time, so such a path is treated like a congested one (receipt.c): a peer that is heard on any
 * connection is alive.  A dead peer is silent on all of them, and is dropped as quickly as ever.
 *
 * A device with too small an MTU has its own signature: one session after another ends with a large packet
 * being retransmitted, while the link connection loses nothing.
 */
#include "engine/repl/path.h"

#include "engine/base/log.h"
#include "engine/base/saturate.h"
#include "engine/repl/peer.h"
#include "engine/sched/policy/health.h"

#define SAMPLE_NS (200 * MS_NS)
#define FULL_BYTES_PER_MS 4000U
#define LARGE_PACKET_BYTES 1200U
#define STUCK_SESSIONS_MIN 3U
#define MEMORY_NS (20 * SEC_NS)
#define RECENT_PACKETS 256U
#define RECENT_LOSS_NS (10 * SEC_NS)
#define MILD_ONE_IN 12U	   /* with more loss, writes are better off without the peer */
#define MILD_BURST 4U	   /* losses that say nothing about the rate yet */
#define RETRANSMIT_MS 600U /* two timeouts, of 200 and 400 ms */

/* CUBIC shrinks its window at each loss, and a long path takes many seconds to regrow it. */
static void tolerate_loss(struct repl_peer *p)
{
	if ((conn_tolerate_loss(p->conns[FRAME_CONN_DATA]) &&
	     conn_tolerate_loss(p->conns[FRAME_CONN_BULK])) ||
	    p->repl->told_no_bbr)
		return;
	p->repl->told_no_bbr = true;
	log_info(p->env->log, "repl",
		 "cannot use BBR on the link to %s, so packet loss will slow it; load the kernel "
		 "module tcp_bbr",
		 p->opts.name);
}

void path_session_began(struct repl_peer *p)
{
	struct peer_path *path = &p->path;

	if (p->opts.distant)
		tolerate_loss(p);
	path->loss.seen = path->recent.seen = (struct packet_counts){0};
	path->payload_bytes = path->sent_health = 0;
	path->large_packet_is_stuck = false;
	if (path->peer_health_incarnation != p->incarnation)
		path->peer_health = 0;
	path->peer_health_incarnation = p->incarnation;
}

void path_session_ended(struct repl_peer *p)
{
	if (!p->path.large_packet_is_stuck)
		return;
	p->path.stuck_sessions++;
	p->path.stuck_at = clock_now(p->env->clock);
}

static void count_losses(struct link_losses *l, const struct packet_counts *link,
			 struct mono_ns now)
{
	uint32_t lost = (uint32_t)sub_or_zero(link->retransmitted - l->seen.retransmitted,
					      link->duplicated - l->seen.duplicated);

	if (link->stuck_bytes != 0)
		return; /* it may be an outage */
	if (lost != 0 || link->out_of_order != l->seen.out_of_order)
		l->at = now;
	l->lost += lost;
	l->sent += link->sent - l->seen.sent;
	l->seen = *link;
	while (l->sent >= RECENT_PACKETS) {
		l->sent /= 2;
		l->lost /= 2;
	}
}

bool path_has_mild_loss(const struct repl_peer *p)
{
	const struct link_losses *l = &p->path.recent;

	return l->at.v != 0 && clock_now(p->env->clock).v < l->at.v + RECENT_LOSS_NS &&
	       l->lost <= l->sent / MILD_ONE_IN + MILD_BURST;
}

/* The window would otherwise take the wait for a repeated packet for a queue, and keep shrinking. */
static void allow_for_repairs(struct repl_peer *p, uint32_t retransmitted, struct mono_ns now)
{
	if (retransmitted > p->path.retransmitted)
		p->path.repairs_until.v = now.v + RECENT_LOSS_NS;
	p->path.retransmitted = retransmitted;
	p->schedule.budget.window.lossy = p->opts.distant && now.v < p->path.repairs_until.v;
}

void path_tick(struct repl_peer *p)
{
	struct peer_path *path = &p->path;
	struct mono_ns now = clock_now(p->env->clock);
	uint64_t elapsed_ns = now.v - path->sampled_at.v;
	struct packet_counts link, data, bulk;

	if (elapsed_ns < min_u64(SAMPLE_NS, p->repl->opts.drop_ms * MS_NS / 3) ||
	    !conn_count_packets(p->conns[FRAME_CONN_LINK], &link) ||
	    !conn_count_packets(p->conns[FRAME_CONN_DATA], &data) ||
	    !conn_count_packets(p->conns[FRAME_CONN_BULK], &bulk))
		return;
	if (data.bytes + bulk.bytes - path->payload_bytes >=
	    elapsed_ns / MS_NS * FULL_BYTES_PER_MS) {
		loss_record(&path->loss, 0, 1);
		path->loss.seen = link;
	}
	loss_sample(&path->loss, &link);
	count_losses(&path->recent, &link, now);
	allow_for_repairs(p, data.retransmitted + bulk.retransmitted, now);
	path->sampled_at = now;
	path->payload_bytes = data.bytes + bulk.bytes;
	path->large_packet_is_stuck =
		max_u64(data.stuck_bytes, bulk.stuck_bytes) >= LARGE_PACKET_BYTES &&
		link.retransmitted <= link.duplicated && !path->loss.lossy;
	if (now.v > path->stuck_at.v + MEMORY_NS)
		path->stuck_sessions = 0;
}

/* Loss in one direction may show only at the sender. */
bool path_expects_loss(const struct repl_peer *p)
{
	return p->path.loss.lossy || health_decode(p->path.peer_health).loss_percent != 0;
}

static void send_health(struct repl_peer *p, uint64_t health)
{
	struct frame_header h = {.kind = FRAME_HEALTH, .session = p->session, .epoch = health};

	if (p->state == PEER_UP && health != p->path.sent_health &&
	    conn_send(p->conns[FRAME_CONN_LINK], &h, NULL, 0) == 0)
		p->path.sent_health = health;
}

struct repl_path repl_path_exchange(struct repl *r, uint32_t link, uint64_t own_health)
{
	struct repl_peer *p = repl_find_peer(r, link);
	struct repl_path path;

	if (p == NULL || clock_now(r->env->clock).v > p->last_heard.v + MEMORY_NS)
		return (struct repl_path){0};
	send_health(p, own_health);
	path = (struct repl_path){.loss_percent = loss_percent(&p->path.loss),
				  .drops_large_packets =
					  p->path.stuck_sessions >= STUCK_SESSIONS_MIN,
				  .peer_health = p->path.peer_health};
	if (p->state == PEER_UP && path_has_mild_loss(p)) {
		struct mono_ns heard = conn_last_heard(p->conns[FRAME_CONN_LINK]);

		path.retransmit_ms = RETRANSMIT_MS;
		path.link_stall_ms = (uint32_t)(sub_or_zero(p->last_heard.v, heard.v) / MS_NS);
	}
	return path;
}
