/* SPDX-License-Identifier: Apache-2.0 */
/* Sessions in export names: how they are read, who supersedes whom, who is refused (QUORUM J14), and who stays. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/nbd/nbd_server.h"
#include "engine/nbd/nbd_session.h"
#include "tests/lib/test_main.h"
#include "tests/unit/nbd/fake_volume.h"
#include "tests/unit/nbd/raw_client.h"

#define ADDRESS "10.0.0.1:10809"
#define S "c0ffee00-1111-4222-8333-444455556666"

static struct fake *f;
static struct env *client_env;
static struct conductor *world;
static struct volume *v;
static struct nbd_server *server;
static uint8_t data[4096];

static void setup(void)
{
	struct nbd_server_opts opts;

	f = fake_open(7, 0);
	client_env = fake_node_new(f, "client");
	world = fake_conductor_open(f->env);
	v = fake_volume_add(world, "g/v", 1 << 20, 4096);
	v->info.content_generation = 5;
	nbd_server_opts_init(&opts);
	opts.addresses[0] = ADDRESS;
	opts.address_count = 1;
	opts.buf_reserve = 0;
	opts.requests_max = 1;
	ck_assert_int_eq(nbd_server_open(f->env, fake_bdev(world), &opts, &server), 0);
}

static void teardown(void)
{
	struct fake_wait wait;

	nbd_server_close(&server, fake_arm(f, &wait));
	ck_assert_int_eq(fake_wait(f, &wait), 0);
	fake_conductor_close(&world);
	fake_close(&f);
}

static uint32_t go(struct raw_client *c, const char *name)
{
	raw_connect(c, f, client_env, ADDRESS);
	return raw_go(c, name);
}

static void write_at(struct raw_client *c, uint64_t cookie)
{
	ck_assert_int_eq(raw_request(c, NBD_CMD_WRITE, cookie, 0, sizeof(data)), 0);
	ck_assert_int_eq(raw_send(c, data, sizeof(data)), 0);
}

START_TEST(a_session_is_split_from_the_name)
{
	static const char name[] = "g/v?session=" S "&slot=3&gen=18446744073709551615&content=7";
	struct nbd_session s;

	ck_assert_int_eq(nbd_session_parse(name, sizeof(name) - 1, &s), 3);
	ck_assert(s.known && s.has_content);
	ck_assert_uint_eq(s.slot, 3);
	ck_assert_uint_eq(s.gen, UINT64_MAX);
	ck_assert_uint_eq(s.content, 7);
	ck_assert_int_eq(nbd_session_parse("g/v", 3, &s), 3);
	ck_assert(!s.known);
	ck_assert_int_eq(nbd_session_parse("", 0, &s), 0);
	ck_assert_int_eq(nbd_session_parse("g/why?", 6, &s), 6);
	ck_assert(!s.known);
	ck_assert_int_eq(nbd_session_parse("?session=" S, 9 + 36, &s), 0);
	ck_assert(s.known && !s.has_content);
}
END_TEST

START_TEST(anything_else_after_the_question_mark_is_refused)
{
	static const char *const names[] = {
		"g/v?session=1",
		"g/v?session=" S "&",
		"g/v?session=" S "&slot=",
		"g/v?session=" S "&slot=4294967296",
		"g/v?session=" S "&gen=18446744073709551616",
		"g/v?session=" S "&gen=-1",
		"g/v?session=" S "&gen=1&gen=2",
		"g/v?session=" S "&colour=1",
		"g/v?session=" S "?gen=1",
		"g/v?session=00000000-0000-0000-0000-000000000000",
	};
	struct nbd_session s;

	for (uint32_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
		ck_assert_msg(nbd_session_parse(names[i], (uint32_t)strlen(names[i]), &s) ==
				      -ERR_INVALID,
			      "%s", names[i]);
}
END_TEST

/* It is connected already, as the kernel's device is, whose administrator tells it the new size. */
START_TEST(a_volume_that_has_grown_is_served_whole_to_who_is_there)
{
	static const uint32_t errors[] = {NBD_ENOSPC, 0, NBD_ENOSPC};
	struct raw_client c;

	v->info.bytes = 1 << 19;
	ck_assert_uint_eq(go(&c, "g/v"), NBD_REP_ACK);
	for (uint32_t i = 0; i < ARRAY_COUNT(errors); i++) {
		uint64_t got = 0;

		ck_assert_int_eq(raw_request(&c, NBD_CMD_WRITE, i,
					     v->info.bytes - (i == 1 ? 4096 : 0), sizeof(data)),
				 0);
		ck_assert_int_eq(raw_send(&c, data, sizeof(data)), 0);
		ck_assert_uint_eq(raw_reply(&c, &got), errors[i]);
		v->info.bytes = 1 << 20;
	}
	raw_close(&c);
}
END_TEST

/* The write that was read and not started is gone; the one that the volume had ends before GO is answered. */
START_TEST(a_newer_connection_of_a_slot_ends_the_older_one_first)
{
	struct raw_client older, newer;
	uint8_t option[128] = {0};
	uint32_t n = (uint32_t)snprintf((char *)option + 4, 100, "g/v?session=%s&slot=1&gen=8", S);

	ck_assert_uint_eq(go(&older, "g/v?session=" S "&slot=1&gen=7"), NBD_REP_ACK);
	world->hold = true;
	write_at(&older, 1);
	write_at(&older, 2);
	fake_run_for(f, SEC_NS);
	ck_assert_uint_eq(world->held_count, 1);
	raw_connect(&newer, f, client_env, ADDRESS);
	raw_greet(&newer, 3);
	option[3] = (uint8_t)n;
	raw_option(&newer, NBD_OPT_GO, option, 4 + n + 2);
	fake_run_for(f, SEC_NS);
	ck_assert_uint_eq(world->held_count, 1);
	world->hold = false;
	fake_release(world, 1, 0);
	for (uint32_t rep = raw_rep(&newer); rep != NBD_REP_ACK; rep = raw_rep(&newer))
		ck_assert_uint_eq(rep, NBD_REP_INFO);
	ck_assert_uint_eq(world->writes, 1);
	fake_run_for(f, SEC_NS);
	ck_assert_uint_eq(world->writes, 1);
	write_at(&newer, 3);
	ck_assert_uint_eq(raw_reply(&newer, &(uint64_t){0}), 0);
	ck_assert(raw_at_end(&older));
	raw_close(&older);
	raw_close(&newer);
}
END_TEST

START_TEST(an_older_or_equal_one_is_refused_and_other_slots_are_left_alone)
{
	struct raw_client a, b, c, plain;

	ck_assert_uint_eq(go(&a, "g/v?session=" S "&slot=1&gen=7"), NBD_REP_ACK);
	ck_assert_uint_eq(go(&b, "g/v?session=" S "&slot=1&gen=7"), NBD_REP_ERR_POLICY);
	raw_close(&b);
	ck_assert_uint_eq(go(&b, "g/v?session=" S "&slot=1&gen=6"), NBD_REP_ERR_POLICY);
	ck_assert_uint_eq(go(&c, "g/v?session=" S "&slot=2&gen=1"), NBD_REP_ACK);
	ck_assert_uint_eq(go(&plain, "g/v"), NBD_REP_ACK);
	write_at(&a, 1);
	ck_assert_uint_eq(raw_reply(&a, &(uint64_t){0}), 0);
	raw_close(&a);
	raw_close(&b);
	raw_close(&c);
	raw_close(&plain);
}
END_TEST

START_TEST(a_session_of_another_content_generation_is_refused_until_it_attaches_anew)
{
	struct raw_client c;

	ck_assert_uint_eq(go(&c, "g/v?session=" S "&slot=0&gen=1&content=4"), NBD_REP_ERR_POLICY);
	raw_close(&c);
	ck_assert_uint_eq(go(&c, "g/v?session=" S "&slot=0&gen=2&content=5"), NBD_REP_ACK);
	raw_close(&c);
	v->info.content_generation = 6; /* a forced failover */
	ck_assert_uint_eq(go(&c, "g/v?session=" S "&slot=0&gen=3&content=5"), NBD_REP_ERR_POLICY);
	raw_close(&c);
	ck_assert_uint_eq(go(&c, "g/v?session=" S "&slot=0&gen=4"), NBD_REP_ACK); /* on purpose */
	raw_close(&c);
}
END_TEST

START_TEST(an_exclusive_volume_has_one_client_at_a_time)
{
	struct raw_client a, b, c;

	v->info.exclusive = true;
	ck_assert_uint_eq(go(&a, "g/v"), NBD_REP_ACK);
	ck_assert_uint_eq(go(&b, "g/v"), NBD_REP_ERR_POLICY);
	raw_close(&b);
	ck_assert_uint_eq(go(&b, "g/v?session=" S "&slot=1&gen=7"), NBD_REP_ERR_POLICY);
	raw_close(&b);
	raw_close(&a);
	ck_assert_uint_eq(go(&a, "g/v?session=" S "&slot=1&gen=7"), NBD_REP_ACK);
	ck_assert_uint_eq(go(&b, "g/v?session=" S "&slot=2&gen=1"), NBD_REP_ACK); /* the same one */
	ck_assert_uint_eq(go(&c, "g/v?session=" S "&slot=1&gen=8"), NBD_REP_ACK);
	ck_assert(raw_at_end(&a));
	raw_close(&a);
	ck_assert_uint_eq(go(&a, "g/v"), NBD_REP_ERR_POLICY);
	raw_close(&a);
	raw_close(&b);
	raw_close(&c);
}
END_TEST

/* A clone's volumes have the UUIDs of those they come from. */
START_TEST(a_client_of_a_clone_is_none_of_the_exclusive_volume)
{
	struct volume *clone = fake_volume_add(world, "clone/v", 1 << 20, 4096);
	struct raw_client a, b;

	clone->info.uuid = v->info.uuid;
	v->info.exclusive = clone->info.exclusive = true;
	ck_assert_uint_eq(go(&a, "clone/v"), NBD_REP_ACK);
	ck_assert_uint_eq(go(&b, "g/v"), NBD_REP_ACK);
	raw_close(&a);
	raw_close(&b);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *s = suite_create("nbd_session");
	TCase *tc = tcase_create("session");

	suite_add_tcase(s, tc);
	tcase_add_checked_fixture(tc, setup, teardown);
	tcase_set_timeout(tc, 60);
	tcase_add_test(tc, a_session_is_split_from_the_name);
	tcase_add_test(tc, anything_else_after_the_question_mark_is_refused);
	tcase_add_test(tc, a_newer_connection_of_a_slot_ends_the_older_one_first);
	tcase_add_test(tc, an_older_or_equal_one_is_refused_and_other_slots_are_left_alone);
	tcase_add_test(tc,
		       a_session_of_another_content_generation_is_refused_until_it_attaches_anew);
	tcase_add_test(tc, a_volume_that_has_grown_is_served_whole_to_who_is_there);
	tcase_add_test(tc, an_exclusive_volume_has_one_client_at_a_time);
	tcase_add_test(tc, a_client_of_a_clone_is_none_of_the_exclusive_volume);
	return s;
}
