/* SPDX-License-Identifier: Apache-2.0 */
/* One instant, as the tools that an administrator copies it from print it. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/attr.h"
#include "engine/base/types.h"
#include "tests/unit/base/base_test.h"
#include "tools/lib/cli/timestamp.h"

#define INSTANT 1798106400 /* 2026-12-24T10:00:00Z */
#define NEXT_DAY (INSTANT + 86400)

static void check_instant(const char *text, bool assumed)
{
	struct timestamp t;
	const char *problem = timestamp_parse(text, NEXT_DAY, &t);

	ck_assert_msg(problem == NULL, "'%s': %s", text, problem);
	ck_assert_msg(t.ns == INSTANT * SEC_NS && t.assumed == assumed, "'%s'", text);
}

START_TEST(output_of_other_tools_is_read_exactly)
{
	static const char *const texts[] = {
		"Thu Dec 24 10:00:00 UTC 2026",
		"Thu Dec 24 03:30:00 PM IST 2026",
		"Thu Dec 24 07:00:00 -03 2026",
		"Thu 24 Dec 2026 11:00:00 AM CET",
		"Thu, 24 Dec 2026 05:00:00 -0500",
		"Thu 2026-12-24 10:00:00 UTC",
		"2026-12-24T11:00:00,000000000+01:00",
		"2026-12-24 12:00:00.000+02",
		"2026-12-24 11:00:00 +0100 CET",
		"2026-12-24T10:00Z",
		"20261224T100000Z",
		"@1798106400",
	};

	for (size_t i = 0; i < ARRAY_COUNT(texts); i++)
		check_instant(texts[i], false);
}
END_TEST

START_TEST(a_time_without_a_zone_is_utc_and_marked_as_assumed)
{
	check_instant("2026-12-24 10:00", true);
	check_instant("2026-12-24T10:00:00", true);
	check_instant("Dec 24 10:00:00", true);
	check_instant("yesterday 10:00", true);
}
END_TEST

START_TEST(ambiguous_times_are_rejected_with_the_cause)
{
	struct timestamp t;

	ck_assert(strstr(timestamp_parse("01/02/2026 10:00", NEXT_DAY, &t), "day and month"));
	ck_assert(strstr(timestamp_parse("2026-12-24 10:00 CST", NEXT_DAY, &t), "time zone"));
	ck_assert(strstr(timestamp_parse("2026-02-30", NEXT_DAY, &t), "does not exist"));
}
END_TEST

int main(void)
{
	const TTest *const tests[] = {
		output_of_other_tools_is_read_exactly,
		a_time_without_a_zone_is_utc_and_marked_as_assumed,
		ambiguous_times_are_rejected_with_the_cause,
	};

	setenv("TZ", "IST-5:30", 1);
	return base_test_run("admin-timestamp", tests, ARRAY_COUNT(tests));
}
