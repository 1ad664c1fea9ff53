/* SPDX-License-Identifier: Apache-2.0 */
/* A pair with one sick side, or with a fault that passes, in the simulator. */
#include <check.h>
#include <stdlib.h>

#include "engine/base/err.h"
#include "tests/sim/cluster_run.h"
#include "tests/sim/lasting_fault.h"

static struct cluster_run *r;
static struct lasting_faults faults;
static struct run_group *g;
static struct pool_node *primary, *peer, *third;

static void run_for(uint32_t seconds)
{
	ck_assert_msg(faults_run(&faults, seconds * SEC_NS), "%s", r->pool.what);
}

static void open_pair(int seed, enum pool_kind kind, bool clients_follow)
{
	r = run_open_spec((uint64_t)seed + 1,
			  (struct pool_spec){kind, 2, .groups_max = 4, .probe_ms = 2000}, 0);
	r->clients_follow = clients_follow;
	faults = (struct lasting_faults){&r->pool};
	g = run_create_group(r, r->pool.nodes);
	run_for(5);
	run_create_volume(r, g, "v");
	run_start_client(r, g);
	run_for(2);
	primary = run_primary(r, g);
	peer = run_peer(r, g);
	third = &r->pool.nodes[2];
}

static void close_pair(void)
{
	for (struct pool_node *n = r->pool.nodes; n <= third; n++)
		fault_set(&faults, n, FAULT_NONE);
	client_verify(g->client);
	ck_assert_msg(run_heal(r), "%s", r->pool.what);
	run_for(5);
	ck_assert(client_verified(g->client));
	run_close(r);
}

static void expect_primary_within(uint32_t seconds, const struct pool_node *n)
{
	while (seconds-- > 0 && (run_primary(r, g) != n || !run_is_served(r, g)))
		run_for(1);
	ck_assert(run_primary(r, g) == n && run_is_served(r, g));
}

static void expect_role_kept(uint32_t seconds)
{
	uint64_t epoch = g->view.epoch;

	run_for(seconds);
	ck_assert_uint_eq(g->view.epoch, epoch);
}

START_TEST(a_sick_primary_gives_way_within_30_s_and_then_leaves_the_group_alone)
{
	uint64_t cfg;

	open_pair(_i, _i % 4 == 3 ? POOL_ETCD : POOL_RAFT, true);
	fault_set(&faults, primary, _i % 4 == 0 ? FAULT_STALLING_DISK : FAULT_LOSSY_CARD);
	expect_primary_within(30, peer);
	run_for(30);
	ck_assert_ptr_eq(run_primary(r, g), peer);
	cfg = g->view.cfg;
	expect_role_kept(60);
	if (fault_of(&faults, primary) == FAULT_STALLING_DISK)
		ck_assert_uint_eq(g->view.cfg, cfg);
	close_pair();
}
END_TEST

START_TEST(a_sick_primary_catches_up_a_dropped_peer_and_hands_over)
{
	open_pair(_i, POOL_RAFT, true);
	fault_set(&faults, peer, FAULT_DEAD);
	run_for(5);
	fault_set(&faults, primary, _i % 2 == 0 ? FAULT_STALLING_DISK : FAULT_LOSSY_CARD);
	run_for(30);
	fault_set(&faults, peer, FAULT_NONE);
	expect_primary_within(45, peer);
	close_pair();
}
END_TEST

static void set_mode(struct pool_node *n, enum site_mode mode)
{
	*mode_args(pool_request(&r->pool, REQUEST_SITE_MODE, "")) =
		(struct mode_args){.mode = mode, .seconds = 3600};
	run_must(n);
}

START_TEST(a_sick_primary_does_not_hand_over_to_a_site_in_maintenance)
{
	open_pair(0, POOL_RAFT, true);
	set_mode(peer, SITE_MODE_MAINTENANCE);
	fault_set(&faults, primary, FAULT_STALLING_DISK);
	expect_role_kept(45);
	set_mode(peer, SITE_MODE_NORMAL);
	expect_primary_within(30, peer);
	close_pair();
}
END_TEST

START_TEST(nothing_moves_when_both_disks_stall)
{
	open_pair(_i, POOL_RAFT, true);
	fault_set(&faults, primary, FAULT_STALLING_DISK);
	fault_set(&faults, peer, FAULT_STALLING_DISK);
	expect_role_kept(120);
	fault_set(&faults, primary, FAULT_NONE);
	fault_set(&faults, peer, FAULT_NONE);
	expect_role_kept(40);
	close_pair();
}
END_TEST

START_TEST(loss_on_one_path_makes_no_site_sick)
{
	uint32_t a, b;

	open_pair(_i, POOL_RAFT, true);
	a = primary->node->id;
	b = (_i == 0 ? peer : third)->node->id;
	r->pool.w->links[a][b].loss_ppm = r->pool.w->links[b][a].loss_ppm = 200000;
	expect_role_kept(120);
	close_pair();
}
END_TEST

static struct world_link *inbound_link(const struct pool_node *from)
{
	return &r->pool.w->links[from->node->id][primary->node->id];
}

/* Only the peer counts the losses between the two.  They alone do not show whose fault it is. */
START_TEST(a_primary_that_loses_only_inbound_packets_gives_way)
{
	open_pair(_i, POOL_RAFT, true);
	inbound_link(peer)->loss_ppm = 200000;
	inbound_link(peer)->hides_gaps = true;
	expect_role_kept(60);
	inbound_link(third)->loss_ppm = 200000;
	expect_primary_within(30, peer);
	expect_role_kept(60);
	inbound_link(peer)->loss_ppm = inbound_link(third)->loss_ppm = 0;
	close_pair();
}
END_TEST

START_TEST(a_plain_client_keeps_the_role_in_place)
{
	open_pair(0, POOL_RAFT, false);
	fault_set(&faults, primary, FAULT_STALLING_DISK);
	expect_role_kept(120);
	close_pair();
}
END_TEST

START_TEST(saturating_load_on_three_copies_drops_none_and_moves_no_role)
{
	struct pool_node *slow;
	uint64_t written_bytes;

	r = run_open((uint64_t)_i + 1, POOL_FIXED, 3, 4, 0);
	r->clients_follow = r->clients_saturate = true;
	faults = (struct lasting_faults){&r->pool};
	run_for(3);
	g = run_create_copies(r, r->pool.nodes, 3, 1);
	run_for(5);
	run_create_volume(r, g, "v");
	slow = _i == 0 ? run_primary(r, g) : run_peer(r, g);
	if (_i < 2)
		slow->disk->total_bytes_per_sec = 8000000;
	else
		r->pool.w->links[run_primary(r, g)->node->id][slow->node->id].bytes_per_sec =
			3000000;
	r->keeps_copies = true;
	run_start_client(r, g);
	expect_role_kept(25);
	written_bytes = client_stats(g->client)->bytes_written;
	ck_assert_uint_gt(written_bytes, 25 * 2000000ULL);
	run_close(r);
}
END_TEST

/* Its copy starts again and again, and each start waits for its disk. */
START_TEST(a_dropped_peer_with_a_stalling_disk_does_not_hold_up_the_clients)
{
	open_pair(0, POOL_RAFT, true);
	fault_set(&faults, peer, FAULT_STALLING_DISK);
	run_for(20);
	primary->disk->total_bytes_per_sec = 60000000;
	client_quiesce(g->client);
	r->clients_saturate = true;
	g = run_create_group(r, primary);
	run_for(5);
	ck_assert_ptr_eq(run_primary(r, g), primary); /* although the peer serves fewer groups */
	run_create_volume(r, g, "v");
	run_start_client(r, g);
	run_for(12);
	ck_assert_uint_gt(client_stats(g->client)->bytes_written, 100000000);
	ck_assert_uint_lt(client_stats(g->client)->gap_max, 500 * MS_NS);
	run_close(r);
}
END_TEST

static bool store_works(const struct pool_node *n)
{
	return pool_conductor(n) != NULL && !store_is_failed(site_store(n->site));
}

START_TEST(stores_that_timed_out_are_reopened_with_a_growing_delay)
{
	open_pair(_i, POOL_RAFT, true);
	for (uint32_t delay_s = 1; delay_s <= 8; delay_s *= 2) {
		fault_set(&faults, primary, FAULT_HUNG_DISK);
		fault_set(&faults, peer, FAULT_HUNG_DISK);
		run_for(25);
		fault_set(&faults, primary, FAULT_NONE);
		fault_set(&faults, peer, FAULT_NONE);
		run_for(delay_s - 1);
		ck_assert(!store_works(primary) && !store_works(peer));
		run_for(10);
		ck_assert(store_works(primary) && store_works(peer) && run_has_copies(r, g));
	}
	close_pair();
}
END_TEST

START_TEST(a_store_whose_late_write_fails_stays_failed)
{
	open_pair(0, POOL_RAFT, true);
	peer->disk->faults =
		(struct sim_disk_faults){.fail_nth = 1,
					 .fail_kinds = 1U << DISK_WRITE | 1U << DISK_FLUSH,
					 .fail_rc = -ERR_IO};
	fault_set(&faults, peer, FAULT_HUNG_DISK);
	run_for(5);
	ck_assert(store_works(peer));
	run_for(20);
	fault_set(&faults, peer, FAULT_NONE);
	run_for(60);
	ck_assert(!store_works(peer));
	pool_crash(peer, WORLD_CRASH_KILL, 0);
	close_pair();
}
END_TEST

int main(void)
{
	const char *wanted = getenv("TS_SICK_SEEDS");
	int seeds = wanted != NULL ? (int)strtol(wanted, NULL, 10) : 4, failed;
	Suite *s = suite_create("sick");
	TCase *t = tcase_create("sick");
	SRunner *runner;

	tcase_set_timeout(t, 120);
	tcase_add_loop_test(t, a_sick_primary_gives_way_within_30_s_and_then_leaves_the_group_alone,
			    0, seeds);
	tcase_add_loop_test(t, a_sick_primary_catches_up_a_dropped_peer_and_hands_over, 0,
			    seeds / 2);
	tcase_add_loop_test(t, nothing_moves_when_both_disks_stall, 0, seeds / 4);
	tcase_add_loop_test(t, loss_on_one_path_makes_no_site_sick, 0, 2);
	tcase_add_loop_test(t, a_primary_that_loses_only_inbound_packets_gives_way, 0, seeds / 2);
	tcase_add_loop_test(t, saturating_load_on_three_copies_drops_none_and_moves_no_role, 0, 3);
	tcase_add_test(t, a_dropped_peer_with_a_stalling_disk_does_not_hold_up_the_clients);
	tcase_add_test(t, a_sick_primary_does_not_hand_over_to_a_site_in_maintenance);
	tcase_add_test(t, a_plain_client_keeps_the_role_in_place);
	tcase_add_loop_test(t, stores_that_timed_out_are_reopened_with_a_growing_delay, 0,
			    seeds / 4);
	tcase_add_test(t, a_store_whose_late_write_fails_stays_failed);
	suite_add_tcase(s, t);
	runner = srunner_create(s);
	srunner_run_all(runner, CK_NORMAL);
	failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
