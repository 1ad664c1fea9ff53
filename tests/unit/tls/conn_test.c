/* SPDX-License-Identifier: Apache-2.0 */
/* tests/unit/tls/conn_test.c: two sealed ends of one wire. */
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/tls/tls_conn.h"
#include "tests/lib/test_main.h"
#include "tests/unit/tls/bench.h"

/* A client (0) and a server (1). */
struct pair {
	struct fake *f;
	struct wire wire;
	struct tls *tls[2];
	struct net_conn *conns[2];
	struct net_io_req recv[2], send[2];
	struct iovec recv_iov[2], send_iov[2];
	struct fake_wait recv_wait[2], send_wait[2];
	uint8_t got[2][256];
};

static struct wall_ns wall(struct pair *p)
{
	return clock_wall(p->f->env->clock);
}

static void pair_open_as(struct pair *p, struct identity *client, struct identity *server,
			 const char *client_wants)
{
	struct tls_opts o = {.peer_count = 1};

	snprintf(o.peers[0].name, sizeof(o.peers[0].name), "%s", "east");
	ck_assert_int_eq(tls_open(p->f->env, &o, &client, &p->tls[0]), 0);
	snprintf(o.peers[0].name, sizeof(o.peers[0].name), "%s", "west");
	if (identity_use(server) == IDENTITY_NBD)
		o.peer_count = 0;
	ck_assert_int_eq(tls_open(p->f->env, &o, &server, &p->tls[1]), 0);
	for (uint32_t i = 0; i < 2; i++) {
		struct tls_conn *c = tls_conn_new(p->tls[i], i == 1);
		struct net_conn *below = &p->wire.ends[i].conn;

		ck_assert_ptr_nonnull(c);
		if (i == 0)
			snprintf(c->want, sizeof(c->want), "%s", client_wants);
		tls_conn_start(c, &below);
		p->conns[i] = &c->conn;
	}
}

static void pair_init(struct pair *p)
{
	memset(p, 0, sizeof(*p));
	p->f = fake_open(1, 0);
	wire_open(&p->wire);
}

/* West connects to east. */
static void pair_open(struct pair *p)
{
	const struct certs *c;

	pair_init(p);
	c = certs_make(wall(p));
	pair_open_as(p, identity_of(&c->ca, &c->west, IDENTITY_LINK, wall(p)),
		     identity_of(&c->ca, &c->east, IDENTITY_LINK, wall(p)), "east");
}

static void pair_close(struct pair *p)
{
	struct fake_wait w;

	for (uint32_t i = 0; i < 2; i++) {
		if (p->conns[i] == NULL)
			continue;
		net_shutdown(p->conns[i]);
		fake_run_for(p->f, 1 * MS_NS);
		net_close(&p->conns[i]);
	}
	for (uint32_t i = 0; i < 2; i++) {
		tls_stop(p->tls[i], fake_arm(p->f, &w));
		ck_assert_int_eq(fake_wait(p->f, &w), 0);
		tls_close(&p->tls[i]);
	}
	ck_assert(p->wire.ends[0].closed && p->wire.ends[1].closed);
	wire_close(&p->wire);
	fake_close(&p->f);
}

static void start_recv(struct pair *p, uint32_t i)
{
	p->recv_iov[i] = (struct iovec){p->got[i], sizeof(p->got[i])};
	p->recv[i].iov = &p->recv_iov[i];
	p->recv[i].iov_count = 1;
	fake_arm_on(p->f->env, &p->recv_wait[i], &p->recv[i].done);
	net_recv(p->conns[i], &p->recv[i]);
}

static void start_send(struct pair *p, uint32_t i, const void *bytes, size_t count)
{
	p->send_iov[i] = (struct iovec){(void *)(uintptr_t)bytes, count};
	p->send[i].iov = &p->send_iov[i];
	p->send[i].iov_count = 1;
	fake_arm_on(p->f->env, &p->send_wait[i], &p->send[i].done);
	net_send(p->conns[i], &p->send[i]);
}

/* One word each way. */
static void talk(struct pair *p)
{
	for (uint32_t i = 0; i < 2; i++) {
		start_recv(p, 1 - i);
		start_send(p, i, "word", 4);
		ck_assert_int_eq(fake_wait(p->f, &p->send_wait[i]), 0);
		ck_assert_int_eq(fake_wait(p->f, &p->recv_wait[1 - i]), 4);
		ck_assert_mem_eq(p->got[1 - i], "word", 4);
	}
}

START_TEST(both_ends_talk_and_know_each_other)
{
	struct pair p;

	pair_open(&p);
	talk(&p);
	ck_assert_int_eq(net_peer_named(p.conns[0], "east"), NET_NAMED_SO);
	ck_assert_int_eq(net_peer_named(p.conns[0], "west"), NET_NAMED_OTHER);
	ck_assert_int_eq(net_peer_named(p.conns[1], "west"), NET_NAMED_SO);
	ck_assert_int_eq(net_peer_named(&p.wire.ends[0].conn, "west"), NET_NAMED_NOT);
	pair_close(&p);
}
END_TEST

START_TEST(a_handshake_in_pieces_of_one_byte_is_one)
{
	struct pair p;

	pair_open(&p);
	p.wire.piece = 1;
	talk(&p);
	pair_close(&p);
}
END_TEST

/* Wherever it is cut, both requests end, with an error, and everything can be closed. */
START_TEST(a_wire_cut_at_any_byte_ends_both_sides)
{
	uint64_t all;
	struct pair p;

	pair_open(&p);
	talk(&p);
	all = p.wire.passed;
	pair_close(&p);
	ck_assert_uint_gt(all, 1000);
	for (uint64_t at = 1; at < all; at += at < 200 || at + 60 > all ? 1 : 7) {
		char text[TLS_FAULT_BYTES];

		pair_open(&p);
		p.wire.cut_after = at;
		start_recv(&p, 0);
		start_recv(&p, 1);
		start_send(&p, 0, "word", 4);
		start_send(&p, 1, "word", 4);
		for (uint32_t i = 0; i < 2; i++) {
			int rc = fake_wait(p.f, &p.recv_wait[i]);

			ck_assert_msg(rc < 0 || rc == 4, "cut at %d: %d", (int)at, rc);
			(void)fake_wait(p.f, &p.send_wait[i]);
			ck_assert(fake_fired(&p.send_wait[i]));
		}
		net_fault(p.conns[1], text, sizeof(text));
		pair_close(&p);
	}
}
END_TEST

/* A cut that says goodbye ends with 0, one that does not with an error: no end can be forged. */
START_TEST(a_goodbye_is_told_from_a_cut)
{
	struct pair p;

	pair_open(&p);
	talk(&p);
	start_recv(&p, 1);
	net_shutdown(p.conns[0]);
	ck_assert_int_eq(fake_wait(p.f, &p.recv_wait[1]), 0);
	pair_close(&p);

	pair_open(&p);
	talk(&p);
	start_recv(&p, 1);
	net_shutdown(&p.wire.ends[0].conn);
	ck_assert_int_eq(fake_wait(p.f, &p.recv_wait[1]), -ERR_CLOSED);
	pair_close(&p);
}
END_TEST

static void expect_refusal(struct pair *p, uint32_t refuser, const char *words)
{
	char text[TLS_FAULT_BYTES] = "";

	start_recv(p, 0);
	start_recv(p, 1);
	ck_assert_int_eq(fake_wait(p->f, &p->recv_wait[refuser]), -ERR_PERMISSION);
	ck_assert_int_lt(fake_wait(p->f, &p->recv_wait[1 - refuser]), 0);
	net_fault(p->conns[refuser], text, sizeof(text));
	ck_assert_msg(strstr(text, words) != NULL, "'%s' is not in: %s", words, text);
	text[0] = '\0';
	ck_assert(tls_take_fault(p->tls[refuser], text));
	ck_assert_msg(strstr(text, words) != NULL, "'%s' is not in: %s", words, text);
	net_fault(p->conns[1 - refuser], text, sizeof(text));
	ck_assert_msg(strstr(text, "rejected our certificate") != NULL, "%s", text);
	pair_close(p);
}

START_TEST(another_site_is_refused_by_both_names)
{
	const struct certs *c;
	struct pair p;

	pair_init(&p);
	c = certs_make(wall(&p));
	pair_open_as(&p, identity_of(&c->ca, &c->west, IDENTITY_LINK, wall(&p)),
		     identity_of(&c->ca, &c->west, IDENTITY_LINK, wall(&p)), "east");
	expect_refusal(&p, 0, "is for 'west', not 'east'");

	pair_init(&p);
	pair_open_as(&p, identity_of(&c->ca, &c->east, IDENTITY_LINK, wall(&p)),
		     identity_of(&c->ca, &c->east, IDENTITY_LINK, wall(&p)), "east");
	expect_refusal(&p, 1, "is for 'east', not a configured site");
}
END_TEST

START_TEST(another_ca_is_refused)
{
	const struct certs *c;
	struct pair p;

	pair_init(&p);
	c = certs_make(wall(&p));
	pair_open_as(&p, identity_of(&c->stranger_ca, &c->stranger, IDENTITY_LINK, wall(&p)),
		     identity_of(&c->ca, &c->east, IDENTITY_LINK, wall(&p)), "east");
	expect_refusal(&p, 0, "was rejected");
}
END_TEST

/* The certificates were good when they were read, years ago. */
START_TEST(an_expired_certificate_is_refused)
{
	const struct certs *c;
	struct pair p;

	pair_init(&p);
	c = certs_make(wall(&p));
	p.f->node->wall_offset = (int64_t)(86400 * SEC_NS) * (PKI_CERT_DAYS + 1);
	pair_open_as(&p,
		     identity_of(&c->ca, &c->west, IDENTITY_LINK,
				 (struct wall_ns){wall(&p).v - 86400 * SEC_NS * 30}),
		     identity_of(&c->ca, &c->east, IDENTITY_LINK,
				 (struct wall_ns){wall(&p).v - 86400 * SEC_NS * 30}),
		     "east");
	expect_refusal(&p, 0, "expired");
}
END_TEST

/* What is not TLS, or an older one, ends with words. */
static void expect_fault(struct pair *p, const char *words)
{
	char text[TLS_FAULT_BYTES];

	start_recv(p, 1);
	ck_assert_int_lt(fake_wait(p->f, &p->recv_wait[1]), 0);
	net_fault(p->conns[1], text, sizeof(text));
	ck_assert_msg(strstr(text, words) != NULL, "'%s' is not in: %s", words, text);
}

START_TEST(tls_1_2_between_sites_is_refused)
{
	struct pair p;

	pair_open(&p);
	SSL_set_min_proto_version(container_of(p.conns[0], struct tls_conn, conn)->ssl,
				  TLS1_2_VERSION);
	SSL_set_max_proto_version(container_of(p.conns[0], struct tls_conn, conn)->ssl,
				  TLS1_2_VERSION);
	expect_fault(&p, "too old");
	pair_close(&p);
}
END_TEST

START_TEST(garbage_is_refused)
{
	static const uint8_t junk[64] =
		"TSRF garbage of another protocol, long enough for a header";
	struct pair p;

	pair_open(&p);
	p.wire.is_deaf = true; /* the client's hello stays away */
	wire_inject(&p.wire, 1, junk, sizeof(junk));
	expect_fault(&p, "not using TLS");
	pair_close(&p);
}
END_TEST

START_TEST(a_handshake_that_does_not_go_on_ends)
{
	struct pair p;

	pair_open(&p);
	p.wire.is_deaf = true;
	start_recv(&p, 1);
	fake_run_for(p.f, TLS_HANDSHAKE_NS - 100 * MS_NS);
	ck_assert(!fake_fired(&p.recv_wait[1]));
	fake_run_for(p.f, 200 * MS_NS);
	ck_assert(fake_fired(&p.recv_wait[1]));
	ck_assert_int_eq(p.recv[1].done.rc, -ERR_TIMEOUT);
	pair_close(&p);
}
END_TEST

/* Records are full, whatever the owner's pieces: what TLS adds stays below 0.3 %. */
START_TEST(many_pieces_arrive_in_order_in_full_records)
{
	enum { PIECES = 301, TOTAL_MAX = 2 << 20 };
	uint8_t *from = malloc(TOTAL_MAX), *to = malloc(TOTAL_MAX);
	struct iovec iov[PIECES];
	size_t total = 0, got = 0;
	struct pair p;
	uint64_t before;

	pair_open(&p);
	talk(&p);
	ck_assert(from != NULL && to != NULL);
	for (size_t i = 0; i < TOTAL_MAX; i++)
		from[i] = (uint8_t)(i * 2654435761u >> 13);
	for (uint32_t i = 0; i < PIECES; i++) {
		size_t n = i % 3 == 0 ? 64 : i % 3 == 1 ? 0 + i % 300 : 4096 * (1 + i % 5);

		iov[i] = (struct iovec){from + total, n};
		total += n;
	}
	ck_assert_uint_lt(total, TOTAL_MAX);
	before = p.wire.passed;
	p.send[0].iov = iov;
	p.send[0].iov_count = PIECES;
	fake_arm_on(p.f->env, &p.send_wait[0], &p.send[0].done);
	net_send(p.conns[0], &p.send[0]);
	while (got < total) {
		struct iovec parts[2] = {{to + got, 1000}, {to + got + 1000, 300000}};

		p.recv[1].iov = parts;
		p.recv[1].iov_count = 2;
		fake_arm_on(p.f->env, &p.recv_wait[1], &p.recv[1].done);
		net_recv(p.conns[1], &p.recv[1]);
		ck_assert_int_gt(fake_wait(p.f, &p.recv_wait[1]), 0);
		got += (size_t)p.recv[1].done.rc;
	}
	ck_assert_int_eq(fake_wait(p.f, &p.send_wait[0]), 0);
	ck_assert_uint_eq(got, total);
	ck_assert(memcmp(from, to, total) == 0);
	ck_assert_uint_lt(p.wire.passed - before - total, total * 3 / 1000);
	free(from);
	free(to);
	pair_close(&p);
}
END_TEST

/* RFC 8446, 5.5: a key serves for a bounded number of records. */
START_TEST(keys_are_renewed_under_way)
{
	struct pair p;

	pair_open(&p);
	p.tls[0]->opts.rekey_bytes = 8;
	for (uint32_t i = 0; i < 20; i++)
		talk(&p);
	pair_close(&p);
}
END_TEST

#define STREAM_BYTES (5u << 20)

/* I/O threads that run when the test says so. */
struct threads {
	struct offload port;
	struct offload_req *waiting;
	uint32_t bursts;
	uint8_t sent[STREAM_BYTES], received[2][STREAM_BYTES];
};

static void threads_submit(struct offload *port, struct offload_req *req)
{
	struct threads *t = container_of(port, struct threads, port);

	req->next = t->waiting;
	t->waiting = req;
}

static void threads_run(struct threads *t, struct pair *p)
{
	for (; t->waiting != NULL; t->waiting = t->waiting->next, t->bursts++)
		offload_submit(NULL, t->waiting);
	fake_run_for(p->f, MS_NS);
}

static struct threads *threads_open(struct pair *p)
{
	struct threads *t = calloc(1, sizeof(*t));

	t->port.submit = threads_submit;
	for (size_t i = 0; i < STREAM_BYTES; i++)
		t->sent[i] = (uint8_t)(i * 2654435761u >> 13);
	pair_open(p);
	tls_use_threads(p->tls[1], &t->port);
	talk(p);
	return t;
}

static void start_stream_recv(struct pair *p, struct threads *t, uint32_t i, size_t offset)
{
	start_recv(p, i);
	p->recv_iov[i] = (struct iovec){t->received[i] + offset, STREAM_BYTES - offset};
}

START_TEST(threads_carry_streams_both_ways_through_new_keys_and_full_sockets)
{
	struct pair p;
	struct threads *t = threads_open(&p);
	size_t got[2] = {0};

	tls_use_threads(p.tls[0], &t->port);
	p.wire.piece = (uint32_t[]){0, 50001, 3001}[_i];
	for (uint32_t i = 0; i < 2; i++) {
		p.tls[i]->opts.rekey_bytes = 100000;
		start_send(&p, i, t->sent, STREAM_BYTES);
		start_stream_recv(&p, t, i, 0);
	}
	for (uint32_t turn = 0; got[0] + got[1] < 2 * STREAM_BYTES; turn++) {
		uint32_t i = turn % 2;

		ck_assert_uint_lt(turn, 10000);
		threads_run(t, &p);
		if (got[i] == STREAM_BYTES || completion_armed(&p.recv[i].done))
			continue;
		ck_assert_int_gt(p.recv[i].done.rc, 0);
		got[i] += (size_t)p.recv[i].done.rc;
		if (got[i] < STREAM_BYTES)
			start_stream_recv(&p, t, i, got[i]);
	}
	for (uint32_t i = 0; i < 2; i++) {
		ck_assert_int_eq(fake_wait(p.f, &p.send_wait[i]), 0);
		ck_assert(memcmp(t->sent, t->received[i], STREAM_BYTES) == 0);
	}
	ck_assert_uint_ge(t->bursts, 6);
	talk(&p); /* without running the threads */
	pair_close(&p);
	free(t);
}
END_TEST

static struct threads *receive_in_a_thread(struct pair *p)
{
	struct threads *t = threads_open(p);

	start_send(p, 0, t->sent, STREAM_BYTES);
	ck_assert_int_eq(fake_wait(p->f, &p->send_wait[0]), 0);
	start_stream_recv(p, t, 1, 0);
	fake_run_for(p->f, MS_NS);
	ck_assert_ptr_nonnull(t->waiting);
	return t;
}

START_TEST(a_shutdown_waits_for_the_thread_and_drops_what_it_has_read)
{
	struct pair p;
	struct threads *t = receive_in_a_thread(&p);

	net_shutdown(p.conns[1]);
	fake_run_for(p.f, MS_NS);
	ck_assert(net_peer_closed(p.conns[1]) && completion_armed(&p.recv[1].done));
	ck_assert_int_eq(net_peer_named(p.conns[1], "west"), NET_NAMED_SO);
	threads_run(t, &p);
	ck_assert_int_eq(fake_wait(p.f, &p.recv_wait[1]), -ERR_CLOSED);
	start_recv(&p, 0);
	ck_assert_int_eq(fake_wait(p.f, &p.recv_wait[0]), 0);
	pair_close(&p);
	free(t);
}
END_TEST

START_TEST(a_corrupt_record_that_a_thread_reads_breaks_the_connection)
{
	struct pair p;
	struct threads *t = receive_in_a_thread(&p);

	p.wire.ends[1].data[10 * TLS_RECORD_BYTES] ^= 1;
	threads_run(t, &p);
	ck_assert_int_eq(fake_wait(p.f, &p.recv_wait[1]), 9 * TLS_RECORD_BYTES);
	start_recv(&p, 1);
	ck_assert_int_eq(fake_wait(p.f, &p.recv_wait[1]), -ERR_PROTOCOL);
	pair_close(&p);
	free(t);
}
END_TEST

static void ssl_show(SSL *ssl, const struct pki_pair *pair)
{
	BIO *cert = BIO_new_mem_buf(pair->cert, -1), *key = BIO_new_mem_buf(pair->key, -1);
	X509 *x = PEM_read_bio_X509(cert, NULL, NULL, NULL);
	EVP_PKEY *k = PEM_read_bio_PrivateKey(key, NULL, NULL, NULL);

	ck_assert_int_eq(SSL_use_certificate(ssl, x), 1);
	ck_assert_int_eq(SSL_use_PrivateKey(ssl, k), 1);
	X509_free(x);
	EVP_PKEY_free(k);
	BIO_free(cert);
	BIO_free(key);
}

/* A client of NBD may have no certificate; with one it is known by its common name. */
START_TEST(an_nbd_client_may_have_a_certificate)
{
	const struct certs *c;
	struct pair p;

	for (uint32_t i = 0; i < 2; i++) {
		SSL *ssl;

		pair_init(&p);
		c = certs_make(wall(&p));
		pair_open_as(&p, identity_of(&c->ca, &c->east, IDENTITY_NBD, wall(&p)),
			     identity_of(&c->ca, &c->east, IDENTITY_NBD, wall(&p)), "east");
		ssl = container_of(p.conns[0], struct tls_conn, conn)->ssl;
		if (i == 0)
			SSL_certs_clear(ssl);
		else
			ssl_show(ssl, &c->client);
		SSL_set_max_proto_version(ssl, TLS1_2_VERSION);
		talk(&p);
		ck_assert_int_eq(net_peer_named(p.conns[1], "alice"),
				 i == 0 ? NET_NAMED_NOT : NET_NAMED_SO);
		pair_close(&p);
	}
}
END_TEST

/* RFC 6066: a small client asks for records of 512 bytes; what is sent to him is cut so. */
/* Alice attaches a volume of east, which is at 10.0.0.1. */
static void pair_open_user(struct pair *p, const char *address)
{
	struct tls_opts o = {.peer_count = 0};
	struct identity *user, *site;
	const struct certs *c;

	pair_init(p);
	c = certs_make(wall(p));
	user = identity_of(&c->ca, &c->client, IDENTITY_USER, wall(p));
	site = identity_of(&c->ca, &c->east, IDENTITY_NBD, wall(p));
	ck_assert_int_eq(tls_open(p->f->env, &o, &user, &p->tls[0]), 0);
	ck_assert_int_eq(tls_open(p->f->env, &o, &site, &p->tls[1]), 0);
	p->conns[0] = &p->wire.ends[0].conn;
	p->conns[1] = &p->wire.ends[1].conn;
	ck_assert_int_eq(tls_seal_client(p->tls[0], address, &p->conns[0]), 0);
	ck_assert_int_eq(tls_sealer(p->tls[1])->seal(tls_sealer(p->tls[1]), &p->conns[1]), 0);
}

START_TEST(a_user_believes_only_who_is_named_as_the_address)
{
	static const char *const good[] = {"tcp:10.0.0.1:10809", "10.0.0.1:1", "east:10809"};
	struct pair p;

	for (uint32_t i = 0; i < ARRAY_COUNT(good); i++) {
		pair_open_user(&p, good[i]);
		talk(&p);
		ck_assert_int_eq(net_peer_named(p.conns[1], "alice"), NET_NAMED_SO);
		pair_close(&p);
	}
	pair_open_user(&p, "tcp:10.0.0.2:10809");
	expect_refusal(&p, 0, "is for 'east', '10.0.0.1', not '10.0.0.2'");
	pair_open_user(&p, "[fd00::1]:10809");
	expect_refusal(&p, 0, ", not 'fd00::1'");
}
END_TEST

START_TEST(a_client_may_want_small_records)
{
	static uint8_t from[100000], to[sizeof(from)];
	struct iovec iov = {from, sizeof(from)};
	const struct certs *c;
	size_t got = 0;
	struct pair p;

	pair_init(&p);
	c = certs_make(wall(&p));
	pair_open_as(&p, identity_of(&c->ca, &c->east, IDENTITY_NBD, wall(&p)),
		     identity_of(&c->ca, &c->east, IDENTITY_NBD, wall(&p)), "east");
	ck_assert_int_eq(SSL_set_tlsext_max_fragment_length(
				 container_of(p.conns[0], struct tls_conn, conn)->ssl,
				 TLSEXT_max_fragment_length_512),
			 1);
	talk(&p);
	memset(from, 7, sizeof(from));
	p.send[1].iov = &iov;
	p.send[1].iov_count = 1;
	fake_arm_on(p.f->env, &p.send_wait[1], &p.send[1].done);
	net_send(p.conns[1], &p.send[1]);
	while (got < sizeof(to)) {
		struct iovec part = {to + got, sizeof(to) - got};

		p.recv[0].iov = &part;
		p.recv[0].iov_count = 1;
		fake_arm_on(p.f->env, &p.recv_wait[0], &p.recv[0].done);
		net_recv(p.conns[0], &p.recv[0]);
		ck_assert_int_gt(fake_wait(p.f, &p.recv_wait[0]), 0);
		got += (size_t)p.recv[0].done.rc;
	}
	ck_assert_int_eq(fake_wait(p.f, &p.send_wait[1]), 0);
	ck_assert(memcmp(from, to, sizeof(to)) == 0);
	pair_close(&p);
}
END_TEST

/* Whoever was refused may take his time to read why; only so many are waited for. */
START_TEST(those_who_are_waited_for_are_few)
{
	static const uint8_t junk[64] = "garbage";
	struct fake *f = fake_open(1, 0);
	const struct certs *c = certs_make(clock_wall(f->env->clock));
	struct identity *i =
		identity_of(&c->ca, &c->east, IDENTITY_LINK, clock_wall(f->env->clock));
	struct wire wires[TLS_LINGER_MAX * 2];
	struct tls_opts o = {0};
	struct fake_wait w;
	uint32_t open = 0;
	struct tls *t;

	ck_assert_int_eq(tls_open(f->env, &o, &i, &t), 0);
	for (uint32_t k = 0; k < ARRAY_COUNT(wires); k++) {
		struct net_conn *conn = &wires[k].ends[1].conn;

		wire_open(&wires[k]);
		ck_assert_int_eq(tls_sealer(t)->seal(tls_sealer(t), &conn), 0);
		wire_inject(&wires[k], 1, junk, sizeof(junk));
		fake_run_for(f, 1);
		net_close(&conn);
	}
	fake_run_for(f, MS_NS);
	for (uint32_t k = 0; k < ARRAY_COUNT(wires); k++)
		open += !wires[k].ends[1].closed;
	ck_assert_uint_eq(open, TLS_LINGER_MAX);
	tls_stop(t, fake_arm(f, &w));
	ck_assert_int_eq(fake_wait(f, &w), 0);
	tls_close(&t);
	for (uint32_t k = 0; k < ARRAY_COUNT(wires); k++)
		wire_close(&wires[k]);
	fake_close(&f);
}
END_TEST

/* While TLS is introduced: a site that has none yet connects to us. */
START_TEST(in_clear_only_while_that_is_allowed)
{
	static const char hello[] = "TSRF: a protocol of ours";
	struct pair p;

	for (uint32_t allowed = 0; allowed < 2; allowed++) {
		struct wire wire;
		struct net_conn *old;

		pair_open(&p);
		talk(&p);
		wire_open(&wire);
		old = p.conns[1];
		p.conns[1] = &wire.ends[1].conn;
		p.tls[1]->opts.clear_allowed = allowed != 0;
		ck_assert_int_eq(tls_sealer(p.tls[1])->seal(tls_sealer(p.tls[1]), &p.conns[1]), 0);
		start_recv(&p, 1);
		wire_inject(&wire, 1, hello, sizeof(hello));
		if (allowed != 0) {
			ck_assert_int_eq(fake_wait(p.f, &p.recv_wait[1]), sizeof(hello));
			ck_assert_mem_eq(p.got[1], hello, sizeof(hello));
			ck_assert_int_eq(net_peer_named(p.conns[1], "west"), NET_NAMED_NOT);
			start_send(&p, 1, "word", 4);
			ck_assert_int_eq(fake_wait(p.f, &p.send_wait[1]), 0);
			ck_assert_mem_eq(wire.ends[0].data, "word", 4);
		} else {
			ck_assert_int_lt(fake_wait(p.f, &p.recv_wait[1]), 0);
		}
		net_shutdown(p.conns[1]);
		fake_run_for(p.f, SEC_NS);
		net_close(&p.conns[1]);
		fake_run_for(p.f, MS_NS);
		ck_assert(wire.ends[1].closed);
		wire_close(&wire);
		p.conns[1] = old;
		pair_close(&p);
	}
}
END_TEST

/* A peer with a wrong certificate tries for ever, and strangers come from anywhere. */
START_TEST(refusals_do_not_fill_the_log)
{
	char text[TLS_FAULT_BYTES];
	uint32_t told = 0;
	struct pair p;

	pair_open(&p);
	for (uint32_t i = 0; i < 100; i++) {
		snprintf(text, sizeof(text), "10.0.0.%u: garbage", i / 2);
		tls_note(p.tls[0], text);
		told += tls_take_fault(p.tls[0], text);
	}
	ck_assert_uint_eq(told, TLS_FAULTS_MAX);
	fake_run_for(p.f, 61 * SEC_NS);
	tls_note(p.tls[0], "10.0.0.1: garbage");
	ck_assert(tls_take_fault(p.tls[0], text));
	pair_close(&p);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("tls-conn");
	TCase *t = tcase_create("wire");

	tcase_set_timeout(t, 340); /* of a busy machine */
	tcase_add_test(t, both_ends_talk_and_know_each_other);
	tcase_add_test(t, a_handshake_in_pieces_of_one_byte_is_one);
	tcase_add_test(t, a_wire_cut_at_any_byte_ends_both_sides);
	tcase_add_test(t, a_goodbye_is_told_from_a_cut);
	tcase_add_test(t, another_site_is_refused_by_both_names);
	tcase_add_test(t, another_ca_is_refused);
	tcase_add_test(t, an_expired_certificate_is_refused);
	tcase_add_test(t, tls_1_2_between_sites_is_refused);
	tcase_add_test(t, garbage_is_refused);
	tcase_add_test(t, a_handshake_that_does_not_go_on_ends);
	tcase_add_test(t, many_pieces_arrive_in_order_in_full_records);
	tcase_add_test(t, keys_are_renewed_under_way);
	tcase_add_loop_test(t, threads_carry_streams_both_ways_through_new_keys_and_full_sockets, 0, 3);
	tcase_add_test(t, a_shutdown_waits_for_the_thread_and_drops_what_it_has_read);
	tcase_add_test(t, a_corrupt_record_that_a_thread_reads_breaks_the_connection);
	tcase_add_test(t, an_nbd_client_may_have_a_certificate);
	tcase_add_test(t, a_user_believes_only_who_is_named_as_the_address);
	tcase_add_test(t, a_client_may_want_small_records);
	tcase_add_test(t, those_who_are_waited_for_are_few);
	tcase_add_test(t, refusals_do_not_fill_the_log);
	tcase_add_test(t, in_clear_only_while_that_is_allowed);
	suite_add_tcase(s, t);
	return s;
}
