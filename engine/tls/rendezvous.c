/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The handshake on the socket of the local path.
 *
 * An offer is four random values, and reaches the client inside TLS.  The first names an abstract socket,
 * on which the server listens for this one client.  The others are sent over that socket in turn:
 *
 *	client: ticket		server: proof		client: secret
 *
 * Every process can list abstract names, connect to them, and bind one that has become free.  So the
 * server drops a connection with a wrong value and accepts the next, and it shows its proof only for the
 * ticket, or else a stranger could fetch the proof and later pose as the server.  The client reveals the
 * secret, which stands for its certificate, only after the proof.
 *
 * Exactly these bytes are read, so whatever follows them is left for the stream's next user.
 */
#include "engine/tls/rendezvous.h"

#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/port/random.h"

#define PREFIX "unix:@twinshore-"

enum part { PART_NAME, PART_TICKET, PART_PROOF, PART_SECRET, PARTS };
enum { WAIT_PEER = 1, WAIT_IO = 2 };

struct rendezvous {
	struct op op;
	struct op *owner;
	bool is_server, is_over;
	int rc;
	uint8_t parts[PARTS][RENDEZVOUS_PART_BYTES];
	struct net_listener *listener;
	struct net_accept_req accept;
	struct net_connect_req connect;
	struct net_conn *conn;
	enum part part; /* in transit; PART_NAME: there is no connection yet */
	uint8_t received[RENDEZVOUS_PART_BYTES];
	uint32_t received_bytes;
	struct net_io_req io;
	struct iovec iov;
};

static bool sends_part(const struct rendezvous *r)
{
	return (r->part == PART_PROOF) == r->is_server;
}

static void start_io(struct rendezvous *r)
{
	bool sends = sends_part(r);

	r->iov = (struct iovec){sends ? r->parts[r->part] : r->received + r->received_bytes,
				RENDEZVOUS_PART_BYTES - r->received_bytes};
	r->io.iov = &r->iov;
	r->io.iov_count = 1;
	completion_arm(&r->io.done, &r->op, WAIT_IO);
	(sends ? net_send : net_recv)(r->conn, &r->io);
}

static void await_client(struct rendezvous *r)
{
	r->part = PART_NAME;
	r->received_bytes = 0;
	completion_arm(&r->accept.done, &r->op, WAIT_PEER);
	net_accept(r->listener, &r->accept);
}

/* Takes the result of the last request.  1: the part is complete; 0: more of it is to come. */
static int reap(struct rendezvous *r)
{
	int rc = r->io.done.rc;

	if (r->part == PART_NAME) {
		rc = r->is_server ? r->accept.done.rc : r->connect.done.rc;
		if (rc == 0)
			r->conn = r->is_server ? r->accept.conn : r->connect.conn;
		return rc < 0 ? rc : 1;
	}
	if (sends_part(r))
		return rc < 0 ? rc : 1;
	if (rc <= 0)
		return rc < 0 ? rc : -ERR_CLOSED;
	r->received_bytes += (uint32_t)rc;
	if (r->received_bytes < RENDEZVOUS_PART_BYTES)
		return 0;
	r->received_bytes = 0;
	return CRYPTO_memcmp(r->received, r->parts[r->part], RENDEZVOUS_PART_BYTES) == 0
		       ? 1
		       : -ERR_PERMISSION;
}

static void end(struct rendezvous *r, int rc)
{
	if (rc < 0)
		net_close(&r->conn);
	net_unlisten(&r->listener);
	r->rc = rc;
	r->is_over = true;
	op_wake(r->owner);
}

static void rendezvous_step(struct op *op)
{
	struct rendezvous *r = container_of(op, struct rendezvous, op);
	int rc;

	if (op->waits != 0)
		return;
	rc = reap(r);
	if (r->rc < 0) {
		end(r, r->rc);
	} else if (rc < 0 && r->is_server && r->conn != NULL) {
		net_close(&r->conn);
		await_client(r);
	} else if (rc < 0) {
		end(r, rc);
	} else if (rc == 1 && ++r->part == PARTS) {
		end(r, 0);
	} else {
		start_io(r);
	}
}

static struct rendezvous *rendezvous_new(const struct env *env, struct op *owner,
					 const uint8_t offer[NET_OFFER_BYTES])
{
	struct rendezvous *r = calloc(1, sizeof(*r));

	if (r == NULL)
		return NULL;
	op_init(&r->op, env->ready, rendezvous_step);
	r->owner = owner;
	memcpy(r->parts, offer, sizeof(r->parts));
	memcpy(r->connect.address, PREFIX, sizeof(PREFIX));
	for (size_t i = 0; i < RENDEZVOUS_PART_BYTES; i++)
		snprintf(r->connect.address + strlen(PREFIX) + 2 * i, 3, "%02x", offer[i]);
	return r;
}

int rendezvous_offer(const struct env *env, struct op *owner, uint8_t ret_offer[NET_OFFER_BYTES],
		     struct rendezvous **ret)
{
	struct rendezvous *r;
	int rc;

	env->random->fill(env->random, ret_offer, NET_OFFER_BYTES);
	r = rendezvous_new(env, owner, ret_offer);
	rc = r == NULL ? -ERR_NOMEM : net_listen(env->net, r->connect.address, &r->listener);
	if (rc != 0) {
		free(r);
		return rc;
	}
	r->is_server = true;
	await_client(r);
	*ret = r;
	return 0;
}

int rendezvous_accept(const struct env *env, struct op *owner, const uint8_t offer[NET_OFFER_BYTES],
		      struct rendezvous **ret)
{
	struct rendezvous *r = rendezvous_new(env, owner, offer);

	if (r == NULL)
		return -ERR_NOMEM;
	completion_arm(&r->connect.done, &r->op, WAIT_PEER);
	net_connect(env->net, &r->connect);
	*ret = r;
	return 0;
}

void rendezvous_cancel(struct rendezvous *r)
{
	if (r->is_over || r->rc < 0)
		return;
	r->rc = -ERR_CANCELED;
	net_unlisten(&r->listener);
	if (r->conn != NULL)
		net_shutdown(r->conn);
}

bool rendezvous_is_over(const struct rendezvous *r)
{
	return r->is_over;
}

int rendezvous_finish(struct rendezvous **rendezvous, struct net_conn **ret_conn)
{
	struct rendezvous *r = *rendezvous;
	int rc = r->rc;

	assert(r->is_over);
	*rendezvous = NULL;
	*ret_conn = r->conn;
	free(r);
	return rc;
}
