/* SPDX-License-Identifier: Apache-2.0 */
/* Facts about engine/daemon/node/watchdog.c: what counts as a hang. */
#include <stdlib.h>

#include "engine/daemon/node/watchdog.h"
#include "tests/lib/test_main.h"

#define PERIOD (100 * MS_NS)

START_TEST(a_loop_that_turns_or_sleeps_is_never_late)
{
	struct lateness l = {0};
	uint64_t now = SEC_NS;

	for (uint32_t i = 0; i < 100; i++, now += PERIOD)
		ck_assert_uint_eq(lateness_look(&l, now - 5, now, PERIOD), 0); /* it works */
	for (uint32_t i = 0; i < 100; i++, now += PERIOD)
		ck_assert_uint_eq(lateness_look(&l, 60 * SEC_NS, now, PERIOD), 0); /* it sleeps */
}
END_TEST

START_TEST(a_loop_that_does_not_come_back_is_late_since_it_was_due)
{
	struct lateness l = {0};
	uint64_t now = SEC_NS, due = SEC_NS + 3 * PERIOD;

	for (uint32_t i = 0; i <= 3; i++, now += PERIOD)
		ck_assert_uint_eq(lateness_look(&l, due, now, PERIOD), 0);
	for (uint32_t i = 1; i < 50; i++, now += PERIOD)
		ck_assert_uint_eq(lateness_look(&l, due, now, PERIOD), i * PERIOD);
	ck_assert_uint_eq(lateness_look(&l, now, now, PERIOD), 0); /* it came back */
}
END_TEST

/* WD1 */
START_TEST(a_process_that_stood_still_does_not_hang)
{
	struct lateness l = {0};
	uint64_t now = SEC_NS;

	ck_assert_uint_eq(lateness_look(&l, now, now, PERIOD), 0);
	now += 3600 * SEC_NS;
	ck_assert_uint_le(lateness_look(&l, SEC_NS, now, PERIOD), 2 * PERIOD);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("watchdog");
	TCase *t = tcase_create("watchdog");

	tcase_add_test(t, a_loop_that_turns_or_sleeps_is_never_late);
	tcase_add_test(t, a_loop_that_does_not_come_back_is_late_since_it_was_due);
	tcase_add_test(t, a_process_that_stood_still_does_not_hang);
	suite_add_tcase(s, t);
	return s;
}
