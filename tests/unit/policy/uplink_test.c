/* SPDX-License-Identifier: Apache-2.0 */
/* Senders on three stores under one limit. */
#include "engine/sched/policy/uplink.h"

#include "engine/base/attr.h"
#include "tests/lib/test_main.h"

#define LIMIT (4ULL << 20)
#define PIECE (64ULL << 10)
#define SECONDS 60U
#define STORES 3U

struct sender {
	uint32_t store;
	uint64_t slack_s, wants_bytes_s; /* 0: no RPO; all that it can get */
	struct uplink_flow flow;
	uint64_t sent;
};

static uint64_t send_some(struct uplink *u, struct sender *s, struct mono_ns now, uint64_t ms)
{
	uint64_t before = s->sent;

	s->flow.slack_ns = s->slack_s != 0 ? s->slack_s * SEC_NS : UPLINK_NO_DEADLINE;
	s->flow.behind = s->wants_bytes_s == 0;
	while ((s->flow.behind || s->sent < s->wants_bytes_s * ms / 1000) &&
	       uplink_may_send(u, &s->flow, now)) {
		uplink_sent(u, &s->flow, 2 * PIECE, now);
		uplink_correct(u, &s->flow, 2 * PIECE, PIECE);
		s->sent += PIECE;
	}
	return s->sent - before;
}

/* The limit is never exceeded, and is used. */
static void run(struct sender *senders, size_t count)
{
	struct uplink stores[STORES] = {0};
	struct uplink_ledger ledger = {0};
	uint64_t total = 0;

	for (uint64_t ms = 0; ms < SECONDS * 1000ULL; ms += 5) {
		struct mono_ns now = {SEC_NS + ms * MS_NS};

		for (uint32_t i = 0; i < STORES && ms % 250 == 0; i++)
			uplink_exchange(&ledger, i, &stores[i], LIMIT, now);
		for (struct sender *s = senders; s < senders + count; s++)
			total += send_some(&stores[s->store], s, now, ms);
		if (ms % 100 == 0)
			ck_assert_uint_le(total, LIMIT * (ms + 250) / 1000);
	}
	ck_assert_uint_ge(total, LIMIT * SECONDS * 95 / 100);
}

static void expect_share(const struct sender *s, double share)
{
	ck_assert_double_eq_tol((double)s->sent / (LIMIT * SECONDS), share, share / 5);
}

START_TEST(one_sender_gets_the_whole_limit)
{
	struct sender s = {1};

	run(&s, 1);
}
END_TEST

START_TEST(shares_do_not_depend_on_the_store)
{
	struct sender s[] = {{0}, {0}, {0}, {0}, {1}};

	run(s, ARRAY_COUNT(s));
	for (size_t i = 0; i < ARRAY_COUNT(s); i++)
		expect_share(&s[i], 0.2);
}
END_TEST

START_TEST(the_least_slack_goes_first_and_none_starves)
{
	struct sender s[] = {{0, 0}, {0, 3600}, {0, 30}, {1, 60}, {2, 0}};
	const double weights[] = {1, 1, 16, 4, 1};

	run(s, ARRAY_COUNT(s));
	for (size_t i = 0; i < ARRAY_COUNT(s); i++)
		expect_share(&s[i], weights[i] / 23);
}
END_TEST

START_TEST(an_urgent_sender_that_keeps_up_leaves_the_rest_in_order)
{
	struct sender s[] = {{0, 0}, {0, 600}, {0, 5, LIMIT / 10}, {1, 5, LIMIT / 10}};

	run(s, ARRAY_COUNT(s));
	expect_share(&s[1], 0.8 * 16 / 17);
	expect_share(&s[2], 0.1);
	expect_share(&s[3], 0.1);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("uplink");
	TCase *t = tcase_create("uplink");

	tcase_add_test(t, one_sender_gets_the_whole_limit);
	tcase_add_test(t, shares_do_not_depend_on_the_store);
	tcase_add_test(t, the_least_slack_goes_first_and_none_starves);
	tcase_add_test(t, an_urgent_sender_that_keeps_up_leaves_the_rest_in_order);
	suite_add_tcase(s, t);
	return s;
}
