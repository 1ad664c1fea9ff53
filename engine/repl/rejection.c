/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Whether a peer without a session is running but misconfigured.
 *
 * Anyone can connect to our port, so a failed handshake there says nothing about a peer.  Only connections
 * that this site opens to the peer's address count.  The site that normally accepts the link learns the
 * same from its probes.  A rejection expires unless it is repeated.
 *
 * One exception is a HELLO that is too old, from a caller whose name and certificate have been checked.
 * The answer to a probe would not show that, because it has no feature bits.
 */
#include <stdio.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/repl/peer.h"

#define REJECTION_NS (10 * SEC_NS)

bool rejection_is_too_old(const struct repl_peer *p)
{
	return p->state != PEER_UP && clock_now(p->env->clock).v < p->rejection.too_old_until.v;
}

void rejection_note(struct repl_peer *p, const char *why)
{
	p->rejection.too_old_until.v = 0;
	p->rejection.until.v = clock_now(p->env->clock).v + REJECTION_NS;
	snprintf(p->rejection.text, sizeof(p->rejection.text), "%.127s", why);
}

void rejection_note_too_old(struct repl_peer *p)
{
	char text[sizeof(p->rejection.text)];

	snprintf(text, sizeof(text),
		 "site %s runs a release before %s, which site %s cannot talk to", p->opts.name,
		 LEVEL_OLDEST_RELEASE, p->repl->opts.name);
	if (p->state != PEER_UP && !rejection_is_too_old(p))
		log_warn(p->env->log, "repl", "connection refused: %s", text);
	rejection_note(p, text);
	p->rejection.too_old_until = p->rejection.until;
}

void rejection_note_refusal(struct repl_peer *p, const struct frame_refuse *m)
{
	if (m->rc == -ERR_VERSION && m->version_max < LEVEL_OLDEST)
		rejection_note_too_old(p);
	else if (m->rc == -ERR_PERMISSION || m->rc == -ERR_VERSION)
		rejection_note(p, m->text);
}

void rejection_note_failure(struct repl_peer *p, const struct conn *c, bool was_open)
{
	if (!was_open)
		p->rejection.until.v = 0;
	else if (conn_rc(c) == -ERR_PERMISSION || conn_rc(c) == -ERR_PROTOCOL)
		rejection_note(p, conn_text(c));
}
