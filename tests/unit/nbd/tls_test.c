/* SPDX-License-Identifier: Apache-2.0 */
/* tests/unit/nbd/tls_test.c: STARTTLS with real TLS over the simulated network, and who may open what. */
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/nbd/nbd_handshake.h"
#include "engine/nbd/nbd_server.h"
#include "engine/tls/tls_conn.h"
#include "tests/lib/test_main.h"
#include "tests/unit/nbd/fake_volume.h"
#include "tests/unit/nbd/raw_client.h"
#include "tests/unit/tls/bench.h"

#define TCP "fake:10809"
#define UNIX "unix:/nbd"

static struct fake *f;
static struct env *client_env;
static struct conductor *world;
static struct nbd_server *server;
static struct tls *server_tls, *client_tls;

static struct tls *tls_of(struct env *env, const struct pki_pair *own)
{
	const struct certs *c = certs_make(clock_wall(env->clock));
	struct identity *i = identity_of(&c->ca, own, IDENTITY_NBD, clock_wall(env->clock));
	struct tls_opts o = {0};
	struct tls *t;

	ck_assert_int_eq(tls_open(env, &o, &i, &t), 0);
	return t;
}

static void setup(void)
{
	const struct certs *c;

	f = fake_open(7, 0);
	client_env = fake_node_new(f, "client");
	world = fake_conductor_open(f->env);
	fake_volume_add(world, "g/v", 1u << 20, 4096);
	c = certs_make(clock_wall(f->env->clock));
	server_tls = tls_of(f->env, &c->east);
	client_tls = tls_of(client_env, &c->west);
}

static void start(bool required)
{
	struct nbd_server_opts o;

	nbd_server_opts_init(&o);
	o.addresses[0] = TCP;
	o.addresses[1] = UNIX;
	o.address_count = 2;
	o.sealer = tls_sealer(server_tls);
	o.tls_required = required;
	ck_assert_int_eq(nbd_server_open(f->env, fake_bdev(world), &o, &server), 0);
}

static void teardown(void)
{
	struct fake_wait wait;

	nbd_server_close(&server, fake_arm(f, &wait));
	ck_assert_int_eq(fake_wait(f, &wait), 0);
	tls_stop(server_tls, fake_arm(f, &wait));
	ck_assert_int_eq(fake_wait(f, &wait), 0);
	tls_stop(client_tls, fake_arm_env(client_env, &wait));
	ck_assert_int_eq(fake_wait(f, &wait), 0);
	tls_close(&server_tls);
	tls_close(&client_tls);
	fake_conductor_close(&world);
	fake_close(&f);
}

static void seal(struct raw_client *c)
{
	struct tls_conn *t = tls_conn_new(client_tls, false);

	ck_assert_ptr_nonnull(t);
	tls_conn_start(t, &c->conn);
	c->conn = &t->conn;
}

static void raw_tls(struct raw_client *c)
{
	raw_connect(c, f, client_env, TCP);
	raw_greet(c, 3);
	raw_option(c, NBD_OPT_STARTTLS, NULL, 0);
	ck_assert_uint_eq(raw_rep(c), NBD_REP_ACK);
	seal(c);
}

static uint32_t go_in(struct raw_client *c)
{
	static const uint8_t name[] = {0, 0, 0, 3, 'g', '/', 'v', 0, 0};
	uint32_t type;

	raw_option(c, NBD_OPT_GO, name, sizeof(name));
	do {
		type = raw_rep(c);
	} while (type == NBD_REP_INFO);
	return type;
}

START_TEST(a_volume_is_used_over_tls)
{
	uint8_t data[4096], back[4096];
	struct raw_client c;
	uint64_t cookie;

	start(true);
	raw_tls(&c);
	ck_assert_uint_eq(go_in(&c), NBD_REP_ACK);
	memset(data, 0x5a, sizeof(data));
	raw_request(&c, NBD_CMD_WRITE, 1, 8192, sizeof(data));
	raw_send(&c, data, sizeof(data));
	ck_assert_uint_eq(raw_reply(&c, &cookie), 0);
	raw_request(&c, NBD_CMD_READ, 2, 8192, sizeof(back));
	ck_assert_uint_eq(raw_reply(&c, &cookie), 0);
	ck_assert_uint_eq(raw_recv(&c, back, sizeof(back)), sizeof(back));
	ck_assert_mem_eq(data, back, sizeof(back));
	raw_close(&c);
}
END_TEST

START_TEST(where_tls_is_demanded_nothing_goes_before_it)
{
	struct raw_client c;

	start(true);
	raw_connect(&c, f, client_env, TCP);
	raw_greet(&c, 3);
	raw_option(&c, NBD_OPT_LIST, NULL, 0);
	ck_assert_uint_eq(raw_rep(&c), NBD_REP_ERR_TLS_REQD);
	ck_assert_uint_eq(go_in(&c), NBD_REP_ERR_TLS_REQD);
	raw_option(&c, NBD_OPT_STARTTLS, "x", 1);
	ck_assert_uint_eq(raw_rep(&c), NBD_REP_ERR_INVALID);
	raw_option(&c, NBD_OPT_ABORT, NULL, 0);
	ck_assert_uint_eq(raw_rep(&c), NBD_REP_ACK);
	ck_assert(raw_at_end(&c));
	raw_close(&c);

	raw_connect(&c, f, client_env, TCP);
	raw_greet(&c, 3);
	raw_option(&c, NBD_OPT_EXPORT_NAME, "g/v", 3);
	ck_assert(raw_at_end(&c)); /* it cannot be refused otherwise */
	raw_close(&c);

	raw_connect(&c, f, client_env, UNIX); /* never leaves the machine */
	ck_assert_uint_eq(raw_go(&c, "g/v"), NBD_REP_ACK);
	raw_close(&c);
}
END_TEST

START_TEST(tls_begins_once)
{
	struct raw_client c;

	start(false);
	raw_tls(&c);
	raw_option(&c, NBD_OPT_STARTTLS, NULL, 0);
	ck_assert_uint_eq(raw_rep(&c), NBD_REP_ERR_INVALID);
	ck_assert_uint_eq(go_in(&c), NBD_REP_ACK);
	raw_close(&c);
}
END_TEST

/* Somebody on the way puts an option behind the client's STARTTLS: it is not answered, sealed or not. */
START_TEST(bytes_behind_starttls_close)
{
	uint8_t two[2 * NBD_OPTION_BYTES];
	struct raw_client c;
	struct cursor put;

	start(false);
	raw_connect(&c, f, client_env, TCP);
	raw_greet(&c, 3);
	cursor_init(&put, two, sizeof(two));
	nbd_put_option(&put, NBD_OPT_STARTTLS, 0);
	nbd_put_option(&put, NBD_OPT_LIST, 0);
	raw_send(&c, two, sizeof(two));
	if (raw_rep(&c) == NBD_REP_ACK) {
		seal(&c);
		ck_assert(raw_at_end(&c));
	}
	raw_close(&c);
}
END_TEST

START_TEST(a_failed_handshake_closes)
{
	static const uint8_t junk[200] = "this is not a ClientHello, whatever else it may be";
	struct raw_client c;

	start(false);
	raw_connect(&c, f, client_env, TCP);
	raw_greet(&c, 3);
	raw_option(&c, NBD_OPT_STARTTLS, NULL, 0);
	ck_assert_uint_eq(raw_rep(&c), NBD_REP_ACK);
	raw_send(&c, junk, sizeof(junk));
	fake_run_for(f, 2 * SEC_NS);
	while (!raw_at_end(&c)) /* an alert */
		;
	raw_close(&c);
}
END_TEST

/* Whatever was agreed in clear is agreed anew, also what is not known here yet. */
START_TEST(everything_but_the_flags_is_forgotten)
{
	struct nbd_handshake *h = malloc(sizeof(*h));
	uint8_t out[4096], in[4 + NBD_OPTION_BYTES] = {0, 0, 0, 3};
	struct cursor put;
	uint32_t used, set = 0;

	cursor_init(&put, in + 4, NBD_OPTION_BYTES);
	nbd_put_option(&put, NBD_OPT_STARTTLS, 0);
	cursor_init(&put, out, sizeof(out));
	nbd_handshake_init(h, &put);
	memset(&h->option, 0xff, sizeof(*h) - offsetof(struct nbd_handshake, option));
	h->options = 0;
	h->tls = NBD_TLS_OPTIONAL;
	ck_assert_int_eq(nbd_handshake_step(h, in, 4, &used, &put), NBD_HANDSHAKE_AGAIN);
	ck_assert_int_eq(nbd_handshake_step(h, in + 4, NBD_OPTION_BYTES, &used, &put),
			 NBD_HANDSHAKE_SEAL);
	nbd_handshake_sealed(h);
	ck_assert(h->no_zeroes && h->tls == NBD_TLS_SEALED && h->options == 1);
	for (size_t i = 0; i < sizeof(*h); i++)
		set += ((const uint8_t *)h)[i] != 0;
	ck_assert_uint_le(set, 4); /* state, tls, no_zeroes, options */
	free(h);
}
END_TEST

START_TEST(a_groups_list_decides_who_opens_it)
{
	static const struct {
		const char *allow;
		bool clear, sealed;
	} cases[] = {{"west", false, true}, {"alice", false, false}, {"10.0.0.0/8", false, false}};
	struct raw_client c;

	start(false);
	for (uint32_t i = 0; i < 3; i++) {
		strcpy(world->volumes[0].info.allow, cases[i].allow);
		raw_connect(&c, f, client_env, TCP);
		ck_assert_uint_eq(raw_go(&c, "g/v"),
				  cases[i].clear ? NBD_REP_ACK : NBD_REP_ERR_POLICY);
		raw_option(&c, NBD_OPT_LIST, NULL, 0);
		ck_assert_uint_eq(raw_rep(&c), NBD_REP_ACK); /* nothing is shown */
		raw_close(&c);
		raw_tls(&c);
		ck_assert_uint_eq(go_in(&c), cases[i].sealed ? NBD_REP_ACK : NBD_REP_ERR_POLICY);
		raw_close(&c);
	}
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("nbd-tls");
	TCase *t = tcase_create("starttls");

	tcase_set_timeout(t, 60);
	tcase_add_checked_fixture(t, setup, teardown);
	tcase_add_test(t, a_volume_is_used_over_tls);
	tcase_add_test(t, where_tls_is_demanded_nothing_goes_before_it);
	tcase_add_test(t, tls_begins_once);
	tcase_add_test(t, bytes_behind_starttls_close);
	tcase_add_test(t, a_failed_handshake_closes);
	tcase_add_test(t, a_groups_list_decides_who_opens_it);
	suite_add_tcase(s, t);
	t = tcase_create("state");
	tcase_add_test(t, everything_but_the_flags_is_forgotten);
	suite_add_tcase(s, t);
	return s;
}
