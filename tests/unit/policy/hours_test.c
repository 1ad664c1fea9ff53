/* SPDX-License-Identifier: Apache-2.0 */
#include "engine/sched/policy/hours.h"
#include "tests/lib/test_main.h"

static uint32_t minutes_limited(uint16_t from, uint16_t to)
{
	struct hours h = {7, from, to};
	uint32_t n = 0;

	for (uint32_t m = 0; m < DAY_MINUTES; m++) {
		ck_assert(hours_limit(&h, m) == 0 || hours_limit(&h, m) == 7);
		n += hours_limit(&h, m) != 0;
	}
	return n;
}

START_TEST(equal_ends_are_the_whole_day)
{
	ck_assert_uint_eq(minutes_limited(0, 0), DAY_MINUTES);
	ck_assert_uint_eq(minutes_limited(600, 600), DAY_MINUTES);
}
END_TEST

START_TEST(the_first_minute_is_in_and_the_last_is_not)
{
	struct hours h = {7, 480, 1080};

	ck_assert_uint_eq(minutes_limited(480, 1080), 600);
	ck_assert_uint_eq(hours_limit(&h, 480), 7);
	ck_assert_uint_eq(hours_limit(&h, 1080), 0);
}
END_TEST

START_TEST(a_night_goes_over_midnight)
{
	struct hours h = {7, 1320, 360};

	ck_assert_uint_eq(minutes_limited(1320, 360), 480);
	ck_assert_uint_eq(hours_limit(&h, 0), 7);
	ck_assert_uint_eq(hours_limit(&h, 720), 0);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("policy/hours");
	TCase *c = tcase_create("hours");

	tcase_add_test(c, equal_ends_are_the_whole_day);
	tcase_add_test(c, the_first_minute_is_in_and_the_last_is_not);
	tcase_add_test(c, a_night_goes_over_midnight);
	suite_add_tcase(s, c);
	return s;
}
