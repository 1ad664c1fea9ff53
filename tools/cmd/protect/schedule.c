/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Calendar arithmetic and the ledger of completed runs.
 *
 * Each matching local date has exactly one slot, so a change to or from daylight saving time can
 * neither skip nor repeat a run.  Only the latest slot is ever due, so an outage is made up once.
 *
 * A single "last run" would stop the policy for a year after the clock had briefly been a year
 * ahead.  The ledger therefore keeps ranges of slots: those that the clock jumped over are still
 * open when it is corrected, and those that have run stay closed when it is set back.
 */
#include "tools/cmd/protect/schedule.h"

#include <ctype.h>
#include <strings.h>
#include <sys/param.h>
#include <time.h>

#include "engine/base/size.h"

#define DAY_S INT64_C(86400)
#define ON_TIME_S 300

static const char *const weekdays[] = {"sunday",   "monday", "tuesday", "wednesday",
				       "thursday", "friday", "saturday"};

/* libc silently treats an unknown zone as UTC. */
static bool zone_exists(const char *zone)
{
	const char *directory = getenv("TZDIR");
	char path[PATH_BYTES], magic[4];
	FILE *file;
	bool valid;

	if (strcmp(zone, "UTC") == 0)
		return true;
	FORMAT(path, "%s/%s", directory != NULL ? directory : "/usr/share/zoneinfo", zone);
	/* Lowercase entries such as "localtime" can differ between sites. */
	if (!isupper((unsigned char)zone[0]) || strlen(zone) >= NAME_BYTES ||
	    strchr(zone, '.') != NULL)
		return false;
	file = fopen(path, "re");
	if (file == NULL)
		return false;
	valid = fread(magic, sizeof(magic), 1, file) == 1 &&
		memcmp(magic, "TZif", sizeof(magic)) == 0;
	fclose(file);
	return valid;
}

static bool parse_time(const char *text, const char *prefix, struct schedule *s)
{
	struct tm tm = {0};
	const char *end = strptime(text, "%H:%M", &tm);

	if (end != NULL && *end == ':')
		end = strptime(end, ":%S", &tm);
	s->second = tm.tm_hour * 3600 + tm.tm_min * 60 + tm.tm_sec;
	FORMAT(s->text, "%s%02d:%02d%s%.*d", prefix, tm.tm_hour, tm.tm_min,
	       tm.tm_sec != 0 ? ":" : "", tm.tm_sec != 0 ? 2 : 0, tm.tm_sec);
	return end != NULL && *end == '\0' && tm.tm_sec < 60;
}

static bool parse_interval(const char *text, struct schedule *s)
{
	uint64_t ns;

	if (duration_parse(text, &ns) < 0 || ns == 0 || ns % SEC_NS != 0 ||
	    ns / SEC_NS > 366 * DAY_S)
		return false;
	s->period_s = (int64_t)(ns / SEC_NS);
	FORMAT(s->text, "every %s", DURATION_TEXT(ns));
	return true;
}

static bool parse_daily(const char *text, struct schedule *s)
{
	s->period_s = DAY_S;
	return parse_time(text, "daily ", s);
}

static bool parse_weekly(const char *text, struct schedule *s)
{
	size_t bytes = strcspn(text, "@ ");
	char prefix[NAME_BYTES];

	s->period_s = 7 * DAY_S;
	while (s->day < 7 && strncasecmp(text, weekdays[s->day], bytes) != 0)
		s->day++;
	if (bytes < 3 || s->day == 7 || text[bytes] == '\0')
		return false;
	FORMAT(prefix, "weekly %.3s@", weekdays[s->day]);
	return parse_time(text + bytes + 1, prefix, s);
}

static bool parse_monthly(const char *text, struct schedule *s)
{
	struct tm tm = {.tm_mday = 31};
	const char *end = starts_with(text, "last") ? text + 4 : strptime(text, "%d", &tm);
	char prefix[NAME_BYTES];

	s->period_s = 31 * DAY_S;
	s->day = tm.tm_mday;
	FORMAT(prefix, "monthly %d@", s->day);
	return end != NULL && (*end == '@' || *end == ' ') && parse_time(end + 1, prefix, s);
}

int schedule_parse(const char *text, const char *zone, struct schedule *ret, struct ts_error *error)
{
	static const struct {
		const char *word, *expected;
		bool (*parse)(const char *text, struct schedule *s);
	} kinds[] = {
		[SCHEDULE_EVERY] = {"every ", "whole seconds from 1s to 366d, such as 6h",
				    parse_interval},
		[SCHEDULE_DAILY] = {"daily ", "a time such as 02:00", parse_daily},
		[SCHEDULE_WEEKLY] = {"weekly ", "a day and time such as sun@02:00", parse_weekly},
		[SCHEDULE_MONTHLY] = {"monthly ", "a day and time such as 31@02:00", parse_monthly},
	};

	if (!zone_exists(zone))
		return FAIL_HINT(
			error, "usage",
			"Use a name such as Europe/Berlin, and install tzdata at every site.",
			"unknown time zone '%s'", zone);
	for (size_t i = 0; i < ARRAY_COUNT(kinds); i++) {
		if (!starts_with(text, kinds[i].word))
			continue;
		*ret = (struct schedule){.kind = (enum schedule_kind)i};
		COPY(ret->zone, zone);
		if (!kinds[i].parse(text + strlen(kinds[i].word), ret))
			return FAIL(error, "usage", "invalid schedule '%s': expected %s", text,
				    kinds[i].expected);
		return 0;
	}
	return FAIL(error, "usage", "invalid schedule '%s'", text);
}

static int64_t utc_offset(time_t time_s)
{
	struct tm tm = {0};

	localtime_r(&time_s, &tm);
	return tm.tm_gmtoff;
}

/* As in RFC 5545, a repeated local time means its first occurrence, and a skipped one is interpreted
 * with the offset from before the gap.  mktime leaves both cases unspecified. */
static int64_t from_local(int64_t local_s)
{
	int64_t before = utc_offset(local_s - DAY_S), after = utc_offset(local_s + DAY_S);
	bool changed =
		utc_offset(local_s - before) != before && utc_offset(local_s - after) == after;

	return local_s - (changed ? after : before);
}

static bool day_matches(const struct schedule *s, int64_t day)
{
	time_t midnight = day * DAY_S, next_midnight = midnight + DAY_S;
	struct tm today, tomorrow;

	if (s->kind == SCHEDULE_DAILY || gmtime_r(&midnight, &today) == NULL ||
	    gmtime_r(&next_midnight, &tomorrow) == NULL)
		return true;
	if (s->kind == SCHEDULE_WEEKLY)
		return today.tm_wday == s->day;
	return today.tm_mday == s->day || (today.tm_mday < s->day && tomorrow.tm_mday == 1);
}

static int64_t search_calendar(const struct schedule *s, int64_t time_s, int step)
{
	const char *inherited = getenv("TZ");
	char saved[PATH_BYTES];
	int64_t slot_s;

	COPY(saved, inherited != NULL ? inherited : "");
	setenv("TZ", s->zone, 1);
	tzset();
	for (int64_t day = time_s / DAY_S - 2 * step;; day += step) {
		if (!day_matches(s, day))
			continue;
		slot_s = from_local(day * DAY_S + s->second);
		if ((slot_s > time_s) == (step > 0))
			break;
	}
	if (inherited != NULL) /* hooks inherit the environment */
		setenv("TZ", saved, 1);
	else
		unsetenv("TZ");
	return slot_s;
}

void schedule_select_zone(const struct schedule *s)
{
	setenv("TZ", s->zone, 1);
	tzset();
}

int64_t schedule_previous(const struct schedule *s, int64_t time_s)
{
	return s->kind == SCHEDULE_EVERY ? time_s - time_s % s->period_s
					 : search_calendar(s, time_s, -1);
}

int64_t schedule_next(const struct schedule *s, int64_t time_s)
{
	return s->kind == SCHEDULE_EVERY ? schedule_previous(s, time_s) + s->period_s
					 : search_calendar(s, time_s, 1);
}

static const struct ledger_range *range_of(const struct ledger *l, int64_t slot_s)
{
	for (size_t i = 0; i < l->count; i++)
		if (l->ranges[i].first_s <= slot_s && slot_s <= l->ranges[i].last_s)
			return &l->ranges[i];
	return NULL;
}

static void join_with_next(struct ledger *l, size_t i)
{
	l->ranges[i + 1].first_s = l->ranges[i].first_s;
	l->count--;
	memmove(&l->ranges[i], &l->ranges[i + 1], (l->count - i) * sizeof(l->ranges[0]));
}

void ledger_add(struct ledger *l, const struct schedule *s, int64_t slot_s)
{
	size_t i = l->count;

	l->last_s = slot_s;
	if (range_of(l, slot_s) != NULL)
		return;
	for (l->count++; i > 0 && l->ranges[i - 1].first_s > slot_s; i--)
		l->ranges[i] = l->ranges[i - 1];
	l->ranges[i] = (struct ledger_range){slot_s, slot_s};
	if (i + 1 < l->count && schedule_next(s, slot_s) == l->ranges[i + 1].first_s)
		join_with_next(l, i);
	if (i > 0 && schedule_next(s, l->ranges[i - 1].last_s) == slot_s)
		join_with_next(l, i - 1);
	/* Forget the oldest outage, or else the most distant run in the future. */
	if (l->count > LEDGER_RANGES_MAX && i > 1)
		join_with_next(l, 0);
	l->count = MIN(l->count, LEDGER_RANGES_MAX);
}

int64_t ledger_due(const struct ledger *l, const struct schedule *s, int64_t now_s)
{
	int64_t slot_s = schedule_previous(s, now_s);
	/* After a step back, the last run has already made up for the slot that is current again. */
	bool made_up = slot_s < l->last_s && now_s - slot_s > MIN(ON_TIME_S, s->period_s / 2);

	return made_up || range_of(l, slot_s) != NULL ? 0 : slot_s;
}

int64_t ledger_next(const struct ledger *l, const struct schedule *s, int64_t now_s)
{
	int64_t slot_s = schedule_next(s, MIN(l->last_s, now_s));

	for (const struct ledger_range *r; (r = range_of(l, slot_s)) != NULL;)
		slot_s = schedule_next(s, r->last_s);
	return slot_s;
}
