/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A connection that the server has stopped reading, because its write waits for space.
 *
 * The server has one request slot, so the client's second write stays unread.  Each test begins
 * half a second after the first write has been answered.
 */
#include "engine/nbd/nbd_server.h"
#include "tests/lib/test_main.h"
#include "tests/unit/nbd/fake_volume.h"
#include "tests/unit/nbd/raw_client.h"

#define ADDRESS "tcp:fake:10809"

static struct fake *f;
static struct conductor *world;
static struct nbd_server *server;
static struct raw_client client;

static void send_write(uint64_t cookie)
{
	static const uint8_t block[4096];

	ck_assert_int_eq(raw_request(&client, NBD_CMD_WRITE, cookie, 0, sizeof(block)), 0);
	ck_assert_int_eq(raw_send(&client, block, sizeof(block)), 0);
}

static void expect_reply(uint64_t cookie)
{
	uint64_t got = 0;

	ck_assert_uint_eq(raw_reply(&client, &got), 0);
	ck_assert_uint_eq(got, cookie);
}

static void stall_and_answer(bool is_attachment, bool lacks_space)
{
	struct volume_client *attached;
	struct nbd_server_opts opts;
	struct volume *v;

	f = fake_open(7, 0);
	world = fake_conductor_open(f->env);
	v = fake_volume_add(world, "g/v", 1U << 20, 4096);
	nbd_server_opts_init(&opts);
	opts.addresses[0] = ADDRESS;
	opts.address_count = opts.requests_max = 1;
	opts.buf_reserve = 0;
	ck_assert_int_eq(nbd_server_open(f->env, fake_bdev(world), &opts, &server), 0);
	raw_connect(&client, f, fake_node_new(f, "client"), ADDRESS);
	ck_assert_uint_eq(raw_go(&client, "g/v"), NBD_REP_ACK);

	world->hold = true;
	send_write(1);
	send_write(2);
	attached = container_of(list_first(&v->clients), struct volume_client, link);
	attached->follows = is_attachment;
	attached->waiting_count = lacks_space;
	fake_run_for(f, 100 * SEC_NS);
	attached->waiting_count = 0;
	world->hold = false;
	fake_release(world, 1, 0);
	expect_reply(1);
	fake_run_for(f, 500 * MS_NS);
}

static void close_server(void)
{
	struct fake_wait wait;

	nbd_server_close(&server, fake_arm(f, &wait));
	ck_assert_int_eq(fake_wait(f, &wait), 0);
	fake_conductor_close(&world);
	fake_close(&f);
}

/* Its FIN is behind the unread data, so the first sign is the reset that answers the reply. */
START_TEST(the_unread_write_of_a_dead_client_is_not_started)
{
	stall_and_answer(false, true);
	raw_close(&client);
	fake_run_for(f, 10 * SEC_NS);
	ck_assert_uint_eq(world->writes, 1);
	close_server();
}
END_TEST

START_TEST(a_live_client_is_delayed_only_once)
{
	stall_and_answer(false, true);
	expect_reply(2);
	send_write(3);
	fake_run_for(f, 100 * MS_NS);
	ck_assert_uint_eq(world->writes, 3);
	raw_close(&client);
	close_server();
}
END_TEST

START_TEST(neither_an_attachment_nor_a_slow_write_is_delayed)
{
	stall_and_answer(_i, _i);
	ck_assert_uint_eq(world->writes, 2);
	raw_close(&client);
	close_server();
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("nbd-stall");
	TCase *tc = tcase_create("stall");

	tcase_set_timeout(tc, 120);
	tcase_add_test(tc, the_unread_write_of_a_dead_client_is_not_started);
	tcase_add_test(tc, a_live_client_is_delayed_only_once);
	tcase_add_loop_test(tc, neither_an_attachment_nor_a_slow_write_is_delayed, 0, 2);
	suite_add_tcase(s, tc);
	return s;
}
