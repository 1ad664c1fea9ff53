/* SPDX-License-Identifier: Apache-2.0 */
/* What is remembered of an attachment, and who is its helper. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "tests/lib/test_main.h"
#include "tools/lib/attach/attachment.h"
#include "tools/lib/attach/device.h"

static char root[64], folder[96];

static void setup(void)
{
	snprintf(root, sizeof(root), "/tmp/ts-att-XXXXXX");
	ck_assert_ptr_nonnull(mkdtemp(root));
	snprintf(folder, sizeof(folder), "%s/run", root);
}

static void teardown(void)
{
	attachment_forget(folder, "pg/db");
	ck_assert_int_eq(rmdir(folder), 0);
	ck_assert_int_eq(rmdir(root), 0);
}

START_TEST(an_attachment_is_read_as_it_was_written)
{
	struct attachment a = {
		.volume = "pg/db", .key = "pg/db",
		.socket = "/run/a b.sock",
		.device = "/dev/nbd3",
		.certs = "/etc/my certs",
		.sites = {"10.0.0.1:10809", "unix:/x"},
		.site_count = 2,
		.session = {{1}},
		.starts = 7,
		.export = {.uuid = {{2}}, .content = 3, .bytes = 4096, .block_bytes = 512},
		.state = REMOTE_SERVED,
		.reason = "west: no connection"};
	struct attachment b;
	void *at = NULL;
	int lock = attachment_lock(folder, "pg/db");

	ck_assert_int_ge(lock, 0);
	ck_assert_int_eq(attachment_load(folder, "pg/db", &b), -ERR_NOT_FOUND);
	ck_assert_int_eq(attachment_save(folder, &a), 0);
	ck_assert_int_eq(attachment_load(folder, "pg/db", &b), 0);
	ck_assert_mem_eq(&a, &b, sizeof(a));
	ck_assert(attachment_next(folder, &at, &b));
	ck_assert(!attachment_next(folder, &at, &b));
	close(lock);
}
END_TEST

START_TEST(one_helper_at_a_time_and_others_know_its_process)
{
	struct attachment a = {
		.volume = "pg/db", .key = "pg/db", .sites = {"x:1"}, .site_count = 1, .session = {{1}}};
	int lock = attachment_lock(folder, "pg/db"), status;
	pid_t self = getpid(), child;

	ck_assert_int_ge(lock, 0);
	ck_assert_int_eq(attachment_save(folder, &a), 0);
	child = fork();
	if (child == 0)
		_exit(attachment_lock(folder, "pg/db") == -ERR_LOCKED &&
				      attachment_load(folder, "pg/db", &a) == 0 && a.pid == self
			      ? 0
			      : 1);
	ck_assert_int_eq(waitpid(child, &status, 0), child);
	ck_assert_int_eq(status, 0);
	close(lock);
	ck_assert_int_eq(attachment_load(folder, "pg/db", &a), 0);
	ck_assert_int_eq(a.pid, 0);
}
END_TEST

START_TEST(only_nbd_devices_are_devices)
{
	ck_assert_int_ge(attachment_lock(folder, "pg/db"), 0); /* teardown removes the folder */
	ck_assert_int_eq(device_index("/dev/nbd0"), 0);
	ck_assert_int_eq(device_index("/dev/nbd12"), 12);
	ck_assert_int_lt(device_index("/dev/nbd"), 0);
	ck_assert_int_lt(device_index("/dev/nbd0p1"), 0);
	ck_assert_int_lt(device_index("/dev/sda"), 0);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *s = suite_create("attach_attachment");
	TCase *tc = tcase_create("attachment");

	suite_add_tcase(s, tc);
	tcase_add_checked_fixture(tc, setup, teardown);
	tcase_add_test(tc, an_attachment_is_read_as_it_was_written);
	tcase_add_test(tc, one_helper_at_a_time_and_others_know_its_process);
	tcase_add_test(tc, only_nbd_devices_are_devices);
	return s;
}
