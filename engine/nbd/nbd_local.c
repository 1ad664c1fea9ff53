/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Clients on the server's own host.
 *
 * A client sends its host ID, and learns whether the server has the same.  If so, a TLS client may be
 * offered the local path, on which its connection continues over a Unix socket.  The connection is still
 * the same object, with the address and certificate that TLS saw, so no access rule knows of the change.
 *
 * A client sends its other options without waiting for this answer, which saves remote clients a round
 * trip.  After an offer those options are dropped, and the client repeats them on the new socket.
 */
#include "engine/nbd/nbd_local.h"

#include <string.h>

enum nbd_handshake_effect nbd_local_answer(struct nbd_conn *c, struct cursor *out)
{
	struct nbd_handshake *h = &c->handshake;
	struct net_sealer *sealer = c->world->sealer;
	uint8_t own[NET_HOST_ID_BYTES], offer[NET_OFFER_BYTES];
	bool same_host = net_host_id(c->world->env->net, own) &&
			 memcmp(own, h->local.host_id, sizeof(own)) == 0;

	if (!same_host || !h->local.wanted || !c->world->local_path || h->tls != NBD_TLS_SEALED ||
	    sealer->offer_local(sealer, c->net, offer) < 0)
		return nbd_handshake_local(h, same_host, NULL, out);
	c->stage_at = c->stage_end;
	return nbd_handshake_local(h, true, offer, out);
}

/*
 * An exclusive volume stays reserved for a helper that has crashed.  TLS tells that from a detach by its
 * close_notify, and on the local path a helper sends NBD_CMD_DISC instead.
 */
bool nbd_local_was_cut(const struct nbd_conn *c)
{
	return c->peer_gone && c->state == NBD_CONN_TRANSMIT && c->handshake.local.offered;
}

const char *nbd_local_path(const struct nbd_conn *c)
{
	const struct nbd_handshake *h = &c->handshake;

	if (h->session.known && h->session.slot != 0) /* the helper itself has slot 0 */
		return NBD_PATH_DIRECT;
	if (h->tls == NBD_TLS_SEALED)
		return h->local.offered ? NBD_PATH_LOCAL : NBD_PATH_TLS;
	return strncmp(c->client.peer, "unix", 4) == 0 ? NBD_PATH_UNIX : NBD_PATH_TCP;
}
