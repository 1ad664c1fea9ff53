/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Quorum links to a distant site that accepts no connections.
 *
 * The member with the greater id opens a session, and the leader calls a new site to admit it.  A distant
 * site that has waited for either in vain opens the connection itself and sends OFFER.  The receiver uses
 * it in place of one of its own, so the handshake and its checks are the same in both directions.  An
 * offer that is not used ends like any handshake that takes too long.
 */
#include <string.h>

#include "engine/base/saturate.h"
#include "engine/port/env.h"
#include "engine/quorum/member/qlink_state.h"

#define FIRST_OFFER_NS (2 * SEC_NS) /* longer than the pause between the other side's attempts */
#define PAUSE_NS SEC_NS

static uint64_t make_offer(struct qlinks *l, struct qlink_offer *o, const char *address,
			   bool wanted)
{
	uint64_t now = clock_now(l->env->clock).v;
	struct qconn *c;

	if (!wanted || address[0] == '\0' || o->pending) {
		o->due.v = 0;
		return UINT64_MAX;
	}
	if (o->due.v == 0)
		o->due.v = now + FIRST_OFFER_NS;
	if (now < o->due.v)
		return o->due.v;
	c = qconn_dial(l, address);
	if (c != NULL)
		c->offer = o;
	o->pending = c != NULL;
	o->due.v = now + PAUSE_NS;
	return o->due.v;
}

struct mono_ns qlinks_make_offers(struct qlinks *l)
{
	bool unadmitted = l->opts.join && l->identity.empty, alone = true;
	uint64_t next = UINT64_MAX;

	if (!l->opts.distant || !l->identified)
		return (struct mono_ns){next};
	for (uint32_t i = 1; i <= QUORUM_PEERS_MAX; i++) {
		bool awaited = i > l->opts.self && !l->identity.peer[i].idle && !l->peer[i].open;

		alone &= !l->peer[i].open;
		next = min_u64(next, make_offer(l, &l->member_offers[i], l->address[i],
						awaited && !unadmitted));
	}
	for (uint32_t i = 0; i < QUORUM_MEMBERS_MAX; i++)
		next = min_u64(next, make_offer(l, &l->contact_offers[i], l->contacts[i], alone));
	return (struct mono_ns){next};
}

void qconn_offer_ended(struct qconn *c)
{
	if (c->offer == NULL)
		return;
	*c->offer = (struct qlink_offer){.due = {clock_now(c->links->env->clock).v + PAUSE_NS}};
	op_wake(&c->links->dial_op);
}

bool qconn_take_offer(struct qconn *c, const uint8_t *payload, uint32_t bytes)
{
	if (c->offer != NULL || bytes < 2 || bytes > sizeof(c->offered_by) ||
	    memchr(payload, 0, bytes) != payload + bytes - 1 ||
	    net_peer_named(c->conn, (const char *)payload) == NET_NAMED_OTHER)
		return false;
	memcpy(c->offered_by, payload, bytes);
	return true;
}

struct qconn *qlinks_use_offer(struct qlinks *l, const char *name)
{
	LIST_FOR_EACH(n, &l->conns) {
		struct qconn *c = container_of(n, struct qconn, link);

		if (c->state != CONN_HELLO || c->end_after_send || name[0] == '\0' ||
		    strcmp(c->offered_by, name) != 0)
			continue;
		c->offered_by[0] = '\0';
		c->born = clock_now(l->env->clock);
		return c;
	}
	return NULL;
}
