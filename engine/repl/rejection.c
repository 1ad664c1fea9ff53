/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Whether a peer without a session is running but misconfigured.
 *
 * Anyone can connect to our port, so a failed handshake there says nothing about a peer.  Only connections
 * that this site opens to the peer's address count.  The site that normally accepts the link learns the
 * same from its probes.  A rejection expires unless it is repeated.
 */
#include <stdio.h>

#include "engine/base/err.h"
#include "engine/repl/peer.h"

#define REJECTION_NS (10 * SEC_NS)

void rejection_note(struct repl_peer *p, const char *why)
{
	p->rejection.until.v = clock_now(p->env->clock).v + REJECTION_NS;
	snprintf(p->rejection.text, sizeof(p->rejection.text), "%.127s", why);
}

void rejection_note_refusal(struct repl_peer *p, const struct frame_refuse *m)
{
	if (m->rc == -ERR_PERMISSION || m->rc == -ERR_VERSION)
		rejection_note(p, m->text);
}

void rejection_note_failure(struct repl_peer *p, const struct conn *c, bool was_open)
{
	if (!was_open)
		p->rejection.until.v = 0;
	else if (conn_rc(c) == -ERR_PERMISSION || conn_rc(c) == -ERR_PROTOCOL)
		rejection_note(p, conn_text(c));
}
