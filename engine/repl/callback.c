/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Who opens the session with a distant site.
 *
 * The site with the lower number calls.  If a firewall stops its calls, it still receives the probes of
 * the other site (probe.c), and answers them with a request to call back.  From then on both call, until
 * a call of the lower site arrives again.  When two calls cross, that of the lower site wins.  An earlier
 * version neither makes nor follows such a request.
 */
#include "engine/base/err.h"
#include "engine/repl/peer.h"

static bool is_lower(const struct repl_peer *p)
{
	return p->repl->opts.site < p->opts.site;
}

static struct repl_peer *first_shard(const struct repl_peer *p)
{
	return repl_find_peer(p->repl, p->opts.site);
}

bool callback_is_caller(const struct repl_peer *p)
{
	return !p->retired && (is_lower(p) || first_shard(p)->asked_to_call);
}

bool callback_may_call_us(const struct repl_peer *p)
{
	return !is_lower(p) || p->opts.distant;
}

/* A proxy can accept connections that lead nowhere; then our handshakes time out. */
static bool own_call_gets_through(const struct repl_peer *p)
{
	if (!p->connector || p->state == PEER_IDLE)
		return false;
	return p->shaken[FRAME_CONN_LINK] || (p->hello_sent[FRAME_CONN_LINK] && !p->is_slow);
}

bool callback_is_wanted(const struct repl_peer *p)
{
	return is_lower(p) && p->opts.distant && p->call_failed && !own_call_gets_through(p);
}

void callback_take_refusal(struct repl_peer *p, int rc)
{
	if (rc == -ERR_UNREACHABLE || rc == -ERR_PERMISSION)
		first_shard(p)->asked_to_call = rc == -ERR_UNREACHABLE;
}

bool callback_yields(struct repl_peer *p)
{
	first_shard(p)->asked_to_call = false;
	return !is_lower(p) || !own_call_gets_through(p);
}
