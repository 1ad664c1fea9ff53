/* SPDX-License-Identifier: Apache-2.0 */
/* A client can connect to the target as soon as a switchover returns, even if its disk is slow. */
#include <stdio.h>
#include <stdlib.h>

#include "engine/shard/group/group.h"
#include "tests/lib/test_main.h"
#include "tests/sim/site_sim.h"

static uint64_t counts[SIM_KINDS];
static struct sim sim;

START_TEST(the_target_serves_when_the_command_returns)
{
	struct conductor_request q = {.kind = REQUEST_SWITCHOVER};
	struct sim_site *target = &sim.sites[1];
	bool all = _i % 2 != 0;
	uint64_t delay_ms = (uint64_t)_i / 2 * 25;

	sim = (struct sim){.kinds = counts};
	sim_open(&sim, 1);
	ck_assert_msg(sim_setup(&sim, 1U << 20), "%s", sim.what);
	ck_assert(sim_run(&sim, 30 * SEC_NS, sim_is_in_sync));
	target->disk->write_ns += delay_ms * MS_NS;

	role_args(&q)->all = all;
	(void)snprintf(q.group, sizeof(q.group), "%s", all ? "" : "g");
	(void)snprintf(role_args(&q)->site, sizeof(role_args(&q)->site), "%s", target->name);
	ck_assert_msg(sim_request(&sim, &q, "the switchover"), "%s", sim.what);
	ck_assert_int_eq(conductor_group(site_conductor(target->site), &sim.group)->open_phase,
			 OPEN_DONE);
	sim_close(&sim);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("switchover");
	TCase *cases = tcase_create("switchover");

	tcase_set_timeout(cases, 120);
	tcase_add_loop_test(cases, the_target_serves_when_the_command_returns, 0, 8);
	suite_add_tcase(suite, cases);
	return suite;
}
