/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sessions with the shards of a peer.
 *
 * Every local shard has a session with every shard of each peer, and HELLO names both ends.  Only shard 0
 * is known from the configuration.  The number of shards arrives in a link message, or in the refusal
 * that any shard sends on behalf of one whose store is unavailable.
 */
#include "engine/base/err.h"
#include "engine/repl/conn.h"
#include "engine/repl/peer.h"

void repl_set_shards(struct repl *r, uint32_t site, uint32_t count)
{
	const struct repl_peer *first = repl_find_peer(r, site);

	if (first == NULL || first->retired || count == 0 || count > SHARDS_MAX)
		return;
	for (uint32_t shard = 1; shard < count; shard++)
		(void)peer_slot(r, &first->opts, shard);
	for (uint32_t i = 0; i < r->peer_count; i++)
		if (r->peers[i].opts.site == site)
			r->peers[i].absent = r->peers[i].shard >= count;
}

/* Only a HELLO tells a peer that this site is sharded, so the sessions begin again. */
void repl_set_sharded(struct repl *r, const uint32_t *shard_count)
{
	if (r->opts.shard_count != NULL)
		return;
	r->opts.shard_count = shard_count;
	for (uint32_t i = 0; i < r->peer_count; i++)
		peer_down(&r->peers[i], "this site now has several stores");
}

uint64_t repl_shard_incarnation(const struct repl *r, uint32_t link)
{
	const struct repl_peer *p = repl_find_peer(r, link);

	return p != NULL && p->sharded ? p->incarnation : 0;
}

void repl_adopt(struct repl *r, struct net_conn **net, const struct frame_hello *hello)
{
	struct conn *c = conn_accepted(r->env, &r->op, net);

	if (c != NULL)
		repl_greet(r, c, hello);
	else
		net_close(net);
	op_wake(&r->op);
}

uint32_t shards_count(const struct repl *r)
{
	return r->opts.shard_count != NULL ? *r->opts.shard_count : 0;
}

void shards_take_hello(struct repl_peer *first, struct conn **c, const struct frame_hello *hello)
{
	struct repl *r = first->repl;
	uint32_t count = shards_count(r) != 0 ? shards_count(r) : 1;

	if (hello->shard >= SHARDS_MAX)
		repl_refuse(r, c, 0, -ERR_PROTOCOL, "the connecting site has too many stores");
	else if (hello->to_shard != r->opts.shard)
		repl_refuse(r, c, count, -ERR_RANGE, "one of its stores is unavailable");
	else
		peer_take_hello(peer_slot(r, &first->opts, hello->shard), c, hello);
}

void shards_refused(struct repl_peer *p, struct frame_refuse *m)
{
	/* A duplicate learns the number too, so that every shard meets it and reports it. */
	if (m->rc != -ERR_RANGE && m->rc != -ERR_BUSY && m->rc != -ERR_EXISTS)
		return;
	repl_set_shards(p->repl, p->opts.site, (uint32_t)m->session_seen);
	m->session_seen = 0;
}

/* The site is reachable again, so its other shards need not wait for their next attempt. */
void shards_connected(struct repl_peer *p)
{
	struct repl *r = p->repl;

	if (!p->sharded)
		repl_set_shards(r, p->opts.site, 1);
	for (uint32_t i = 0; i < r->peer_count; i++)
		if (r->peers[i].opts.site == p->opts.site && r->peers[i].state == PEER_IDLE)
			peer_start(&r->peers[i]);
}
