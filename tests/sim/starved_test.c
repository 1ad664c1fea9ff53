/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A pair whose sites get too little CPU time, in the simulator.
 *
 * A starved site alternates between long pauses and short runs.  The pauses outlast a lease, so each site
 * keeps finding the other one silent.
 */
#include <stdlib.h>

#include "engine/base/counters.h"
#include "engine/shard/state/sickness.h"
#include "tests/lib/test_main.h"
#include "tests/sim/cluster_run.h"

#define GROUPS 4U
#define STEP_NS (10 * MS_NS)

static struct cluster_run *r;

static void run_for(uint32_t seconds)
{
	ck_assert_msg(pool_run(&r->pool, seconds * SEC_NS), "%s", r->pool.what);
}

static void open_pair(int seed, uint32_t mutant)
{
	r = run_open((uint64_t)seed + 1, POOL_RAFT, 2, GROUPS, mutant);
	for (uint32_t i = 0; i < GROUPS; i++)
		(void)run_create_group(r, r->pool.nodes);
	run_for(5);
}

/* Starves the sites in the mask.  A pause lasts up to `pause_ms`, and a run up to half a second. */
static void starve(uint32_t sites, uint32_t pause_ms, uint32_t seconds)
{
	struct world *w = r->pool.w;
	uint64_t toggle_at[2] = {0};

	for (uint64_t end = w->now + seconds * SEC_NS; w->now < end;) {
		for (uint32_t i = 0; i < 2; i++) {
			struct world_node *n = r->pool.nodes[i].node;

			if ((sites >> i & 1) == 0 || w->now < toggle_at[i])
				continue;
			if (n->paused)
				world_resume(n);
			else
				world_pause(n, false);
			toggle_at[i] = w->now + run_draw(r, n->paused ? pause_ms : 500) * MS_NS;
		}
		ck_assert_msg(pool_run(&r->pool, STEP_NS), "%s", r->pool.what);
	}
	FOR_EACH_SITE(n, r)
		world_resume(n->node);
}

static uint64_t epochs(void)
{
	uint64_t sum = 0;

	FOR_EACH_GROUP(g, r)
		sum += g->view.epoch;
	return sum;
}

static uint32_t reported_percent(const struct pool_node *n)
{
	return n->engine->env.counters->starved_percent;
}

static uint64_t failovers_once_starved(int seed, uint32_t mutant)
{
	uint32_t pause_ms = seed % 2 == 0 ? 1300 : 2500;
	uint64_t count;

	open_pair(seed, mutant);
	starve(3, pause_ms, 20);
	count = epochs();
	starve(3, pause_ms, 300);
	count = epochs() - count;
	ck_assert_msg(run_heal(r), "%s", r->pool.what);
	run_close(r);
	return count;
}

START_TEST(starved_sites_stop_failing_over_to_each_other)
{
	ck_assert_uint_eq(failovers_once_starved(_i, 0), 0);
}
END_TEST

START_TEST(sites_that_ignore_their_starvation_keep_failing_over)
{
	ck_assert_uint_gt(failovers_once_starved(_i, HEALTH_MUTANT_IGNORE_CPU), GROUPS);
}
END_TEST

START_TEST(starvation_is_reported_while_it_lasts_and_a_single_pause_is_not)
{
	struct pool_node *n;

	open_pair(0, 0);
	n = r->pool.nodes;
	world_pause(n->node, false);
	run_for(30);
	world_resume(n->node);
	run_for(1);
	ck_assert_uint_eq(reported_percent(n), 0);
	starve(1, 1300, 20);
	ck_assert_uint_ge(reported_percent(n), 50);
	ck_assert_uint_eq(reported_percent(n + 1), 0);
	run_for(25);
	ck_assert_uint_eq(reported_percent(n), 0);
	run_close(r);
}
END_TEST

/* The secondary has been starved until 1 s ago, or until 90 s ago. */
START_TEST(a_site_that_was_starved_still_replaces_a_dead_primary)
{
	struct pool_node *peer;

	open_pair(_i, 0);
	peer = run_peer(r, r->groups);
	starve(1U << (peer - r->pool.nodes), 500, 30);
	run_for(_i == 0 ? 1 : 90);
	ck_assert(run_await(r, run_has_copies, "in sync"));
	pool_crash(run_primary(r, r->groups), WORLD_CRASH_POWER, 0);
	run_for(_i == 0 ? 7 : 3);
	ck_assert(run_primary(r, r->groups) == peer && run_is_served(r, r->groups));
	run_close(r);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *s = suite_create("starved");
	TCase *t = tcase_create("starved");

	tcase_set_timeout(t, 120);
	tcase_add_loop_test(t, starved_sites_stop_failing_over_to_each_other, 0, 4);
	tcase_add_loop_test(t, sites_that_ignore_their_starvation_keep_failing_over, 0, 2);
	tcase_add_test(t, starvation_is_reported_while_it_lasts_and_a_single_pause_is_not);
	tcase_add_loop_test(t, a_site_that_was_starved_still_replaces_a_dead_primary, 0, 2);
	suite_add_tcase(s, t);
	return s;
}
