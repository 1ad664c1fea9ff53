/* SPDX-License-Identifier: Apache-2.0 */
#include <stdlib.h>

#include "engine/sched/policy/ship.h"
#include "tests/lib/test_main.h"

#define MIN 60ull

START_TEST(the_first_copy_is_taken_at_once)
{
	struct ship_facts f = {.now = 1000 * MIN, .every_ns = 15 * MIN, .rpo_ns = 20 * MIN};

	ck_assert_uint_eq(ship_next(&f), 0);
	ck_assert_int_eq(ship_judge(&f), SHIP_IN_TIME); /* nothing is there that could be too old */
}
END_TEST

START_TEST(without_a_promise_the_interval_counts)
{
	struct ship_facts f = {
		.now = 1000 * MIN, .newest = 990 * MIN, .every_ns = 15 * MIN, .took_ns = 60 * MIN};

	ck_assert_uint_eq(ship_next(&f), 1005 * MIN);
	f.now = 5000 * MIN;
	ck_assert_int_eq(ship_judge(&f), SHIP_IN_TIME);
}
END_TEST

START_TEST(a_slow_shipment_begins_early_enough_for_the_promise)
{
	struct ship_facts f = {.now = 1000 * MIN,
			       .newest = 1000 * MIN,
			       .every_ns = 15 * MIN,
			       .rpo_ns = 20 * MIN,
			       .took_ns = 4 * MIN};

	ck_assert_uint_eq(ship_next(&f), 1015 * MIN); /* there at 19 */
	f.took_ns = 8 * MIN;
	ck_assert_uint_eq(ship_next(&f), 1010 * MIN); /* there at 18 */
	f.took_ns = 30 * MIN;
	ck_assert_uint_eq(ship_next(&f), 1000 * MIN); /* at once, and still too late */
}
END_TEST

/* Whatever a shipment takes, as long as it is less than half of the promise: it is kept. */
START_TEST(the_promise_is_kept_whenever_it_can_be)
{
	for (uint64_t took = 1; took * 9 / 4 + 1 < 20 * MIN; took++) {
		struct ship_facts f = {.now = 1000 * MIN,
				       .newest = 1000 * MIN,
				       .every_ns = 15 * MIN,
				       .rpo_ns = 20 * MIN,
				       .took_ns = took};
		uint64_t at = ship_next(&f);

		at = at > f.newest + took ? at : f.newest + took; /* the one before is on its way */
		ck_assert_uint_le(at + took, f.newest + f.rpo_ns);
	}
}
END_TEST

START_TEST(a_promise_that_will_be_missed_is_told_before)
{
	struct ship_facts f = {.now = 1010 * MIN,
			       .newest = 1000 * MIN,
			       .every_ns = 15 * MIN,
			       .rpo_ns = 20 * MIN,
			       .took_ns = 8 * MIN};

	ck_assert_int_eq(ship_judge(&f), SHIP_IN_TIME);
	f.now = 1013 * MIN; /* nothing is under way: the site is away */
	ck_assert_int_eq(ship_judge(&f), SHIP_LATE);
	f.begun = 1011 * MIN;
	ck_assert_int_eq(ship_judge(&f), SHIP_IN_TIME);
	f.now = 1021 * MIN;
	ck_assert_int_eq(ship_judge(&f), SHIP_MISSED);
}
END_TEST

START_TEST(the_newest_and_the_last_common_one_are_kept)
{
	ck_assert(ship_is_kept(0, 3, false, SHIP_ROOM_OK));
	ck_assert(ship_is_kept(2, 3, false, SHIP_ROOM_OK));
	ck_assert(!ship_is_kept(3, 3, false, SHIP_ROOM_OK));
	ck_assert(ship_is_kept(9, 3, true, SHIP_ROOM_OK));
	ck_assert(ship_is_kept(0, 0, false, SHIP_ROOM_OK));
}
END_TEST

START_TEST(without_room_fewer_are_kept_and_then_none)
{
	ck_assert(ship_is_kept(0, 3, false, SHIP_ROOM_LOW));
	ck_assert(!ship_is_kept(1, 3, false, SHIP_ROOM_LOW));
	ck_assert(ship_is_kept(1, 3, true, SHIP_ROOM_LOW));
	ck_assert(!ship_is_kept(0, 3, true, SHIP_ROOM_LITTLE));
}
END_TEST

/* One a minute for one site, while another is silent; then the next primary, to which both are at first. */
START_TEST(what_a_silent_site_may_have_is_kept_and_bounded)
{
	uint32_t kept = 0;

	for (uint32_t older = 0; older < 4096; older++)
		kept += ship_may_be_there(older, 4095 - older, 3);
	ck_assert_uint_le(kept, 20);
	ck_assert(ship_may_be_there(0, 4095, 3));	 /* silent before, too */
	ck_assert(ship_may_be_there(4094, 1, 3));	 /* has the last but one */
	for (uint32_t older = 0; older < 3 + 6; older++) /* all that one primary leaves */
		ck_assert(ship_may_be_there(older, 8 - older, 3));
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("policy_ship");
	TCase *t = tcase_create("policy_ship");

	tcase_add_test(t, the_first_copy_is_taken_at_once);
	tcase_add_test(t, without_a_promise_the_interval_counts);
	tcase_add_test(t, a_slow_shipment_begins_early_enough_for_the_promise);
	tcase_add_test(t, the_promise_is_kept_whenever_it_can_be);
	tcase_add_test(t, a_promise_that_will_be_missed_is_told_before);
	tcase_add_test(t, the_newest_and_the_last_common_one_are_kept);
	tcase_add_test(t, without_room_fewer_are_kept_and_then_none);
	tcase_add_test(t, what_a_silent_site_may_have_is_kept_and_bounded);
	suite_add_tcase(s, t);
	return s;
}
