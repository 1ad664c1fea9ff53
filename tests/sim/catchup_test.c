/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A synchronous pair under a client that never pauses, in simulated time: a returning peer rejoins,
 * a hopeless one does not stall the client, and a full journal at the secondary is only backpressure.
 */
#include <stdlib.h>
#include <string.h>

#include "tests/lib/test_main.h"
#include "tests/sim/site_sim.h"

#define MIB (1ull << 20)

static uint64_t counts[SIM_KINDS];
static uint64_t volume_bytes = 8 * MIB;
static struct sim sim;
static struct sim_site *const a = &sim.sites[0], *const b = &sim.sites[1];

static void start(uint32_t depth, uint32_t max_bytes)
{
	const struct client_opts load = {.name = "c1",
					 .export = "g/v",
					 .address = {"tcp:a:10809"},
					 .address_count = 1,
					 .bytes = volume_bytes,
					 .depth = depth,
					 .think_ns = 1,
					 .timeout_ns = 30 * SEC_NS,
					 .align = 4096,
					 .max_bytes = max_bytes};

	sim = (struct sim){.kinds = counts};
	sim_open(&sim, depth);
	sim.store_opts.journal_percent = 40;
	ck_assert_msg(sim_setup(&sim, volume_bytes), "%s", sim.what);
	a->disk->write_ns = b->disk->write_ns = 2 * MS_NS;
	a->disk->read_ns = b->disk->read_ns = MS_NS;
	sim.clients[sim.client_count++] = client_new(sim.w, &load);
	client_start(sim.clients[0]);
}

static bool is_verified(struct sim *s)
{
	return client_verified(s->clients[0]);
}

static void finish(void)
{
	client_verify(sim.clients[0]);
	ck_assert_msg(sim_run(&sim, 60 * SEC_NS, is_verified), "%s", sim.what);
	sim_close(&sim);
}

static void limit_link(uint64_t bytes_s)
{
	sim.w->links[a->node->id][b->node->id].bytes_per_sec = bytes_s;
}

/* Writes per second until `done`, which must happen within `ns`; or for that long, if it is NULL. */
static uint64_t rate_until(uint64_t ns, bool (*done)(struct sim *s))
{
	const struct client_stats *stats = client_stats(sim.clients[0]);
	uint64_t began = sim.w->now, acked = stats->acked;

	ck_assert_msg(sim_run(&sim, ns, done), "not in time: %s", sim.what);
	return (stats->acked - acked) * SEC_NS / (sim.w->now - began + 1);
}

static void outage(uint64_t ns)
{
	sim_site_crash(b, WORLD_CRASH_KILL, ns);
	rate_until(ns, NULL);
	ck_assert_uint_eq(sim.newest.isr, 1);
}

static bool has_event(enum event_kind kind, const char *text)
{
	struct event e = {0};

	while (conductor_event_after(site_conductor(a->site), e.seq, &e))
		if (e.kind == kind && strstr(e.reason, text) != NULL)
			return true;
	return false;
}

static bool status_says_within(uint64_t ns, const char *text)
{
	struct group_status st;

	for (uint64_t end = sim.w->now + ns; sim.w->now < end; rate_until(100 * MS_NS, NULL))
		if (conductor_group_status(site_conductor(a->site), 0, &st) &&
		    strstr(st.reason, text) != NULL)
			return true;
	return false;
}

static const struct {
	uint32_t depth, max_bytes;
	uint64_t link_bytes_s, outage_ms;
} returns[] = {
	{1, 4096, 0, 2000},	   /* from the journal, in many small records */
	{4, 4096, 0, 5000},	   /* by comparison */
	{32, 4096, 12 * MIB, 800}, /* the client alone is faster than the link */
	{32, 4096, 12 * MIB, 2000}, {4, 1u << 20, 24 * MIB, 2000},
};

START_TEST(a_returning_peer_rejoins_and_the_client_keeps_its_share)
{
	uint64_t in_sync;

	start(returns[_i].depth, returns[_i].max_bytes);
	limit_link(returns[_i].link_bytes_s);
	in_sync = rate_until(4 * SEC_NS, NULL);
	outage(returns[_i].outage_ms * MS_NS);
	ck_assert_uint_ge(rate_until(10 * SEC_NS, sim_is_in_sync), in_sync * 3 / 10);
	ck_assert_uint_ge(rate_until(3 * SEC_NS, NULL), in_sync * 7 / 10);
	ck_assert(has_event(EVENT_ISR, "b left because it was unreachable"));
	ck_assert(has_event(EVENT_ISR, "b caught up"));
	finish();
}
END_TEST

START_TEST(a_peer_that_is_too_slow_is_reported_and_does_not_stall_the_client)
{
	uint64_t in_sync;

	start(8, 4096);
	in_sync = rate_until(4 * SEC_NS, NULL);
	outage(SEC_NS);
	b->disk->bytes_per_sec = MIB;
	ck_assert(status_says_within(10 * SEC_NS, "writes are throttled"));
	ck_assert_uint_ge(rate_until(10 * SEC_NS, NULL), in_sync * 3 / 10);
	ck_assert(status_says_within(30 * SEC_NS, "b is too slow to catch up"));
	ck_assert(has_event(EVENT_PEER, "too slow to catch up"));
	ck_assert_uint_ge(rate_until(8 * SEC_NS, NULL), in_sync * 6 / 10);
	b->disk->bytes_per_sec = a->disk->bytes_per_sec;
	rate_until(20 * SEC_NS, sim_is_in_sync);
	finish();
}
END_TEST

START_TEST(a_peer_is_not_too_slow_while_its_copy_takes_the_link)
{
	volume_bytes = 32 * MIB;
	start(32, 65536);
	limit_link(8 * MIB);
	rate_until(4 * SEC_NS, NULL);
	outage(3 * SEC_NS);
	limit_link(4 * MIB);
	ck_assert(!status_says_within(15 * SEC_NS, "too slow to catch up"));
	limit_link(0);
	rate_until(20 * SEC_NS, sim_is_in_sync);
	finish();
}
END_TEST

/* Destaging reads the journal back, so slow reads fill it although appends are fast. */
START_TEST(a_full_journal_at_the_secondary_is_backpressure)
{
	uint64_t cfg;

	start(32, _i == 0 ? 4096 : 1u << 20);
	cfg = sim.newest.cfg;
	b->disk->read_ns = _i == 0 ? 40 * MS_NS : 200 * MS_NS;
	ck_assert_uint_gt(rate_until(30 * SEC_NS, NULL), 0);
	if (_i == 1) /* small writes are paced early enough to keep it from filling */
		ck_assert_uint_gt(b->engine->env.counters->v[CTR_QUEUE_FULL_JOURNAL], 0);
	ck_assert_uint_eq(sim.newest.cfg, cfg);
	ck_assert_uint_eq(client_stats(sim.clients[0])->connects, 1);
	b->disk->faults.stuck = true;
	rate_until(2 * SEC_NS, NULL);
	ck_assert(has_event(EVENT_ISR, "b left because it did not acknowledge"));
	finish();
}
END_TEST

START_TEST(a_stall_of_both_disks_does_not_drop_the_peer)
{
	uint64_t cfg;

	start(4, 4096);
	rate_until(SEC_NS, NULL);
	cfg = sim.newest.cfg;
	client_quiesce(sim.clients[0]); /* so that no write is durable at one site only */
	rate_until(SEC_NS, NULL);
	a->disk->faults.stuck = b->disk->faults.stuck = true;
	client_resume(sim.clients[0]);
	rate_until(2 * SEC_NS, NULL);
	sim_disk_unstick(a->disk);
	sim_disk_unstick(b->disk);
	ck_assert_uint_gt(rate_until(SEC_NS, NULL), 0);
	ck_assert_uint_eq(sim.newest.cfg, cfg);
	finish();
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("catchup");
	TCase *cases = tcase_create("catchup");

	tcase_set_timeout(cases, 120);
	tcase_add_loop_test(cases, a_returning_peer_rejoins_and_the_client_keeps_its_share, 0,
			    ARRAY_COUNT(returns));
	tcase_add_test(cases, a_peer_that_is_too_slow_is_reported_and_does_not_stall_the_client);
	tcase_add_test(cases, a_peer_is_not_too_slow_while_its_copy_takes_the_link);
	tcase_add_loop_test(cases, a_full_journal_at_the_secondary_is_backpressure, 0, 2);
	tcase_add_test(cases, a_stall_of_both_disks_does_not_drop_the_peer);
	suite_add_tcase(suite, cases);
	return suite;
}
