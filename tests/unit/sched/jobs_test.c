/* SPDX-License-Identifier: Apache-2.0 */
/* Background jobs beside clients whose latency depends on their rate. */
#include <string.h>

#include "engine/base/attr.h"
#include "engine/sched/jobs.h"
#include "tests/lib/test_main.h"

#define READ_BYTES (96u << 10)
#define READ_NS 50000u
#define SECONDS 200u
#define MIB (1ull << 20)

static struct counters counters;
static struct sched_jobs jobs;
static struct mono_ns now;

static void setup(void)
{
	memset(&counters, 0, sizeof(counters));
	jobs = (struct sched_jobs){.counters = &counters};
	now.v = SEC_NS;
}

/* The clients of one kind are three times as slow while the jobs read faster than this. */
static void serve_clients(uint32_t kind, uint64_t harmless_bytes_s)
{
	bool harmed = (double)jobs.bytes > (double)harmless_bytes_s * 1e-9 * SCHED_JOB_INTERVAL_NS;

	hist_record(&counters.client_reads, kind == 0 && harmed ? 3 * MS_NS : MS_NS);
	hist_record(&counters.client_writes, kind == 1 && harmed ? 30 * MS_NS : 10 * MS_NS);
}

static void read_once(struct sched_job *j, uint64_t took_ns)
{
	now.v = (j->due.v > now.v ? j->due.v : now.v) + took_ns;
	(void)sched_job_charge(j, READ_BYTES, took_ns, now);
}

static const struct {
	enum sched_job_class class;
	uint32_t kind; /* that suffers; 2: there are no clients */
	uint64_t cap_mib_s, harmless_mib_s;
	uint64_t least, most; /* the expected mean rate, in MiB/s */
} machines[] = {
	{SCHED_BACKUP, 0, 0, 1, 7, 8},	      {SCHED_BACKUP, 1, 0, 1, 7, 8},
	{SCHED_BACKUP, 0, 0, 100, 60, 100},   {SCHED_BACKUP, 1, 0, 100, 60, 100},
	{SCHED_BACKUP, 0, 0, 9999, 400, 470}, {SCHED_BACKUP, 2, 0, 0, 1870, 1880},
	{SCHED_SCRUB, 2, 64, 0, 64, 64},      {SCHED_SCRUB, 0, 64, 9999, 58, 64},
	{SCHED_SCRUB, 1, 64, 20, 12, 20},     {SCHED_SCRUB, 1, 64, 0, 1, 1},
	{SCHED_COMPARISON, 1, 64, 0, 7, 8},   {SCHED_COMPARISON, 1, 2, 0, 2, 2},
};

START_TEST(the_rate_settles_between_the_floor_and_what_clients_notice)
{
	struct sched_job j = {&jobs, machines[_i].class, machines[_i].cap_mib_s * MIB};
	uint64_t total = SECONDS * MIB / 2;

	for (; now.v < (1 + SECONDS) * SEC_NS; total += READ_BYTES) {
		if (machines[_i].kind < 2)
			serve_clients(machines[_i].kind, machines[_i].harmless_mib_s * MIB);
		read_once(&j, READ_NS);
	}
	ck_assert_uint_ge(total / SECONDS / MIB, machines[_i].least);
	ck_assert_uint_le(total / SECONDS / MIB, machines[_i].most);
}
END_TEST

static const struct {
	uint64_t period_ms, least_us, most_us; /* the latency is spread evenly */
	uint64_t hiccup_one_in, harmed_times;  /* the latter while the scrub reads */
	uint64_t least, most;		       /* its expected mean rate, in MiB/s */
} light_clients[] = {
	{100, 20, 25, 0, 3, 50, 64},	{100, 20, 150, 0, 1, 50, 64},
	{100, 300, 330, 10, 1, 45, 64}, {20, 300, 330, 50, 1, 45, 64},
	{100, 5000, 6000, 0, 3, 1, 2},	{190, 20000, 21000, 0, 3, 1, 2},
};

START_TEST(a_light_client_slows_a_scrub_only_if_it_is_delayed)
{
	const typeof(light_clients[0]) *c = &light_clients[_i];
	struct sched_job j = {&jobs, SCHED_SCRUB, 64 * MIB};
	uint64_t total = SECONDS * MIB / 2, next_ns = now.v, random = 1;

	for (; now.v < (1 + SECONDS) * SEC_NS; total += READ_BYTES) {
		for (; next_ns <= now.v || next_ns <= j.due.v; next_ns += c->period_ms * MS_NS) {
			uint64_t us;

			random = random * 6364136223846793005ull + 1;
			us = c->least_us + (random >> 20) % (c->most_us - c->least_us);
			us *= jobs.bytes > 0 ? c->harmed_times : 1;
			us += c->hiccup_one_in != 0 && (random >> 40) % c->hiccup_one_in == 0 ? 5000
											      : 0;
			hist_record(&counters.client_reads, us * 1000);
		}
		read_once(&j, READ_NS);
	}
	ck_assert_uint_ge(total / SECONDS / MIB, c->least);
	ck_assert_uint_le(total / SECONDS / MIB, c->most);
}
END_TEST

/* The metrics export this rate, and 0 there means that jobs are not slowed. */
START_TEST(the_common_rate_stays_at_the_lowest_floor)
{
	struct sched_job j = {&jobs, SCHED_SCRUB};

	read_once(&j, READ_NS); /* it does not know yet whether there are clients */
	while (now.v < 60 * SEC_NS) {
		serve_clients(1, 0);
		read_once(&j, READ_NS);
		ck_assert_uint_ge(jobs.bytes_s, MIB);
	}
}
END_TEST

START_TEST(jobs_divide_what_clients_do_not_notice_by_weight)
{
	struct sched_job both[] = {{&jobs, SCHED_SCRUB}, {&jobs, SCHED_BACKUP}};
	uint64_t bytes[2] = {0};

	while (now.v < SECONDS * SEC_NS) {
		uint32_t i = both[1].due.v < both[0].due.v;

		serve_clients(1, 90 * MIB);
		read_once(&both[i], 0);
		bytes[i] += READ_BYTES;
	}
	ck_assert_uint_le(bytes[0] + bytes[1], 90 * MIB * SECONDS);
	ck_assert_uint_ge(bytes[0] + bytes[1], 54 * MIB * SECONDS);
	ck_assert_uint_eq((bytes[1] * 10 + bytes[0] / 2) / bytes[0], 20);
}
END_TEST

static const struct {
	uint64_t volume_gib, begin_gib, end_gib; /* the range that has to be read */
	uint32_t within_s;
	uint64_t most_mib_s;
} deadlines[] = {{1024, 0, 1024, 86400, 20},
		 {64, 0, 64, 3600, 30},
		 {256, 224, 256, 3600, 30},
		 {256, 0, 1, 86400, 8}};

START_TEST(a_backup_that_clients_notice_meets_its_deadline_without_hurrying)
{
	uint64_t bytes = (deadlines[_i].end_gib - deadlines[_i].begin_gib) << 30;
	struct sched_progress progress = {.total = deadlines[_i].volume_gib << 30,
					  .allocated_bytes = deadlines[_i].volume_gib << 30};
	struct sched_job j = {&jobs, SCHED_BACKUP};

	sched_job_set_deadline(&j, deadlines[_i].within_s, now);
	for (; progress.read_bytes < bytes; progress.read_bytes += READ_BYTES) {
		progress.done = (deadlines[_i].begin_gib << 30) + progress.read_bytes;
		sched_job_plan(&j, &progress, now);
		serve_clients(0, 0);
		read_once(&j, READ_NS);
	}
	ck_assert_uint_lt(now.v / SEC_NS, deadlines[_i].within_s);
	ck_assert_uint_lt(bytes / MIB, (deadlines[_i].most_mib_s + 1) * (now.v / SEC_NS));
}
END_TEST

static struct mono_ns elsewhere;

static struct mono_ns share(struct site_activity *a, struct mono_ns used)
{
	return used.v > elsewhere.v ? used : elsewhere;
}

enum hidden_load { LOAD_NONE, LOAD_OTHER_STORE, LOAD_REPLICATION, LOAD_PEER, LOADS };

START_TEST(a_requested_check_is_capped_only_beside_a_load_whose_latency_is_unknown)
{
	struct sched_job j = {&jobs, SCHED_COMPARISON, sched_check_cap(0, true),
			      .peer_is_busy = _i == LOAD_PEER};
	struct site_activity site = {share};
	uint64_t total = 0, disk_writes = 0;

	jobs.site = &site;
	for (; now.v < 11 * SEC_NS; total += READ_BYTES) {
		elsewhere.v = _i == LOAD_OTHER_STORE ? now.v : 0;
		disk_writes += _i == LOAD_REPLICATION;
		sched_jobs_tick(&jobs, disk_writes, now);
		read_once(&j, READ_NS);
	}
	ck_assert_uint_eq(total / 10 / MIB, _i == LOAD_NONE ? 1875 : 64);
	ck_assert_uint_eq(sched_check_cap(0, false), 64 * MIB);
	ck_assert_uint_eq(sched_check_cap(MIB, true), MIB);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("sched/jobs");
	TCase *c = tcase_create("jobs");

	tcase_add_checked_fixture(c, setup, NULL);
	tcase_add_loop_test(c, the_rate_settles_between_the_floor_and_what_clients_notice, 0,
			    ARRAY_COUNT(machines));
	tcase_add_loop_test(c, a_light_client_slows_a_scrub_only_if_it_is_delayed, 0,
			    ARRAY_COUNT(light_clients));
	tcase_add_test(c, the_common_rate_stays_at_the_lowest_floor);
	tcase_add_test(c, jobs_divide_what_clients_do_not_notice_by_weight);
	tcase_add_loop_test(c, a_backup_that_clients_notice_meets_its_deadline_without_hurrying, 0,
			    ARRAY_COUNT(deadlines));
	tcase_add_loop_test(c,
			    a_requested_check_is_capped_only_beside_a_load_whose_latency_is_unknown,
			    0, LOADS);
	tcase_set_timeout(c, 60);
	suite_add_tcase(s, c);
	return s;
}
