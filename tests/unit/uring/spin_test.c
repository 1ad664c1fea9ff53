/* SPDX-License-Identifier: Apache-2.0 */
/* A loop polls only while that pays, and a held clock still advances. */
#include <stdlib.h>

#include "engine/base/types.h"
#include "engine/os/uring/clock.h"
#include "engine/os/uring/spin.h"
#include "engine/port/clock.h"
#include "tests/lib/test_main.h"

#define LIMIT_NS 50000U

static struct spin busy_loop(void)
{
	struct spin s = {.limit_ns = LIMIT_NS};

	ck_assert_uint_eq(spin_budget_ns(&s, SEC_NS), 0);
	for (uint32_t i = 0; i < 1000; i++)
		spin_waited(&s, LIMIT_NS / 2);
	ck_assert_uint_eq(spin_budget_ns(&s, SEC_NS), LIMIT_NS);
	return s;
}

START_TEST(polling_ends_after_a_few_long_waits)
{
	struct spin s = busy_loop();

	for (uint32_t i = 0; i < 5; i++)
		spin_waited(&s, MS_NS);
	ck_assert_uint_eq(spin_budget_ns(&s, SEC_NS), 0);
}
END_TEST

START_TEST(polling_pauses_for_longer_each_time_that_the_processor_is_taken)
{
	struct spin s = busy_loop();
	uint64_t now = SEC_NS;

	for (uint64_t pause = 10 * MS_NS; pause < SEC_NS; pause *= 2) {
		spin_polled(&s, now, 3 * MS_NS, false);
		ck_assert_uint_eq(spin_budget_ns(&s, now + pause - 1), 0);
		now += pause;
		ck_assert_uint_eq(spin_budget_ns(&s, now), LIMIT_NS);
	}
}
END_TEST

struct polling {
	uint64_t vain_ns;
	uint32_t waits, caught;
};

/* For ten seconds, each request brings some short waits, and then the loop waits for the next request. */
static struct polling serve(struct spin *s, uint64_t *now_ns, uint32_t short_waits, uint64_t gap_ns)
{
	struct polling p = {0};

	for (uint64_t end_ns = *now_ns + 10 * SEC_NS; *now_ns < end_ns; p.waits++) {
		uint64_t wait_ns = p.waits % (short_waits + 1) == 0 ? gap_ns : LIMIT_NS / 5;
		uint64_t budget_ns = spin_budget_ns(s, *now_ns);
		bool in_vain = wait_ns > budget_ns;
		uint64_t polled_ns = in_vain ? budget_ns : wait_ns;

		spin_polled(s, *now_ns + polled_ns, polled_ns, in_vain);
		spin_waited(s, wait_ns);
		*now_ns += wait_ns;
		p.vain_ns += in_vain ? polled_ns : 0;
		p.caught += !in_vain;
	}
	return p;
}

START_TEST(polling_in_vain_takes_a_twentieth_of_the_time_at_any_load)
{
	for (uint32_t short_waits = 1; short_waits <= 64; short_waits *= 2)
		for (uint64_t gap_ns = LIMIT_NS + 1; gap_ns < 10 * MS_NS; gap_ns *= 3) {
			struct spin s = busy_loop();
			uint64_t now_ns = SEC_NS;

			ck_assert_uint_le(serve(&s, &now_ns, short_waits, gap_ns).vain_ns,
					  10 * SEC_NS / 20 + 10 * MS_NS);
		}
}
END_TEST

START_TEST(polling_that_pays_is_not_limited_by_earlier_waste)
{
	struct spin s = busy_loop();
	uint64_t now_ns = SEC_NS;
	struct polling p;

	ck_assert_uint_gt(serve(&s, &now_ns, 8, 2ULL * LIMIT_NS).vain_ns, 0);
	p = serve(&s, &now_ns, 200, 2ULL * LIMIT_NS);
	ck_assert_uint_gt(p.caught, p.waits * 99ULL / 100);
}
END_TEST

START_TEST(a_held_clock_is_read_again_after_an_arrival_and_after_many_uses)
{
	struct uring_clock *clock;
	struct clock *port;
	uint64_t held;
	uint32_t same = 0;

	ck_assert_int_eq(uring_clock_open(&clock), 0);
	port = uring_clock_port(clock);
	uring_clock_hold(clock, true);
	held = clock_now(port).v;
	for (uint64_t raw = clock_wall(port).v; clock_wall(port).v - raw < MS_NS;)
		;
	ck_assert_uint_eq(clock_now(port).v, held);
	uring_clock_hold(clock, true);
	ck_assert_uint_gt(clock_now(port).v, held);
	for (held = clock_now(port).v; clock_now(port).v == held;)
		ck_assert_uint_lt(same++, 1000000);
	uring_clock_close(&clock);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("spin");
	TCase *tests = tcase_create("spin");

	tcase_add_test(tests, polling_ends_after_a_few_long_waits);
	tcase_add_test(tests, polling_pauses_for_longer_each_time_that_the_processor_is_taken);
	tcase_add_test(tests, polling_in_vain_takes_a_twentieth_of_the_time_at_any_load);
	tcase_add_test(tests, polling_that_pays_is_not_limited_by_earlier_waste);
	tcase_add_test(tests, a_held_clock_is_read_again_after_an_arrival_and_after_many_uses);
	suite_add_tcase(suite, tests);
	return suite;
}
