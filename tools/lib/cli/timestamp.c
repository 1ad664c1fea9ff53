/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Timestamp parser.
 *
 * Tools print the same fields in different orders, so the text is read as a sequence of fields:
 * weekday, date, time of day, zone and year, each at most once.  strptime() reads the calendar
 * fields.  A time without a zone is UTC.  Numeric dates must start with the year, because 01/02/2026
 * has two readings, and a wrong guess would restore the wrong data.
 */
#include "tools/lib/cli/timestamp.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "engine/base/quantity.h"
#include "engine/base/types.h"

#define DIGITS "0123456789"
#define DAY_SECONDS 86400
#define YEAR_MAX 2500
#define EXPECTED "expected a time such as '2026-12-24 10:00 +01:00', an age such as -10m, or an LSN"

struct fields {
	const char *at;
	struct tm date, clock, weekday;
	uint64_t fraction_ns;
	long offset_s;
	int days_ago;
	bool has_weekday, has_date, has_year, has_clock, has_zone, has_offset, relative;
};

/* Consume a field in the given format.  A field does not end in the middle of a number. */
static bool take(struct fields *f, const char *format, struct tm *tm)
{
	struct tm parsed = *tm;
	const char *end = strptime(f->at, format, &parsed);

	if (end == NULL || isdigit((unsigned char)*end))
		return false;
	*tm = parsed;
	f->at = end;
	return true;
}

static bool take_word(struct fields *f, const char *word)
{
	size_t n = strlen(word);

	if (n == 0 || strncasecmp(f->at, word, n) != 0 || isalpha((unsigned char)f->at[n]))
		return false;
	f->at += n;
	return true;
}

static bool take_date(struct fields *f)
{
	size_t digits = strspn(f->at, DIGITS);

	if ((digits == 4 && (take(f, "%Y-%m-%d", &f->date) || take(f, "%Y/%m/%d", &f->date))) ||
	    (digits == 8 && take(f, "%Y%m%d", &f->date))) {
		f->has_year = true;
		if (toupper((unsigned char)f->at[0]) == 'T' && isdigit((unsigned char)f->at[1]))
			f->at++;
		return true;
	}
	f->days_ago = take_word(f, "yesterday");
	f->relative = f->days_ago > 0 || take_word(f, "today");
	return f->relative || take(f, "%b %d", &f->date) || take(f, "%d %b", &f->date);
}

static bool take_clock(struct fields *f)
{
	if (take(f, "%I:%M:%S %p", &f->clock) || take(f, "%I:%M %p", &f->clock))
		return true;
	if (!take(f, strspn(f->at, DIGITS) == 6 ? "%H%M%S" : "%H:%M:%S", &f->clock))
		return take(f, "%H:%M", &f->clock);
	if ((f->at[0] == '.' || f->at[0] == ',') && isdigit((unsigned char)f->at[1]))
		for (uint64_t unit = SEC_NS / 10; isdigit((unsigned char)*++f->at); unit /= 10)
			f->fraction_ns += unit * (uint64_t)(*f->at - '0');
	return true;
}

/* The abbreviations of the local zone, and others that have only one common meaning. */
static bool take_zone_name(struct fields *f, time_t now, long *ret_offset_s)
{
	static const struct {
		const char *name;
		long hours;
	} zones[] = {{"Z", 0},	  {"UTC", 0},	{"GMT", 0},  {"WET", 0},  {"WEST", 1}, {"CET", 1},
		     {"CEST", 2}, {"EET", 2},	{"EEST", 3}, {"MSK", 3},  {"JST", 9},  {"KST", 9},
		     {"EST", -5}, {"EDT", -4},	{"MST", -7}, {"MDT", -6}, {"PST", -8}, {"PDT", -7},
		     {"HKT", 8},  {"AEST", 10}, {"AEDT", 11}};

	tzset();
	for (time_t days = 0; days < 365; days += 90) {
		time_t then = now - days * DAY_SECONDS;
		struct tm local;

		if (localtime_r(&then, &local) != NULL && take_word(f, local.tm_zone)) {
			*ret_offset_s = local.tm_gmtoff;
			return true;
		}
	}
	for (size_t i = 0; i < ARRAY_COUNT(zones); i++) {
		if (take_word(f, zones[i].name)) {
			*ret_offset_s = zones[i].hours * 3600;
			return true;
		}
	}
	return false;
}

/* An offset may follow "UTC", and a name may repeat an offset, as in "+0100 CET". */
static bool take_zone(struct fields *f, time_t now)
{
	struct tm zone = {0};
	long offset_s;

	if (*f->at == '+' || *f->at == '-') {
		if (f->has_offset || f->offset_s != 0 || !f->has_clock || !take(f, "%z", &zone))
			return false;
		f->has_offset = true;
		f->offset_s = zone.tm_gmtoff;
		return labs(f->offset_s) < DAY_SECONDS;
	}
	if (f->has_zone || !take_zone_name(f, now, &offset_s) ||
	    (f->has_offset && offset_s != f->offset_s))
		return false;
	f->has_zone = true;
	f->offset_s = offset_s;
	return true;
}

static bool take_field(struct fields *f, time_t now)
{
	if (!f->has_weekday && take(f, "%a", &f->weekday))
		f->has_weekday = true;
	else if (!f->has_date && take_date(f))
		f->has_date = true;
	else if (!f->has_clock && take_clock(f))
		f->has_clock = true;
	else if (f->has_date && !f->has_year && !f->relative && take(f, "%Y", &f->date))
		f->has_year = true;
	else
		return take_zone(f, now);
	return true;
}

static const char *field_problem(const struct fields *f)
{
	size_t digits = strspn(f->at, DIGITS);

	if (f->has_clock && isalpha((unsigned char)*f->at))
		return "the time zone is unknown or ambiguous; use an offset such as +01:00";
	if (!f->has_date && digits > 0 && digits <= 2 && strspn(f->at, DIGITS "/.-") >= 6)
		return "the order of day and month is ambiguous; use YYYY-MM-DD";
	return EXPECTED;
}

static const char *fields_resolve(struct fields *f, time_t now, struct timestamp *ret)
{
	time_t seconds = now + f->offset_s - (time_t)f->days_ago * DAY_SECONDS;
	struct tm today, day;

	gmtime_r(&seconds, &today);
	if (!f->has_date || f->relative)
		f->date = today;
	day = (struct tm){.tm_year = f->has_year ? f->date.tm_year : today.tm_year,
			  .tm_mon = f->date.tm_mon,
			  .tm_mday = f->date.tm_mday};
	seconds = timegm(&day) - f->offset_s;
	seconds += f->clock.tm_hour * 3600L + f->clock.tm_min * 60L + f->clock.tm_sec;
	if (day.tm_mday != f->date.tm_mday || f->clock.tm_sec > 60)
		return "that date or time does not exist";
	if (seconds < 0 || day.tm_year + 1900 > YEAR_MAX)
		return "the year must be between 1970 and 2500";
	if (f->has_weekday && f->weekday.tm_wday != day.tm_wday)
		return "the weekday does not match the date";
	ret->ns = (uint64_t)seconds * SEC_NS + f->fraction_ns;
	ret->assumed = !f->has_year || !(f->has_zone || f->has_offset);
	return NULL;
}

const char *timestamp_parse(const char *text, time_t now, struct timestamp *ret)
{
	struct fields f = {.at = text};

	if (text[0] == '@') {
		ret->assumed = false;
		return duration_parse_seconds(text + 1, &ret->ns) == 0 ? NULL : EXPECTED;
	}
	for (;;) {
		f.at += strspn(f.at, " ,\t\r\n");
		if (*f.at == '\0')
			return f.has_date || f.has_clock ? fields_resolve(&f, now, ret) : EXPECTED;
		if (!take_field(&f, now))
			return field_problem(&f);
	}
}
