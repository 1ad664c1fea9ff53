/* SPDX-License-Identifier: Apache-2.0 */
/* An archive is refused if it describes a group that a store cannot hold. */
#include <stdlib.h>

#include "engine/base/err.h"
#include "proto/archive.h"
#include "tests/lib/test_main.h"

static struct archive_begin begin;

static int round_trip(void)
{
	static uint8_t bytes[ARCHIVE_BEGIN_BYTES_MAX];
	static struct archive_begin decoded;

	return archive_begin_decode(bytes, archive_begin_encode(bytes, &begin), &decoded);
}

static void setup(void)
{
	begin = (struct archive_begin){.group = {{1}},
				       .snapshot = {{2}},
				       .group_name = "pg",
				       .snapshot_name = "one",
				       .lsn = {BLOCK_BYTES},
				       .volume_count = 2};
	for (uint8_t i = 0; i < 2; i++)
		begin.volumes[i] = (struct archive_volume){.slot = i,
							   .uuid = {{3, i}},
							   .name = {(char)('a' + i)},
							   .bytes = 1ull << 60,
							   .block_bytes = BLOCK_BYTES};
	ck_assert_int_eq(round_trip(), 0);
}

START_TEST(a_volume_above_the_size_limit_is_refused)
{
	begin.volumes[1].bytes += BLOCK_BYTES;
	ck_assert_int_eq(round_trip(), -ERR_CORRUPT);
}
END_TEST

START_TEST(an_lsn_that_could_wrap_is_refused)
{
	begin.lsn.v = 0ull - BLOCK_BYTES;
	ck_assert_int_eq(round_trip(), -ERR_CORRUPT);
}
END_TEST

START_TEST(only_a_deleted_volume_may_share_a_name)
{
	begin.volumes[1].name[0] = 'a';
	ck_assert_int_eq(round_trip(), -ERR_CORRUPT);
	begin.volumes[0].deleted = true;
	ck_assert_int_eq(round_trip(), 0);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("proto-archive-begin");
	TCase *tcase = tcase_create("limits");

	tcase_add_checked_fixture(tcase, setup, NULL);
	tcase_add_test(tcase, a_volume_above_the_size_limit_is_refused);
	tcase_add_test(tcase, an_lsn_that_could_wrap_is_refused);
	tcase_add_test(tcase, only_a_deleted_volume_may_share_a_name);
	suite_add_tcase(suite, tcase);
	return suite;
}
