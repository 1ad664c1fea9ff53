/* SPDX-License-Identifier: Apache-2.0 */
/* Retention rules, and the order of snapshots and backups under forced failovers and wrong clocks. */

#include "proto/protect.h"
#include "tests/lib/test_main.h"
#include "tools/cmd/protect/policy.h"
#include "tools/lib/backup/catalog.h"
#include "tools/lib/backup/history.h"

#define DAY INT64_C(86400)
#define NOW INT64_C(1830297600) /* Saturday, 1 January 2028 */
#define FUTURE (NOW + 3650 * DAY)
#define COUNT_MAX 8u

static const struct {
	struct retention_rule rule;
	int64_t days[COUNT_MAX]; /* relative to now */
	const char *kept;
} rules[] = {
	{{2}, {-3, -2, -1}, ".xx"},
	{{0, 0, {[RETAIN_DAILY] = 2}}, {-900, -800, -800, -700, -700}, "..x.x"},
	{{0, 0, {[RETAIN_WEEKLY] = 3}}, {-20, -13, -12, -6, -5, 0}, ".x.x.x"},
	{{1, 0, {[RETAIN_MONTHLY] = 2, [RETAIN_YEARLY] = 3}},
	 {-800, -400, -40, -2, -1, 0},
	 ".x..xx"},
	/* A wrong date takes one period. */
	{{0, 0, {[RETAIN_DAILY] = 3}}, {-3, -2, -1, 3650, -1}, ".x.xx"},
	{{0, 2 * DAY}, {-9, 3650, -8, -2, -1, 3650}, "...xxx"},
	{{0, 2 * DAY}, {-9, -8, -7, -9000}, "xxxx"},
	/* The clock is still ahead, by years or by months. */
	{{0, 2 * DAY}, {-3654, -3653, -3652, -3651, -3650, 0}, "..xxxx"},
	{{0, 2 * DAY}, {-3652, -3651, -3650, -1, 0}, ".xxxx"},
	{{0, 2 * DAY}, {-3650, 0}, "xx"},
	{{0, 2 * DAY}, {-93, -92, -91, -90, 0}, ".xxxx"},
	/* Gaps that are usual for this group count. */
	{{0, 100 * DAY}, {-270, -180, -90, 0}, "..xx"},
};

START_TEST(a_rule_keeps_the_newest_point_of_each_period)
{
	size_t count = strlen(rules[_i].kept);
	struct retention_item items[COUNT_MAX] = {0};
	char kept[COUNT_MAX + 1] = "";

	schedule_select_zone(&(struct schedule){.zone = "UTC"});
	for (size_t i = 0; i < count; i++)
		items[i].time_s = NOW + rules[_i].days[i] * DAY;
	retention_select(&rules[_i].rule, items, count, NOW);
	for (size_t i = 0; i < count; i++)
		kept[i] = items[i].keep ? 'x' : '.';
	ck_assert_str_eq(kept, rules[_i].kept);
}
END_TEST

START_TEST(a_broken_point_displaces_no_intact_one)
{
	struct retention_item items[] = {
		{NOW - DAY}, {NOW - DAY + 1, true}, {NOW}, {NOW + 1, true}};

	retention_select(&(struct retention_rule){1, 0, {[RETAIN_DAILY] = 2}}, items,
			 ARRAY_COUNT(items), NOW + 1);
	ck_assert(items[0].keep && items[2].keep);
}
END_TEST

/* The snapshots are given in their true order. */
static const struct {
	uint64_t epoch, head_lsn;
	struct {
		uint64_t epoch, lsn;
		int64_t time_s;
	} snapshots[4];
} histories[] = {
	/* A discarded branch, also after the LSNs have caught up. */
	{3, 40, {{1, 10, 1}, {1, 90, 2}, {2, 20, 3}, {3, 30, 4}}},
	{3, 99, {{1, 10, 1}, {1, 90, 2}, {2, 20, 3}, {3, 95, 4}}},
	/* Its snapshots are those of an earlier version. */
	{3, 99, {{0, 10, 1}, {0, 90, 2}, {2, 20, 3}, {3, 30, 4}}},
	/* An earlier version was the primary in between. */
	{3, 99, {{1, 10, 1}, {0, 20, 2}, {0, 30, 3}, {3, 40, 4}}},
	/* A manual snapshot follows one from the future. */
	{1, 99, {{0, 5, 1}, {1, 10, FUTURE}, {0, 20, 2}, {1, 30, 3}}},
	/* The loser of a split brain had reached the same or a higher epoch. */
	{2, 40, {{2, 80, 3}, {5, 90, 4}, {1, 10, 1}, {2, 30, 2}}},
};

START_TEST(snapshots_are_sorted_by_history)
{
	struct site_snapshot items[4] = {0};
	struct site_snapshots list = {items, ARRAY_COUNT(items)};

	for (size_t i = 0; i < list.count; i++)
		items[list.count - 1 - i] =
			(struct site_snapshot){.epoch = histories[_i].snapshots[i].epoch,
					       .lsn = histories[_i].snapshots[i].lsn,
					       .time_s = histories[_i].snapshots[i].time_s};
	history_sort(&list, histories[_i].epoch, histories[_i].head_lsn, NOW);
	for (size_t i = 0; i < list.count; i++)
		ck_assert_uint_eq(items[i].lsn, histories[_i].snapshots[i].lsn);
}
END_TEST

START_TEST(a_point_that_an_earlier_version_dated_in_the_future_is_not_the_newest)
{
	static const int64_t orders_s[] = {NOW - 9, FUTURE, FUTURE + 1, NOW - 5, NOW - 4};
	struct point points[ARRAY_COUNT(orders_s)] = {0};
	struct catalog c = {.points = points, .point_count = ARRAY_COUNT(points)};

	for (size_t i = 0; i < c.point_count; i++)
		points[i] =
			(struct point){.info.lsn = i,
				       .order_ns = orders_s[i] * (int64_t)SEC_NS,
				       .modified_s = _i == 0 ? NOW - 9 + (int64_t)i : orders_s[i]};
	history_sort_points(&c, NOW);
	for (size_t i = 0; i < c.point_count; i++)
		ck_assert_uint_eq(points[i].info.lsn, i);
}
END_TEST

START_TEST(backups_resume_after_an_earlier_version_has_uploaded_a_discarded_snapshot)
{
	json_t *labels =
		json_pack("{ss ss}", PROTECT_UPLOAD "p",
			  "{\"target\":\"t\",\"snapshot\":\"a\",\"lsn\":90,\"point\":2}",
			  PROTECT_SNAPSHOT "p",
			  "{\"success\":3,\"snapshot\":\"b\",\"lsn\":20,\"point\":3,\"epoch\":2}");
	struct site_snapshot items[] = {
		{.name = "a", .lsn = 90, .time_s = 2, .readable = true},
		{.name = "b", .lsn = 20, .epoch = 2, .time_s = 3, .readable = true}};
	const struct policy p = {.name = "p", .backup = "t"};

	ck_assert(policy_upload_is_due(labels, &p));
	ck_assert_ptr_eq(policy_next_upload(labels, &p, &(struct site_snapshots){items, 2}),
			 &items[1]);
	json_decref(labels);
}
END_TEST

START_TEST(an_earlier_version_deletes_nothing_that_periods_keep)
{
	struct policy p = {.name = "p",
			   .schedule = {.text = "every 1h", .zone = "UTC"},
			   .backup = "t",
			   .keep = 1,
			   .keep_backups = 2,
			   .keep_periods[RETAIN_DAILY] = 7,
			   .keep_backup_periods[RETAIN_MONTHLY] = 12},
		      loaded;
	json_t *document = policy_encode(&p);
	char *text = json_dumps(document, 0);
	json_t *labels = json_pack("{ss}", PROTECT_POLICY "p", text);
	struct ts_error error;

	ck_assert_int_eq(member_number(document, "keep"), POLICY_KEEP_MAX);
	ck_assert_int_eq(member_number(document, "keep_backups"), POLICY_KEEP_BACKUPS_MAX);
	ck_assert_int_eq(policy_load(labels, "p", &loaded, &error), 0);
	ck_assert(loaded.keep == 1 && loaded.keep_periods[RETAIN_DAILY] == 7);
	ck_assert(loaded.keep_backups == 2 && loaded.keep_backup_periods[RETAIN_MONTHLY] == 12);
	json_decref(labels);
	json_decref(document);
	free(text);
}
END_TEST

START_TEST(a_step_of_the_clock_expires_no_last_copy)
{
	const int64_t steps_s[] = {3600, INT64_C(900) * 86400, INT64_C(-900) * 86400};
	const struct retention_rule rule = {1, .deleted_s = RETAIN_DELETED_S_DEFAULT};
	struct retention_item items[] = {{NOW - 90, .last_copy = true, .deleted_at_s = NOW - 60},
					 {NOW},
					 {NOW + steps_s[_i]}};

	retention_select(&rule, items, ARRAY_COUNT(items), items[2].time_s);
	ck_assert(items[0].keep && !items[1].keep);
	ck_assert_int_eq(items[0].until_s, (_i == 0 ? NOW - 60 : items[2].time_s) + rule.deleted_s);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("protect/retention");
	TCase *c = tcase_create("retention");

	tcase_add_loop_test(c, a_rule_keeps_the_newest_point_of_each_period, 0, ARRAY_COUNT(rules));
	tcase_add_test(c, a_broken_point_displaces_no_intact_one);
	tcase_add_loop_test(c, snapshots_are_sorted_by_history, 0, ARRAY_COUNT(histories));
	tcase_add_loop_test(
		c, a_point_that_an_earlier_version_dated_in_the_future_is_not_the_newest, 0, 2);
	tcase_add_test(c,
		       backups_resume_after_an_earlier_version_has_uploaded_a_discarded_snapshot);
	tcase_add_test(c, an_earlier_version_deletes_nothing_that_periods_keep);
	tcase_add_loop_test(c, a_step_of_the_clock_expires_no_last_copy, 0, 3);
	suite_add_tcase(s, c);
	return s;
}
