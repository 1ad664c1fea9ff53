/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A pair whose path loses 4 % of its packets, in the simulator.
 *
 * As on a kernel without TCP_RTO_MIN_US, a lost retransmission stalls a connection for 200 ms, and each
 * further one for twice as long.
 */
#include <check.h>
#include <stdlib.h>

#include "engine/shard/state/group.h"
#include "tests/sim/cluster_run.h"
#include "tests/sim/sim_disk.h"

#define LOSS_PPM 40000U
#define PEER_DROP_MS 600U
#define NEXT_WRITE_MS 20U

static struct cluster_run *r;
static struct run_group *g;
static struct pool_node *primary, *peer;

static void run_ms(uint64_t ms)
{
	ck_assert_msg(pool_run(&r->pool, ms * MS_NS), "%s", r->pool.what);
}

/* On the path between the peer and another machine. */
static void set_loss(const struct pool_node *n, uint32_t ppm)
{
	struct world_link *out = &r->pool.w->links[n->node->id][peer->node->id];
	struct world_link *in = &r->pool.w->links[peer->node->id][n->node->id];

	out->loss_ppm = in->loss_ppm = ppm;
	out->backs_off = in->backs_off = true;
}

static void open_pair(int seed, bool saturate)
{
	r = run_open((uint64_t)seed + 1, POOL_RAFT, 2, 4, 0);
	r->think_ns = 2 * MS_NS;
	r->clients_saturate = saturate;
	g = run_create_group(r, r->pool.nodes);
	run_ms(5000);
	run_create_volume(r, g, "v");
	primary = run_primary(r, g);
	peer = run_peer(r, g);
	set_loss(primary, LOSS_PPM);
	run_start_client(r, g);
}

START_TEST(the_peer_stays_in_sync_for_a_minute)
{
	uint64_t cfg;

	open_pair(_i, _i % 4 == 3);
	if (_i % 2 == 0) /* its card is at fault, so the path to the witness loses packets too */
		set_loss(&r->pool.nodes[2], LOSS_PPM);
	cfg = g->view.cfg;
	run_ms(60000);
	ck_assert_uint_eq(g->view.cfg, cfg);
	ck_assert_uint_gt(client_stats(g->client)->acked, 100);
	run_close(r);
}
END_TEST

START_TEST(a_dead_peer_is_dropped_after_peer_drop)
{
	open_pair(_i, false);
	run_ms(10000);
	ck_assert(vg_in_isr(&g->view, peer->id));
	pool_crash(peer, _i % 2 == 0 ? WORLD_CRASH_POWER : WORLD_CRASH_KILL, 0);
	run_ms(PEER_DROP_MS + NEXT_WRITE_MS);
	/* If the peer led the quorum, the decision also waits for an election. */
	ck_assert(!vg_in_isr(&g->view, peer->id) ||
		  conductor_group(pool_conductor(primary), &g->view.vg)->rules.proposed);
	run_ms(2000);
	ck_assert(!vg_in_isr(&g->view, peer->id));
	run_close(r);
}
END_TEST

START_TEST(a_peer_with_a_hung_disk_is_dropped)
{
	open_pair(_i, false);
	run_ms(10000);
	peer->disk->faults.stuck = true;
	run_ms(3ULL * PEER_DROP_MS);
	ck_assert(!vg_in_isr(&g->view, peer->id));
	sim_disk_unstick(peer->disk);
	run_close(r);
}
END_TEST

START_TEST(writes_do_not_keep_waiting_for_a_path_that_loses_far_more)
{
	open_pair(_i, false);
	set_loss(primary, 8 * LOSS_PPM);
	g->fewest_members = 2;
	run_ms(30000);
	ck_assert_uint_eq(g->fewest_members, 1);
	run_close(r);
}
END_TEST

int main(void)
{
	const char *wanted = getenv("TS_LOSSY_SEEDS");
	int seeds = wanted != NULL ? (int)strtol(wanted, NULL, 10) : 12, failed;
	Suite *s = suite_create("lossy");
	TCase *t = tcase_create("lossy");
	SRunner *runner;

	tcase_set_timeout(t, 120);
	tcase_add_loop_test(t, the_peer_stays_in_sync_for_a_minute, 0, seeds);
	tcase_add_loop_test(t, a_dead_peer_is_dropped_after_peer_drop, 0, 4);
	tcase_add_loop_test(t, a_peer_with_a_hung_disk_is_dropped, 0, 2);
	tcase_add_test(t, writes_do_not_keep_waiting_for_a_path_that_loses_far_more);
	suite_add_tcase(s, t);
	runner = srunner_create(s);
	srunner_run_all(runner, CK_ENV);
	failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
