/* SPDX-License-Identifier: Apache-2.0 */
/* Which restarts count as crashes, at whatever moments systemd is asked.  A script stands in for systemctl. */
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "engine/os/posix/file.h"
#include "tests/lib/test_main.h"
#include "tools/lib/service/units.h"

#define RUNNING "ActiveState=active\nSubState=running\nResult=success\n"
#define ENDED(result) "ActiveState=activating\nSubState=auto-restart\nResult=" result "\n"

static char directory[] = "/tmp/units.XXXXXX", program[PATH_BYTES];
static struct unit_watch watch;

static enum unit_state observe(const char *properties)
{
	ck_assert_int_eq(setenv("ANSWER", properties, 1), 0);
	unit_watch_poll(&watch, 0);
	while (watch.task.pid != 0) {
		usleep(1000);
		unit_watch_poll(&watch, UINT64_MAX);
	}
	return watch.symptoms.state;
}

static void start(void)
{
	static const char script[] = "#!/bin/sh\nprintf %s \"$ANSWER\"\n";
	static const struct service_list units = {1, {"worker.service"}};

	COPY(directory, "/tmp/units.XXXXXX");
	ck_assert_ptr_nonnull(mkdtemp(directory));
	FORMAT(program, "%s/systemctl", directory);
	ck_assert_int_eq(file_replace(program, script, sizeof(script) - 1), 0);
	ck_assert_int_eq(chmod(program, 0700), 0);
	ck_assert_int_eq(setenv("PATH", directory, 1), 0);
	unit_watch_reset(&watch, &units);
	ck_assert_int_eq(observe(RUNNING "NRestarts=0\nInvocationID=a\n"), UNIT_UP);
}

static void finish(void)
{
	ck_assert_int_eq(unlink(program), 0);
	ck_assert_int_eq(rmdir(directory), 0);
}

/* The first look is during RestartSec, or just after it, when the job is queued. */
START_TEST(a_clean_exit_is_no_crash)
{
	if (_i != 0)
		ck_assert_int_eq(observe(ENDED("success") "NRestarts=0\nInvocationID=a\n"),
				 UNIT_UP);
	ck_assert_int_eq(observe(ENDED("success") "Job=7\nNRestarts=1\nInvocationID=a\n"), UNIT_UP);
	ck_assert_int_eq(observe(RUNNING "NRestarts=1\nInvocationID=b\n"), UNIT_UP);
	ck_assert_uint_eq(watch.symptoms.crashes, 0);
	ck_assert_uint_eq(watch.symptoms.starts, 0);
}
END_TEST

/* Bit 0: a look during RestartSec; 1: one while a start by hand waits for it; 2: one after it. */
START_TEST(a_crash_counts_once)
{
	static const char *const moments[] = {
		ENDED("exit-code") "NRestarts=0\nInvocationID=a\n",
		ENDED("exit-code") "Job=7\nNRestarts=0\nInvocationID=a\n",
		ENDED("exit-code") "Job=7\nNRestarts=1\nInvocationID=a\n"};

	for (int i = 0; i < 3; i++)
		if ((_i >> i & 1) != 0)
			ck_assert_int_eq(observe(moments[i]), UNIT_RESTARTING);
	ck_assert_int_eq(observe(RUNNING "NRestarts=1\nInvocationID=b\n"), UNIT_UP);
	ck_assert_uint_eq(watch.symptoms.crashes, 1);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *suite = suite_create("tools/lib/service");
	TCase *c = tcase_create("units");

	tcase_add_checked_fixture(c, start, finish);
	tcase_add_loop_test(c, a_clean_exit_is_no_crash, 0, 2);
	tcase_add_loop_test(c, a_crash_counts_once, 0, 8);
	suite_add_tcase(suite, c);
	return suite;
}
