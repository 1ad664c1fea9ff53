/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Dormant links.
 *
 * Every store has a session with every store of the other sites, but in a large cluster most sessions carry
 * no group.  A side that has not used its session for a few seconds says so in its keepalives.  Once both
 * have, the link is dormant: they exchange one keepalive every few seconds, and notice silence accordingly
 * late.  Messages still pass at once.  Whichever side needs the link again withdraws its word, and expects
 * prompt keepalives from that moment.
 *
 * Sites often fail together, so the loss of a link in use wakes all others for a while.  On a link in use,
 * the link connection shows whether the peer is alive, and the other two get fewer keepalives.  None of this
 * applies to a cluster of at most four sites.
 *
 * A link to a distant site is often metered, and its timeout is long.  If both ends say so, it is quiet:
 * keepalives are seconds apart even while it is in use, and it can become dormant in a cluster of any size.
 */
#include <stdlib.h>

#include "engine/base/saturate.h"
#include "engine/repl/peer.h"

#define UNUSED_NS (3 * SEC_NS)
#define KEEPALIVE_NS (5 * SEC_NS)
#define SPARSE_FACTOR 5u
#define DORMANT_SPARSE_FACTOR 12u /* only a firewall would miss these keepalives */

#define FLAG_UNUSED 1u
#define FLAG_SPARSE 2u
#define FLAG_QUIET 4u

#define QUIET_KEEPALIVE_NS (REPL_QUIET_NS * 5 / 4) /* so that pings make them unnecessary */

static uint64_t now_ns(const struct repl_peer *p)
{
	return clock_now(p->env->clock).v;
}

bool dormant_is(const struct repl_peer *p)
{
	return p->state == PEER_UP && p->dormancy.unused && p->dormancy.peer_unused;
}

bool dormant_is_quiet(const struct repl_peer *p)
{
	return p->state == PEER_UP && p->dormancy.quiet && p->dormancy.peer_quiet;
}

static bool may_be_quiet(const struct repl_peer *p)
{
	return p->opts.timeout_ms * MS_NS >= 2 * KEEPALIVE_NS &&
	       p->repl->opts.drop_ms * MS_NS <= KEEPALIVE_NS;
}

uint64_t dormant_interval_ns(const struct repl_peer *p)
{
	return max_u64(KEEPALIVE_NS, p->repl->opts.drop_ms * MS_NS);
}

uint64_t dormant_quiet_ns(const struct repl_peer *p, enum frame_conn conn)
{
	uint64_t ns =
		dormant_is(p) ? dormant_interval_ns(p) / 2 : p->repl->opts.drop_ms * MS_NS / 4;

	if (dormant_is_quiet(p) && !dormant_is(p))
		return conn == FRAME_CONN_LINK ? QUIET_KEEPALIVE_NS : KEEPALIVE_NS;
	if (conn == FRAME_CONN_LINK || !p->dormancy.peer_sparse || receipt_has_backlog(p))
		return ns;
	return ns * (dormant_is(p) ? DORMANT_SPARSE_FACTOR : SPARSE_FACTOR);
}

uint64_t dormant_flags(const struct repl_peer *p)
{
	return (p->dormancy.unused ? FLAG_UNUSED : 0) | (p->dormancy.sparse ? FLAG_SPARSE : 0) |
	       (p->dormancy.quiet ? FLAG_QUIET : 0);
}

/* A dormant link's timer is seconds away. */
static void tick_now(struct repl_peer *p)
{
	if (timer_armed(&p->timer))
		clock_timer_disarm(p->env->clock, &p->timer);
}

/* A session begins unused, so that a site that is busy with other handshakes does not lose it again. */
void dormant_begin(struct repl_peer *p)
{
	p->dormancy = (struct peer_dormancy){0};
	tick_now(p);
}

void dormant_end(struct repl_peer *p)
{
	free(p->sent_repeats);
	free(p->received_repeats);
	p->sent_repeats = p->received_repeats = NULL;
}

void dormant_wake(struct repl_peer *p)
{
	p->dormancy.used.v = now_ns(p);
	if (!p->dormancy.unused)
		return;
	p->dormancy.unused = false;
	p->dormancy.woken = p->dormancy.used;
	p->dormancy.announce = true;
	tick_now(p);
}

void dormant_wake_all(struct repl *r)
{
	for (uint32_t i = 0; i < r->peer_count; i++)
		if (r->peers[i].state == PEER_UP)
			dormant_wake(&r->peers[i]);
}

void dormant_note_message(struct repl_peer *p, const struct link_msg *m)
{
	bool periodic = m->kind == LINK_ROUTES || m->kind == LINK_CLUSTER ||
			m->kind == LINK_SETTINGS || m->kind == LINK_ENDPOINTS ||
			m->kind == LINK_VIEW_ASK ||
			(m->kind == LINK_ROOM && uuid_is_nil(&m->room.group));

	if (!periodic)
		dormant_wake(p);
}

void dormant_tick(struct repl_peer *p)
{
	struct peer_dormancy *d = &p->dormancy;

	if (!list_empty(&p->followers) || !list_empty(&p->sources) || p->attach_count != 0 ||
	    p->question_count != 0)
		dormant_wake(p);
	if (d->quiet != may_be_quiet(p)) {
		d->quiet = !d->quiet;
		d->woken.v = now_ns(p);
		d->announce = true;
	}
	if (p->repl->site_count <= SMALL_CLUSTER_SITES && !d->quiet)
		return;
	d->announce |= !d->sparse;
	d->sparse = true;
	if (d->unused ||
	    (d->used.v != 0 &&
	     now_ns(p) < d->used.v + max_u64(UNUSED_NS, 3 * p->repl->opts.drop_ms * MS_NS)))
		return;
	d->unused = d->announce = true;
}

void dormant_told(struct repl_peer *p, uint64_t flags)
{
	bool was_dormant = dormant_is(p);

	p->dormancy.peer_unused = (flags & FLAG_UNUSED) != 0;
	p->dormancy.peer_sparse = (flags & FLAG_SPARSE) != 0;
	p->dormancy.peer_quiet = (flags & FLAG_QUIET) != 0;
	if (was_dormant && !dormant_is(p))
		tick_now(p);
}

bool dormant_is_overdue(const struct repl_peer *p, enum frame_conn conn, uint64_t timeout_ns)
{
	uint64_t silent_ns = conn_silent_ns(p->conns[conn]);

	if (dormant_is_quiet(p) && conn == FRAME_CONN_LINK)
		return silent_ns > timeout_ns + (p->dormancy.unused ? KEEPALIVE_NS : 0);
	if (p->dormancy.unused)
		return conn == FRAME_CONN_LINK &&
		       silent_ns > timeout_ns + 2 * dormant_interval_ns(p);
	/* Our own queue also loses the TCP acknowledgements that the peer needs in order to send. */
	if (conn == FRAME_CONN_LINK
		    ? path_has_mild_loss(p) && now_ns(p) - p->last_heard.v <= timeout_ns
		    : p->dormancy.sparse || receipt_expects_stalls(p) || receipt_has_backlog(p))
		timeout_ns += (SPARSE_FACTOR - 1) * p->repl->opts.drop_ms * MS_NS;
	return min_u64(silent_ns, now_ns(p) - p->dormancy.woken.v) > timeout_ns;
}

bool repl_link_is_dormant(const struct repl *r, uint32_t link)
{
	const struct repl_peer *p = repl_find_peer(r, link);

	return p != NULL && dormant_is(p);
}

bool repl_link_is_quiet(const struct repl *r, uint32_t link)
{
	const struct repl_peer *p = repl_find_peer(r, link);

	return p != NULL && dormant_is_quiet(p);
}

void repl_link_wake(struct repl *r, uint32_t link)
{
	struct repl_peer *p = repl_find_peer(r, link);

	if (p != NULL && p->state == PEER_UP)
		dormant_wake(p);
}
