/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/lib/cli/moment.c
 * Purpose.     Read a moment of the past.
 * Failure.     -ERR_INVALID for what is not wholly of one of the forms: a time is never guessed.
 */
#include "tools/lib/cli/moment.h"

#include <stdbool.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/size.h"
#include "engine/base/types.h"
#include "tools/lib/cli/timestamp.h"

#define AGE_TEXT_BYTES 64u

/* -10m, or 10m ago. */
static int age_parse(const char *text, uint64_t *ret)
{
	static const char ago[] = " ago";
	char age[AGE_TEXT_BYTES];
	size_t n = strlen(text);

	if (strcmp(text, "now") == 0) {
		*ret = 0;
		return 0;
	}
	if (text[0] == '-')
		return duration_parse(text + 1, ret) < 0 ? -ERR_INVALID : 0;
	if (n < sizeof(ago) || n >= sizeof(age) + sizeof(ago) - 1 ||
	    strcmp(text + n - (sizeof(ago) - 1), ago) != 0)
		return -ERR_INVALID;
	n -= sizeof(ago) - 1;
	memcpy(age, text, n);
	age[n] = '\0';
	return duration_parse(age, ret) < 0 ? -ERR_INVALID : 0;
}

int moment_parse(const char *text, struct moment *ret)
{
	struct moment m = {0};
	struct timestamp t;

	if (number_parse(text, &m.lsn) == 0)
		m.kind = MOMENT_LSN;
	else if (timestamp_parse(text, time(NULL), &t) == NULL)
		m = (struct moment){.kind = MOMENT_TIME, .time_ns = t.ns, .assumed = t.assumed};
	else if (age_parse(text, &m.age_ns) == 0)
		m.kind = MOMENT_AGE;
	else
		return -ERR_INVALID;
	*ret = m;
	return 0;
}

const char *moment_problem(const char *text)
{
	struct timestamp t;

	return timestamp_parse(text, time(NULL), &t);
}
