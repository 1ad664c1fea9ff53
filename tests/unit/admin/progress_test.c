/* SPDX-License-Identifier: Apache-2.0 */
/* The rate and ETA of a progress line, computed from samples at given times. */
#include <check.h>

#include "engine/base/attr.h"
#include "tests/unit/base/base_test.h"
#include "tools/lib/cli/progress.h"

#define MIB (UINT64_C(1) << 20)

START_TEST(work_before_the_first_sample_does_not_count_towards_the_rate)
{
	struct progress p = {.label = "scrub"};
	char line[PROGRESS_LINE_BYTES];

	progress_line(&p, 1000, 500 * MIB, 1000 * MIB, line);
	ck_assert_str_eq(line, "scrub: 500 MiB of 1000 MiB (50%)");
	progress_line(&p, 126000, 750 * MIB, 1000 * MIB, line);
	ck_assert_str_eq(line, "scrub: 750 MiB of 1000 MiB (75%), 2 MiB/s, ETA 0:02:05");
}
END_TEST

START_TEST(an_unknown_or_exceeded_total_has_no_eta)
{
	struct progress p = {.label = "import"};
	char line[PROGRESS_LINE_BYTES];

	progress_line(&p, 1000, 0, 0, line);
	ck_assert_str_eq(line, "import: 0 B");
	progress_line(&p, 2000, 8 * MIB, MIB, line);
	ck_assert_str_eq(line, "import: 8 MiB, 8 MiB/s");
}
END_TEST

int main(void)
{
	const TTest *const tests[] = {
		work_before_the_first_sample_does_not_count_towards_the_rate,
		an_unknown_or_exceeded_total_has_no_eta,
	};

	return base_test_run("admin-progress", tests, ARRAY_COUNT(tests));
}
