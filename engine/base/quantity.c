/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Parsers for sizes, rates, durations and booleans.
 *
 * A quantity is a sum of terms, each a decimal number followed by a unit.  The types differ only in
 * the function that maps a unit to its factor.  Numbers are kept as exact fractions, because a
 * double cannot hold every 64-bit size.  Forms that different tools read differently (a comma, "Mb"
 * in a rate, "M" in a duration) are rejected, and quantity_problem() says why.
 */
#include "engine/base/quantity.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "engine/base/err.h"
#include "engine/base/size.h"
#include "engine/base/types.h"

#define BLANKS " \t\r\n"
#define DIGITS "0123456789"
#define TEXT_BYTES 96u
#define UNIT_BYTES 16u
#define SCALE_MAX 1000000000000000000u
#define SECONDS_PER_DAY UINT64_C(86400)

struct decimal {
	uint64_t value, scale; /* value / scale */
};

/* The factor of a unit, or 0 if the unit is unknown.  "" stands for a number without a unit. */
typedef uint64_t unit_fn(const char *unit);

/* Whether the text is one of the space-separated words, ignoring case and surrounding blanks. */
static bool is_one_of(const char *text, const char *words)
{
	size_t bytes;

	text += strspn(text, BLANKS);
	bytes = strcspn(text, BLANKS);
	if (text[bytes + strspn(text + bytes, BLANKS)] != '\0')
		return false;
	while (*words != '\0') {
		size_t n = strcspn(words, " ");

		if (n == bytes && strncasecmp(words, text, n) == 0)
			return true;
		words += n + (words[n] == ' ');
	}
	return false;
}

static bool is_digit(char c)
{
	return c >= '0' && c <= '9';
}

static int exponent_scan(const char **text, struct decimal *d)
{
	const char *at = *text;
	unsigned long exponent;
	char *end;

	if ((at[0] != 'e' && at[0] != 'E') || !is_digit(at[at[1] == '+' ? 2 : 1]))
		return 0;
	exponent = strtoul(at + 1, &end, 10);
	for (; exponent > 0 && d->value != 0; exponent--) {
		if (d->scale > 1)
			d->scale /= 10;
		else if (!u64_mul(d->value, 10, &d->value))
			return -ERR_TOO_BIG;
	}
	*text = end;
	return 0;
}

static int decimal_scan(const char **text, struct decimal *d)
{
	const char *at = *text;
	bool fraction = false;

	*d = (struct decimal){0, 1};
	if (!is_digit(at[at[0] == '.']))
		return -ERR_INVALID;
	for (;; at++) {
		if (*at == '.' && !fraction && is_digit(at[1])) {
			fraction = true;
		} else if (is_digit(*at)) {
			if (d->scale == SCALE_MAX || !u64_mul(d->value, 10, &d->value) ||
			    !u64_add(d->value, (uint64_t)(*at - '0'), &d->value))
				return -ERR_TOO_BIG;
			d->scale *= fraction ? 10 : 1;
		} else if (*at != '_' || !is_digit(at[1])) {
			break;
		}
	}
	*text = at;
	return exponent_scan(text, d);
}

/* Multiply and round up, one fractional digit at a time.  Ten times any factor fits in 64 bits. */
static bool decimal_times(struct decimal d, uint64_t factor, uint64_t *ret)
{
	uint64_t fraction = 0, whole;

	for (; d.scale > 1; d.scale /= 10, d.value /= 10)
		fraction = u64_div_up(d.value % 10 * factor + fraction, 10);
	return u64_mul(d.value, factor, &whole) && u64_add(whole, fraction, ret);
}

/* Add one term to *sum.  A term without a unit must stand alone: "1h30" and "1 000" are errors. */
static int term_scan(const char **text, unit_fn *factor_of, bool first, uint64_t *sum)
{
	char unit[UNIT_BYTES] = "";
	struct decimal d;
	uint64_t factor, value;
	size_t n;
	int rc = decimal_scan(text, &d);

	if (rc < 0)
		return rc;
	*text += strspn(*text, BLANKS);
	n = strcspn(*text, DIGITS BLANKS ".");
	if (n >= sizeof(unit) || (n == 0 && (!first || **text != '\0')))
		return -ERR_INVALID;
	memcpy(unit, *text, n);
	*text += n + strspn(*text + n, BLANKS);
	factor = factor_of(unit);
	if (d.scale == 10 && d.value % 10 == 0) /* "4096.0" is whole, but "4.000" may mean 4000 */
		d = (struct decimal){d.value / 10, 1};
	if (factor == 0 || (n == 0 && factor == 1 && d.scale > 1))
		return -ERR_INVALID;
	return decimal_times(d, factor, &value) && u64_add(*sum, value, sum) ? 0 : -ERR_TOO_BIG;
}

static int terms_parse(const char *text, unit_fn *factor_of, uint64_t *ret)
{
	uint64_t sum = 0;
	int rc;

	text += strspn(text, BLANKS);
	rc = term_scan(&text, factor_of, true, &sum);
	while (rc == 0 && *text != '\0')
		rc = term_scan(&text, factor_of, false, &sum);
	if (rc == 0)
		*ret = sum;
	return rc;
}

/* Copy the first `bytes` of the text.  Returns false if they do not fit. */
static bool slice(const char *text, size_t bytes, char ret[TEXT_BYTES])
{
	if (bytes >= TEXT_BYTES)
		return false;
	memcpy(ret, text, bytes);
	ret[bytes] = '\0';
	return true;
}

/* The value of the prefix k, M, G, T, P or E, or 0 for any other character. */
static uint64_t prefix_factor(char prefix, uint64_t base)
{
	uint64_t factor = 1;

	for (const char *p = "KMGTPE"; *p != '\0'; p++) {
		factor *= base;
		if (*p == toupper((unsigned char)prefix))
			return factor;
	}
	return 0;
}

static uint64_t size_unit(const char *unit)
{
	if (unit[0] == '\0' || is_one_of(unit, "b byte bytes"))
		return 1;
	if (unit[1] == '\0' || is_one_of(unit + 1, "i ib"))
		return prefix_factor(unit[0], 1024);
	return is_one_of(unit + 1, "b byte bytes") ? prefix_factor(unit[0], 1000) : 0;
}

int size_parse(const char *text, uint64_t *ret_bytes)
{
	const char *exact = strchr(text, '('), *end = strrchr(text, ')');
	char part[TEXT_BYTES];
	uint64_t rounded;

	if (strncasecmp(text, "0x", 2) == 0) {
		size_t n = strspn(text + 2, DIGITS "abcdefABCDEF");

		if (n == 0 || text[2 + n] != '\0')
			return -ERR_INVALID;
		if (n > 16)
			return -ERR_TOO_BIG;
		*ret_bytes = strtoull(text, NULL, 16);
		return 0;
	}
	if (exact == NULL || end == NULL || end[1] != '\0')
		return terms_parse(text, size_unit, ret_bytes);
	/* qemu-img prints "9.31 GiB (10000000000 bytes)". */
	if (!slice(text, (size_t)(exact - text), part) ||
	    terms_parse(part, size_unit, &rounded) < 0 ||
	    !slice(exact + 1, (size_t)(end - exact) - 1, part))
		return -ERR_INVALID;
	return terms_parse(part, size_unit, ret_bytes);
}

static uint64_t rate_unit(const char *unit)
{
	if (unit[0] == '\0')
		return 1;
	if (strcmp(unit + 1, "b") == 0 || strcmp(unit, "b") == 0)
		return 0; /* bits or bytes */
	if (strcmp(unit + 1, "Bps") == 0)
		return prefix_factor(unit[0], 1000);
	/* tc(8) reads "mbps" as megabytes, so only "Mbps" is clearly bits. */
	if (is_one_of(unit + 1, "bit bits") ||
	    (strcmp(unit + 1, "bps") == 0 && isupper((unsigned char)unit[0])))
		return prefix_factor(unit[0], 1000) / 8;
	if (is_one_of(unit + 1, "ibit"))
		return prefix_factor(unit[0], 1024) / 8;
	return size_unit(unit);
}

static int per_second_parse(const char *text, unit_fn *factor_of, uint64_t *ret)
{
	size_t n = strcspn(text, "/");
	char amount[TEXT_BYTES];

	if (!slice(text, n, amount) || (text[n] == '/' && !is_one_of(text + n + 1, "s sec second")))
		return -ERR_INVALID;
	return terms_parse(amount, factor_of, ret);
}

int rate_parse(const char *text, uint64_t *ret_bytes_s)
{
	return per_second_parse(text, rate_unit, ret_bytes_s);
}

static uint64_t iops_unit(const char *unit)
{
	if (unit[0] == '\0' || is_one_of(unit, "iops"))
		return 1;
	return unit[1] == '\0' ? prefix_factor(unit[0], 1000) : 0;
}

int iops_parse(const char *text, uint64_t *ret_iops)
{
	return per_second_parse(text, iops_unit, ret_iops);
}

static uint64_t percent_unit(const char *unit)
{
	return strcmp(unit, "%") == 0;
}

int percent_parse(const char *text, uint64_t *ret_percent)
{
	return terms_parse(text, percent_unit, ret_percent);
}

/* Months and years have the average lengths that systemd.time(7) uses. */
static uint64_t duration_unit(const char *unit)
{
	static const struct {
		const char *names;
		uint64_t ns;
	} units[] = {
		{"ns nsec nanosecond nanoseconds", 1},
		{"us usec \u00b5s \u03bcs microsecond microseconds", 1000},
		{"ms msec millisecond milliseconds", MS_NS},
		{"s sec secs second seconds", SEC_NS},
		{"m min mins minute minutes", 60 * SEC_NS},
		{"h hr hrs hour hours", 3600 * SEC_NS},
		{"d day days", SECONDS_PER_DAY * SEC_NS},
		{"w week weeks", 7 * SECONDS_PER_DAY * SEC_NS},
		{"mo month months", 2629800 * SEC_NS},
		{"y year years", 31557600 * SEC_NS},
	};

	if (strcmp(unit, "M") == 0)
		return 0; /* minutes, months or mebibytes */
	for (size_t i = 0; i < ARRAY_COUNT(units); i++)
		if (is_one_of(unit, units[i].names))
			return units[i].ns;
	return 0;
}

static uint64_t iso_date_unit(const char *unit)
{
	return duration_unit(strcmp(unit, "M") == 0 ? "month" : unit);
}

static uint64_t iso_time_unit(const char *unit)
{
	return duration_unit(strcmp(unit, "M") == 0 ? "minute" : unit);
}

/* An ISO 8601 duration after its "P": "1DT12H". */
static int iso_duration_parse(const char *text, uint64_t *ret_ns)
{
	size_t n = strcspn(text, "T");
	uint64_t date_ns = 0, time_ns = 0;
	char date[TEXT_BYTES];
	int rc = text[0] != '\0' && slice(text, n, date) ? 0 : -ERR_INVALID;

	if (rc == 0 && n > 0)
		rc = terms_parse(date, iso_date_unit, &date_ns);
	if (rc == 0 && text[n] == 'T')
		rc = terms_parse(text + n + 1, iso_time_unit, &time_ns);
	if (rc < 0)
		return rc;
	return u64_add(date_ns, time_ns, ret_ns) ? 0 : -ERR_TOO_BIG;
}

int duration_parse(const char *text, uint64_t *ret_ns)
{
	if (is_one_of(text, "0")) {
		*ret_ns = 0;
		return 0;
	}
	if (text[0] == 'P')
		return iso_duration_parse(text + 1, ret_ns);
	return terms_parse(text, duration_unit, ret_ns);
}

static uint64_t implied_seconds_unit(const char *unit)
{
	return unit[0] == '\0' ? SEC_NS : 0;
}

int duration_parse_seconds(const char *text, uint64_t *ret_ns)
{
	int rc = duration_parse(text, ret_ns);

	return rc == -ERR_INVALID ? terms_parse(text, implied_seconds_unit, ret_ns) : rc;
}

int bool_parse(const char *text, bool *ret_value)
{
	bool value = is_one_of(text, "true yes on y t 1 enable enabled");

	if (!value && !is_one_of(text, "false no off n f 0 disable disabled"))
		return -ERR_INVALID;
	*ret_value = value;
	return 0;
}

bool quantity_is_off(const char *text)
{
	return is_one_of(text, "off none no false disabled");
}

bool quantity_is_unlimited(const char *text)
{
	return is_one_of(text, "infinity unlimited max forever");
}

const char *quantity_problem(const char *text, int rc, const char *expected)
{
	const char *unit = text + strspn(text, DIGITS BLANKS ".");

	if (rc == -ERR_TOO_BIG)
		return "the value is too large";
	if (text[0] == '\0')
		return "the value is empty";
	if (text[0] == '-' && is_digit(text[1]))
		return "the value cannot be negative";
	if (text[0] == '+')
		return "an absolute value is required";
	if (unit == text)
		return expected;
	if (unit[0] == ',')
		return "a comma is ambiguous; use a decimal point and no thousands separator";
	if (strcmp(unit, "M") == 0)
		return "'M' is ambiguous; use 'min' or 'months'";
	if (prefix_factor(unit[0], 2) != 0 && is_one_of(unit + 1, "b b/s bps"))
		return "the unit could mean bits or bytes; use a unit such as MB or Mbit";
	return expected;
}
