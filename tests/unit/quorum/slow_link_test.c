/* SPDX-License-Identifier: Apache-2.0 */
/* Two sites with many groups, and a witness behind a link of 0.5 Mbit/s. */
#include <stdio.h>
#include <stdlib.h>

#include "engine/quorum/member/member_state.h"
#include "tests/lib/test_main.h"
#include "tests/unit/quorum/cluster.h"

#define WITNESS 2u
#define LINK_BYTES_S 62500u
#define RETRY_MS 80u

static struct cluster c;
static uint32_t group_count;

static void configure(struct cluster *cluster, uint32_t i, struct member_opts *opts)
{
	opts->preferred = "q3";
	opts->snapshot_entries = 64;
	if (i == WITNESS)
		opts->engine = NULL;
}

static struct uuid uuid_of(uint32_t group)
{
	return (struct uuid){{1, (uint8_t)(group >> 8), (uint8_t)group}};
}

static void create_groups(uint32_t count)
{
	for (group_count = 0; group_count < count; group_count++) {
		struct vg_cmd cmd = {.kind = VG_CREATE,
				     .vg = uuid_of(group_count),
				     .from = 1,
				     .site = 1,
				     .incarnation = 1,
				     .config.min_isr = 1,
				     .site_count = 2,
				     .sites = {{.id = 1}, {.id = 2}}};

		(void)snprintf(cmd.name, sizeof(cmd.name), "g%u", group_count);
		ck_assert_int_eq(authority_propose(c.n[0].authority, &cmd, 1), 0);
		cluster_run_ms(&c, 2);
	}
	cluster_run_ms(&c, 1000);
}

static void start(uint32_t mutant)
{
	cluster_open(&c, 1, 3);
	c.world->check = NULL; /* it would encode the whole state after each entry */
	c.configure = configure;
	c.opts.mutant = mutant;
	for (uint32_t i = 0; i < 3; i++)
		cluster_boot(&c, i);
	cluster_run_ms(&c, 8000);
	ck_assert_int_eq(cluster_leader(&c), WITNESS);
}

static void limit_links(void)
{
	for (uint32_t i = 0; i < WITNESS; i++)
		c.world->links[i][WITNESS].bytes_per_sec =
			c.world->links[WITNESS][i].bytes_per_sec = LINK_BYTES_S;
}

/* Propose a command for each group that has not changed yet, as the rules do.  Returns how many. */
static uint32_t propose_remaining(void)
{
	static struct vg_cmd cmds[VG_COUNT_MAX];
	uint32_t count = 0;

	for (uint32_t i = 0; i < group_count; i++) {
		struct uuid uuid = uuid_of(i);
		const struct vg_view *v = authority_view(c.n[0].authority, &uuid);

		ck_assert_ptr_nonnull(v);
		if (v->cfg == 1)
			cmds[count++] = (struct vg_cmd){.kind = VG_TOUCH,
							.vg = uuid,
							.cfg = 1,
							.from = 1,
							.site = 1,
							.incarnation = 1};
	}
	for (uint32_t i = 0; i < count; i += VG_BATCH_MAX)
		(void)!authority_propose(c.n[0].authority, cmds + i,
					 count - i < VG_BATCH_MAX ? count - i : VG_BATCH_MAX);
	return count;
}

static void report_heads(uint64_t lsn)
{
	static struct head heads[VG_COUNT_MAX];

	for (uint32_t i = 0; i < group_count; i++)
		heads[i] = (struct head){.vg = uuid_of(i), .epoch = 1, .site = 1, .head = {lsn}};
	authority_heard(c.n[0].authority, heads, group_count);
}

/* Of a decision for every busy group, when the other site has failed. */
static uint32_t decision_ms(uint32_t groups, uint32_t mutant)
{
	uint32_t ms = 0;

	start(mutant);
	create_groups(groups);
	limit_links();
	for (uint32_t second = 1; second <= 10; second++) {
		report_heads(second);
		cluster_run_ms(&c, 1000);
	}
	cluster_crash(&c, 1, WORLD_CRASH_KILL);
	for (; ms < 20000 && propose_remaining() > 0; ms += RETRY_MS)
		cluster_run_ms(&c, RETRY_MS);
	cluster_close(&c);
	return ms;
}

START_TEST(a_decision_for_all_groups_takes_the_time_of_sending_it_there_and_back)
{
	uint32_t groups = _i == 0 ? 400 : 1000;

	ck_assert_uint_le(decision_ms(groups, MEMBER_MUTANT_NONE),
			  500 + 2 * groups * 60 * 1000 / LINK_BYTES_S);
}
END_TEST

START_TEST(repeating_commands_in_transit_is_found)
{
	ck_assert_uint_gt(decision_ms(400, MEMBER_MUTANT_REPEAT_IN_TRANSIT), 3000);
}
END_TEST

START_TEST(a_returning_witness_is_sent_the_state_once_and_learns_every_head)
{
	uint64_t state_ms, busy_ms = 0;

	start(MEMBER_MUTANT_NONE);
	cluster_crash(&c, WITNESS, WORLD_CRASH_KILL);
	cluster_run_ms(&c, 3000);
	create_groups(800);
	state_ms =
		consensus_snapshot(c.n[0].member->consensus)->data_bytes * 1000ull / LINK_BYTES_S;
	limit_links();
	cluster_boot(&c, WITNESS);
	for (uint32_t i = 0; i < 2000; i++) {
		cluster_run_ms(&c, 10);
		for (uint32_t site = 0; site < WITNESS; site++)
			busy_ms +=
				c.world->links[site][WITNESS].busy_until > c.world->now + 10 * MS_NS
					? 10
					: 0;
	}
	ck_assert_uint_eq(fsm_count(c.n[WITNESS].member->fsm), group_count);
	ck_assert_uint_le(busy_ms, state_ms * 3 / 2);
	report_heads(1);
	cluster_run_ms(&c, 10000);
	ck_assert_uint_eq(heads_count(c.n[WITNESS].member->heads), group_count);
	cluster_close(&c);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("slow-link");
	TCase *cases = tcase_create("slow-link");

	tcase_set_timeout(cases, 60);
	tcase_add_loop_test(
		cases, a_decision_for_all_groups_takes_the_time_of_sending_it_there_and_back, 0, 2);
	tcase_add_test(cases, repeating_commands_in_transit_is_found);
	tcase_add_test(cases, a_returning_witness_is_sent_the_state_once_and_learns_every_head);
	suite_add_tcase(suite, cases);
	return suite;
}
