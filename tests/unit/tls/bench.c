/* SPDX-License-Identifier: Apache-2.0 */
/* tests/unit/tls/bench.c: see bench.h. */
#include "tests/unit/tls/bench.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"

static void wire_deliver(struct wire_end *e);

static struct wire_end *end_of(struct net_conn *c)
{
	return container_of(c, struct wire_end, conn);
}

static struct wire_end *end_other(struct wire_end *e)
{
	return &e->wire->ends[e == &e->wire->ends[0]];
}

static void wire_put(struct wire_end *to, const void *bytes, size_t count)
{
	if (count == 0)
		return;
	if (to->end + count > to->room) {
		to->room = (to->end + count) * 2;
		to->data = realloc(to->data, to->room);
		assert(to->data != NULL);
	}
	memcpy(to->data + to->end, bytes, count);
	to->end += count;
}

static void wire_send(struct net_conn *c, struct net_io_req *r)
{
	struct wire_end *e = end_of(c), *to = end_other(e);
	struct wire *w = e->wire;

	if (w->is_deaf) {
		w->stuck[e == &w->ends[1]] = r;
		return;
	}
	for (uint32_t i = 0; i < r->iov_count && !w->is_cut; i++) {
		size_t n = r->iov[i].iov_len;

		if (w->cut_after != 0 && w->passed + n >= w->cut_after) {
			n = w->cut_after - w->passed;
			w->is_cut = true;
		}
		w->passed += n;
		wire_put(to, r->iov[i].iov_base, n);
	}
	completion_fire(&r->done, w->is_cut ? -ERR_CLOSED : 0);
	wire_deliver(to);
	wire_deliver(e);
}

static void wire_deliver(struct wire_end *e)
{
	struct net_io_req *r = e->recv;
	size_t max = e->wire->piece != 0 ? e->wire->piece : SIZE_MAX, total = 0;

	if (r == NULL || (e->at == e->end && !e->wire->is_cut))
		return;
	for (uint32_t i = 0; i < r->iov_count; i++) {
		size_t n = e->end - e->at;

		n = n < r->iov[i].iov_len ? n : r->iov[i].iov_len;
		n = n < max - total ? n : max - total;
		if (n > 0)
			memcpy(r->iov[i].iov_base, e->data + e->at, n);
		e->at += n;
		total += n;
	}
	if (e->at == e->end)
		e->at = e->end = 0;
	e->recv = NULL;
	completion_fire(&r->done, (int)total);
}

static void wire_recv(struct net_conn *c, struct net_io_req *r)
{
	struct wire_end *e = end_of(c);

	assert(e->recv == NULL);
	e->recv = r;
	wire_deliver(e);
}

static void wire_shutdown(struct net_conn *c)
{
	struct wire *w = end_of(c)->wire;

	w->is_cut = true;
	for (uint32_t i = 0; i < 2; i++) {
		if (w->stuck[i] != NULL)
			completion_fire(&w->stuck[i]->done, -ERR_CLOSED);
		w->stuck[i] = NULL;
		wire_deliver(&w->ends[i]);
	}
}

static void wire_close_end(struct net_conn **c)
{
	assert(end_of(*c)->recv == NULL);
	end_of(*c)->closed = true;
	*c = NULL;
}

static bool wire_peer_closed(struct net_conn *c)
{
	return end_of(c)->wire->is_cut;
}

static void wire_peer_name(struct net_conn *c, char *text, uint32_t bytes)
{
	snprintf(text, bytes, "wire:%d", c == &end_of(c)->wire->ends[0].conn);
}

static uint32_t wire_transfer_now(struct net_conn *c, bool send, struct iovec buffer)
{
	struct wire_end *e = end_of(c);
	size_t n = buffer.iov_len;

	n = e->wire->piece != 0 && e->wire->piece < n ? e->wire->piece : n;
	n = !send && e->end - e->at < n ? e->end - e->at : n;
	if (n == 0 || e->wire->is_cut)
		return 0;
	if (send) {
		e->wire->passed += n;
		wire_put(end_other(e), buffer.iov_base, n);
		wire_deliver(end_other(e));
	} else {
		assert(e->recv == NULL);
		memcpy(buffer.iov_base, e->data + e->at, n);
		e->at += n;
	}
	return (uint32_t)n;
}

static const struct net_ops wire_ops = {
	.send = wire_send,
	.recv = wire_recv,
	.shutdown = wire_shutdown,
	.close = wire_close_end,
	.peer_closed = wire_peer_closed,
	.transfer_now = wire_transfer_now,
	.peer_name = wire_peer_name,
};

void wire_open(struct wire *w)
{
	memset(w, 0, sizeof(*w));
	for (uint32_t i = 0; i < 2; i++) {
		w->ends[i].conn.ops = &wire_ops;
		w->ends[i].wire = w;
	}
}

void wire_close(struct wire *w)
{
	for (uint32_t i = 0; i < 2; i++)
		free(w->ends[i].data);
}

void wire_inject(struct wire *w, uint32_t to, const void *bytes, size_t count)
{
	wire_put(&w->ends[to], bytes, count);
	wire_deliver(&w->ends[to]);
}

/* --- certificates --- */

const struct certs *certs_make(struct wall_ns now)
{
	static struct certs c;
	static bool made;
	struct pki_request r = {
		.kind = PKI_SITE, .name = "east", .addresses = {"10.0.0.1"}, .address_count = 1};
	int rc;

	if (made)
		return &c;
	rc = pki_make_ca("test CA", now, &c.ca);
	rc |= pki_make_ca("test CA", now, &c.stranger_ca);
	rc |= pki_make_cert(&c.ca, &r, now, &c.east);
	r.name = "west";
	rc |= pki_make_cert(&c.ca, &r, now, &c.west);
	rc |= pki_make_cert(&c.stranger_ca, &r, now, &c.stranger);
	r = (struct pki_request){.kind = PKI_CLIENT, .name = "alice"};
	rc |= pki_make_cert(&c.ca, &r, now, &c.client);
	assert(rc == 0);
	made = true;
	return &c;
}

int identity_try(const char *ca, const char *cert, const char *key, enum identity_use use,
		 const char *name, struct wall_ns now, struct identity **ret,
		 struct identity_fault *fault)
{
	struct identity_pem pem = {
		.text = {ca, cert, key},
		.bytes = {(uint32_t)strlen(ca), (uint32_t)strlen(cert), (uint32_t)strlen(key)}};

	return identity_open(&pem, use, name, now, ret, fault);
}

struct identity *identity_of(const struct pki_pair *ca, const struct pki_pair *own,
			     enum identity_use use, struct wall_ns now)
{
	struct identity_fault fault = {.text = ""};
	struct identity *i = NULL;
	int rc = identity_try(ca->cert, own->cert, own->key, use, NULL, now, &i, &fault);

	if (rc < 0)
		fprintf(stderr, "identity: %s\n", fault.text);
	assert(rc == 0);
	return i;
}
