/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The outcome of a run of sim_load.
 *
 * A lost copy, a starved client or wrong data ends the run.  A missed bound on speed fails it too, but
 * only at its end, so that it cannot hide one of those.  tests/harness/search.py tells them apart by the text.
 */
#include "tests/sim/load_report.h"

#include <stdio.h>

#include "engine/base/vformat.h"

void load_fail(struct load_report *r, const char *format, ...)
{
	char text[LOAD_TEXT_BYTES / 2];

	VFORMAT(text, sizeof(text), format);
	if (!*r->failed)
		(void)snprintf(r->what, LOAD_TEXT_BYTES, "[%.6f s] %s", (double)r->w->now / 1e9,
			       text);
	*r->failed = true;
}

void load_say(const struct load_report *r, const char *format, ...)
{
	char text[LOAD_TEXT_BYTES];

	if (r->w->log_level < 0)
		return;
	VFORMAT(text, sizeof(text), format);
	(void)fprintf(stderr, "[%14.9f sim] %s\n", (double)r->w->now / 1e9, text);
}

static void expect(struct load_report *r, const char *what, unsigned long long value, bool holds,
		   const char *relation, unsigned long long bound)
{
	load_say(r, "%s: %llu, and should be %s %llu", what, value, relation, bound);
	if (!holds && r->missed[0] == '\0')
		(void)snprintf(r->missed, sizeof(r->missed), "%s is %llu, and should be %s %llu",
			       what, value, relation, bound);
}

void load_expect_at_most(struct load_report *r, const char *what, uint64_t value, uint64_t bound)
{
	expect(r, what, value, value <= bound, "at most", bound);
}

void load_expect_at_least(struct load_report *r, const char *what, uint64_t value, uint64_t bound)
{
	expect(r, what, value, value >= bound, "at least", bound);
}

void load_conclude(const struct load_report *r, struct runner_result *ret)
{
	*ret = (struct runner_result){.failed = *r->failed || r->missed[0] != '\0',
				      .hash = r->w->hash,
				      .sim_ns = r->w->now};
	if (*r->failed)
		(void)snprintf(ret->what, sizeof(ret->what), "%s", r->what);
	else
		(void)snprintf(ret->what, sizeof(ret->what), "missed a bound on speed: %s",
			       r->missed);
}
