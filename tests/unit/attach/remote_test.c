/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A volume that is followed from site to site: two real front doors over volumes in memory, in the simulated world.
 * A takeover copies what the old primary has done, and closes or cuts off its clients.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/nbd/nbd_server.h"
#include "proto/nbd.h"
#include "tests/lib/fakes.h"
#include "tests/lib/test_main.h"
#include "tests/sim/prng.h"
#include "tests/unit/nbd/fake_volume.h"
#include "tools/lib/attach/line.h"
#include "tools/lib/attach/remote.h"

#define BYTES (1u << 20)
#define ASKS_MAX 48u

struct site {
	struct env *env;
	struct world_node *node;
	struct conductor *conductor;
	struct volume *volume;
	struct nbd_server *server;
};

/* One request of the test's own. */
struct ask {
	struct op op;
	struct volume_io io;
	struct buf *buf;
	bool busy;
};

static struct fake *f;
static struct env *here;
static struct site sites[2];
static struct remote *remote;
static struct op owner;
static struct ask asks[ASKS_MAX];

static void owner_step(struct op *op)
{
	(void)op; /* the view is looked at when it matters */
}

/* The remote here has no TLS, so that it is never asked for. */
static int seal_never(struct net_sealer *s, struct net_conn **conn)
{
	(void)s;
	(void)conn;
	ck_abort_msg("TLS was begun");
	return -ERR_PERMISSION;
}

static struct net_sealer sealer = {.seal = seal_never};

static void site_open(struct site *s, struct env *env, const char *address, bool tls)
{
	struct nbd_server_opts opts;

	s->env = env;
	s->node = container_of(env, struct world_env, env)->node;
	s->conductor = fake_conductor_open(env);
	s->volume = fake_volume_add(s->conductor, "g/v", BYTES, 4096);
	s->volume->info.content_generation = 5;
	nbd_server_opts_init(&opts);
	opts.addresses[0] = address;
	opts.address_count = 1;
	opts.buf_reserve = 0;
	opts.connections_max = 256;
	opts.sealer = &sealer;
	opts.tls_required = tls;
	ck_assert_int_eq(nbd_server_open(env, fake_bdev(s->conductor), &opts, &s->server), 0);
}

/* tls_count: so many of them demand TLS. */
static void setup_sites(uint32_t tls_count)
{
	struct remote_opts o = {.volume = "g/v",
				.sites = {"fake:1", "west:1"},
				.site_count = 2,
				.silent_ns = 10 * SEC_NS,
				.gen = 7};

	f = fake_open(11, 0);
	site_open(&sites[0], f->env, "fake:1", tls_count > 0);
	site_open(&sites[1], fake_node_new(f, "west"), "west:1", tls_count > 1);
	sites[1].conductor->refuse_rc = -ERR_NOT_PRIMARY;
	here = fake_node_new(f, "here");
	op_init(&owner, here->ready, owner_step);
	o.session.b[0] = 1;
	ck_assert_int_eq(remote_open(here, &o, &owner, &remote), 0);
	memset(asks, 0, sizeof(asks));
}

static void setup(void)
{
	setup_sites(0);
}

static void teardown(void)
{
	struct fake_wait wait;

	if (remote != NULL) {
		remote_close(&remote, fake_arm_env(here, &wait));
		ck_assert_int_eq(fake_wait(f, &wait), 0);
	}
	for (uint32_t i = 0; i < ASKS_MAX; i++)
		buf_unref(&asks[i].buf);
	for (uint32_t i = 0; i < 2; i++) {
		nbd_server_close(&sites[i].server, fake_arm_env(sites[i].env, &wait));
		ck_assert_int_eq(fake_wait(f, &wait), 0);
		fake_conductor_close(&sites[i].conductor);
	}
	fake_close(&f);
}

static enum remote_state state(void)
{
	struct remote_view view;

	remote_view(remote, &view);
	return view.state;
}

static void ask(struct ask *a, enum volume_io_kind kind, uint64_t off, uint32_t bytes, uint8_t fill)
{
	if (a->buf == NULL)
		a->buf = buf_take(here->bufs, 65536);
	ck_assert_ptr_nonnull(a->buf);
	op_init(&a->op, here->ready, owner_step);
	a->io = (struct volume_io){.kind = kind, .off = off, .bytes = bytes, .buf = a->buf};
	if (kind == VOLUME_WRITE)
		memset(a->buf->data + off % 4096, fill, bytes);
	if (kind == VOLUME_STATUS) {
		memset(a->buf->data, 0, VOLUME_STATUS_HEAD);
		volume_look(a->buf)->count = 1;
	}
	completion_arm(&a->io.done, &a->op, 1);
	a->busy = true;
	remote_submit(remote, &a->io);
}

static bool answered(const struct ask *a)
{
	return a->op.waits == 0;
}

/* Runs the world until it is answered. */
static int answer(struct ask *a)
{
	for (uint32_t i = 0; i < 3000 && !answered(a); i++)
		fake_run_for(f, 10 * MS_NS);
	ck_assert_msg(answered(a), "no answer in 30 s");
	a->busy = false;
	return a->io.done.rc;
}

/* The other site serves from now on, with what `from` has done.  cut: its clients hear nothing any more. */
static void take_over(uint32_t from, bool cut)
{
	struct site *old = &sites[from], *new = &sites[1 - from];

	memcpy(new->volume->data, old->volume->data, BYTES);
	old->conductor->refuse_rc = -ERR_NOT_PRIMARY;
	new->conductor->refuse_rc = 0;
	if (cut) {
		world_cut(old->node, container_of(here, struct world_env, env)->node, true);
		world_cut(container_of(here, struct world_env, env)->node, old->node, true);
	}
	fake_revoke(old->volume);
}

START_TEST(requests_reach_the_primary_and_come_back)
{
	struct volume_look *look =
		volume_look((ask(&asks[0], VOLUME_WRITE, 5000, 9000, 7), asks[0].buf));

	ck_assert_int_eq(answer(&asks[0]), 0);
	ck_assert_int_eq(state(), REMOTE_SERVED);
	ask(&asks[0], VOLUME_READ, 4000, 60000, 0);
	ck_assert_int_eq(answer(&asks[0]), 0);
	for (uint32_t i = 0; i < 60000; i++)
		ck_assert_uint_eq(asks[0].buf->data[4000 + i],
				  i + 4000 >= 5000 && i + 4000 < 14000 ? 7 : 0);
	ck_assert_uint_eq(asks[0].io.holes[0], 0xfff0); /* 0 is too short to be told as one */
	ask(&asks[0], VOLUME_STATUS, 0, BYTES, 0);
	ck_assert_int_eq(answer(&asks[0]), 0);
	ck_assert_uint_eq(look->contexts[0].extent_count, 3);
	ck_assert_uint_eq(volume_look_extents(look, 0)[1].bytes, 3 * 4096);
	ck_assert_uint_eq(volume_look_extents(look, 0)[1].flags, 0);
	ask(&asks[0], VOLUME_ZERO, 8192, 4096, 0);
	ck_assert_int_eq(answer(&asks[0]), 0);
	ask(&asks[0], VOLUME_FLUSH, 0, 0, 0);
	ck_assert_int_eq(answer(&asks[0]), 0);
	ck_assert_uint_eq(sites[0].volume->data[8192], 0);
	ck_assert_uint_eq(sites[0].conductor->flushes, 1);
	sites[0].conductor->fail_rc = -ERR_FULL;
	sites[0].conductor->fail_off = 8192;
	ask(&asks[0], VOLUME_WRITE, 8192, 4096, 1);
	ck_assert_int_eq(answer(&asks[0]), -ERR_FULL);
}
END_TEST

/* The primary has one of two writes to a block, and the answer to neither is lost: the second was not sent yet. */
START_TEST(a_change_waits_for_an_earlier_one_of_the_same_bytes)
{
	sites[0].conductor->hold = true;
	ask(&asks[0], VOLUME_WRITE, 0, 4096, 1);
	ask(&asks[1], VOLUME_WRITE, 512, 512, 2);
	ask(&asks[2], VOLUME_READ, 0, 4096, 0);
	ask(&asks[3], VOLUME_WRITE, 8192, 4096, 3);
	fake_run_for(f, 400 * MS_NS);
	ck_assert_uint_eq(sites[0].conductor->held_count, 2);
	fake_release(sites[0].conductor, 1, 0);
	ck_assert_int_eq(answer(&asks[0]), 0);
	take_over(0, false);
	ck_assert_int_eq(answer(&asks[1]), 0);
	ck_assert_int_eq(answer(&asks[2]), 0);
	ck_assert_int_eq(answer(&asks[3]), 0);
	ck_assert_uint_eq(sites[1].volume->data[0], 1);
	ck_assert_uint_eq(sites[1].volume->data[512], 2);
	ck_assert_uint_eq(asks[2].buf->data[512], 2);
	sites[0].conductor->hold = false;
}
END_TEST

START_TEST(a_site_that_falls_silent_is_left_when_another_serves)
{
	uint64_t began;

	ask(&asks[0], VOLUME_FLUSH, 0, 0, 0);
	ck_assert_int_eq(answer(&asks[0]), 0);
	sites[0].conductor->hold = true;
	ask(&asks[0], VOLUME_WRITE, 0, 4096, 1);
	fake_run_for(f, 3 * SEC_NS);
	ck_assert(!answered(&asks[0]));
	ck_assert_int_eq(state(), REMOTE_SERVED); /* nobody else serves */
	began = f->world->now;
	take_over(0, true);
	ck_assert_int_eq(answer(&asks[0]), 0);
	ck_assert_uint_lt(f->world->now - began, 1 * SEC_NS);
	ck_assert_uint_eq(sites[1].volume->data[0], 1);
	sites[0].conductor->hold = false;
}
END_TEST

START_TEST(a_new_primary_is_used_without_waiting_for_a_frozen_site)
{
	uint64_t began;

	sites[0].volume->info.epoch = 3;
	sites[1].volume->info.epoch = 4;
	ask(&asks[0], VOLUME_FLUSH, 0, 0, 0);
	ck_assert_int_eq(answer(&asks[0]), 0);
	world_pause(sites[0].node, false);
	ask(&asks[0], VOLUME_WRITE, 0, 4096, 1);
	fake_run_for(f, SEC_NS);
	began = f->world->now;
	sites[1].conductor->refuse_rc = 0;
	ck_assert_int_eq(answer(&asks[0]), 0);
	ck_assert_uint_lt(f->world->now - began, 300 * MS_NS);
	world_resume(sites[0].node);
}
END_TEST

START_TEST(a_site_that_is_not_primary_yet_is_asked_again_over_the_same_connection)
{
	const uint64_t *accepted = &sites[1].env->counters->v[CTR_NBD_CONNECTIONS];
	const uint64_t pause_s = _i == 0 ? 2 : 60;
	uint64_t before;

	ask(&asks[0], VOLUME_FLUSH, 0, 0, 0);
	ck_assert_int_eq(answer(&asks[0]), 0);
	before = *accepted;
	sites[0].conductor->refuse_rc = -ERR_NOT_PRIMARY;
	fake_revoke(sites[0].volume);
	ask(&asks[0], VOLUME_WRITE, 0, 4096, 1);
	for (uint64_t i = 0; i < pause_s * 100; i++) {
		struct remote_view view;

		fake_run_for(f, 10 * MS_NS);
		remote_view(remote, &view);
		ck_assert_msg(i < 10 || view.refusal == NBD_REP_ERR_POLICY, "%s", view.reason);
	}
	sites[1].conductor->refuse_rc = 0;
	ck_assert_int_eq(answer(&asks[0]), 0);
	ck_assert_uint_eq(sites[1].volume->data[0], 1);
	ck_assert_uint_le(*accepted - before, 1 + pause_s / 5);
}
END_TEST

START_TEST(many_waiting_attachments_are_served_as_soon_as_the_site_is_primary)
{
	struct remote_opts o = {.volume = "g/v", .sites = {"west:1"}, .site_count = 1, .silent_ns = 10 * SEC_NS};
	struct remote *others[150];
	struct remote_view view;
	struct fake_wait wait;

	for (uint32_t i = 0; i < ARRAY_COUNT(others); i++) {
		o.session.b[1] = (uint8_t)(i + 1);
		ck_assert_int_eq(remote_open(here, &o, &owner, &others[i]), 0);
		fake_run_for(f, MS_NS); /* the simulated listener has a short backlog */
	}
	fake_run_for(f, 550 * MS_NS);
	sites[1].conductor->refuse_rc = 0;
	fake_run_for(f, 150 * MS_NS);
	for (uint32_t i = 0; i < ARRAY_COUNT(others); i++) {
		remote_view(others[i], &view);
		ck_assert_msg(view.state == REMOTE_SERVED, "%u: %s", i, view.reason);
	}
	for (uint32_t i = 0; i < ARRAY_COUNT(others); i++) {
		remote_close(&others[i], fake_arm_env(here, &wait));
		ck_assert_int_eq(fake_wait(f, &wait), 0);
	}
}
END_TEST

START_TEST(after_a_loss_everything_is_answered_with_an_error_for_good)
{
	struct remote_view view;

	ask(&asks[0], VOLUME_FLUSH, 0, 0, 0);
	ck_assert_int_eq(answer(&asks[0]), 0);
	sites[0].conductor->hold = true;
	ask(&asks[0], VOLUME_WRITE, 0, 4096, 1);
	fake_run_for(f, 100 * MS_NS);
	sites[1].volume->info.content_generation = 6;
	take_over(0, false);
	ck_assert_int_eq(answer(&asks[0]), -ERR_IO);
	remote_view(remote, &view);
	ck_assert_int_eq(view.state, REMOTE_FAILED);
	ck_assert_ptr_nonnull(strstr(view.reason, "discarded"));
	sites[0].conductor->hold = false;
	ask(&asks[0], VOLUME_READ, 0, 4096, 0);
	ck_assert_int_eq(answer(&asks[0]), -ERR_IO);
	ck_assert_uint_eq(sites[1].conductor->writes + sites[1].conductor->reads, 0); /* R2 */
}
END_TEST

START_TEST(only_a_whole_pause_after_the_limit_was_set_fails_the_volume)
{
	ask(&asks[0], VOLUME_FLUSH, 0, 0, 0);
	ck_assert_int_eq(answer(&asks[0]), 0);
	for (uint32_t pause = 0; pause < 3; pause++) {
		sites[0].conductor->refuse_rc = -ERR_NOT_PRIMARY;
		fake_revoke(sites[0].volume);
		ask(&asks[0], VOLUME_WRITE, 0, 4096, 1);
		if (pause == 0) {
			fake_run_for(f, 60 * SEC_NS);
			remote_limit_pauses(remote, 20 * SEC_NS);
		}
		fake_run_for(f, (pause < 2 ? 18 : 21) * SEC_NS);
		ck_assert(answered(&asks[0]) == (pause == 2));
		sites[0].conductor->refuse_rc = 0;
		ck_assert_int_eq(answer(&asks[0]), pause < 2 ? 0 : -ERR_IO);
		fake_run_for(f, 30 * SEC_NS);
		ck_assert_int_eq(state(), pause < 2 ? REMOTE_SERVED : REMOTE_FAILED);
	}
}
END_TEST

/* It accepts the client and closes the connection, again and again. */
START_TEST(a_site_that_does_nothing_is_not_asked_without_end)
{
	struct remote_view view;

	ask(&asks[0], VOLUME_FLUSH, 0, 0, 0);
	ck_assert_int_eq(answer(&asks[0]), 0);
	sites[0].conductor->hold = true;
	ask(&asks[0], VOLUME_WRITE, 0, 4096, 1);
	for (uint32_t i = 0; i < 60000; i++) {
		if (sites[0].conductor->held_count > 0)
			fake_revoke(sites[0].volume);
		fake_run_for(f, MS_NS);
	}
	remote_view(remote, &view);
	ck_assert_uint_gt(view.pauses, 50);
	ck_assert_uint_lt(view.pauses, 300);
	sites[0].conductor->hold = false;
	fake_revoke(sites[0].volume);
	ck_assert_int_eq(answer(&asks[0]), 0);
}
END_TEST

/* Its user may go on meanwhile, and notices nothing. */
START_TEST(a_long_queue_at_a_site_that_makes_progress_is_no_failure)
{
	struct remote_view view;

	sites[0].conductor->hold = true;
	for (uint32_t i = 0; i < 10; i++)
		ask(&asks[i], VOLUME_WRITE, i * 4096, 4096, 1);
	for (uint32_t i = 0; i < 10; i++) {
		fake_run_for(f, 4 * SEC_NS);
		fake_release(sites[0].conductor, 1, 0);
		ck_assert_int_eq(answer(&asks[i]), 0);
	}
	remote_view(remote, &view);
	ck_assert_uint_eq(view.pauses, 0);
}
END_TEST

START_TEST(a_request_that_always_takes_longer_than_the_timeout_completes)
{
	sites[0].conductor->hold = true;
	ask(&asks[0], VOLUME_WRITE, 0, 4096, 1);
	for (uint32_t i = 0; i < 2; i++) {
		fake_run_for(f, 15 * SEC_NS);
		fake_release(sites[0].conductor, 1, 0);
	}
	fake_run_for(f, SEC_NS);
	ck_assert(answered(&asks[0]));
}
END_TEST

/* In the second case it never answers, and the time in which we did run adds up. */
START_TEST(time_in_which_the_client_does_not_run_is_no_silence_of_the_site)
{
	struct world_node *node = container_of(here, struct world_env, env)->node;
	struct remote_view view;

	sites[0].conductor->hold = true;
	ask(&asks[0], VOLUME_WRITE, 0, 4096, 1);
	for (int i = 0; i < (_i == 0 ? 6 : 12); i++) {
		fake_run_for(f, SEC_NS);
		world_pause(node, false);
		fake_run_for(f, 4 * SEC_NS);
		world_resume(node);
	}
	remote_view(remote, &view);
	ck_assert_uint_eq(view.pauses, _i == 0 ? 0 : 1);
	sites[0].conductor->hold = false;
	fake_release(sites[0].conductor, ASKS_MAX, 0);
	ck_assert_int_eq(answer(&asks[0]), 0);
}
END_TEST

static void run_out_of_space(bool is_full)
{
	sites[0].conductor->hold = is_full;
	snprintf(sites[0].volume->info.waiting, sizeof(sites[0].volume->info.waiting), "%s",
		 is_full ? "g/v lacks 1 MiB" : "");
}

START_TEST(a_site_whose_writes_wait_for_space_is_not_silent)
{
	struct remote_view view;

	run_out_of_space(true);
	ask(&asks[0], VOLUME_WRITE, 0, 4096, 1);
	fake_run_for(f, 600 * SEC_NS);
	remote_view(remote, &view);
	ck_assert_str_eq(view.waiting_for_space, "g/v lacks 1 MiB");
	ck_assert_uint_eq(view.pauses, 0);
	ck_assert_uint_lt(sites[1].conductor->finds, 100);
	run_out_of_space(false);
	fake_release(sites[0].conductor, ASKS_MAX, 0);
	ck_assert_int_eq(answer(&asks[0]), 0);
	fake_run_for(f, SEC_NS);
	remote_view(remote, &view);
	ck_assert_str_eq(view.waiting_for_space, "");
}
END_TEST

START_TEST(a_site_that_falls_silent_while_writes_wait_is_left)
{
	uint64_t began;

	run_out_of_space(true);
	ask(&asks[0], VOLUME_WRITE, 0, 4096, 1);
	fake_run_for(f, 30 * SEC_NS);
	began = f->world->now;
	take_over(0, true);
	ck_assert_int_eq(answer(&asks[0]), 0);
	ck_assert_uint_lt(f->world->now - began, 3 * SEC_NS);
	ck_assert_uint_eq(sites[1].volume->data[0], 1);
	run_out_of_space(false);
}
END_TEST

START_TEST(a_shutdown_gives_up_waiting_writes_and_all_later_ones)
{
	run_out_of_space(true);
	ask(&asks[0], VOLUME_WRITE, 0, 4096, 1);
	fake_run_for(f, 60 * SEC_NS);
	remote_limit_pauses(remote, 20 * SEC_NS);
	fake_run_for(f, 19 * SEC_NS);
	ck_assert(!answered(&asks[0]));
	ck_assert_int_eq(answer(&asks[0]), -ERR_IO);
	run_out_of_space(false);
	fake_release(sites[0].conductor, ASKS_MAX, -ERR_CLOSED);
	ask(&asks[0], VOLUME_WRITE, 8192, 4096, 1);
	ck_assert_int_eq(answer(&asks[0]), -ERR_IO);
}
END_TEST

START_TEST(the_write_of_a_client_that_has_gone_is_dropped_only_if_it_waits_for_space)
{
	struct volume_client gone;

	sites[0].conductor->hold = true;
	ask(&asks[0], VOLUME_WRITE, 0, 4096, 1);
	ask(&asks[1], VOLUME_WRITE, 0, 4096, 2);
	asks[0].io.client = &gone;
	remote_forsake(remote, &gone);
	fake_run_for(f, 5 * SEC_NS);
	ck_assert(!answered(&asks[0]));
	run_out_of_space(true);
	ck_assert_int_eq(answer(&asks[0]), -ERR_CLOSED);
	run_out_of_space(false);
	fake_release(sites[0].conductor, ASKS_MAX, -ERR_CLOSED);
	ck_assert_int_eq(answer(&asks[1]), 0);
	ck_assert_uint_eq(sites[0].volume->data[0], 2);
}
END_TEST

START_TEST(a_volume_that_has_grown_is_known_by_its_new_size)
{
	struct remote_view view;

	sites[0].volume->info.bytes = BYTES / 2;
	ask(&asks[0], VOLUME_FLUSH, 0, 0, 0);
	ck_assert_int_eq(answer(&asks[0]), 0);
	ask(&asks[0], VOLUME_WRITE, BYTES / 2, 4096, 1);
	ck_assert_int_eq(answer(&asks[0]), -ERR_FULL);
	sites[0].volume->info.bytes = BYTES;
	sites[0].conductor->hold = true;
	ask(&asks[0], VOLUME_WRITE, 0, 4096, 1);
	fake_run_for(f, 100 * MS_NS);
	sites[0].conductor->hold = false;
	fake_run_for(f, 3 * SEC_NS);
	fake_release(sites[0].conductor, 1, 0);
	fake_run_for(f, 2 * SEC_NS);
	remote_view(remote, &view);
	ck_assert_uint_eq(view.export.bytes, BYTES);
	ck_assert_uint_eq(view.pauses, 0);
	ck_assert_int_eq(answer(&asks[0]), 0);
	ask(&asks[0], VOLUME_WRITE, BYTES - 4096, 4096, 1);
	ck_assert_int_eq(answer(&asks[0]), 0);
}
END_TEST

START_TEST(closing_ends_what_waits_without_an_answer)
{
	struct fake_wait wait;

	sites[0].conductor->refuse_rc = -ERR_SUSPENDED;
	ask(&asks[0], VOLUME_WRITE, 0, 4096, 1);
	fake_run_for(f, 60 * SEC_NS);
	ck_assert(!answered(&asks[0]));
	remote_close(&remote, fake_arm_env(here, &wait));
	ck_assert_int_eq(fake_wait(f, &wait), 0);
	ck_assert_int_eq(asks[0].io.done.rc, -ERR_CLOSED);
}
END_TEST

static bool is_shut_out(void *ctx)
{
	struct remote_view view;

	(void)ctx;
	remote_view(remote, &view);
	ck_assert(!view.shut_out || view.refusal == NBD_REP_ERR_TLS_REQD);
	return view.shut_out;
}

START_TEST(who_is_refused_over_tls_by_all_that_answer_is_told_at_once)
{
	setup_sites(2);
	ck_assert(fake_run_until(f, 1 * SEC_NS, is_shut_out, NULL));
	teardown();
	setup_sites(1);
	world_cut(container_of(here, struct world_env, env)->node, sites[1].node, true);
	ck_assert(fake_run_until(f, 4 * SEC_NS, is_shut_out, NULL));
	teardown();
}
END_TEST

START_TEST(another_site_that_answers_may_become_the_primary)
{
	setup_sites(1);
	ck_assert(!fake_run_until(f, 10 * SEC_NS, is_shut_out, NULL));
	sites[1].conductor->refuse_rc = 0;
	ask(&asks[0], VOLUME_FLUSH, 0, 0, 0);
	ck_assert_int_eq(answer(&asks[0]), 0);
	teardown();
}
END_TEST

/*
 * Writes that overlap, answered in any order or done and not answered, while the primary changes: nothing gets an error,
 * and in the end the volume is as if they had been done one after the other.
 */
START_TEST(a_storm_of_takeovers_leaves_every_write_in_its_place)
{
	static uint8_t expected[65536];
	struct prng p;
	uint32_t primary = 0;

	prng_init(&p, 100, (uint64_t)_i);
	memset(expected, 0, sizeof(expected));
	for (uint32_t round = 1; round <= 400; round++) {
		struct conductor *c = sites[primary].conductor;
		struct ask *a = &asks[prng_below(&p, ASKS_MAX)];
		uint32_t off = (uint32_t)prng_below(&p, 120) * 512;
		uint32_t bytes = 512 * (1 + (uint32_t)prng_below(&p, 8));

		if (a->busy && answered(a)) {
			ck_assert_int_eq(a->io.done.rc, 0);
			a->busy = false;
		}
		if (!a->busy) {
			ask(a, VOLUME_WRITE, off, bytes, (uint8_t)round);
			memset(expected + off, (int)(uint8_t)round, bytes);
		}
		c->hold = true;
		c->reverse = prng_below(&p, 2) == 0;
		if (prng_below(&p, 3) == 0)
			fake_run_for(f, prng_below(&p, 20) * MS_NS);
		fake_release(c, (uint32_t)prng_below(&p, 4), 0);
		if (prng_below(&p, 40) == 0) {
			take_over(primary, false);
			c->hold = false;
			primary = 1 - primary;
		}
	}
	sites[0].conductor->hold = sites[1].conductor->hold = false;
	fake_release(sites[primary].conductor, UINT32_MAX, 0);
	for (uint32_t i = 0; i < ASKS_MAX; i++)
		if (asks[i].busy)
			ck_assert_int_eq(answer(&asks[i]), 0);
	ck_assert_mem_eq(sites[primary].volume->data, expected, sizeof(expected));
}
END_TEST

START_TEST(the_newest_epoch_is_preferred_and_an_older_one_is_never_used_again)
{
	struct site *newer = &sites[_i], *older = &sites[1 - _i];
	struct remote_view view;

	sites[1].conductor->refuse_rc = 0;
	older->volume->info.epoch = 3;
	newer->volume->info.epoch = 4;
	fake_run_for(f, 2 * SEC_NS);
	remote_view(remote, &view);
	ck_assert_str_eq(view.site, _i == 0 ? "fake:1" : "west:1");
	newer->conductor->refuse_rc = -ERR_NOT_PRIMARY;
	fake_revoke(newer->volume);
	fake_run_for(f, 10 * SEC_NS);
	ck_assert_int_eq(state(), REMOTE_SEEKING);
	older->volume->info.epoch = 5;
	fake_run_for(f, 2 * SEC_NS);
	ck_assert_int_eq(state(), REMOTE_SERVED);
}
END_TEST

/* What arrives in the line's stage has to be copied, so the reads must leave most of it untouched. */
START_TEST(large_reads_are_received_in_place)
{
	static uint8_t stage[LINE_STAGE_BYTES];
	static struct errands errands;
	static struct line line;

	memset(sites[0].volume->data, 7, BYTES);
	errands_init(&errands);
	line_init(&line, here, &owner, stage, "fake:1");
	line_open(&line, "g/v", &(struct uuid){{2}}, 1);
	fake_run_for(f, SEC_NS);
	memset(stage, 0, sizeof(stage));
	for (struct ask *a = asks; a < asks + 4; a++) {
		a->buf = buf_take(here->bufs, BYTES);
		a->io = (struct volume_io){.kind = VOLUME_READ, .bytes = BYTES, .buf = a->buf};
		op_init(&a->op, here->ready, owner_step);
		completion_arm(&a->io.done, &a->op, 1);
		errands_add(&errands, &a->io);
	}
	line_serve(&line, &errands);
	fake_run_for(f, SEC_NS);
	ck_assert_uint_eq(line.answers, 4);
	ck_assert_mem_eq(asks[3].buf->data, sites[0].volume->data, BYTES);
	ck_assert_ptr_null(memchr(stage + BYTES / 64, 7, sizeof(stage) - BYTES / 64));
	line_end(&line, "done");
	fake_run_for(f, SEC_NS);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *s = suite_create("attach_remote");
	TCase *tc = tcase_create("remote"), *tls = tcase_create("tls");

	suite_add_tcase(s, tc);
	tcase_add_checked_fixture(tc, setup, teardown);
	tcase_set_timeout(tc, 60);
	tcase_add_test(tc, requests_reach_the_primary_and_come_back);
	tcase_add_test(tc, a_change_waits_for_an_earlier_one_of_the_same_bytes);
	tcase_add_test(tc, a_site_that_falls_silent_is_left_when_another_serves);
	tcase_add_test(tc, a_long_queue_at_a_site_that_makes_progress_is_no_failure);
	tcase_add_test(tc, a_request_that_always_takes_longer_than_the_timeout_completes);
	tcase_add_loop_test(tc, time_in_which_the_client_does_not_run_is_no_silence_of_the_site, 0, 2);
	tcase_add_test(tc, a_new_primary_is_used_without_waiting_for_a_frozen_site);
	tcase_add_loop_test(tc, a_site_that_is_not_primary_yet_is_asked_again_over_the_same_connection, 0, 2);
	tcase_add_test(tc, many_waiting_attachments_are_served_as_soon_as_the_site_is_primary);
	tcase_add_test(tc, after_a_loss_everything_is_answered_with_an_error_for_good);
	tcase_add_test(tc, only_a_whole_pause_after_the_limit_was_set_fails_the_volume);
	tcase_add_test(tc, a_site_that_does_nothing_is_not_asked_without_end);
	tcase_add_test(tc, a_site_whose_writes_wait_for_space_is_not_silent);
	tcase_add_test(tc, a_site_that_falls_silent_while_writes_wait_is_left);
	tcase_add_test(tc, a_shutdown_gives_up_waiting_writes_and_all_later_ones);
	tcase_add_test(tc, the_write_of_a_client_that_has_gone_is_dropped_only_if_it_waits_for_space);
	tcase_add_test(tc, a_volume_that_has_grown_is_known_by_its_new_size);
	tcase_add_test(tc, large_reads_are_received_in_place);
	tcase_add_test(tc, closing_ends_what_waits_without_an_answer);
	tcase_add_loop_test(tc, the_newest_epoch_is_preferred_and_an_older_one_is_never_used_again,
			    0, 2);
	tcase_add_loop_test(tc, a_storm_of_takeovers_leaves_every_write_in_its_place, 0, 40);
	suite_add_tcase(s, tls);
	tcase_set_timeout(tls, 60);
	tcase_add_test(tls, who_is_refused_over_tls_by_all_that_answer_is_told_at_once);
	tcase_add_test(tls, another_site_that_answers_may_become_the_primary);
	return s;
}
