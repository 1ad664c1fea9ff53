/* SPDX-License-Identifier: Apache-2.0 */
#include "engine/sched/policy/commit_delay.h"
#include "tests/lib/test_main.h"

#define LATENCY_NS MS_NS

static struct mono_ns commit(struct commit_delay *d, uint32_t round, uint32_t writes)
{
	struct commit_sample s = {.now = {(round + 1) * SEC_NS},
				  .latency_ns = LATENCY_NS,
				  .requests = writes,
				  .blocks = writes};

	commit_delay_committed(d, &s);
	return s.now;
}

START_TEST(a_shallow_queue_never_waits)
{
	struct commit_delay d = {0};

	ck_assert(!commit_delay_holds(&d, commit(&d, 0, 3), 1));
}
END_TEST

START_TEST(a_deep_queue_waits_until_it_has_refilled)
{
	struct commit_delay d = {0};

	for (uint32_t round = 0; round < 100; round++) {
		struct mono_ns now = commit(&d, round, 32);

		ck_assert(commit_delay_holds(&d, now, 31));
		ck_assert(!commit_delay_holds(&d, now, 32));
	}
}
END_TEST

START_TEST(a_client_that_does_not_refill_waits_briefly_and_rarely)
{
	struct commit_delay d = {0};
	uint32_t waits = 0;

	for (uint32_t round = 0; round < 100; round++) {
		struct mono_ns now = commit(&d, round, 32);

		waits += commit_delay_holds(&d, now, 1);
		ck_assert(!commit_delay_holds(&d, (struct mono_ns){now.v + LATENCY_NS / 4}, 1));
	}
	ck_assert_uint_le(waits, 10);
	ck_assert_uint_gt(waits, 2); /* it keeps probing */
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("policy-commit-delay");
	TCase *tcase = tcase_create("delay");

	tcase_add_test(tcase, a_shallow_queue_never_waits);
	tcase_add_test(tcase, a_deep_queue_waits_until_it_has_refilled);
	tcase_add_test(tcase, a_client_that_does_not_refill_waits_briefly_and_rarely);
	suite_add_tcase(suite, tcase);
	return suite;
}
