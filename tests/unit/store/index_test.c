/* SPDX-License-Identifier: Apache-2.0 */
/* The index against a plain model: newest wins at any grain, windows are the oldest whole records. */
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/store/journal/index.h"
#include "tests/lib/test_main.h"

#define BLOCKS 2048u

static struct lsn lsn_of(uint64_t n)
{
	return (struct lsn){n * 4096};
}

START_TEST(newest_put_wins_at_any_grain)
{
	struct index *x;
	struct index_hit model[BLOCKS] = {0};
	uint64_t random = 7;

	ck_assert_int_eq(index_open(4096, &x), 0);
	for (uint64_t n = 1; n < 3000; n++) {
		uint32_t block, count;
		struct lsn upto;

		random = random * 6364136223846793005ull + 1442695040888963407ull;
		block = (uint32_t)(random >> 33) % BLOCKS;
		count = 1 + (uint32_t)(random >> 20) % (random % 5 == 0 ? 1200 : 3);
		if (count > BLOCKS - block)
			count = BLOCKS - block;
		if (count <= 2) {
			ck_assert_int_eq(
				index_put_data(x, 1, block, n * 4096, (uint32_t)n, CHECKSUM_XXH3, lsn_of(n)), 0);
			model[block] =
				(struct index_hit){INDEX_DATA, (uint32_t)n, n * 4096, lsn_of(n)};
		} else {
			enum index_kind kind = random % 2 ? INDEX_ZERO : INDEX_DISCARD;

			ck_assert_int_eq(index_put_range(x, 1, block, count, kind, lsn_of(n)), 0);
			for (uint32_t i = 0; i < count; i++)
				model[block + i] = (struct index_hit){kind, 0, 0, lsn_of(n)};
		}
		if (n % 100 == 0 && n > 400) { /* fold the older ones */
			upto = lsn_of(n - 300);
			index_drop_below(x, upto);
			for (uint32_t i = 0; i < BLOCKS; i++) {
				if (model[i].lsn.v < upto.v)
					model[i] = (struct index_hit){0};
			}
		}
		for (uint32_t i = 0; n % 50 == 0 && i < BLOCKS; i++) {
			struct index_hit h = index_get(x, 1, i);

			ck_assert_int_eq(h.kind, model[i].kind);
			ck_assert_uint_eq(h.lsn.v, model[i].lsn.v);
			ck_assert_uint_eq(h.off, model[i].off);
			ck_assert_uint_eq(h.crc, model[i].crc);
		}
	}
	ck_assert_int_eq(index_get(x, 0, 5).kind, INDEX_NONE);
	index_drop_volume(x, 1);
	ck_assert_uint_eq(index_count(x), 0);
	index_close(&x);
}
END_TEST

START_TEST(window_holds_the_oldest_whole_records_sorted_by_place)
{
	struct index *x;
	struct index_item items[64];
	struct lsn upto;
	uint32_t n;

	ck_assert_int_eq(index_open(1000, &x), 0);
	for (uint64_t r = 1; r <= 10; r++)
		for (uint32_t i = 0; i < 10; i++)
			ck_assert_int_eq(index_put_data(x, 0, (11 - r) * 100 + i, r * 4096, 0, CHECKSUM_XXH3, lsn_of(r)),
					 0);
	ck_assert_uint_eq(index_window_need(x), 10);
	n = index_window(x, lsn_of(100), items, 35, &upto);
	ck_assert_uint_eq(n, 30);
	ck_assert_uint_eq(upto.v, lsn_of(4).v);
	for (uint32_t i = 1; i < n; i++)
		ck_assert_uint_lt(items[i - 1].block, items[i].block);
	n = index_window(x, lsn_of(3), items, 35, &upto);
	ck_assert_uint_eq(n, 20);
	ck_assert_uint_eq(upto.v, lsn_of(3).v);
	ck_assert_uint_eq(index_window(x, lsn_of(100), items, 9, &upto), 0);
	/* superseded entries are in no window of their old record */
	ck_assert_int_eq(index_put_data(x, 0, 1000, 11 * 4096ULL, 0, CHECKSUM_XXH3, lsn_of(11)), 0);
	n = index_window(x, lsn_of(2), items, 35, &upto);
	ck_assert_uint_eq(n, 9);
	index_drop_below(x, lsn_of(2));
	ck_assert_int_eq(index_get(x, 0, 1000).kind, INDEX_DATA);
	ck_assert_int_eq(index_get(x, 0, 1001).kind, INDEX_NONE);
	index_close(&x);
}
END_TEST

/* The model holds one content for each side of the newest barrier; the older side goes home as windows. */
START_TEST(entries_below_a_barrier_stay_beside_newer_ones)
{
	static struct index_item items[4096];
	struct index_hit below[256] = {0}, now[256] = {0};
	struct index *x;
	struct lsn barrier = {0}, upto;
	uint64_t random = 11;

	ck_assert_int_eq(index_open(200, &x), 0);
	for (uint64_t n = 1; n < 4000; n++) {
		uint32_t block, count;

		random = random * 6364136223846793005ull + 1442695040888963407ull;
		block = (uint32_t)(random >> 33) % 256;
		if (index_count(x) + 1 >= index_max(x))
			ck_assert_int_eq(index_grow(x, index_max(x) + 50), 0);
		ck_assert_int_eq(index_put_data(x, 2, block, n * 4096, (uint32_t)n, CHECKSUM_XXH3, lsn_of(n)), 0);
		now[block] = (struct index_hit){INDEX_DATA, (uint32_t)n, n * 4096, lsn_of(n)};
		ck_assert_uint_eq(index_get(x, 2, block).lsn.v, lsn_of(n).v);
		if (n % 97 != 0)
			continue;
		count = index_window(x, barrier, items, 4096, &upto);
		ck_assert_uint_eq(upto.v, barrier.v);
		for (uint32_t i = 0; i < count; i++) {
			ck_assert_uint_eq(items[i].lsn.v, below[items[i].block].lsn.v);
			below[items[i].block].kind = INDEX_NONE;
		}
		for (uint32_t i = 0; i < 256; i++)
			ck_assert_int_eq(below[i].kind, INDEX_NONE);
		index_drop_below(x, upto);
		for (uint32_t i = 0; i < 256; i++)
			ck_assert_uint_eq(index_get(x, 2, i).lsn.v,
					  now[i].lsn.v < upto.v ? 0 : now[i].lsn.v);
		barrier = lsn_of(n + 1);
		index_barrier(x, barrier);
		memcpy(below, now,
		       sizeof(below)); /* of it, only what was put since is still there */
		for (uint32_t i = 0; i < 256; i++)
			if (below[i].lsn.v < upto.v)
				below[i].kind = now[i].kind = INDEX_NONE;
	}
	index_close(&x);
}
END_TEST

START_TEST(dropping_a_volume_leaves_what_lies_below_a_barrier)
{
	struct index_item items[8];
	struct index *x;
	struct lsn upto;

	ck_assert_int_eq(index_open(10, &x), 0);
	ck_assert_int_eq(index_put_data(x, 0, 1, 4096, 1, CHECKSUM_XXH3, lsn_of(1)), 0);
	ck_assert_int_eq(index_put_range(x, 0, 16, 16, INDEX_ZERO, lsn_of(2)), 0);
	index_barrier(x, lsn_of(3));
	ck_assert_int_eq(index_put_data(x, 0, 1, 4 * 4096ULL, 4, CHECKSUM_XXH3, lsn_of(4)), 0);
	ck_assert_int_eq(index_put_data(x, 1, 1, 5 * 4096ULL, 5, CHECKSUM_XXH3, lsn_of(5)), 0);
	ck_assert_uint_eq(index_count(x), 4);
	ck_assert(!index_has_below(x, 0, 1, lsn_of(1)));
	ck_assert(index_has_below(x, 0, 1, lsn_of(3)));
	ck_assert(index_has_below(x, 0, 17, lsn_of(3))); /* of a coarse grain */
	ck_assert(!index_has_below(x, 0, 17, lsn_of(2)));
	ck_assert(!index_has_below(x, 1, 1, lsn_of(5)));
	ck_assert(!index_has_below(x, 0, 2, lsn_of(9)));
	index_drop_volume(x, 0);
	ck_assert_uint_eq(index_count(x), 3);
	ck_assert_uint_eq(index_get(x, 0, 1).crc, 1);
	ck_assert_uint_eq(index_window(x, lsn_of(3), items, 8, &upto), 2);
	index_drop_below(x, lsn_of(3));
	ck_assert_int_eq(index_get(x, 0, 1).kind, INDEX_NONE);
	ck_assert_uint_eq(index_get(x, 1, 1).crc, 5);
	index_close(&x);
}
END_TEST

START_TEST(range_is_put_whole_or_not_at_all)
{
	struct index *x;

	ck_assert_int_eq(index_open(10, &x), 0);
	ck_assert_uint_eq(index_range_need(0, 512 * 8), 8);
	ck_assert_uint_eq(index_range_need(511, 514), 3);
	ck_assert_uint_eq(index_range_need(1, 1ull << 24), (1u << 15) - 1 + 15 + 31 + 1);
	ck_assert_int_eq(index_put_range(x, 0, 0, 512 * 11, INDEX_ZERO, lsn_of(1)), -ERR_FULL);
	ck_assert_uint_eq(index_count(x), 0);
	ck_assert_int_eq(index_put_range(x, 0, 0, 512 * 10, INDEX_ZERO, lsn_of(1)), 0);
	ck_assert_int_eq(index_put_data(x, 0, 7, 4096, 1, CHECKSUM_XXH3, lsn_of(2)), -ERR_FULL);
	ck_assert_int_eq(index_grow(x, 100), 0);
	ck_assert_int_eq(index_put_data(x, 0, 7, 4096, 1, CHECKSUM_XXH3, lsn_of(2)), 0);
	ck_assert_int_eq(index_get(x, 0, 7).kind, INDEX_DATA);
	ck_assert_int_eq(index_get(x, 0, 8).kind, INDEX_ZERO);
	ck_assert_int_eq(index_get(x, 0, 512 * 9).kind, INDEX_ZERO);
	index_close(&x);
}
END_TEST

/* A writer goes on between two steps of a window: what it replaces may be missing, nothing else, and what is
 * newer than the window is not in it. */
START_TEST(window_is_taken_in_steps_beside_a_writer)
{
	static struct index_item items[8192];
	struct index_window w = {.items = items, .items_max = 8192, .upto = lsn_of(6001)};
	static bool replaced[6001], there[6001];
	struct index *x;
	uint32_t steps = 1;

	ck_assert_int_eq(index_open(20000, &x), 0);
	for (uint64_t n = 1; n <= 6000; n++)
		ck_assert_int_eq(index_put_data(x, 0, n * 7919 % 6001, n * 4096ULL, 0, CHECKSUM_XXH3, lsn_of(n)), 0);
	index_window_begin(x, &w);
	for (uint64_t n = 6001; index_window_step(x, &w); n++, steps++) {
		uint64_t block = steps % 2 == 0 ? 256ull * steps * 7919 % 6001 : n % 6001;

		replaced[block] = true;
		ck_assert_int_eq(index_put_data(x, 0, block, n * 4096ULL, 0, CHECKSUM_XXH3, lsn_of(n)), 0);
	}
	ck_assert_uint_gt(steps, 40);
	ck_assert_uint_eq(w.upto.v, lsn_of(6001).v);
	for (uint32_t i = 0; i < w.count; i++) {
		ck_assert(i == 0 || items[i - 1].block < items[i].block);
		ck_assert_uint_lt(items[i].lsn.v, w.upto.v);
		there[items[i].block] = true;
	}
	for (uint32_t i = 1; i < 6001; i++)
		ck_assert(there[i] || replaced[i]);
	index_close(&x);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("store/index");
	TCase *c = tcase_create("index");

	tcase_add_test(c, newest_put_wins_at_any_grain);
	tcase_add_test(c, window_holds_the_oldest_whole_records_sorted_by_place);
	tcase_add_test(c, window_is_taken_in_steps_beside_a_writer);
	tcase_add_test(c, entries_below_a_barrier_stay_beside_newer_ones);
	tcase_add_test(c, dropping_a_volume_leaves_what_lies_below_a_barrier);
	tcase_add_test(c, range_is_put_whole_or_not_at_all);
	suite_add_tcase(suite, c);
	srunner_set_fork_status(runner, CK_NOFORK);
	return suite;
}
