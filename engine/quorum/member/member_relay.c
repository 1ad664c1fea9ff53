/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reaching a member through another one (R24).
 *
 * Each member tells its neighbors in a REPORT with whom it has a session, and how its disk is doing.
 * A message for a member without a session is wrapped in a RELAY frame and sent to a neighbor that has
 * one.  One hop is enough: the leader reaches a majority, so every site that reaches a majority has a
 * neighbor in common with it.
 *
 * The two ends have had no handshake, so each frame carries what that would have checked: both disks,
 * and the sender's position.  It also names the session that the relay must use, so that a message
 * never reaches a later process than the one for which it was made (M4).
 */
#include <stdlib.h>
#include <string.h>

#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/quorum/member/member_state.h"

#define PATH_RELAYED (UINT64_C(1) << 63)
#define HEARD_TICKS 2U

/* --- reports --- */

const struct quorum_report *member_report_of(const struct member *m, uint32_t seat)
{
	static const struct quorum_report none;
	const struct qlink_peer *p = qlinks_peer(m->links, seat);
	const struct relay_peer *r = &m->relay.peers[seat];

	if (seat == m->self)
		return &m->relay.own;
	return p->open && p->generation == r->report_session ? &r->report : &none;
}

void member_report_take(struct member *m, const struct qlink_frame *f)
{
	struct relay_peer *r = &m->relay.peers[f->from];

	if (quorum_report_decode(f->payload, f->bytes, &r->report) == 0)
		r->report_session = f->generation;
}

void member_report_run(struct member *m)
{
	struct member_relay *relay = &m->relay;
	uint8_t payload[QUORUM_REPORT_BYTES_MAX];
	struct quorum_report now = {(uint8_t)m->probe.fault, (uint8_t)m->probe.restart_fault};

	for (uint32_t i = 1; i <= m->count; i++)
		if (qlinks_peer(m->links, i)->open)
			now.sessions[i] = (uint32_t)qlinks_peer(m->links, i)->generation;
	if (now.disk_fault != relay->own.disk_fault ||
	    now.restart_fault != relay->own.restart_fault ||
	    memcmp(now.sessions, relay->own.sessions, sizeof(now.sessions)) != 0) {
		relay->own = now;
		relay->version++;
	}
	for (uint32_t i = 1; i <= m->count; i++)
		if (now.sessions[i] != 0 && relay->peers[i].sent_version != relay->version &&
		    qlinks_send(m->links, i, qlinks_peer(m->links, i)->generation, QUORUM_REPORT,
				payload, quorum_report_encode(&now, payload)))
			relay->peers[i].sent_version = relay->version;
}

/* --- sending --- */

/* A member with a stalled disk may have stopped reading its frames. */
static uint32_t choose_relay(const struct member *m, uint32_t to)
{
	uint32_t best = 0;

	if (m->name[to][0] == '\0' || SEEDED_BUG(m->mutant, MEMBER_MUTANT_NO_RELAY))
		return 0;
	for (uint32_t via = 1; via <= m->count; via++) {
		const struct quorum_report *report = member_report_of(m, via);

		if (via == m->self || report->sessions[to] == 0)
			continue;
		if (report->disk_fault == DISK_FAULT_NONE)
			return via;
		best = via;
	}
	return best;
}

uint64_t member_path(const struct member *m, uint32_t to)
{
	const struct qlink_peer *p = qlinks_peer(m->links, to);
	uint32_t via = p->open || to == m->self ? 0 : choose_relay(m, to);

	if (via == 0)
		return p->open ? p->generation : 0;
	return PATH_RELAYED | qlinks_peer(m->links, via)->generation << 32 |
	       member_report_of(m, via)->sessions[to];
}

static void send_through(struct member *m, uint32_t via, const struct quorum_relay *envelope,
			 const void *payload, uint32_t bytes)
{
	uint32_t total = QUORUM_RELAY_BYTES + bytes;
	uint8_t *frame = total <= QUORUM_PAYLOAD_BYTES_MAX ? malloc(total) : NULL;

	if (frame == NULL)
		return;
	quorum_relay_encode(envelope, frame);
	memcpy(frame + QUORUM_RELAY_BYTES, payload, bytes);
	(void)qlinks_send(m->links, via, qlinks_peer(m->links, via)->generation, QUORUM_RELAY,
			  frame, total);
	free(frame);
}

void member_transmit(struct member *m, uint32_t to, uint16_t type, const void *payload,
		     uint32_t bytes)
{
	uint64_t path = member_path(m, to);

	if ((path & PATH_RELAYED) == 0) {
		(void)qlinks_send(m->links, to, path, type, payload, bytes);
		return;
	}
	send_through(m, choose_relay(m, to),
		     &(struct quorum_relay){.from = m->self,
					    .to = to,
					    .session = (uint32_t)path,
					    .type = type,
					    .from_disk = m->meta.disk,
					    .to_disk = m->identity.peer[to].disk,
					    .lsn = qlog_lsn(m->qlog),
					    .seq = qlog_seq(m->qlog)},
		     payload, bytes);
}

/* --- receiving --- */

static void forward(struct member *m, const struct qlink_frame *f, const struct quorum_relay *e)
{
	uint64_t session = qlinks_peer(m->links, e->to)->generation;

	if (e->from == f->from && qlinks_peer(m->links, e->to)->open &&
	    (uint32_t)session == e->session)
		(void)qlinks_send(m->links, e->to, session, QUORUM_RELAY, f->payload, f->bytes);
}

/* N2 of qlink.c.  While we have a session of our own with that seat, no other process speaks for it. */
static bool is_admitted(const struct member *m, const struct quorum_relay *e)
{
	const struct qlink_peer *p = qlinks_peer(m->links, e->from);

	return e->from != m->self && !p->open && m->identity.peer[e->from].known &&
	       uuid_equal(&e->from_disk, &m->identity.peer[e->from].disk) &&
	       uuid_equal(&e->to_disk, &m->meta.disk) &&
	       ((e->lsn >= p->position.lsn && e->seq >= p->position.seq) ||
		SEEDED_BUG(m->mutant, MEMBER_MUTANT_RELAY_STALE));
}

bool member_relay_take(struct member *m, struct qlink_frame *f)
{
	struct quorum_relay e;
	struct relay_peer *origin;

	if (quorum_relay_decode(f->payload, f->bytes, &e) < 0)
		return false;
	if (e.to != m->self)
		forward(m, f, &e);
	if (e.to != m->self || !is_admitted(m, &e))
		return false;
	origin = &m->relay.peers[e.from];
	if (!uuid_equal(&origin->disk, &e.from_disk))
		origin->earlier = (struct quorum_position){0}; /* W2 */
	origin->disk = e.from_disk;
	origin->latest = (struct quorum_position){e.lsn, e.seq};
	origin->heard_ticks = HEARD_TICKS;
	f->from = e.from;
	f->type = e.type;
	f->bytes -= QUORUM_RELAY_BYTES;
	memmove(f->payload, f->payload + QUORUM_RELAY_BYTES, f->bytes);
	return true;
}

bool member_is_connected(const struct member *m, uint32_t seat)
{
	return seat == m->self || qlinks_peer(m->links, seat)->open ||
	       (m->relay.peers[seat].heard_ticks != 0 && member_path(m, seat) != 0);
}

/* A position counts from the second tick, so that it cannot overtake the HELLO of a mended link. */
void member_relay_tick(struct member *m)
{
	bool advanced = false;

	for (uint32_t i = 1; i <= m->count; i++) {
		struct relay_peer *r = &m->relay.peers[i];
		const struct quorum_position *known = &qlinks_peer(m->links, i)->position;

		r->heard_ticks -= r->heard_ticks != 0;
		if (!uuid_equal(&r->disk, &m->identity.peer[i].disk))
			r->earlier = r->latest = (struct quorum_position){0};
		if (r->earlier.lsn > known->lsn || r->earlier.seq > known->seq) {
			m->meta.peers[i - 1].lsn = max_u64(known->lsn, r->earlier.lsn);
			m->meta.peers[i - 1].seq = max_u64(known->seq, r->earlier.seq);
			advanced = true;
		}
		r->earlier = r->latest;
	}
	if (advanced)
		member_identify(m);
}
