/* SPDX-License-Identifier: Apache-2.0 */
/* Two processes that share a secret offer meet on an abstract Unix socket; see rendezvous.c. */
#ifndef TS_TLS_RENDEZVOUS_H
#define TS_TLS_RENDEZVOUS_H

#include "engine/port/env.h"
#include "engine/port/net.h"

#define RENDEZVOUS_PART_BYTES (NET_OFFER_BYTES / 4)

struct rendezvous;

/*
 * The server's side, which makes the offer, and the client's.  `owner` is woken when the rendezvous
 * is over.  -ERR_NOMEM, and for the server the errors of net_listen.
 */
MUST_CHECK int rendezvous_offer(const struct env *env, struct op *owner,
				uint8_t ret_offer[NET_OFFER_BYTES], struct rendezvous **ret);
MUST_CHECK int rendezvous_accept(const struct env *env, struct op *owner,
				 const uint8_t offer[NET_OFFER_BYTES], struct rendezvous **ret);

/* It has no deadline of its own.  After this call it is over within that of net_connect. */
void rendezvous_cancel(struct rendezvous *r);
bool rendezvous_is_over(const struct rendezvous *r);

/* Frees one that is over.  0: the caller gets the stream.  -ERR_PERMISSION: the peer is an impostor. */
MUST_CHECK int rendezvous_finish(struct rendezvous **rendezvous, struct net_conn **ret_conn);

#endif
