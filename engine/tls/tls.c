/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/tls/tls.c
 * Purpose.     The net port once more, sealed: listeners and connects of the port below, whose
 *              connections tls_conn.c wraps.
 * Invariants.  T1  An accepted connection is given to the owner at once, so his own bounds on
 *                  connections without a greeting count those without a handshake too.
 * Ownership.   Connections live here until their goodbye is over, also after net_close.
 * Failure.     Without memory an accepted connection is closed and the accept fails.
 * Limits.      TLS_FAULTS_MAX failures are told in FAULT_AGAIN_NS, so that a stranger cannot fill the log.
 */
#include "engine/tls/tls.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/tls/tls_conn.h"

#define FAULT_AGAIN_NS (60 * SEC_NS)
#define REKEY_BYTES (64ull << 30) /* a sixth of what RFC 8446, 5.5 allows for AES-GCM */

enum { WAIT_ACCEPT = 1 };

struct tls_listener {
	struct net_listener listener;
	struct op op;
	struct tls *tls;
	struct net_listener *below;
	struct net_accept_req accept;
	struct net_accept_req *asked; /* the owner's */
	bool is_over;
};

static int tls_listen(struct net *net, const char *address, struct net_listener **ret_listener);
static void tls_accept(struct net_listener *listener, struct net_accept_req *req);
static void tls_unlisten(struct net_listener **listener);
static void tls_connect(struct net *net, struct net_connect_req *req);
static void listener_step(struct op *op);
static int tls_seal(struct net_sealer *s, struct net_conn **conn);

static const struct net_ops tls_net_ops = {
	.listen = tls_listen,
	.accept = tls_accept,
	.unlisten = tls_unlisten,
	.connect = tls_connect,
};

int tls_open(struct env *env, const struct tls_opts *opts, struct identity **identity,
	     struct tls **ret_tls)
{
	struct tls *t = calloc(1, sizeof(*t));

	if (t == NULL || tls_bio_open(t) < 0) {
		free(t);
		return -ERR_NOMEM;
	}
	assert(opts->peer_count <= TLS_PEERS_MAX);
	t->net.ops = &tls_net_ops;
	t->sealer.seal = tls_seal;
	t->sealer.offer_local = tls_offer_local;
	t->env = env;
	t->opts = *opts;
	if (t->opts.rekey_bytes == 0)
		t->opts.rekey_bytes = REKEY_BYTES;
	list_init(&t->conns);
	handshake_queue_init(&t->handshakes, env);
	t->identity = *identity;
	*identity = NULL;
	*ret_tls = t;
	return 0;
}

void tls_renew(struct tls *t, struct identity **identity)
{
	identity_close(&t->identity);
	t->identity = *identity;
	*identity = NULL;
	LIST_FOR_EACH(n, &t->conns) {
		struct tls_conn *c = container_of(n, struct tls_conn, link);

		c->must_recheck = true;
		op_wake(&c->op);
	}
}

void tls_peers_set(struct tls *t, const struct tls_peer *peers, uint32_t count)
{
	assert(count <= TLS_PEERS_MAX);
	memcpy(t->opts.peers, peers, count * sizeof(peers[0]));
	t->opts.peer_count = count;
}

void tls_require_client_cert(struct tls *t, bool required)
{
	t->opts.client_cert_required = required;
}

void tls_observe(struct tls *t, struct tls_observer *observer)
{
	t->observer = observer;
}

struct wall_ns tls_expires(const struct tls *t)
{
	return identity_expires(t->identity);
}

struct net *tls_net(struct tls *t)
{
	return &t->net;
}

struct net_sealer *tls_sealer(struct tls *t)
{
	return &t->sealer;
}

void tls_stop(struct tls *t, struct completion *done)
{
	t->done = done;
	tls_check_idle(t);
}

void tls_check_idle(struct tls *t)
{
	struct completion *done = t->done;

	if (done == NULL || !list_empty(&t->conns))
		return;
	t->done = NULL;
	completion_fire(done, 0);
}

void tls_close(struct tls **tls)
{
	struct tls *t = *tls;

	*tls = NULL;
	if (t == NULL)
		return;
	assert(list_empty(&t->conns));
	handshake_queue_fini(&t->handshakes);
	identity_close(&t->identity);
	BIO_meth_free(t->method);
	free(t);
}

/* --- failures --- */

void tls_note(struct tls *t, const char *text)
{
	struct mono_ns now = clock_now(t->env->clock);
	uint32_t at = t->fault_next;

	for (uint32_t i = 0; i < TLS_FAULTS_MAX; i++)
		if (strcmp(t->faults[i].text, text) == 0 &&
		    now.v - t->faults[i].at.v < FAULT_AGAIN_NS)
			return;
	if (t->faults[at].text[0] != '\0' && now.v - t->faults[at].at.v < FAULT_AGAIN_NS)
		return; /* so many in a minute, whatever strangers do: the first are told */
	snprintf(t->faults[at].text, sizeof(t->faults[at].text), "%s", text);
	t->faults[at].at = now;
	t->faults[at].taken = false;
	t->fault_next = (at + 1) % TLS_FAULTS_MAX;
	if (t->opts.owner != NULL)
		op_wake(t->opts.owner);
}

bool tls_take_fault(struct tls *t, char text[TLS_FAULT_BYTES])
{
	for (uint32_t k = 0; k < TLS_FAULTS_MAX; k++) {
		uint32_t i = (t->fault_next + k) % TLS_FAULTS_MAX;

		if (t->faults[i].text[0] == '\0' || t->faults[i].taken)
			continue;
		t->faults[i].taken = true;
		memcpy(text, t->faults[i].text, TLS_FAULT_BYTES);
		return true;
	}
	return false;
}

/* --- the port --- */

static int tls_listen(struct net *net, const char *address, struct net_listener **ret_listener)
{
	struct tls *t = container_of(net, struct tls, net);
	struct tls_listener *l = calloc(1, sizeof(*l));
	int rc;

	if (l == NULL)
		return -ERR_NOMEM;
	rc = net_listen(t->env->net, address, &l->below);
	if (rc < 0) {
		free(l);
		return rc;
	}
	l->listener.ops = &tls_net_ops;
	l->tls = t;
	op_init(&l->op, t->env->ready, listener_step);
	*ret_listener = &l->listener;
	return 0;
}

static void tls_accept(struct net_listener *listener, struct net_accept_req *req)
{
	struct tls_listener *l = container_of(listener, struct tls_listener, listener);

	assert(l->asked == NULL);
	l->asked = req;
	completion_arm(&l->accept.done, &l->op, WAIT_ACCEPT);
	l->accept.conn = NULL;
	net_accept(l->below, &l->accept);
}

static void tls_unlisten(struct net_listener **listener)
{
	struct tls_listener *l = container_of(*listener, struct tls_listener, listener);

	*listener = NULL;
	net_unlisten(&l->below);
	l->is_over = true;
	op_wake(&l->op);
}

static void listener_step(struct op *op)
{
	struct tls_listener *l = container_of(op, struct tls_listener, op);
	struct net_accept_req *asked = l->asked;
	struct tls_conn *c;
	int rc;

	if (op->waits != 0)
		return; /* wait: a connection, or its cancel */
	l->asked = NULL;
	if (asked != NULL) {
		rc = l->accept.done.rc;
		c = rc == 0 ? tls_conn_new(l->tls, true) : NULL;
		if (rc == 0 && c == NULL) {
			net_shutdown(l->accept.conn);
			net_close(&l->accept.conn);
			rc = -ERR_NOMEM;
		}
		if (c != NULL) {
			tls_conn_start(c, &l->accept.conn);
			asked->conn = &c->conn; /* T1 */
		}
		completion_fire(&asked->done, rc);
	}
	if (l->is_over)
		free(l);
}

static void tls_connect(struct net *net, struct net_connect_req *req)
{
	struct tls *t = container_of(net, struct tls, net);
	struct tls_conn *c = tls_conn_new(t, false);

	if (c == NULL) {
		completion_fire(&req->done, -ERR_NOMEM);
		return;
	}
	for (uint32_t i = 0; i < t->opts.peer_count; i++) {
		if (strcmp(t->opts.peers[i].address, req->address) != 0)
			continue;
		memcpy(c->want, t->opts.peers[i].name, sizeof(c->want));
		c->peer = i + 1;
		c->is_clear =
			t->opts.clear_allowed && clock_now(t->env->clock).v < t->clear_until[i].v;
	}
	tls_conn_dial(c, req);
}

static int tls_seal(struct net_sealer *s, struct net_conn **conn)
{
	struct tls_conn *c = tls_conn_new(container_of(s, struct tls, sealer), true);

	if (c == NULL)
		return -ERR_NOMEM;
	tls_conn_start(c, conn);
	*conn = &c->conn;
	return 0;
}

int tls_seal_client(struct tls *t, const char *address, struct net_conn **conn)
{
	struct tls_conn *c = tls_conn_new(t, false);

	if (c == NULL)
		return -ERR_NOMEM;
	names_host(address, c->host);
	assert(c->host[0] != '\0');
	c->is_heard = true; /* it has accepted STARTTLS, but may have a long queue of clients */
	tls_conn_start(c, conn);
	*conn = &c->conn;
	return 0;
}
