/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Asking a peer whether this process is a duplicate.
 *
 * The site that opens a link learns the answer from the reply to its HELLO.  A copy of the
 * accepting site would never hear it, because the peer connects only to the original's address.
 * On request, that site therefore sends a HELLO with REPL_FEATURE_PROBE while it has no session.
 * The peer always refuses a probe, and the refusal's code is the answer.
 *
 * A link that stays down is also probed unasked, to find a misconfiguration (rejection.c) or a firewall
 * (callback.c).
 */
#include "engine/base/err.h"
#include "engine/repl/peer.h"

#define PROBE_PAUSE_NS (500 * MS_NS)
#define UNASKED_PAUSE_NS (3 * SEC_NS)
#define PROBE_TIMEOUT_NS (5 * SEC_NS)
#define REJECTED_PAUSE_NS (60 * SEC_NS) /* the peer logs each probe */
#define CONTESTED_NS (2 * SEC_NS)	/* longer than the pause between two attempts */

void repl_probe_peers(struct repl *r)
{
	for (uint32_t i = 0; i < r->peer_count; i++)
		r->peers[i].probe.wanted = true;
}

void probe_take_verdict(struct repl_peer *p, int rc)
{
	p->calls_us_duplicate = rc == -ERR_EXISTS;
	p->contested_until.v = rc == -ERR_BUSY ? clock_now(p->env->clock).v + CONTESTED_NS : 0;
}

void probe_end(struct repl_peer *p)
{
	if (p->probe.conn == NULL)
		return;
	repl_bury(p->repl, &p->probe.conn, 0);
	p->probe.due.v =
		clock_now(p->env->clock).v + (p->probe.wanted ? PROBE_PAUSE_NS : UNASKED_PAUSE_NS);
	op_wake(&p->repl->op);
}

static bool probe_send(struct repl_peer *p)
{
	struct frame_header header = {.kind = FRAME_HELLO, .session = 1};
	uint8_t head[FRAME_HELLO_BYTES];
	struct frame_hello hello;

	repl_hello(p, FRAME_CONN_LINK, header.session, &hello);
	hello.features |= REPL_FEATURE_PROBE;
	return conn_send(p->probe.conn, &header, head, frame_hello_encode(head, &hello)) == 0;
}

static void probe_answered(struct repl_peer *p, const struct conn_frame *f)
{
	struct frame_refuse m = {0};

	if (f->h.kind == FRAME_REFUSE && frame_refuse_decode(f->head, f->h.head_bytes, &m) == 0) {
		rejection_note_refusal(p, &m);
		callback_take_refusal(p, m.rc);
		if (p->probe.wanted)
			probe_take_verdict(p, m.rc);
	}
	probe_end(p);
	if (p->probe.wanted || p->opts.distant)
		shards_refused(p, &m);
	if (!p->probe.wanted)
		return;
	if (m.rc == -ERR_PERMISSION) {
		p->probe.due.v += REJECTED_PAUSE_NS;
		p->rejection.until.v += REJECTED_PAUSE_NS;
	}
	repl_wake(p->repl);
}

void probe_step(struct repl_peer *p)
{
	struct peer_probe *probe = &p->probe;
	const struct conn_frame *f;
	uint64_t now;

	if ((!probe->wanted && p->shard != 0 && !p->opts.distant) || p->connector || p->retired ||
	    p->absent || p->state != PEER_IDLE) {
		probe_end(p);
		return;
	}
	now = clock_now(p->env->clock).v;
	if (p->lost_at.v == 0)
		p->lost_at.v = now;
	if (probe->conn == NULL && now >= probe->due.v &&
	    (probe->wanted || now >= p->lost_at.v + UNASKED_PAUSE_NS)) {
		probe->conn = conn_connect(p->env, &p->op, p->opts.address);
		probe->due.v = now + PROBE_TIMEOUT_NS;
		probe->sent = false;
	}
	if (probe->conn == NULL)
		return;
	if (!probe->sent && conn_state(probe->conn) == CONN_OPEN)
		probe->sent = probe_send(p);
	f = probe->sent ? conn_frame(probe->conn) : NULL;
	if (f != NULL) {
		probe_answered(p, f);
	} else if (now >= probe->due.v || conn_state(probe->conn) == CONN_BROKEN ||
		   conn_state(probe->conn) == CONN_CLOSED) {
		rejection_note_failure(p, probe->conn, probe->sent);
		probe_end(p);
	}
}
