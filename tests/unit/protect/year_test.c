/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The real scheduler and retention code against a simulated group and clock.
 *
 * A failover ends a run before or after any of its effects.  The successor has only the group's
 * labels and snapshots.  The expected times come from a calendar of 2028 that is written out here.
 */

#include "proto/protect.h"
#include "tests/lib/test_main.h"
#include "tools/cmd/protect/policy.h"

#define HOUR INT64_C(3600)
#define DAY (24 * HOUR)
#define TICK 900
#define YEAR_BEGIN INT64_C(1830297600) /* Saturday, 1 January 2028 */
#define YEAR_DAYS 366
#define SPRING_DAY 85  /* 26 March: Berlin skips 02:00 to 03:00 */
#define AUTUMN_DAY 302 /* 29 October: it repeats that hour */
#define KEEP 3u

struct world {
	struct policy_host host;
	struct policy policy;
	struct site_snapshots snapshots, created;
	int64_t now;
	unsigned seed;
	int steps_to_failover; /* 0: the primary has failed; negative: it will not */
	unsigned failovers, skipped;
	bool frozen, full;
};

static struct world w;

static int step(struct ts_error *error)
{
	if (w.steps_to_failover > 0 && --w.steps_to_failover == 0)
		w.failovers++;
	return w.steps_to_failover == 0 ? FAIL(error, "closed", "the primary has failed") : 0;
}

static int sim_list(struct policy_host *h, struct site_snapshots *ret, struct ts_error *error)
{
	ret->count = 0;
	for (size_t i = 0; i < w.snapshots.count; i++)
		*APPEND(ret->items, ret->count) = w.snapshots.items[i];
	return step(error);
}

static int sim_pre(struct hooked_snapshot *h, struct ts_error *error)
{
	w.frozen = true;
	return step(error);
}

static int sim_create(struct hooked_snapshot *h, struct ts_error *error)
{
	struct site_snapshot s = {.lsn = w.created.count + 1, .time_s = w.now, .readable = true};

	ck_assert(w.frozen);
	if (w.full)
		return FAIL(error, "full", "the store is full");
	COPY(s.name, h->name);
	*APPEND(w.snapshots.items, w.snapshots.count) = s;
	*APPEND(w.created.items, w.created.count) = s;
	return step(error);
}

static int sim_post(struct hooked_snapshot *h, bool created, struct ts_error *error)
{
	if (step(error) < 0)
		return -1;
	w.frozen = false;
	return step(error);
}

static int sim_remove(struct policy_host *h, const char *name, struct ts_error *error)
{
	size_t i = (size_t)(site_snapshot_find(&w.snapshots, name) - w.snapshots.items);

	ck_assert_uint_le(w.snapshots.items[i].lsn + KEEP, w.created.count);
	w.snapshots.count--;
	memmove(w.snapshots.items + i, w.snapshots.items + i + 1,
		(w.snapshots.count - i) * sizeof(*w.snapshots.items));
	return step(error);
}

static int sim_record(struct policy_host *h, const char *prefix, const struct outcome *o,
		      struct ts_error *error)
{
	char key[NAME_BYTES], *text;

	if (step(error) < 0)
		return -1;
	text = outcome_encode(o);
	ck_assert_uint_le(strlen(text) + sizeof(o->error) + 2 * NAME_BYTES, 1024);
	FORMAT(key, "%sp", prefix);
	json_object_set_new(h->labels, key, json_string(text));
	free(text);
	return step(error);
}

static void sim_skipped(struct policy_host *h, const char *snapshot)
{
	w.skipped++;
}

static void begin(const char *schedule, const char *zone)
{
	struct ts_error error;

	w = (struct world){.host = {{sim_pre, sim_create, sim_post},
				    sim_list,
				    sim_remove,
				    sim_record,
				    sim_skipped,
				    &w.policy,
				    json_object()},
			   .policy = {.name = "p", .keep = KEEP, .since_s = YEAR_BEGIN},
			   .now = YEAR_BEGIN,
			   .seed = 1};
	ck_assert_int_eq(schedule_parse(schedule, zone, &w.policy.schedule, &error), 0);
}

static void end(void)
{
	json_decref(w.host.labels);
	free(w.snapshots.items);
	free(w.created.items);
	w = (struct world){0};
}

static void run_at(int64_t now, bool with_failovers)
{
	struct ts_error error;

	w.now = now;
	do
		w.steps_to_failover = with_failovers ? 1 + rand_r(&w.seed) % 16 : -1;
	while (policy_run(&w.host, now, &error) < 0);
	if (w.frozen)
		ck_abort_msg("the post hook did not run");
}

static void run_until(int64_t last)
{
	while (w.now < last)
		run_at(w.now + TICK, false);
}

static int64_t berlin_0230(int day)
{
	return YEAR_BEGIN + day * DAY + 2 * HOUR + 1800 -
	       (day > SPRING_DAY && day <= AUTUMN_DAY ? 2 : 1) * HOUR;
}

static const char *const year_schedules[] = {"every 6h", "daily 02:30", "weekly sun@02:30",
					     "monthly 31@02:30"};

static int64_t expected_slot(int kind, int n)
{
	static const int month_ends[] = {30,  59,  90,	120, 151, 181, 212,
					 243, 273, 304, 334, 365, 396};

	if (kind == SCHEDULE_EVERY)
		return YEAR_BEGIN + 6 * HOUR * (n + 1);
	return berlin_0230(kind == SCHEDULE_DAILY    ? n
			   : kind == SCHEDULE_WEEKLY ? 1 + 7 * n
						     : month_ends[n]);
}

/* 61 hours in every twenty days, and from late June to early August. */
static bool is_outage(int64_t t)
{
	int64_t s = t - YEAR_BEGIN;

	return (s + 10 * DAY) % (20 * DAY) < 61 * HOUR || (s > 178 * DAY && s < 216 * DAY);
}

START_TEST(a_year_yields_exactly_the_expected_snapshots)
{
	const int64_t year_end = YEAR_BEGIN + YEAR_DAYS * DAY;
	size_t count = 0, late = 0, missed = 0;

	begin(year_schedules[_i], "Europe/Berlin");
	for (int64_t t = YEAR_BEGIN; t < year_end; t += TICK) {
		if (is_outage(t))
			continue;
		run_at(t, true);
		/* Every twentieth day, the clock is set back by two days. */
		for (int64_t again = t - 2 * DAY;
		     (t - YEAR_BEGIN) % (20 * DAY) == 3 * DAY && again < t; again += TICK)
			run_at(again, true);
	}
	for (int n = 0; expected_slot(_i, n) < year_end; n++) {
		int64_t slot = expected_slot(_i, n), taken = slot;
		char stamp[UTC_BYTES];

		while (is_outage(taken))
			taken += TICK;
		if (taken >= expected_slot(_i, n + 1)) {
			missed++;
			continue;
		}
		late += taken > slot;
		ck_assert_uint_lt(count, w.created.count);
		ck_assert_str_eq(w.created.items[count].name + 2, utc_format(slot, true, stamp));
		ck_assert_int_eq(w.created.items[count++].time_s, taken);
	}
	ck_assert_uint_eq(count, w.created.count);
	ck_assert(late > 0 && missed > 0 && w.failovers > count / 3);
	run_at(year_end + 40 * DAY, false);
	ck_assert_uint_eq(w.snapshots.count, KEEP);
}
END_TEST

START_TEST(a_clock_that_was_ahead_neither_stops_the_policy_nor_expires_snapshots)
{
	begin("daily 02:00", "UTC");
	run_until(YEAR_BEGIN + 5 * DAY);
	run_at(YEAR_BEGIN + 100 * DAY, false);
	ck_assert_uint_eq(w.created.count, 6);
	ck_assert_uint_eq(w.snapshots.count, KEEP);
	run_at(YEAR_BEGIN + 5 * DAY, false);
	run_until(YEAR_BEGIN + 8 * DAY);
	ck_assert_uint_eq(w.created.count, 9);
	ck_assert_str_eq(w.snapshots.items[0].name, "p-20280106T020000Z");
	run_until(YEAR_BEGIN + 120 * DAY);
	ck_assert_uint_eq(w.created.count, 120);
}
END_TEST

START_TEST(a_step_back_after_an_outage_does_not_make_it_up_twice)
{
	begin("every 1h", "UTC");
	run_at(YEAR_BEGIN + 5 * HOUR + 1, false);
	run_at(YEAR_BEGIN + 5 * HOUR - 60, false);
	run_at(YEAR_BEGIN + 5 * HOUR + 2, false);
	ck_assert_uint_eq(w.created.count, 1);
}
END_TEST

START_TEST(retention_keeps_holds_the_backup_base_and_the_next_upload)
{
	struct ts_error error;

	begin("daily 02:00", "UTC");
	COPY(w.policy.backup, "t");
	run_until(YEAR_BEGIN + 3 * DAY);
	w.snapshots.items[0].in_use = true;
	sim_record(&w.host, PROTECT_UPLOAD, &(struct outcome){.target = "t", .lsn = 2}, &error);
	run_until(YEAR_BEGIN + 30 * DAY);
	ck_assert_uint_eq(w.snapshots.count, KEEP + 3);
	ck_assert_uint_eq(w.snapshots.items[2].lsn, 3);
	ck_assert(policy_upload_is_due(w.host.labels, &w.policy));
	sim_record(&w.host, PROTECT_UPLOAD, &(struct outcome){.target = "t", .lsn = 30}, &error);
	ck_assert(!policy_upload_is_due(w.host.labels, &w.policy));
	ck_assert_int_eq(policy_retain(&w.host, &error), 0);
	ck_assert_uint_eq(w.snapshots.count, KEEP + 1);
}
END_TEST

START_TEST(a_target_outage_keeps_what_the_target_would_retain_until_the_store_is_full)
{
	struct ts_error error;

	begin("daily 02:00", "UTC");
	COPY(w.policy.backup, "t");
	w.policy.keep_backups = 20;
	run_until(YEAR_BEGIN + 20 * DAY);
	ck_assert_uint_eq(w.snapshots.count, 20);
	ck_assert_uint_eq(w.skipped, 0);
	run_until(YEAR_BEGIN + 30 * DAY);
	ck_assert_uint_eq(w.snapshots.count, 21);
	ck_assert_uint_eq(w.skipped, 9);
	w.full = true;
	ck_assert_int_lt(policy_run(&w.host, w.now + DAY, &error), 0);
	ck_assert_uint_eq(w.snapshots.count, KEEP + 1);
	ck_assert_uint_eq(w.skipped, 30 - KEEP - 1);
}
END_TEST

START_TEST(a_discarded_snapshot_of_the_same_name_does_not_pass_for_a_run)
{
	begin("daily 02:00", "UTC");
	*APPEND(w.snapshots.items, w.snapshots.count) =
		(struct site_snapshot){.name = "p-20280102T020000Z", .readable = true};
	run_until(YEAR_BEGIN + 2 * DAY);
	ck_assert_uint_eq(w.created.count, 2);
	ck_assert_str_eq(w.created.items[1].name, "p-20280102T020001Z");
}
END_TEST

static const char *const unusual[][4] = {
	{"monthly 30@00:00", "UTC", "2027-01-30T00:00:00Z", "2027-02-28T00:00:00Z"},
	{"monthly last@23:59:30", "Pacific/Kiritimati", "2027-04-01T00:00:00Z",
	 "2027-04-30T09:59:30Z"},
	{"daily 01:30", "America/New_York", "2021-11-07T05:30:00Z", "2021-11-08T06:30:00Z"},
	{"daily 02:15", "Australia/Lord_Howe", "2021-10-02T00:00:00Z", "2021-10-02T15:45:00Z"},
	{"daily 00:00", "America/Sao_Paulo", "2018-11-03T03:00:00Z", "2018-11-04T03:00:00Z"},
	{"weekly Monday@0:10", "Asia/Kathmandu", "2028-01-01T00:00:00Z", "2028-01-02T18:25:00Z"},
};

START_TEST(unusual_zones_and_months_have_one_slot)
{
	char text[UTC_BYTES];
	int64_t next;

	begin(unusual[_i][0], unusual[_i][1]);
	next = schedule_next(&w.policy.schedule, utc_parse(unusual[_i][2]));
	ck_assert_str_eq(utc_format(next, false, text), unusual[_i][3]);
	ck_assert_int_eq(schedule_previous(&w.policy.schedule, next + HOUR), next);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("protect/year");
	TCase *c = tcase_create("year");

	tcase_set_timeout(c, 120);
	tcase_add_checked_fixture(c, NULL, end);
	tcase_add_loop_test(c, a_year_yields_exactly_the_expected_snapshots, 0,
			    ARRAY_COUNT(year_schedules));
	tcase_add_test(c, a_clock_that_was_ahead_neither_stops_the_policy_nor_expires_snapshots);
	tcase_add_test(c, a_step_back_after_an_outage_does_not_make_it_up_twice);
	tcase_add_test(c, retention_keeps_holds_the_backup_base_and_the_next_upload);
	tcase_add_test(c,
		       a_target_outage_keeps_what_the_target_would_retain_until_the_store_is_full);
	tcase_add_test(c, a_discarded_snapshot_of_the_same_name_does_not_pass_for_a_run);
	tcase_add_loop_test(c, unusual_zones_and_months_have_one_slot, 0, ARRAY_COUNT(unusual));
	suite_add_tcase(s, c);
	return s;
}
