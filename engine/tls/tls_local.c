/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The local path: a TLS connection that continues without encryption on a Unix socket.
 *
 *	OPEN -> SWITCHING [an offer is made or accepted] -> LOCAL [the rendezvous has succeeded]
 *
 * Only the stream below is replaced.  The connection keeps the peer's certificate and its TCP address, so
 * allow lists, deny lists, revocation and the record of certificates in use treat it as before.
 *
 * While it switches, nothing is read from TLS and the owner's requests wait, except for the server's send
 * of the offer.  A failure breaks the connection, and the client falls back by connecting again.
 */
#include <stdio.h>

#include "engine/tls/rendezvous.h"
#include "engine/tls/tls_conn.h"

static bool can_switch(const struct tls_conn *c)
{
	return c->state == TLS_OPEN && c->recv == NULL && c->send == NULL && !c->receiving;
}

static void begin(struct tls_conn *c)
{
	net_peer_name(c->below, c->tcp_peer, sizeof(c->tcp_peer));
	c->state = TLS_SWITCHING;
	tls_conn_set_deadline(c, TLS_SWITCH_NS);
}

int tls_offer_local(struct net_sealer *s, struct net_conn *conn, uint8_t ret[NET_OFFER_BYTES])
{
	struct tls_conn *c = container_of(conn, struct tls_conn, conn);
	int rc = can_switch(c) ? rendezvous_offer(c->tls->env, &c->op, ret, &c->rendezvous)
			       : -ERR_BUSY;

	if (rc == 0)
		begin(c);
	return rc;
}

int tls_accept_local(struct net_conn *conn, const uint8_t offer[NET_OFFER_BYTES])
{
	struct tls_conn *c = container_of(conn, struct tls_conn, conn);
	int rc = can_switch(c) ? rendezvous_accept(c->tls->env, &c->op, offer, &c->rendezvous)
			       : -ERR_BUSY;

	if (rc == 0)
		begin(c);
	return rc;
}

static void continue_on(struct tls_conn *c, struct net_conn *stream)
{
	struct net_io_req *recv = c->recv, *send = c->send;

	net_close(&c->below);
	c->below = stream;
	c->state = TLS_LOCAL;
	c->is_local = true;
	c->in_at = c->in_end = 0;
	c->end_of_stream = false;
	c->recv = c->send = NULL;
	tls_conn_set_deadline(c, 0);
	if (recv != NULL)
		net_recv(stream, recv);
	if (send != NULL)
		net_send(stream, send);
}

void tls_local_step(struct tls_conn *c)
{
	bool switching = c->state == TLS_SWITCHING;
	struct net_conn *stream;
	char why[TLS_FAULT_BYTES];
	int rc;

	if (!switching)
		rendezvous_cancel(c->rendezvous);
	if (!rendezvous_is_over(c->rendezvous) || (switching && c->out_end != 0))
		return; /* wait: the peer, the completion of the offer's send */
	rc = rendezvous_finish(&c->rendezvous, &stream);
	if (!switching) {
		net_close(&stream);
	} else if (rc == 0) {
		continue_on(c, stream);
	} else {
		snprintf(why, sizeof(why), "cannot use the site's local socket: %s", err_text(rc));
		tls_conn_break(c, -ERR_UNREACHABLE, why);
	}
}

void tls_recv_stream(struct net_conn *conn, struct net_io_req *req)
{
	struct tls_conn *c = container_of(conn, struct tls_conn, conn);

	if (c->state == TLS_LOCAL)
		net_recv_stream(c->below, req);
	else
		completion_fire(&req->done, -ERR_UNSUPPORTED);
}

void tls_unwrap_local(struct net_conn **conn)
{
	struct tls_conn *c = container_of(*conn, struct tls_conn, conn);

	assert(c->is_local && !c->given_back);
	*conn = c->below;
	c->below = NULL;
	c->state = TLS_LEAVING;
	c->is_down = c->given_back = true;
	op_wake(&c->op);
}
