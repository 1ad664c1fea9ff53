/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Clients that misbehave, against the whole server: what broke other servers (the CVE is named at each test),
 * and that others do not feel it.  Hostile lengths: handshake_test.c, request_test.c, structured_test.c.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/nbd/nbd_server.h"
#include "tests/lib/test_main.h"
#include "tests/unit/nbd/fake_volume.h"
#include "tests/unit/nbd/raw_client.h"

#define MIB (1u << 20)
#define SIZE (16u * MIB)
#define ADDRESS "tcp:fake:10809"

static struct fake *f;
static struct env *client_env;
static struct conductor *world;
static struct volume *v;
static struct nbd_server *server;
static uint8_t *data;

static void setup(void)
{
	struct nbd_server_opts opts;

	f = fake_open(7, 0);
	client_env = fake_node_new(f, "client");
	world = fake_conductor_open(f->env);
	v = fake_volume_add(world, "g/v", SIZE, 4096);
	data = calloc(1, SIZE);
	nbd_server_opts_init(&opts);
	opts.addresses[0] = ADDRESS;
	opts.address_count = 1;
	opts.buf_reserve = 0;
	ck_assert_int_eq(nbd_server_open(f->env, fake_bdev(world), &opts, &server), 0);
}

static void teardown(void)
{
	struct fake_wait wait;

	if (server != NULL) {
		nbd_server_close(&server, fake_arm(f, &wait));
		ck_assert_int_eq(fake_wait(f, &wait), 0);
	}
	ck_assert_uint_eq(buf_pool_free_count(f->env->bufs, BUF_1M),
			  f->world_env->buf_sizes.count[BUF_1M]);
	fake_conductor_close(&world);
	fake_close(&f);
	free(data);
}

static uint32_t connections(void)
{
	struct nbd_server_status status;

	nbd_server_status(server, &status);
	return status.connections;
}

/* It connects, asks for something, and is answered within `ns`. */
static void expect_service(uint64_t ns)
{
	uint64_t cookie, began = f->env->clock->ops->now(f->env->clock).v;
	struct raw_client c;

	raw_connect(&c, f, client_env, ADDRESS);
	ck_assert_uint_eq(raw_go(&c, "g/v"), NBD_REP_ACK);
	ck_assert_int_eq(raw_request(&c, NBD_CMD_READ, 1, 0, 4096), 0);
	ck_assert_uint_eq(raw_reply(&c, &cookie), 0);
	ck_assert_uint_eq(raw_recv(&c, data, 4096), 4096);
	ck_assert_uint_le(f->env->clock->ops->now(f->env->clock).v - began, ns);
	raw_close(&c);
}

/* CVE-2013-7441, CVE-2017-9524: the client leaves before or while it negotiates, at any byte. */
START_TEST(client_may_leave_at_any_byte_of_the_handshake)
{
	static const char talk[] = "\0\0\0\3IHAVEOPT\0\0\0\x8\0\0\0\0"
				   "IHAVEOPT\0\0\0\3\0\0\0\0"
				   "IHAVEOPT\0\0\0\7\0\0\0\x9\0\0\0\3g/v\0\0";

	for (uint32_t n = 0; n < sizeof(talk); n++) {
		struct raw_client c;

		raw_connect(&c, f, client_env, ADDRESS);
		if (n > 0)
			ck_assert_int_eq(raw_send(&c, talk, n), 0);
		raw_close(&c);
	}
	fake_run_for(f, SEC_NS);
	ck_assert_uint_eq(connections(), 0);
	expect_service(SEC_NS);
}
END_TEST

/* CVE-2017-15118, CVE-2020-10761: the longest name, and what is said about it. */
START_TEST(longest_name_is_refused_with_a_short_text)
{
	uint8_t payload[4 + NBD_STRING_BYTES_MAX + 2] = {0, 0, 0x10, 0};
	struct raw_client c;

	memset(payload + 4, 'x', NBD_STRING_BYTES_MAX);
	raw_connect(&c, f, client_env, ADDRESS);
	raw_greet(&c, 3);
	for (uint32_t i = 0; i < 5; i++) {
		raw_option(&c, i % 2 == 0 ? NBD_OPT_GO : NBD_OPT_INFO, payload, sizeof(payload));
		ck_assert_uint_eq(raw_rep(&c), NBD_REP_ERR_UNKNOWN);
	}
	ck_assert_uint_eq(raw_go_on(&c, "g/v"), NBD_REP_ACK);
	raw_close(&c);
}
END_TEST

/* CVE-2017-15119: an option of a mebibyte that comes drop by drop is not waited for. */
START_TEST(option_that_trickles_in_ends_with_the_handshake)
{
	uint8_t header[NBD_OPTION_BYTES];
	struct raw_client c;
	struct cursor put;

	raw_connect(&c, f, client_env, ADDRESS);
	raw_greet(&c, 3);
	cursor_init(&put, header, sizeof(header));
	nbd_put_option(&put, 99, 1 << 20);
	ck_assert_int_eq(raw_send(&c, header, sizeof(header)), 0);
	for (uint32_t i = 0; i < 14; i++) {
		(void)raw_send(&c, "x", 1);
		fake_run_for(f, SEC_NS);
	}
	ck_assert_uint_eq(connections(), 0);
	raw_close(&c);
}
END_TEST

/* The same with the payload of a write: a mebibyte a minute is the least. */
START_TEST(payload_that_trickles_in_is_closed)
{
	struct raw_client c;

	raw_connect(&c, f, client_env, ADDRESS);
	ck_assert_uint_eq(raw_go(&c, "g/v"), NBD_REP_ACK);
	ck_assert_int_eq(raw_request(&c, NBD_CMD_WRITE, 1, 0, MIB), 0);
	for (uint32_t i = 0; i < 9; i++) {
		(void)raw_send(&c, "x", 1);
		fake_run_for(f, 8 * SEC_NS);
	}
	ck_assert_uint_eq(connections(), 0);
	ck_assert_uint_eq(world->writes, 0);
	raw_close(&c);
}
END_TEST

/* CVE-2024-7409: clients in every state hold their sockets while the server stops. */
START_TEST(server_stops_with_clients_in_every_state)
{
	struct raw_client c[5];
	struct fake_wait wait;

	for (uint32_t i = 0; i < 5; i++)
		raw_connect(&c[i], f, client_env, ADDRESS);
	raw_greet(&c[1], 3);
	for (uint32_t i = 2; i < 5; i++)
		ck_assert_uint_eq(raw_go(&c[i], "g/v"), NBD_REP_ACK);
	ck_assert_int_eq(raw_request(&c[3], NBD_CMD_WRITE, 1, 0, 8192), 0); /* without payload */
	ck_assert_int_eq(raw_request(&c[4], NBD_CMD_READ, 1, 0, SIZE), 0);  /* not read */
	nbd_server_close(&server, fake_arm(f, &wait));
	fake_run_for(f, 100 * SEC_NS);
	ck_assert_int_eq(fake_wait(f, &wait), 0);
	for (uint32_t i = 0; i < 5; i++)
		raw_close(&c[i]);
}
END_TEST

/* CVE-2019-14850, CVE-2019-14851: nothing is opened before GO, and options may come in any order. */
START_TEST(volume_is_opened_by_go_only)
{
	static const uint32_t options[] = {11, 9, 10, 8, 3, 6, 5, 4, 10, 8, 11, 9, 99, 6};
	struct raw_client c;

	raw_connect(&c, f, client_env, ADDRESS);
	raw_greet(&c, 3);
	for (uint32_t i = 0; i < 14; i++) {
		uint32_t type;

		raw_option(&c, options[i], "\0\0\0\3g/v\0\0\0\0",
			   i % 3 == 0	? 0
			   : i % 3 == 1 ? 9
					: 11);
		while ((type = raw_rep(&c)) == NBD_REP_SERVER || type == NBD_REP_INFO ||
		       type == NBD_REP_META_CONTEXT)
			;
		ck_assert_uint_ne(type, RAW_EOF);
		ck_assert(list_empty(&v->clients));
	}
	raw_close(&c);
}
END_TEST

/* More of them than there may be: the oldest go, and nobody waits. */
START_TEST(a_thousand_half_open_handshakes_do_not_delay_a_client)
{
	struct raw_client *c = calloc(NBD_HALVES_MAX + 100, sizeof(*c));

	for (uint32_t i = 0; i < NBD_HALVES_MAX + 100; i++)
		raw_connect(&c[i], f, client_env, ADDRESS);
	expect_service(100 * MS_NS);
	ck_assert_uint_le(connections(), NBD_HALVES_MAX + 1);
	fake_run_for(f, 13 * SEC_NS);
	ck_assert_uint_eq(connections(), 0);
	for (uint32_t i = 0; i < NBD_HALVES_MAX + 100; i++)
		raw_close(&c[i]);
	free(c);
}
END_TEST

/* Each holds what it can; there is always something left for the next. */
START_TEST(clients_that_do_not_read_leave_buffers_to_others)
{
	struct raw_client c[12];

	for (uint32_t i = 0; i < 12; i++) {
		raw_connect(&c[i], f, client_env, ADDRESS);
		ck_assert_uint_eq(raw_go(&c[i], "g/v"), NBD_REP_ACK);
		for (uint32_t k = 0; k < 64; k++)
			ck_assert_int_eq(raw_request(&c[i], NBD_CMD_READ, k, 0, SIZE), 0);
		fake_run_for(f, 100 * MS_NS);
		if (i < 6)
			expect_service(100 * MS_NS);
	}
	for (uint32_t i = 0; i < 12; i++)
		raw_close(&c[i]);
	expect_service(SEC_NS);
}
END_TEST

/* A list costs more the more there is to list, and a client needs no permission to ask for it. */
START_TEST(many_lists_do_not_hold_up_others)
{
	[[gnu::nonstring]] uint8_t all[4 + 3 + 4 + 4 + 10] =
		"\0\0\0\3g/v\0\0\0\1\0\0\0\12twinshore:";
	struct raw_client c;
	uint64_t before;
	char name[16];

	for (uint32_t i = 0; i < 500; i++) {
		snprintf(name, sizeof(name), "g/v%u", i);
		fake_volume_add(world, name, 4096, 4096);
	}
	raw_connect(&c, f, client_env, ADDRESS);
	raw_greet(&c, NBD_FLAG_FIXED_NEWSTYLE);
	before = world->looks;
	for (uint32_t i = 0; i < 20; i++)
		raw_option(&c, NBD_OPT_LIST_META_CONTEXT, all, sizeof(all));
	fake_run_for(f, 10 * MS_NS);
	ck_assert_uint_le(world->looks - before, 2 * 4096); /* a tick may lie between */
	expect_service(100 * MS_NS);
	for (uint32_t i = 0; i < 20; i++)
		ck_assert_uint_eq(raw_rep(&c), NBD_REP_ACK);
	ck_assert_uint_eq(world->looks - before, 20 * 502);
	raw_close(&c);
}
END_TEST

START_TEST(many_questions_do_not_hold_up_others)
{
	static const uint8_t info[4 + 3 + 2] = "\0\0\0\3g/v\0";
	struct raw_client c[40];

	for (uint32_t i = 0; i < ARRAY_COUNT(c); i++) {
		raw_connect(&c[i], f, client_env, ADDRESS);
		raw_greet(&c[i], NBD_FLAG_FIXED_NEWSTYLE);
	}
	for (uint32_t i = 0; i < ARRAY_COUNT(c); i++)
		for (uint32_t k = 0; k < 250; k++)
			raw_option(&c[i], NBD_OPT_INFO, info, sizeof(info));
	ck_assert_uint_le(world->finds,
			  2 * 4096 + ARRAY_COUNT(c) * 16); /* a tick may lie between */
	expect_service(100 * MS_NS);
	for (uint32_t i = 0; i < ARRAY_COUNT(c); i++)
		raw_close(&c[i]);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("nbd-hostile");
	TCase *tc = tcase_create("hostile");

	tcase_set_timeout(tc, 120);
	tcase_add_checked_fixture(tc, setup, teardown);
	tcase_add_test(tc, client_may_leave_at_any_byte_of_the_handshake);
	tcase_add_test(tc, longest_name_is_refused_with_a_short_text);
	tcase_add_test(tc, option_that_trickles_in_ends_with_the_handshake);
	tcase_add_test(tc, payload_that_trickles_in_is_closed);
	tcase_add_test(tc, server_stops_with_clients_in_every_state);
	tcase_add_test(tc, volume_is_opened_by_go_only);
	tcase_add_test(tc, a_thousand_half_open_handshakes_do_not_delay_a_client);
	tcase_add_test(tc, clients_that_do_not_read_leave_buffers_to_others);
	tcase_add_test(tc, many_lists_do_not_hold_up_others);
	tcase_add_test(tc, many_questions_do_not_hold_up_others);
	suite_add_tcase(s, tc);
	return s;
}
