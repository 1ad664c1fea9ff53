/* SPDX-License-Identifier: Apache-2.0 */
/* An attachment that is given one site and learns the others, in the simulated world. */
#include <stdio.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/nbd/nbd_server.h"
#include "tests/lib/fakes.h"
#include "tests/lib/test_main.h"
#include "tests/unit/nbd/fake_volume.h"
#include "tools/lib/attach/discovery.h"
#include "tools/lib/attach/remote.h"

#define SITES 3U

static const char *const names[SITES] = {"fake", "west", "north"};
static struct fake *f;
static struct env *here;
static struct remote *remote;
static struct op owner;
static struct site {
	struct env *env;
	struct conductor *conductor;
	struct volume *volume;
	struct nbd_server *server;
	struct endpoint_list list;
} sites[SITES];

static void owner_step(struct op *op)
{
}

/* Each site lists itself, and the others whose bits are in `members`. */
static void set_members(uint32_t members)
{
	for (uint32_t i = 0; i < SITES; i++) {
		struct site_endpoints *next = sites[i].list.site;

		memset(&sites[i].list, 0, sizeof(sites[i].list));
		for (uint32_t step = 0; step < SITES; step++) {
			uint32_t k = (i + step) % SITES;

			if (k != i && (members >> k & 1U) == 0)
				continue;
			snprintf(next->name, sizeof(next->name), "%s", names[k]);
			snprintf(next->nbd, sizeof(next->nbd), "%s:1", names[k]);
			next++;
		}
	}
}

static void make_primary(uint32_t primary)
{
	for (uint32_t i = 0; i < SITES; i++) {
		sites[i].conductor->refuse_rc = i == primary ? 0 : -ERR_NOT_PRIMARY;
		if (i != primary)
			fake_revoke(sites[i].volume);
	}
}

static void setup(void)
{
	f = fake_open(5, 0);
	set_members(3);
	for (uint32_t i = 0; i < SITES; i++) {
		struct site *s = &sites[i];
		struct nbd_server_opts opts;

		s->env = i == 0 ? f->env : fake_node_new(f, names[i]);
		s->conductor = fake_conductor_open(s->env);
		s->conductor->sites = &s->list;
		s->volume = fake_volume_add(s->conductor, "g/v", 1U << 20, 4096);
		nbd_server_opts_init(&opts);
		opts.addresses[opts.address_count++] = s->list.site[0].nbd;
		opts.buf_reserve = 0;
		ck_assert_int_eq(
			nbd_server_open(s->env, fake_bdev(s->conductor), &opts, &s->server), 0);
	}
	make_primary(0);
	here = fake_node_new(f, "here");
	op_init(&owner, here->ready, owner_step);
}

static void stop(uint32_t i)
{
	struct fake_wait wait;

	if (sites[i].server == NULL)
		return;
	nbd_server_close(&sites[i].server, fake_arm_env(sites[i].env, &wait));
	ck_assert_int_eq(fake_wait(f, &wait), 0);
}

static void teardown(void)
{
	struct fake_wait wait;

	remote_close(&remote, fake_arm_env(here, &wait));
	ck_assert_int_eq(fake_wait(f, &wait), 0);
	for (uint32_t i = 0; i < SITES; i++) {
		stop(i);
		fake_conductor_close(&sites[i].conductor);
	}
	fake_close(&f);
}

static struct remote_view after(uint64_t ns)
{
	struct remote_view view;

	fake_run_for(f, ns);
	remote_view(remote, &view);
	return view;
}

static struct remote_view attach(const char *volume)
{
	const struct remote_opts o = {.volume = volume,
				      .sites = {"fake:1"},
				      .site_count = 1,
				      .follow = true,
				      .silent_ns = 10 * SEC_NS,
				      .session = {{1}}};

	ck_assert_int_eq(remote_open(here, &o, &owner, &remote), 0);
	return after(SEC_NS);
}

START_TEST(a_site_that_joins_later_is_found_after_all_others_have_gone)
{
	ck_assert_str_eq(attach("g/v").site, "fake:1");
	set_members(5); /* north has replaced west */
	ck_assert_int_lt(endpoints_find(after(DISCOVERY_REFRESH_NS + 3 * SEC_NS).learned, "west"),
			 0);
	ck_assert_uint_eq(after(0).pauses, 0);
	stop(0);
	stop(1);
	make_primary(2);
	ck_assert_str_eq(after(SEC_NS).site, "north:1");
}
END_TEST

static void fill_with_absent_sites(uint32_t site, const char *prefix)
{
	for (uint32_t i = 0; i < ENDPOINT_SITES_MAX; i++) {
		struct site_endpoints *s = &sites[site].list.site[i];

		if (s->name[0] != '\0')
			continue;
		snprintf(s->name, sizeof(s->name), "%s%u", prefix, i);
		snprintf(s->nbd, sizeof(s->nbd), "west:%u", 100 + i);
	}
}

START_TEST(a_full_list_gives_way_to_a_new_primary)
{
	set_members(1);
	fill_with_absent_sites(0, "old");
	ck_assert_int_eq(endpoints_find(attach("g/v").learned, ""), -1);
	set_members(5);
	fill_with_absent_sites(0, "new");
	make_primary(2);
	ck_assert_str_eq(after(SEC_NS / 2).site, "north:1");
	ck_assert_int_lt(endpoints_find(after(0).learned, "old1"), 0);
}
END_TEST

START_TEST(another_volume_at_a_learned_address_is_neither_used_nor_fatal)
{
	ck_assert_str_eq(attach("g/v").site, "fake:1");
	sites[1].volume->info.uuid.b[0] ^= 0xff;
	make_primary(1);
	ck_assert_int_eq(after(10 * SEC_NS).state, REMOTE_SEEKING);
	make_primary(0);
	ck_assert_str_eq(after(2 * SEC_NS).site, "fake:1");
}
END_TEST

START_TEST(a_second_address_of_a_site_that_answers_is_not_tried)
{
	set_members(0);
	snprintf(sites[0].list.site[0].nbd, ENDPOINT_BYTES, "north:1");
	make_primary(2);
	ck_assert_int_eq(attach("g/v").state, REMOTE_SEEKING);
	ck_assert_uint_eq(sites[2].conductor->finds, 0);
}
END_TEST

START_TEST(a_list_with_a_socket_path_is_ignored)
{
	snprintf(sites[0].list.site[1].nbd, ENDPOINT_BYTES, "unix:/run/other.sock");
	ck_assert_str_eq(attach("g/v").site, "fake:1");
	ck_assert_int_lt(endpoints_find(after(0).learned, "west"), 0);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *s = suite_create("attach_discovery");
	TCase *tc = tcase_create("discovery");

	suite_add_tcase(s, tc);
	tcase_add_checked_fixture(tc, setup, teardown);
	tcase_set_timeout(tc, 60);
	tcase_add_test(tc, a_site_that_joins_later_is_found_after_all_others_have_gone);
	tcase_add_test(tc, a_full_list_gives_way_to_a_new_primary);
	tcase_add_test(tc, another_volume_at_a_learned_address_is_neither_used_nor_fatal);
	tcase_add_test(tc, a_second_address_of_a_site_that_answers_is_not_tried);
	tcase_add_test(tc, a_list_with_a_socket_path_is_ignored);
	return s;
}
