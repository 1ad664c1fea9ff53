/* SPDX-License-Identifier: Apache-2.0 */
/* Neither a site that connects before the groups are loaded nor a long link may delay a start. */
#include <stdio.h>
#include <stdlib.h>

#include "engine/shard/group/group.h"
#include "tests/lib/test_main.h"
#include "tests/sim/site_sim.h"

static uint64_t counts[SIM_KINDS];
static struct sim sim;
static struct sim_site *const primary = &sim.sites[0], *const distant = &sim.sites[1];

static bool primary_is_loaded(struct sim *s)
{
	return sim_site_serving(primary) && authority_is_loaded(site_authority(primary->site));
}

static bool distant_knows_the_group(struct sim *s)
{
	return authority_view_by_name(site_authority(distant->site), "new") != NULL;
}

START_TEST(a_group_created_after_a_slow_start_is_announced_at_once)
{
	struct conductor_request q = {.kind = REQUEST_GROUP_CREATE, .group = "new"};

	sim = (struct sim){.kinds = counts, .no_quorum = true, .has_own = true};
	sim_open(&sim, 1);
	ck_assert_msg(sim_setup(&sim, 1U << 20), "%s", sim.what);
	sim_site_crash(primary, WORLD_CRASH_KILL, MS_NS);
	primary->qdisk->read_ns = (uint64_t)_i * 100 * MS_NS;
	ck_assert(sim_run(&sim, 30 * SEC_NS, primary_is_loaded));

	(void)snprintf(group_args(&q)->async_site, sizeof(group_args(&q)->async_site), "b");
	ck_assert_msg(sim_request(&sim, &q, "creating the group"), "%s", sim.what);
	ck_assert(sim_run(&sim, 50 * MS_NS, distant_knows_the_group));
	sim_close(&sim);
}
END_TEST

static bool one_serves(struct sim *s)
{
	struct group_probe probe;

	for (struct sim_site *x = s->sites; x < s->sites + SIM_SITES; x++)
		if (sim_site_serving(x) &&
		    conductor_group_probe(site_conductor(x->site), &s->group, &probe) &&
		    probe.is_open)
			return true;
	return false;
}

/* The round trip is longer than the interval at which a site repeats its question for the peer's journal. */
START_TEST(a_pair_on_a_long_link_serves_after_both_have_rebooted)
{
	sim = (struct sim){.kinds = counts, .peer_wait_reboot_ms = PEER_WAIT_FOREVER};
	sim_open(&sim, 1);
	ck_assert_msg(sim_setup(&sim, 1U << 20), "%s", sim.what);
	world_link_set(sim.sites[0].node, sim.sites[1].node, (uint64_t)_i * 30 * MS_NS, MS_NS);
	for (struct sim_site *x = sim.sites; x < sim.sites + SIM_SITES; x++)
		sim_site_crash(x, WORLD_CRASH_POWER, 100 * MS_NS);
	ck_assert_msg(sim_run(&sim, 30 * SEC_NS, one_serves), "%s", sim.what);
	sim_close(&sim);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("startup");
	TCase *cases = tcase_create("startup");

	tcase_set_timeout(cases, 120);
	tcase_add_loop_test(cases, a_group_created_after_a_slow_start_is_announced_at_once, 2, 6);
	tcase_add_loop_test(cases, a_pair_on_a_long_link_serves_after_both_have_rebooted, 1, 4);
	suite_add_tcase(suite, cases);
	return suite;
}
