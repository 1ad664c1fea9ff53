/* SPDX-License-Identifier: Apache-2.0 */
/* Cutting what was read into data and holes, as a pure function. */
#include <string.h>

#include "engine/base/types.h"
#include "engine/nbd/nbd_chunk.h"
#include "tests/lib/test_main.h"

#define KIB 1024u

static uint64_t holes[4];

static void hole(uint32_t block, uint32_t count)
{
	for (uint32_t i = block; i < block + count; i++)
		holes[i / 64] |= 1ull << i % 64;
}

static void setup(void)
{
	memset(holes, 0, sizeof(holes));
}

START_TEST(what_has_no_data_is_one_hole)
{
	struct nbd_run runs[NBD_RUNS_MAX];

	hole(0, 256);
	ck_assert_uint_eq(nbd_runs(holes, 0, 1024 * KIB, runs), 1);
	ck_assert(runs[0].hole && runs[0].bytes == 1024 * KIB);
	ck_assert_uint_eq(nbd_runs(holes, 4095, 2, runs), 1); /* however small */
	ck_assert(runs[0].hole && runs[0].bytes == 2);
}
END_TEST

START_TEST(holes_begin_and_end_with_blocks)
{
	struct nbd_run runs[NBD_RUNS_MAX];

	hole(1, 16);
	ck_assert_uint_eq(nbd_runs(holes, 100, 128 * KIB, runs), 3);
	ck_assert(!runs[0].hole && runs[0].bytes == 4096 - 100);
	ck_assert(runs[1].hole && runs[1].bytes == 64 * KIB);
	ck_assert(!runs[2].hole && runs[2].bytes == 64 * KIB - 4096 + 100);
}
END_TEST

START_TEST(short_holes_are_sent_as_zeroes)
{
	struct nbd_run runs[NBD_RUNS_MAX];

	hole(4, 7);
	hole(20, 8);
	ck_assert_uint_eq(nbd_runs(holes, 0, 256 * KIB, runs), 3);
	ck_assert(!runs[0].hole && runs[0].bytes == 80 * KIB);
	ck_assert(runs[1].hole && runs[1].bytes == 32 * KIB);
}
END_TEST

/* Whatever the pattern: runs cover the piece, few enough, and every hole is one. */
START_TEST(runs_of_any_pattern_cover_the_piece)
{
	uint64_t luck = (uint64_t)_i * 7919 + 1;

	for (uint32_t i = 0; i < 256;) {
		uint32_t n;

		luck = luck * 6364136223846793005ull + 1442695040888963407ull;
		n = 1 + (uint32_t)(luck >> 60) + (uint32_t)(luck >> 40) % 16;
		n = n < 256 - i ? n : 256 - i;
		if ((luck >> 35 & 1) != 0)
			hole(i, n);
		i += n;
	}
	for (uint32_t off = 0; off < 8192; off += 1021) {
		uint32_t bytes = 1024 * KIB - off, at = off;
		struct nbd_run runs[NBD_RUNS_MAX];
		uint32_t count = nbd_runs(holes, off, bytes, runs);

		ck_assert_uint_le(count, NBD_RUNS_MAX);
		for (uint32_t i = 0; i < count; at += runs[i++].bytes) {
			ck_assert_uint_gt(runs[i].bytes, 0);
			ck_assert(i == 0 || runs[i].hole != runs[i - 1].hole);
			/* the bits are counted from the block of off, as volume does */
			for (uint32_t b = at; runs[i].hole && b < at + runs[i].bytes; b += 512) {
				uint32_t block = b / 4096 - off / 4096;

				if ((holes[block / 64] >> block % 64 & 1) == 0)
					ck_abort_msg("block %u has data", block);
			}
		}
		ck_assert_uint_eq(at, off + bytes);
	}
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("nbd-chunk");
	TCase *tc = tcase_create("chunk");

	tcase_add_checked_fixture(tc, setup, NULL);
	tcase_add_test(tc, what_has_no_data_is_one_hole);
	tcase_add_test(tc, holes_begin_and_end_with_blocks);
	tcase_add_test(tc, short_holes_are_sent_as_zeroes);
	tcase_add_loop_test(tc, runs_of_any_pattern_cover_the_piece, 0, 200);
	suite_add_tcase(s, tc);
	return s;
}
