/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The cost of an idle site does not grow with the cluster, and dormant links still notice failures.
 * The limits on groups and sites hold while both come and go.
 *
 * Work is counted in wake-ups of a site's threads and in steps of operations, never in time.
 */
#include <stdio.h>
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/shard/controller/cluster.h"
#include "tests/lib/test_main.h"
#include "tests/sim/cluster_run.h"

#define REPLICAS_PER_SITE 16U
#define SETTLE_NS (6 * SEC_NS)
#define IDLE_S 10U

struct cost {
	uint64_t wakeups, steps;
};

static struct cluster_run *open_idle(uint32_t sites, uint32_t groups, uint32_t groups_max)
{
	struct cluster_run *r = run_open(1, POOL_RAFT, sites, groups_max, 0);

	for (uint32_t i = 0; i < groups; i++)
		run_create_group(r, r->pool.nodes);
	ck_assert_msg(run_heal(r) && pool_run(&r->pool, SETTLE_NS), "%s", r->pool.what);
	return r;
}

static struct cost total(struct cluster_run *r)
{
	struct cost sum = {0};

	FOR_EACH_SITE(n, r) {
		sum.wakeups += n->engine->wakeups + n->quorum->wakeups;
		sum.steps += n->engine->ready.steps + n->quorum->ready.steps;
	}
	return sum;
}

/* Per site and second. */
static struct cost idle_cost(uint32_t sites)
{
	struct cluster_run *r = open_idle(sites, sites * REPLICAS_PER_SITE / 2, 64);
	struct cost before = total(r), after;

	ck_assert_msg(pool_run(&r->pool, IDLE_S * SEC_NS), "%s", r->pool.what);
	after = total(r);
	FOR_EACH_SITE(n, r)
		ck_assert_uint_le(run_partner_count(r, n), PLAN_PARTNERS_MAX);
	run_close(r);
	after = (struct cost){(after.wakeups - before.wakeups) / sites / IDLE_S,
			      (after.steps - before.steps) / sites / IDLE_S};
	printf("%u sites: %llu wake-ups and %llu steps per site and second\n", sites,
	       (unsigned long long)after.wakeups, (unsigned long long)after.steps);
	fflush(stdout);
	return after;
}

START_TEST(a_site_among_many_costs_at_most_twice_as_much_as_among_four)
{
	const char *sites = getenv("TS_IDLE_SITES");
	struct cost few = idle_cost(4),
		    many = idle_cost(sites != NULL ? (uint32_t)strtoul(sites, NULL, 10) : 16);

	ck_assert_uint_le(many.wakeups, 2 * few.wakeups);
	ck_assert_uint_le(many.steps, 2 * few.steps);
}
END_TEST

static const struct conductor_peer *link_to(const struct pool_node *from,
					    const struct pool_node *to)
{
	return link_of(pool_conductor(from), to->id, 0);
}

START_TEST(a_dormant_link_stays_up_and_notices_silence)
{
	struct cluster_run *r = open_idle(6, 0, 16);
	struct pool_node *a = &r->pool.nodes[2], *b = &r->pool.nodes[3], *c = &r->pool.nodes[4];
	uint64_t session = link_to(a, b)->session;

	ck_assert(link_is_dormant(pool_conductor(a), link_to(a, b)));
	ck_assert(pool_run(&r->pool, 70 * SEC_NS));
	repl_link_wake(pool_conductor(a)->repl, b->id);
	ck_assert(pool_run(&r->pool, 2 * SEC_NS));
	ck_assert(!link_is_dormant(pool_conductor(b), link_to(b, a)));
	ck_assert(link_to(a, b)->up && link_to(a, b)->session == session);

	pool_crash(c, WORLD_CRASH_POWER, 0);
	for (uint32_t i = 0; i < 12; i++) { /* as a command does while it waits for reports */
		(void)cluster_refresh(pool_conductor(a));
		ck_assert(pool_run(&r->pool, 100 * MS_NS));
	}
	ck_assert(!link_to(a, c)->up);
	ck_assert(pool_run(&r->pool, 16 * SEC_NS));
	ck_assert(!link_to(b, c)->up);
	run_close(r);
}
END_TEST

static void create_at(struct cluster_run *r, const char *primary, const char *peer)
{
	struct group_args *a = group_args(pool_request(&r->pool, REQUEST_GROUP_CREATE, "extra"));

	a->config = (struct vg_config){.copies = peer[0] != '\0' ? 0 : 2, .min_isr = 1};
	snprintf(a->primary_site, sizeof(a->primary_site), "%s", primary);
	snprintf(a->sync_site, sizeof(a->sync_site), "%s", peer);
}

START_TEST(a_store_at_its_limit_gets_no_group_until_one_moves_away)
{
	struct cluster_run *r = open_idle(5, 6, 3); /* the two sites of zone y are full */
	struct pool_node *full = &r->pool.nodes[1], *spare = r->pool.nodes;
	struct run_group *g = r->groups;
	struct store_floor floor;

	while (!cluster_accepts(pool_conductor(spare)))
		spare += 2;
	create_at(r, "", "");
	ck_assert_int_eq(pool_submit(spare), -ERR_FULL);
	create_at(r, spare->name, full->name);
	ck_assert_int_eq(pool_submit(spare), -ERR_FULL);
	ck_assert_ptr_nonnull(strstr(r->pool.request.text, "limit of 3 groups"));

	while (vg_site_index(&g->view, full->id) < 0 || vg_site_index(&g->view, spare->id) >= 0)
		g++;
	r->pool.w->check = NULL; /* the move puts both copies in one zone */
	snprintf(move_args(pool_request(&r->pool, REQUEST_GROUP_MOVE, g->name))->from,
		 SITE_NAME_BYTES_MAX + 1, "%s", full->name);
	snprintf(move_args(&r->pool.request)->to, SITE_NAME_BYTES_MAX + 1, "%s", spare->name);
	run_must(spare);
	for (uint32_t i = 0; i < 300 && !cluster_accepts(pool_conductor(full)); i++)
		ck_assert_msg(pool_run(&r->pool, 100 * MS_NS), "%s", r->pool.what);
	ck_assert(cluster_accepts(pool_conductor(full)) && pool_run(&r->pool, SEC_NS));
	store_floor_get(site_store(full->site), &g->view.vg, &floor);
	ck_assert_uint_eq(floor.cfg, 0);
	create_at(r, "", "");
	ck_assert_int_eq(pool_submit(spare), 0);
	run_close(r);
}
END_TEST

static void request_a_copy_at(struct cluster_run *r, const struct pool_node *n, bool moves)
{
	if (moves)
		snprintf(move_args(pool_request(&r->pool, REQUEST_GROUP_MOVE, r->groups->name))->to,
			 SITE_NAME_BYTES_MAX + 1, "%s", n->name);
	else
		create_at(r, n->name, "");
}

START_TEST(a_site_that_is_about_to_connect_is_not_refused)
{
	struct cluster_run *r = open_idle(5, 1, 16);
	struct pool_node *asked = run_primary(r, r->groups), *spare = r->pool.nodes;

	while (vg_site_index(&r->groups->view, spare->id) >= 0)
		spare++;
	r->pool.w->check = NULL; /* the move may put both copies in one zone */
	pool_crash(spare, WORLD_CRASH_KILL, 0);
	ck_assert(pool_run(&r->pool, 10 * SEC_NS));
	request_a_copy_at(r, spare, _i);
	ck_assert_int_eq(pool_submit(asked), -ERR_FULL);
	ck_assert_ptr_nonnull(strstr(r->pool.request.text, "is unreachable"));

	pool_boot(spare);
	ck_assert(!link_to(asked, spare)->up);
	request_a_copy_at(r, spare, _i);
	ck_assert_int_eq(pool_submit(asked), 0);
	run_close(r);
}
END_TEST

START_TEST(a_group_outlives_more_sites_than_a_cluster_can_hold)
{
	struct cluster_run *r = open_idle(5, 1, 16);
	struct run_group *g = r->groups;

	run_create_volume(r, g, "v");
	run_start_client(r, g);
	for (uint32_t i = 0; i < CLUSTER_SITES_MAX + 2; i++) {
		struct pool_node *to =
			&r->pool.nodes[vg_site_index(&g->view, r->pool.nodes[2].id) < 0 ? 2 : 4];
		struct pool_node *from =
			run_primary(r, g)->zone == to->zone ? run_primary(r, g) : run_peer(r, g);
		struct move_args *a;
		char name[8];

		snprintf(name, sizeof(name), "n%u", i);
		pool_replace(to, name);
		ck_assert_msg(pool_run(&r->pool, SEC_NS / 2), "%s", r->pool.what);
		a = move_args(pool_request(&r->pool, REQUEST_GROUP_MOVE, g->name));
		snprintf(a->from, sizeof(a->from), "%s", from->name);
		snprintf(a->to, sizeof(a->to), "%s", name);
		run_must(r->pool.nodes);
		ck_assert_msg(pool_run(&r->pool, 100 * MS_NS) &&
				      run_await(r, run_has_copies, "it has moved"),
			      "%s", r->pool.what);
		ck_assert(vg_in_isr(&g->view, to->id) && to->id > 65000);
	}
	run_close(r);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *s = suite_create("idle_sites");
	TCase *tc = tcase_create("idle_sites");

	suite_add_tcase(s, tc);
	tcase_set_timeout(tc, 200);
	tcase_add_test(tc, a_site_among_many_costs_at_most_twice_as_much_as_among_four);
	tcase_add_test(tc, a_dormant_link_stays_up_and_notices_silence);
	tcase_add_test(tc, a_store_at_its_limit_gets_no_group_until_one_moves_away);
	tcase_add_loop_test(tc, a_site_that_is_about_to_connect_is_not_refused, 0, 2);
	tcase_add_test(tc, a_group_outlives_more_sites_than_a_cluster_can_hold);
	return s;
}
