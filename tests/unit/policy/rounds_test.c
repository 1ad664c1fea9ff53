/* SPDX-License-Identifier: Apache-2.0 */
#include "engine/base/saturate.h"
#include "engine/base/types.h"
#include "engine/sched/policy/rounds.h"
#include "tests/lib/test_main.h"

#define MIB (1ULL << 20)

struct replication {
	struct rounds_policy policy;
	struct rounds_sample now;
	uint64_t received;
	bool keeps_history;
};

static void write_for_a_second(struct replication *r, uint64_t bytes)
{
	r->now.now_ns += SEC_NS;
	r->now.head_lsn += bytes;
	r->now.payload_bytes += bytes;
}

static bool lags(struct replication *r, uint32_t seconds, uint64_t writer, uint64_t link)
{
	for (uint32_t i = 0; i < seconds; i++) {
		write_for_a_second(r, writer);
		r->received = min_u64(r->received + link, r->now.head_lsn);
		if (rounds_policy_judge(&r->policy, &r->now, r->received, r->keeps_history) ==
		    ROUNDS_LAGS)
			return true;
	}
	return false;
}

/* On a link of 1 MiB/s.  Returns at most a day. */
static uint32_t seconds_in_rounds(struct replication *r, uint64_t writer, uint64_t round_bytes)
{
	struct rounds_sample delivered;
	uint32_t seconds = 0;

	rounds_policy_begin(&r->policy, &r->now);
	rounds_policy_delivered(&r->policy, round_bytes, round_bytes * SEC_NS / MIB);
	do {
		delivered = r->now;
		write_for_a_second(r, writer);
	} while (++seconds < 86400 && !rounds_policy_may_stream(&r->policy, &r->now, &delivered));
	rounds_policy_end(&r->policy, r->now.now_ns);
	return seconds;
}

START_TEST(only_a_lasting_overload_ends_the_stream)
{
	struct replication r = {0};

	ck_assert(!lags(&r, 600, 9 * MIB, 10 * MIB));
	ck_assert(!lags(&r, 3, 30 * MIB, 10 * MIB));
	ck_assert(!lags(&r, 60, MIB, 10 * MIB));
	ck_assert(!lags(&r, 30, MIB, 0));
	ck_assert(!lags(&r, 60, MIB, 10 * MIB));
	ck_assert(lags(&r, 30, 20 * MIB, 10 * MIB));
}
END_TEST

START_TEST(a_shrinking_backlog_is_streamed_for_the_history)
{
	struct replication r = {.now.head_lsn = 1000 * MIB, .keeps_history = _i != 0};

	ck_assert(lags(&r, 100, MIB, 2 * MIB) == !r.keeps_history);
	ck_assert(lags(&r, 30, 3 * MIB, 2 * MIB));
}
END_TEST

START_TEST(short_sessions_add_up_but_rare_outages_do_not)
{
	struct replication r = {0};
	uint32_t sessions = 0;

	for (uint32_t i = 0; i < 10; i++) {
		ck_assert(!lags(&r, 600, MIB, 10 * MIB) && !lags(&r, 10, MIB, 0));
		rounds_policy_interrupt(&r.policy);
	}
	for (; !lags(&r, 4, 2 * MIB, MIB); sessions++) {
		ck_assert_uint_lt(sessions, 3);
		rounds_policy_interrupt(&r.policy);
		r.received = r.now.head_lsn; /* a resync starts at the head */
	}
}
END_TEST

START_TEST(each_relapse_delays_the_return)
{
	struct replication r = {0};

	ck_assert_uint_eq(seconds_in_rounds(&r, MIB / 2, 4 * MIB), 4);
	ck_assert_uint_eq(seconds_in_rounds(&r, MIB / 2, 4 * MIB), 8);
	r.now.now_ns += 3600 * SEC_NS;
	ck_assert_uint_eq(seconds_in_rounds(&r, MIB / 2, 4 * MIB), 4);
}
END_TEST

START_TEST(only_an_unmeasured_link_is_tried)
{
	struct replication r = {0};

	ck_assert_uint_eq(seconds_in_rounds(&r, 2 * MIB, MIB / 8), 300);
	ck_assert_uint_eq(seconds_in_rounds(&r, 2 * MIB, MIB / 8), 600);
	ck_assert_uint_eq(seconds_in_rounds(&r, MIB, 4 * MIB), 86400);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("policy/rounds");
	TCase *c = tcase_create("rounds");

	tcase_add_test(c, only_a_lasting_overload_ends_the_stream);
	tcase_add_loop_test(c, a_shrinking_backlog_is_streamed_for_the_history, 0, 2);
	tcase_add_test(c, short_sessions_add_up_but_rare_outages_do_not);
	tcase_add_test(c, each_relapse_delays_the_return);
	tcase_add_test(c, only_an_unmeasured_link_is_tried);
	suite_add_tcase(s, c);
	return s;
}
