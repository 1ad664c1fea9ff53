/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The handshake on the socket of the local path, and the client's parser of the offer.
 *
 * The first byte chooses the side and the size of the pieces.  The rest is a sequence of peers, each a
 * length and the bytes that it sends before it hangs up.  A side must accept exactly the peers that send
 * the right values, reveal each of its own only when it is due, and leave the following bytes unread.
 * Byte i of the offer is i, so that the corpus can contain right values.
 */
#include <string.h>

#include "engine/base/saturate.h"
#include "engine/port/random.h"
#include "engine/tls/rendezvous.h"
#include "proto/nbd.h"
#include "tests/unit/tls/bench.h"
#include "tools/lib/attach/talk.h"

#define PART ((size_t)RENDEZVOUS_PART_BYTES)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

struct stub {
	struct net net;
	struct net_listener listener;
	struct net_accept_req *accept;
	struct net_connect_req *connect;
	bool listening;
	struct ready ready;
	struct op owner;
	struct rendezvous *rendezvous;
	uint8_t offer[NET_OFFER_BYTES];
};

static void fill(struct random_port *random, void *data, uint32_t bytes)
{
	for (uint32_t i = 0; i < bytes; i++)
		((uint8_t *)data)[i] = (uint8_t)i;
}

static int stub_listen(struct net *net, const char *address, struct net_listener **ret)
{
	struct stub *s = container_of(net, struct stub, net);

	assert(strcmp(address, "unix:@twinshore-000102030405060708090a0b0c0d0e0f") == 0);
	s->listening = true;
	*ret = &s->listener;
	return 0;
}

static void stub_accept(struct net_listener *listener, struct net_accept_req *req)
{
	container_of(listener, struct stub, listener)->accept = req;
}

static void stub_unlisten(struct net_listener **listener)
{
	struct stub *s = container_of(*listener, struct stub, listener);

	if (s->accept != NULL)
		completion_fire(&s->accept->done, -ERR_CANCELED);
	s->accept = NULL;
	s->listening = false;
	*listener = NULL;
}

static void stub_connect(struct net *net, struct net_connect_req *req)
{
	container_of(net, struct stub, net)->connect = req;
}

static void owner_step(struct op *op)
{
}

static void run(struct stub *s)
{
	bool busy = ready_run(&s->ready, 1000000);

	assert(!busy);
}

static bool has_part(const struct stub *s, const uint8_t *data, size_t bytes, size_t at,
		     size_t part)
{
	return bytes >= at + PART && memcmp(data + at, s->offer + part * PART, PART) == 0;
}

/* True if the peer is accepted. */
static bool meet(struct stub *s, struct wire *w, const uint8_t *data, size_t bytes, bool cancel)
{
	bool is_server = s->accept != NULL;
	bool first = has_part(s, data, bytes, 0, is_server ? 1 : 2);
	bool right = first && (!is_server || has_part(s, data, bytes, PART, 3));
	const struct wire_end *own = &w->ends[0], *peer = &w->ends[1];

	wire_inject(w, 0, data, bytes);
	*(is_server ? &s->accept->conn : &s->connect->conn) = &w->ends[0].conn;
	completion_fire(is_server ? &s->accept->done : &s->connect->done, 0);
	s->accept = NULL;
	s->connect = NULL;
	run(s);
	assert(peer->end == (is_server ? 0 : PART) + (first ? PART : 0));
	assert(peer->end == 0 || has_part(s, peer->data, peer->end, 0, is_server ? 2 : 1));
	if (right) {
		assert(rendezvous_is_over(s->rendezvous) && !own->closed);
		assert(own->end - own->at == bytes - (is_server ? 2 : 1) * PART);
		return true;
	}
	if (cancel)
		rendezvous_cancel(s->rendezvous);
	else
		net_shutdown(&w->ends[1].conn);
	run(s);
	assert(own->closed && rendezvous_is_over(s->rendezvous) == (cancel || !is_server));
	return false;
}

static void fuzz_rendezvous(uint8_t mode, const uint8_t *data, size_t bytes)
{
	static const struct net_ops ops = {.listen = stub_listen,
					   .accept = stub_accept,
					   .unlisten = stub_unlisten,
					   .connect = stub_connect};
	struct stub s = {.net.ops = &ops, .listener.ops = &ops};
	struct random_port random = {fill};
	const struct env env = {.ready = &s.ready, .net = &s.net, .random = &random};
	struct net_conn *conn;
	bool accepted = false;
	int rc;

	ready_init(&s.ready);
	op_init(&s.owner, &s.ready, owner_step);
	fill(&random, s.offer, NET_OFFER_BYTES);
	rc = (mode & 1) != 0 ? rendezvous_offer(&env, &s.owner, s.offer, &s.rendezvous)
			     : rendezvous_accept(&env, &s.owner, s.offer, &s.rendezvous);
	assert(rc == 0);
	while (bytes > 0 && !rendezvous_is_over(s.rendezvous)) {
		size_t sent = min_u64(data[0], bytes - 1);
		struct wire w;

		wire_open(&w);
		w.piece = mode >> 3;
		accepted = meet(&s, &w, data + 1, sent, (mode & 2) != 0);
		wire_close(&w);
		data += 1 + sent;
		bytes -= 1 + sent;
	}
	rendezvous_cancel(s.rendezvous);
	if (s.connect != NULL)
		completion_fire(&s.connect->done, -ERR_UNREACHABLE);
	run(&s);
	rc = rendezvous_finish(&s.rendezvous, &conn);
	assert((rc == 0) == accepted && (conn != NULL) == accepted && !s.listening);
}

/* The site's replies inside TLS.  The client switches at most once, and only if it has asked to. */
static void fuzz_talk(bool wants_offer, const uint8_t *data, size_t bytes)
{
	uint8_t host_id[NET_HOST_ID_BYTES] = {1}, sent[TALK_OUT_BYTES];
	uint32_t used, switches = 0;
	struct cursor out;
	struct talk t;

	talk_init(&t, "g/v", &(struct uuid){{1}}, 1, true);
	talk_from_host(&t, host_id, wants_offer);
	t.state = TALK_SEAL;
	do {
		cursor_init(&out, sent, sizeof(sent));
		switches += t.state == TALK_SWITCH;
		if (t.state == TALK_SEAL)
			talk_sealed(&t, &out);
		if (t.state == TALK_SWITCH)
			talk_switched(&t, &out);
		used = talk_step(&t, data, (uint32_t)bytes, &out);
		assert(used <= bytes && cursor_ok(&out));
		data += used;
		bytes -= used;
	} while (used > 0);
	assert(switches <= wants_offer);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
	if (bytes > 0 && (data[0] & 4) != 0)
		fuzz_talk((data[0] & 1) != 0, data + 1, bytes - 1);
	else if (bytes > 0)
		fuzz_rendezvous(data[0], data + 1, bytes - 1);
	return 0;
}
