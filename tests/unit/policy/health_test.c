/* SPDX-License-Identifier: Apache-2.0 */
/* Telling sick disks, paths and sites from busy ones. */
#include "engine/sched/policy/health.h"

#include <stdlib.h>

#include "engine/base/loss.h"
#include "engine/sched/policy/disk_health.h"
#include "tests/lib/test_main.h"

#define TICK_MS 100U
#define BOUND_MS 300U
#define MIB (1U << 20)

struct tested_disk {
	struct disk_health health;
	struct disk_activity activity;
};

/* `depth` requests stay in flight, and `batch` of them complete at the end of each period. */
struct workload {
	uint32_t depth, batch, bytes, period_ms;
	bool reads;
};

static void run(struct tested_disk *d, struct workload w, uint32_t seconds)
{
	struct disk_queue *q = w.reads ? &d->activity.reads : &d->activity.writes;

	for (uint32_t ms = TICK_MS; ms <= seconds * 1000; ms += TICK_MS) {
		if (ms % w.period_ms == 0) {
			q->completed += w.batch;
			q->completed_bytes += (uint64_t)w.batch * w.bytes;
		}
		q->submitted = q->completed + w.depth;
		disk_health_tick(&d->health, &d->activity, TICK_MS, BOUND_MS);
	}
}

static const struct workload prompt = {1, 100, 4096, TICK_MS};

static const struct workload sick[] = {
	{1, 1, 4096, 1500},	  /* it holds a single writer */
	{16, 200, MIB, 1500},	  /* it is fast between its stalls */
	{15, 1, 4096, TICK_MS},	  /* every request takes 1.5 s, but some complete all the time */
	{1, 1, 4096, 5000},	  /* long stalls */
	{1, 1, 4096, 1500, true}, /* only reads suffer */
};

START_TEST(a_disk_that_keeps_stalling_is_sick_until_it_has_been_well_for_a_while)
{
	struct tested_disk d = {0};
	struct workload well = prompt;

	well.reads = sick[_i].reads;
	run(&d, sick[_i], 15);
	ck_assert(d.health.sick);
	run(&d, well, 3);
	ck_assert(d.health.sick);
	run(&d, well, 9);
	ck_assert(!d.health.sick);
}
END_TEST

static const struct workload busy[] = {
	{24, 1, MIB, 200},	  /* 5 MB/s with a queue of five seconds */
	{256, 20, 4096, TICK_MS}, /* a rotating disk with random writes */
	{1, 1, 4096, 200},
};

START_TEST(a_busy_disk_does_not_stall)
{
	struct tested_disk d = {0};

	run(&d, busy[_i], 60);
	ck_assert_uint_eq(d.health.stalled_percent, 0);
}
END_TEST

START_TEST(a_flush_may_take_as_long_as_the_cached_data_needs)
{
	struct tested_disk d = {.activity.cached_bytes = 64ULL * MIB};

	run(&d, (struct workload){1, 1, 0, 2000}, 60);
	ck_assert_uint_eq(d.health.stalled_percent, 0);
}
END_TEST

START_TEST(a_single_pause_leaves_a_disk_healthy)
{
	struct tested_disk d = {0};

	run(&d, (struct workload){1, 1, 4096, 15000}, 15);
	ck_assert(d.health.stalling && !d.health.sick);
}
END_TEST

static void send_packets(struct loss_meter *m, struct packet_counts more, uint32_t samples)
{
	while (samples-- > 0) {
		struct packet_counts now = m->seen;

		now.sent += more.sent;
		now.retransmitted += more.retransmitted;
		now.duplicated += more.duplicated;
		now.bytes += more.sent;
		loss_sample(m, &now);
	}
}

START_TEST(only_repeated_real_losses_make_a_path_lossy)
{
	struct loss_meter m = {.seen.sent = UINT32_MAX - 5};

	send_packets(&m, (struct packet_counts){3, 1, 1}, 100); /* probes for a slow receiver */
	send_packets(&m, (struct packet_counts){2, 9}, 1);	/* an outage */
	ck_assert_uint_eq(loss_percent(&m), 0);
	send_packets(&m, (struct packet_counts){5, 1}, 100);
	ck_assert_uint_eq(loss_percent(&m), 20);
	send_packets(&m, (struct packet_counts){20, 1}, 100);
	ck_assert_uint_eq(loss_percent(&m), 5);
	send_packets(&m, (struct packet_counts){100, 1}, 100);
	ck_assert_uint_eq(loss_percent(&m), 0);
	send_packets(&m, (struct packet_counts){1, 1}, 100);
	send_packets(&m, (struct packet_counts){1, 0}, 24);
	ck_assert_uint_eq(loss_percent(&m), 0);
}
END_TEST

START_TEST(a_site_is_worse_only_by_a_wide_margin)
{
	const struct health_report own = {true, 80, true};

	ck_assert(health_is_worse(&own, &(struct health_report){true, 20}));
	ck_assert(!health_is_worse(&own, &(struct health_report){true, 25}));
	ck_assert(!health_is_worse(&own, &(struct health_report){true, .network_is_sick = true}));
	ck_assert(!health_is_worse(&own, &(struct health_report){false}));
}
END_TEST

START_TEST(a_third_party_decides_whose_network_loses_packets)
{
	const struct health_report clean = {.has_observer = true}, unobserved = {0};
	const struct health_report lossy = {.has_observer = true, .loss_percent = 20};

	ck_assert(health_explains_loss(&lossy, &clean));
	ck_assert(!health_explains_loss(&lossy, &lossy));
	ck_assert(!health_explains_loss(&clean, &clean));
	ck_assert(!health_explains_loss(&lossy, &unobserved));
}
END_TEST

START_TEST(the_report_has_the_documented_layout)
{
	struct health_report r = health_decode(0xff1450ebULL);

	ck_assert(r.known && r.disk_is_sick && r.has_observer && r.path_is_lossy);
	ck_assert(!r.network_is_sick && !r.on_probation);
	ck_assert(r.stalled_percent == 80 && r.loss_percent == 20);
	ck_assert_uint_eq(health_encode(&r), 0x14502bULL);
}
END_TEST

START_TEST(probation_doubles_with_each_relapse)
{
	static const uint32_t expected_s[] = {1, 30, 60, 120, 240, 480, 960, 960};
	struct probation p = {0};

	ck_assert(!probation_tick(&p, false, 1000));
	for (size_t i = 0; i < sizeof(expected_s) / sizeof(*expected_s); i++) {
		uint32_t seconds = 1;

		(void)probation_tick(&p, true, 1000);
		while (probation_tick(&p, false, 1000))
			seconds++;
		ck_assert_uint_eq(seconds, expected_s[i]);
	}
}
END_TEST

START_TEST(a_peer_flaps_from_its_fourth_outage_until_it_has_stayed_up)
{
	struct flapping f = {0};

	for (uint64_t ms = 10000; ms <= 40000; ms += 10000) {
		ck_assert_uint_eq(flapping_ms(&f, ms), 0);
		flapping_note_loss(&f, ms);
		f.returned_ms = ms + 1000;
	}
	ck_assert_uint_eq(flapping_ms(&f, 70000), 60000);
	flapping_note_loss(&f, 71000);
	ck_assert_uint_eq(flapping_ms(&f, 72000), 0);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("health");
	TCase *t = tcase_create("health");

	tcase_add_loop_test(t,
			    a_disk_that_keeps_stalling_is_sick_until_it_has_been_well_for_a_while,
			    0, sizeof(sick) / sizeof(*sick));
	tcase_add_loop_test(t, a_busy_disk_does_not_stall, 0, sizeof(busy) / sizeof(*busy));
	tcase_add_test(t, a_flush_may_take_as_long_as_the_cached_data_needs);
	tcase_add_test(t, a_single_pause_leaves_a_disk_healthy);
	tcase_add_test(t, only_repeated_real_losses_make_a_path_lossy);
	tcase_add_test(t, a_site_is_worse_only_by_a_wide_margin);
	tcase_add_test(t, a_third_party_decides_whose_network_loses_packets);
	tcase_add_test(t, the_report_has_the_documented_layout);
	tcase_add_test(t, probation_doubles_with_each_relapse);
	tcase_add_test(t, a_peer_flaps_from_its_fourth_outage_until_it_has_stayed_up);
	suite_add_tcase(s, t);
	return s;
}
