/* SPDX-License-Identifier: Apache-2.0 */
/* Whatever was written and freed before, a store fills steadily and to at least 80 %. */
#include <stdlib.h>

#include "engine/store/space/space_blocks.h"
#include "tests/lib/test_main.h"
#include "tests/unit/store/scatter_bench.h"

#define STORE_BYTES (512 * MIB)
#define PER_RECORD 16U

static uint64_t used_bytes(const struct scatter *b)
{
	struct store_usage u;

	store_usage(b->store, &u);
	return u.live_bytes + u.snapshot_bytes + u.metadata_bytes;
}

/* Write to a new volume until the store refuses.  `spread`: 0 writes in sequence. */
static uint64_t fill(struct scatter *b, uint32_t slot, uint64_t spread)
{
	uint64_t blocks[PER_RECORD], next = 0, writable = store_writable_bytes(b->store);
	uint64_t used = used_bytes(b);
	bool warned = false;

	scatter_create(b, slot, spread != 0 ? spread : GIB);
	for (;;) {
		uint64_t now = store_writable_bytes(b->store);

		if (now + used_bytes(b) + STORE_BYTES / 32 < writable + used)
			ck_abort_msg("writable fell from %llu to %llu MiB, used rose by %llu",
				     writable / MIB, now / MIB, (used_bytes(b) - used) / MIB);
		writable = now;
		used = used_bytes(b);
		warned |= store_room(b->store) == STORE_ROOM_LITTLE && now > 0;
		for (uint32_t i = 0; i < PER_RECORD; i++)
			blocks[i] = spread != 0 ? scatter_random(b, spread / BLOCK_BYTES) : next++;
		if (scatter_change(b, EXTENT_DATA, slot, blocks, PER_RECORD, 1) != ADMIT_OK)
			break;
	}
	scatter_rest(b);
	ck_assert(warned);
	ck_assert_uint_ge(used_bytes(b) * 100 / STORE_BYTES, 80);
	return next - (spread != 0 ? 0 : PER_RECORD);
}

/* Discard `length` of every `stride` blocks. */
static void thin_out(struct scatter *b, uint64_t end, uint32_t stride, uint32_t length)
{
	uint64_t blocks[PER_RECORD];

	for (uint64_t at = 0; at < end;) {
		for (uint32_t i = 0; i < PER_RECORD; i++, at += stride)
			blocks[i] = at;
		ck_assert_int_eq(scatter_change(b, EXTENT_DISCARD, 0, blocks, PER_RECORD, length),
				 ADMIT_OK);
	}
	scatter_rest(b);
}

static void delete_and_expect_empty(struct scatter *b, uint32_t volumes)
{
	for (uint32_t slot = 0; slot < volumes; slot++)
		scatter_delete(b, slot);
	scatter_rest(b);
	scatter_crash_and_verify(b);
	ck_assert_uint_eq(space_data_bytes(b->store->space), 0);
	ck_assert_uint_gt(store_writable_bytes(b->store), STORE_BYTES / 100 * 80);
}

START_TEST(scattered_writes_fill_an_empty_store)
{
	static const uint64_t sizes[] = {64 * GIB, 16384 * GIB};
	struct scatter *b = scatter_open(STORE_BYTES, 64 * MIB);

	(void)fill(b, 0, sizes[_i]);
	ck_assert_uint_eq(space_overflow_pages(b->store->space), 0);
	scatter_crash_and_verify(b);
	scatter_close(&b);
}
END_TEST

START_TEST(metadata_fills_the_gaps_between_data)
{
	struct scatter *b = scatter_open(STORE_BYTES, 64 * MIB);

	thin_out(b, fill(b, 0, 0), 8, 7);
	(void)fill(b, 1, 4096 * GIB);
	ck_assert_uint_gt(space_overflow_pages(b->store->space) * PAGE_BYTES, STORE_BYTES / 4);
	scatter_crash_and_verify(b);
	delete_and_expect_empty(b, 2);
	scatter_close(&b);
}
END_TEST

START_TEST(data_fills_the_gaps_between_metadata)
{
	struct scatter *b = scatter_open(STORE_BYTES, 64 * MIB);
	enum admit_result result = ADMIT_OK;
	uint64_t blocks[PER_RECORD];

	/* Both volumes are destaged together, so their pages alternate in every segment. */
	scatter_create(b, 0, 4096 * GIB);
	scatter_create(b, 1, 4096 * GIB);
	for (uint32_t n = 0; result == ADMIT_OK; n++) {
		for (uint32_t i = 0; i < PER_RECORD; i++)
			blocks[i] = scatter_random(b, 4096 * GIB / BLOCK_BYTES);
		result = scatter_change(b, EXTENT_DATA, n % 8 == 0, blocks, PER_RECORD, 1);
		if (n % 8 == 7)
			scatter_rest(b);
	}
	scatter_delete(b, 0);
	scatter_rest(b);
	(void)fill(b, 2, 0);
	ck_assert_uint_gt(space_overflow_pages(b->store->space), 0);
	scatter_crash_and_verify(b);
	scatter_close(&b);
}
END_TEST

/* 1: the store restarts with the writes in its journal. */
START_TEST(writes_to_an_empty_map_are_charged_for_the_pages_that_they_will_take)
{
	struct scatter *b = scatter_open(STORE_BYTES, 64 * MIB);
	uint64_t blocks[PER_RECORD], promised;

	scatter_create(b, 0, 65536 * GIB);
	scatter_rest(b);
	for (uint32_t record = 0; record < 40; record++) {
		for (uint32_t i = 0; i < PER_RECORD; i++)
			blocks[i] = scatter_random(b, 65536 * GIB / BLOCK_BYTES);
		ck_assert_int_eq(scatter_change(b, EXTENT_DATA, 0, blocks, PER_RECORD, 1),
				 ADMIT_OK);
	}
	if (_i == 1)
		scatter_crash_and_verify(b);
	ck_assert_uint_gt(store_admitted_bytes(b->store), 0);
	promised = used_bytes(b) + store_admitted_bytes(b->store);
	scatter_rest(b);
	ck_assert_uint_le(used_bytes(b), promised);
	scatter_close(&b);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("fill");
	TCase *tests = tcase_create("fill");

	tcase_set_timeout(tests, 60);
	tcase_add_loop_test(tests, scattered_writes_fill_an_empty_store, 0, 2);
	tcase_add_test(tests, metadata_fills_the_gaps_between_data);
	tcase_add_test(tests, data_fills_the_gaps_between_metadata);
	tcase_add_loop_test(
		tests, writes_to_an_empty_map_are_charged_for_the_pages_that_they_will_take, 0, 2);
	suite_add_tcase(suite, tests);
	return suite;
}
