/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Retention rules.
 *
 * The caller orders the points by history, and times only assign them to calendar periods.  A rule
 * such as "7 daily" keeps the newest point of each of the last seven days that have one, so neither
 * a pause nor the present time expires anything.  A point that was dated by a wrong clock occupies
 * one period and has no effect on the others.
 *
 * A rule by age would lose everything to one point from a clock that is far ahead, which no other
 * clock need contradict.  An implausibly long gap between two points therefore adds nothing to the
 * age of the earlier ones.  After a real pause, they expire later than they could.
 *
 * Newer points cannot replace the last one that has a deleted volume, so it stays for a time.  Its
 * successor dates the deletion.  The successor expires first, so the caller has to store that date.
 */
#include "tools/lib/backup/retention.h"

#include <stdlib.h>
#include <sys/param.h>
#include <time.h>

#include "tools/lib/common/util.h"

#define DAY_S 86400
#define JUMP_S_MIN (30 * DAY_S)
#define JUMP_S_CERTAIN (400 * DAY_S)
#define JUMP_FACTOR 10

const char *const retention_period_names[RETAIN_PERIODS] = {"hourly", "daily", "weekly", "monthly",
							    "yearly"};

static int64_t period_number(enum retention_period period, int64_t time_s)
{
	time_t t = time_s;
	struct tm tm = {0};
	int64_t day;

	localtime_r(&t, &tm);
	day = (time_s + tm.tm_gmtoff) / DAY_S;
	switch (period) {
	case RETAIN_HOURLY: /* an hour that daylight saving time repeats counts twice */
		return (time_s + tm.tm_gmtoff % 3600) / 3600;
	case RETAIN_DAILY:
		return day;
	case RETAIN_WEEKLY: /* weeks begin on Monday, and day 0 was a Thursday */
		return (day + 3) / 7;
	case RETAIN_MONTHLY:
		return (int64_t)tm.tm_year * 12 + tm.tm_mon;
	case RETAIN_YEARLY:
	case RETAIN_PERIODS:
		break;
	}
	return tm.tm_year;
}

static void keep_periods(enum retention_period period, uint32_t wanted,
			 struct retention_item *items, size_t count)
{
	int64_t *seen = allocate(MIN(wanted, count) * sizeof(*seen));
	size_t found = 0;

	for (size_t i = count; found < wanted && i-- > 0;) {
		int64_t number = period_number(period, items[i].time_s);
		size_t k = found;

		while (k > 0 && seen[k - 1] != number)
			k--;
		if (k == 0 && !items[i].broken) {
			seen[found++] = number;
			items[i].keep = true;
		}
	}
	free(seen);
}

/* Whether the gap between the point at `index` and its successor looks like a jump of the clock. */
static bool is_jump(const struct retention_item *items, size_t index, int64_t gap_s)
{
	if (gap_s <= JUMP_S_MIN || gap_s > JUMP_S_CERTAIN || index == 0)
		return gap_s > JUMP_S_CERTAIN;
	for (size_t i = 0; i < index; i++)
		if (items[i + 1].time_s - items[i].time_s >= gap_s / JUMP_FACTOR)
			return false;
	return true;
}

bool retention_is_last_copy(json_t *seen, json_t *volumes, bool whole)
{
	bool last = false;

	for (void *i = json_object_iter(volumes); i != NULL; i = json_object_iter_next(volumes, i))
		last |= json_object_get(seen, json_object_iter_key(i)) == NULL;
	if (whole)
		json_object_update(seen, volumes);
	return last;
}

/* The newest point stands for the present.  A step of the clock starts the period again. */
static void keep_last_copies(int64_t period_s, struct retention_item *items, size_t count)
{
	int64_t newest_s = items[count - 1].time_s;
	bool jumped = is_jump(items, count - 2, newest_s - items[count - 2].time_s);

	for (struct retention_item *i = items; i + 1 < items + count; i++) {
		if (i->keep || !i->last_copy)
			continue;
		if (i->deleted_at_s <= 0)
			i->deleted_at_s = i[1].time_s;
		if (jumped || i->deleted_at_s > newest_s)
			i->deleted_at_s = newest_s;
		i->keep = newest_s < i->deleted_at_s + period_s;
		i->until_s = i->keep ? i->deleted_at_s + period_s : 0;
	}
}

void retention_select(const struct retention_rule *rule, struct retention_item *items, size_t count,
		      int64_t now_s)
{
	int64_t newest_s = now_s, time_s = now_s;
	uint32_t kept = 0;
	size_t whole = count;

	for (size_t i = count; i-- > 0;) {
		int64_t gap_s = items[i].time_s <= now_s ? time_s - items[i].time_s : 0;

		time_s -= gap_s; /* one from the future has the age of its successor */
		if (is_jump(items, i, gap_s))
			newest_s -= gap_s;
		if (kept == 0)
			newest_s = time_s;
		items[i].keep = kept < MAX(rule->last, 1) ||
				(rule->within_s != 0 && time_s >= newest_s - rule->within_s);
		items[i].until_s = 0;
		kept += items[i].keep && !items[i].broken;
	}
	for (enum retention_period p = 0; p < RETAIN_PERIODS; p++)
		keep_periods(p, rule->periods[p], items, count);
	while (whole > 0 && (items[whole - 1].broken || items[whole - 1].lacks_blocks))
		whole--;
	if (whole > 0)
		items[whole - 1].keep = true;
	if (count > 1)
		keep_last_copies(rule->deleted_s, items, count);
}

bool retention_has_periods(const uint32_t periods[RETAIN_PERIODS])
{
	for (size_t p = 0; p < RETAIN_PERIODS; p++)
		if (periods[p] != 0)
			return true;
	return false;
}

bool retention_covers(const struct retention_rule *a, const struct retention_rule *b)
{
	for (size_t p = 0; p < RETAIN_PERIODS; p++)
		if (a->periods[p] < b->periods[p])
			return false;
	return a->last >= b->last && a->within_s >= b->within_s && a->deleted_s >= b->deleted_s;
}
