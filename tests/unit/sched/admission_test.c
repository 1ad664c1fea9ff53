/* SPDX-License-Identifier: Apache-2.0 */
/* Requests that need two budgets, beside those that need one. */

#include "engine/sched/admission.h"
#include "tests/lib/test_main.h"

#define BYTES (256u << 10)
#define CHARGES_MAX 64u

static struct path {
	struct sched_budget budget;
	struct sched_flow own, shared; /* of a user of this path alone, and of one of both */
	struct sched_charge charges[CHARGES_MAX];
	uint32_t count;
} paths[2];
static struct sched_request both;
static struct mono_ns now;
static struct ready ready;
static struct op op;

static void ignore(struct op *woken)
{
}

static void setup(void)
{
	now.v = 10 * SEC_NS;
	ready_init(&ready);
	op_init(&op, &ready, ignore);
	for (struct path *p = paths; p < paths + 2; p++) {
		sched_budget_init(&p->budget, SCHED_PEER, NULL);
		sched_flow_init(&p->own, &p->budget, SCHED_CLIENT, &op);
		sched_flow_init(&p->shared, &p->budget, SCHED_CLIENT, &op);
		p->count = 0;
	}
	both = (struct sched_request){.needs = {{&paths[0].shared}, {&paths[1].shared}},
				      .count = 2};
}

static bool try_start(struct sched_request *r)
{
	if (!sched_admit(r, now))
		return false;
	sched_started(r, BYTES, 1, now);
	for (uint32_t i = 0; i < r->count; i++) {
		struct path *p = container_of(r->needs[i].flow->budget, struct path, budget);

		ck_assert_uint_lt(p->count, CHARGES_MAX);
		if (!r->needs[i].bypassed)
			p->charges[p->count++] = sched_charge(&p->budget, SCHED_CLIENT, BYTES, now);
	}
	return true;
}

/* Returns how many requests the path's own user has started. */
static uint32_t fill(struct path *p)
{
	struct sched_request r = {.needs = {{&p->own}}, .count = 1};
	uint32_t count = 0;

	while (try_start(&r))
		count++;
	return count;
}

static void end_one(struct path *p)
{
	sched_cancel(&p->budget, &p->charges[--p->count]);
}

START_TEST(a_request_that_waits_for_one_budget_holds_up_nobody_at_the_other)
{
	uint32_t window = fill(&paths[_i]);

	ck_assert(!try_start(&both));
	ck_assert_uint_eq(fill(&paths[1 - _i]), window);
	for (uint32_t i = 0; i < 10; i++) {
		end_one(&paths[1 - _i]);
		ck_assert(!try_start(&both));
		ck_assert_uint_eq(fill(&paths[1 - _i]), 1);
	}
}
END_TEST

START_TEST(it_gets_an_equal_share_although_the_budgets_never_have_room_together)
{
	uint32_t shared = 0, own = 0;

	for (uint32_t i = 0; i < 400; i++) {
		struct path *p = &paths[i % 2];

		shared += try_start(&both);
		own += fill(p);
		end_one(p);
		shared += try_start(&both);
		own += fill(p);
	}
	ck_assert_uint_ge(shared, own / 2 * 9 / 10);
}
END_TEST

START_TEST(grants_that_are_used_together_fill_at_most_two_windows)
{
	static struct sched_flow flows[CHARGES_MAX];
	uint32_t window;

	for (struct sched_flow *f = flows; f < flows + CHARGES_MAX; f++) {
		sched_flow_init(f, &paths[0].budget, SCHED_CLIENT, &op);
		ck_assert(sched_flow_has_turn(f, now));
		sched_flow_step_aside(f, now);
	}
	window = fill(&paths[0]);
	for (struct sched_flow *f = flows; f < flows + CHARGES_MAX; f++)
		(void)try_start(&(struct sched_request){.needs = {{f}}, .count = 1});
	ck_assert_uint_gt(paths[0].count, window);
	ck_assert_uint_le(paths[0].count, 2ull * window);
}
END_TEST

START_TEST(writers_follow_a_replay_and_keep_their_floor_without_it)
{
	struct sched_flow replay;
	struct sched_request r = {
		.needs = {{&paths[0].own, .floor_bytes_s = BYTES, .deferred = true}}, .count = 1};
	uint32_t started = 0;

	sched_flow_init(&replay, &paths[0].budget, SCHED_REPLAY, &op);
	paths[0].own.replay = &replay;
	while (try_start(&r))
		;
	for (uint32_t i = 0; i < 100; i++) {
		sched_flow_served(&replay, BYTES);
		started += try_start(&r);
	}
	ck_assert_uint_eq(started, SCHED_REJOIN_CLIENT_PERCENT);
	started = 0;
	for (uint32_t i = 0; i < 105; i++) {
		now.v += SEC_NS / 10;
		started += try_start(&r);
	}
	ck_assert_uint_eq(started, 10);
	ck_assert_uint_eq(paths[0].count, 0);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("sched/admission");
	TCase *c = tcase_create("admission");

	tcase_add_checked_fixture(c, setup, NULL);
	tcase_add_loop_test(c, a_request_that_waits_for_one_budget_holds_up_nobody_at_the_other, 0,
			    2);
	tcase_add_test(c, it_gets_an_equal_share_although_the_budgets_never_have_room_together);
	tcase_add_test(c, grants_that_are_used_together_fill_at_most_two_windows);
	tcase_add_test(c, writers_follow_a_replay_and_keep_their_floor_without_it);
	suite_add_tcase(s, c);
	return s;
}
