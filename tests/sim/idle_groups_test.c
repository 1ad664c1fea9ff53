/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Idle groups cost little, and add nothing to the cost of a command.
 *
 * The groups ship snapshots to a distant site.  Work is counted in steps of operations and in the
 * lengths of the lists that the engine walks, never in time.
 */
#include <stdio.h>
#include <stdlib.h>

#include "engine/base/saturate.h"
#include "engine/shard/group/group.h"
#include "engine/store/state/store_state.h"
#include "tests/lib/test_main.h"
#include "tests/sim/site_sim.h"

#define FEW 4U
#define MANY 40U
#define ASYNC_TIMEOUT_MS 10000U /* the default, which makes links quiet */
#define IDLE_S 10U

static uint64_t counts[SIM_KINDS];
static struct sim sim;
static struct sim_site *const primary = &sim.sites[0], *const distant = &sim.sites[SIM_THIRD];
static uint32_t group_count;

/* The longest lists at either site since the last reset. */
static struct peaks {
	uint64_t active_replicas, changed_groups;
} peaks;

static uint64_t length_of(const struct list *list)
{
	uint64_t length = 0;

	LIST_FOR_EACH(n, list)
		length++;
	return length;
}

static bool sample(struct sim *s)
{
	const struct conductor *sites[] = {site_conductor(primary->site),
					   site_conductor(distant->site)};

	for (uint32_t i = 0; i < ARRAY_COUNT(sites); i++) {
		peaks.active_replicas = max_u64(peaks.active_replicas,
						length_of(&sites[i]->store->activity.active));
		peaks.changed_groups =
			max_u64(peaks.changed_groups, length_of(&sites[i]->changes.groups));
	}
	return false;
}

static void run_for(uint64_t ns)
{
	(void)sim_run(&sim, ns, sample);
	ck_assert_msg(!sim.failed, "%s", sim.what);
}

static void submit(struct conductor_request *q)
{
	ck_assert_msg(sim_request(&sim, q, q->kind->name), "%s", sim.what);
}

static void add_group(uint32_t rpo_s)
{
	struct conductor_request q = {.kind = REQUEST_GROUP_CREATE};

	(void)snprintf(q.group, sizeof(q.group), "idle%u", group_count++);
	(void)snprintf(group_args(&q)->async_site, sizeof(group_args(&q)->async_site), "c");
	group_args(&q)->mode_snapshot = true;
	group_args(&q)->config = (struct vg_config){.ship_every_s = 3600, .rpo_s = rpo_s};
	if (rpo_s != 0)
		group_args(&q)->config.ship_every_s = 1;
	submit(&q);
}

static void grow_to(uint32_t count)
{
	while (group_count < count)
		add_group(0);
	run_for(5 * SEC_NS);
}

static void start_with(uint32_t async_timeout_ms)
{
	sim = (struct sim){.kinds = counts, .has_third = true, .has_own = true};
	sim.async_timeout_ms = async_timeout_ms;
	group_count = 0;
	sim_open(&sim, 1);
	sim.store_opts.memory_bytes = 64U << 20;
	ck_assert_msg(sim_setup(&sim, 1U << 20), "%s", sim.what);
}

static void start(void)
{
	start_with(0);
}

static uint64_t steps_at(const struct sim_site *x)
{
	return x->engine->env.ready->steps;
}

static uint64_t idle_steps(const struct sim_site *x)
{
	uint64_t before = steps_at(x);

	run_for(IDLE_S * SEC_NS);
	return steps_at(x) - before;
}

static struct group *group_at(const struct sim_site *x, const char *name)
{
	struct group *g =
		conductor_group_named(site_conductor(x->site), name, (uint32_t)strlen(name));

	ck_assert_ptr_nonnull(g);
	return g;
}

START_TEST(an_idle_group_takes_about_one_step_a_second_at_each_site)
{
	const struct sim_site *x = _i == 0 ? primary : distant;
	uint64_t few;

	start();
	grow_to(FEW);
	few = idle_steps(x);
	grow_to(MANY);
	ck_assert_uint_le(sub_or_zero(idle_steps(x), few), 2ULL * (MANY - FEW) * IDLE_S);
	sim_close(&sim);
}
END_TEST

START_TEST(creating_a_group_does_not_visit_the_idle_ones)
{
	start();
	grow_to(MANY);
	peaks = (struct peaks){0};
	add_group(0);
	run_for(5 * SEC_NS);
	/* The new group, its staging replica, and the few that the last checkpoint could not retire. */
	ck_assert_uint_le(peaks.active_replicas, 4);
	ck_assert_uint_eq(peaks.changed_groups, 1);
	sim_close(&sim);
}
END_TEST

/* How many entries for the group the distant site receives, while it always knows that it is served. */
static uint32_t entries_during(const char *name, uint32_t seconds)
{
	const struct group *g = group_at(distant, name);
	uint64_t heard = g->primary.heard.v;
	uint32_t entries = 0;

	for (uint32_t i = 0; i < seconds * 50; i++) {
		run_for(20 * MS_NS);
		entries += g->primary.heard.v != heard;
		heard = g->primary.heard.v;
		ck_assert_uint_lt(clock_now(g->c->env->clock).v - ping_last_heard(g).v,
				  g->c->o.timers.drop_ms * MS_NS);
	}
	return entries;
}

static const struct clock_ops *simulated_clock;
static uint64_t clock_readings;

/* As a real clock does, it advances between two readings. */
static struct mono_ns advancing_now(struct clock *clock)
{
	return (struct mono_ns){simulated_clock->now(clock).v + ++clock_readings};
}

START_TEST(the_silence_of_a_quiet_primary_never_wraps)
{
	const struct group *g;
	struct clock_ops advancing;
	struct clock *clock;
	uint32_t quiet_samples = 0;

	start_with(ASYNC_TIMEOUT_MS);
	grow_to(FEW);
	g = group_at(distant, "idle1");
	clock = g->c->env->clock;
	simulated_clock = clock->ops;
	advancing = *simulated_clock;
	advancing.now = advancing_now;
	for (uint32_t i = 0; i < IDLE_S * 50; i++) {
		run_for(20 * MS_NS);
		quiet_samples += ping_last_heard(g).v == clock_now(clock).v;
		clock->ops = &advancing;
		ck_assert_uint_lt(ping_silence_ns(g), g->c->o.timers.drop_ms * MS_NS);
		clock->ops = simulated_clock;
	}
	ck_assert_uint_gt(quiet_samples, 0);
	sim_close(&sim);
}
END_TEST

START_TEST(pings_omit_an_idle_group_unless_its_rpo_is_short)
{
	start();
	add_group(5);
	grow_to(FEW);
	ck_assert_uint_ge(entries_during("idle0", IDLE_S), 8ULL * IDLE_S);
	ck_assert_uint_le(entries_during("idle1", IDLE_S), IDLE_S + 2);
	sim_close(&sim);
}
END_TEST

START_TEST(the_next_ping_reports_a_change_of_an_omitted_group)
{
	struct conductor_request q = {.kind = REQUEST_VOLUME_CREATE, .group = "idle0", .name = "v"};

	start_with(_i < 4 ? 0 : ASYNC_TIMEOUT_MS);
	grow_to(FEW);
	run_for((uint64_t)_i * 250 * MS_NS);
	*volume_args(&q) = (struct volume_args){.bytes = 1U << 20, .block_bytes = 512};
	submit(&q);
	run_for(150 * MS_NS);
	ck_assert_uint_eq(group_at(distant, "idle0")->primary.heard_commit.v,
			  group_local_status(group_at(primary, "idle0")).commit.v);
	sim_close(&sim);
}
END_TEST

START_TEST(silence_is_noticed_as_soon_for_an_omitted_group)
{
	const struct group *g;
	uint64_t cut_at;

	start();
	grow_to(FEW);
	g = group_at(distant, "idle0");
	world_cut(primary->node, distant->node, true);
	run_for(20 * MS_NS);
	cut_at = clock_now(g->c->env->clock).v;
	run_for(2 * SEC_NS);
	ck_assert_uint_le(ping_last_heard(g).v, cut_at);
	world_cut(primary->node, distant->node, false);
	run_for(10 * SEC_NS);
	ck_assert_uint_le(entries_during("idle0", IDLE_S), IDLE_S + 2);
	sim_close(&sim);
}
END_TEST

static const struct conductor_peer *link_from_distant(uint32_t index)
{
	return link_of(site_conductor(distant->site), sim.sites[index].id, 0);
}

static void cut_distant(bool cut)
{
	world_cut(sim.sites[0].node, distant->node, cut);
	world_cut(sim.sites[1].node, distant->node, cut);
}

START_TEST(quiet_links_confirm_every_group_and_survive_a_pause)
{
	uint64_t sessions[2];

	start_with(ASYNC_TIMEOUT_MS);
	grow_to(MANY);
	for (uint32_t i = 0; i < 2; i++)
		sessions[i] = link_from_distant(i)->session;
	ck_assert_uint_le(entries_during("idle39", 40), 21);
	cut_distant(true);
	run_for(2500 * MS_NS); /* simulated TCP may give up after 3 s */
	cut_distant(false);
	run_for(20 * SEC_NS);
	for (uint32_t i = 0; i < 2; i++)
		ck_assert(link_from_distant(i)->up && link_from_distant(i)->session == sessions[i]);
	sim_close(&sim);
}
END_TEST

START_TEST(quiet_links_notice_the_loss_of_the_pair)
{
	const struct group *g;

	start_with(ASYNC_TIMEOUT_MS);
	grow_to(FEW);
	run_for((uint64_t)_i * 1300 * MS_NS);
	g = group_at(distant, "idle0");
	cut_distant(true);
	run_for(3 * SEC_NS);
	ck_assert_uint_gt(clock_now(g->c->env->clock).v - ping_last_heard(g).v,
			  g->c->o.timers.drop_ms * MS_NS);
	run_for(7500 * MS_NS);
	ck_assert(!link_from_distant(0)->up && !link_from_distant(1)->up);
	cut_distant(false);
	run_for(15 * SEC_NS);
	ck_assert_uint_le(entries_during("idle0", IDLE_S), IDLE_S / 2 + 1);
	sim_close(&sim);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("idle-groups");
	TCase *cases = tcase_create("idle-groups");

	tcase_set_timeout(cases, 120);
	tcase_add_loop_test(cases, an_idle_group_takes_about_one_step_a_second_at_each_site, 0, 2);
	tcase_add_test(cases, creating_a_group_does_not_visit_the_idle_ones);
	tcase_add_test(cases, the_silence_of_a_quiet_primary_never_wraps);
	tcase_add_test(cases, pings_omit_an_idle_group_unless_its_rpo_is_short);
	tcase_add_loop_test(cases, the_next_ping_reports_a_change_of_an_omitted_group, 0, 8);
	tcase_add_test(cases, silence_is_noticed_as_soon_for_an_omitted_group);
	tcase_add_test(cases, quiet_links_confirm_every_group_and_survive_a_pause);
	tcase_add_loop_test(cases, quiet_links_notice_the_loss_of_the_pair, 0, 4);
	suite_add_tcase(suite, cases);
	return suite;
}
