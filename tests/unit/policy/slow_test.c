/* SPDX-License-Identifier: Apache-2.0 */
#include "engine/sched/policy/slow.h"
#include "tests/lib/test_main.h"

#include <stdlib.h>

#define MS 1000000ull

static const struct slow_facts some = {
	.bound_ns = 300 * MS, .local_p99_ns = 2 * MS, .remote_p99_ns = 400 * MS, .begin = 1000};

START_TEST(a_pair_with_a_long_line_is_not_slow)
{
	struct slow_facts f = some;

	f.remote_p99_ns = 120 * MS; /* sixty times the own journal, and as it should be */
	ck_assert_uint_eq(slow_since(&f), 0);
	f.remote_p99_ns = f.bound_ns;
	ck_assert_uint_eq(slow_since(&f), 0);
}
END_TEST

START_TEST(a_peer_no_slower_than_the_own_disk_is_not_to_blame)
{
	struct slow_facts f = some;

	f.local_p99_ns = 100 * MS;
	ck_assert_uint_eq(slow_since(&f), 0);
	f.local_p99_ns = 99 * MS;
	ck_assert_uint_eq(slow_since(&f), 1000);
}
END_TEST

START_TEST(slowness_counts_from_its_first_window_until_a_good_one)
{
	struct slow_facts f = some;

	f.since = slow_since(&f);
	f.begin = 2000;
	ck_assert_uint_eq(slow_since(&f), 1000);
	f.remote_p99_ns = 10 * MS;
	f.since = slow_since(&f);
	ck_assert_uint_eq(f.since, 0);
	f.remote_p99_ns = 400 * MS;
	ck_assert_uint_eq(slow_since(&f), 2000);
}
END_TEST

START_TEST(only_what_lasts_is_too_slow)
{
	ck_assert(!slow_is_too_long(0, UINT64_MAX));
	ck_assert(!slow_is_too_long(1000, 999 + SLOW_LONG_NS));
	ck_assert(slow_is_too_long(1000, 1000 + SLOW_LONG_NS));
}
END_TEST

START_TEST(without_a_bound_nobody_is_slow)
{
	struct slow_facts f = some;

	f.bound_ns = 0;
	ck_assert_uint_eq(slow_since(&f), 0);
}
END_TEST

START_TEST(idle_time_does_not_count)
{
	struct slow_wait w = {0};

	for (int i = 0; i < 64; i++) /* one pause delays them all */
		slow_wait_add(&w, 400 * MS, 60000 * MS);
	ck_assert_uint_eq(slow_observed_ns(&w, 60000 * MS), SLOW_WINDOW_NS + 400 * MS);
	ck_assert_uint_eq(slow_observed_ns(&w, SLOW_WINDOW_NS), SLOW_WINDOW_NS);
}
END_TEST

START_TEST(one_window_of_rare_writes_suffices_if_all_are_slow)
{
	struct slow_wait w = {0};

	for (uint64_t i = 1; i <= SLOW_COUNT_MIN; i++)
		slow_wait_add(&w, some.remote_p99_ns, i * 3000 * MS);
	ck_assert_uint_ge(slow_observed_ns(&w, 60000 * MS), SLOW_LONG_NS);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("slow");
	TCase *t = tcase_create("slow");

	tcase_add_test(t, a_pair_with_a_long_line_is_not_slow);
	tcase_add_test(t, a_peer_no_slower_than_the_own_disk_is_not_to_blame);
	tcase_add_test(t, slowness_counts_from_its_first_window_until_a_good_one);
	tcase_add_test(t, only_what_lasts_is_too_slow);
	tcase_add_test(t, without_a_bound_nobody_is_slow);
	tcase_add_test(t, idle_time_does_not_count);
	tcase_add_test(t, one_window_of_rare_writes_suffices_if_all_are_slow);
	suite_add_tcase(s, t);
	return s;
}
