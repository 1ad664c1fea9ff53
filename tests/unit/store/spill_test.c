/* SPDX-License-Identifier: Apache-2.0 */
/* Spilling the write cache: when it happens, and what happens when a run is damaged or its space is needed. */
#include <stdlib.h>
#include <string.h>

#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/store/space/space_idle.h"
#include "engine/store/state/replica_state.h"
#include "tests/lib/test_main.h"
#include "tests/unit/store/scatter_bench.h"

#define PER_RECORD 32U
#define LEAVES 2048ULL

static uint64_t counter(const struct scatter *b, enum counter_id id)
{
	return b->f->env->counters->v[id];
}

static enum admit_result write_some(struct scatter *b, uint64_t blocks_per_leaf)
{
	uint64_t blocks[PER_RECORD];

	for (uint32_t i = 0; i < PER_RECORD; i++)
		blocks[i] = scatter_random(b, LEAVES) * LEAF_BLOCKS +
			    scatter_random(b, blocks_per_leaf);
	return scatter_change(b, EXTENT_DATA, 0, blocks, PER_RECORD, 1);
}

static void write_blocks(struct scatter *b, uint32_t count)
{
	for (uint32_t i = 0; i < count / PER_RECORD; i++)
		ck_assert_int_eq(write_some(b, 8), ADMIT_OK);
}

static struct scatter *store_of(uint64_t bytes, enum store_spill spill)
{
	struct scatter *b = scatter_open(bytes, 10 * MIB);

	scatter_create(b, 0, LEAVES * LEAF_BYTES);
	scatter_rest(b);
	b->store->opts.spill = spill;
	return b;
}

START_TEST(only_a_disk_that_limits_operations_is_spilled_to)
{
	struct scatter *b = store_of(GIB, STORE_SPILL_AUTO);

	b->f->sim_disk->total_ios_per_sec = _i == 0 ? 0 : 3000;
	write_blocks(b, 8000);
	scatter_rest(b);
	if (_i == 0)
		ck_assert_uint_eq(counter(b, CTR_SPILL_BYTES), 0);
	else
		ck_assert_uint_gt(counter(b, CTR_SPILL_HITS), 1000);
	ck_assert_uint_eq(counter(b, CTR_SPILL_MISSES), 0);
	scatter_crash_and_verify(b);
	scatter_close(&b);
}
END_TEST

/* Write the first blocks of the volume without destaging them, and return where block 0 was spilled. */
static struct spill_place spill_one_record(struct scatter *b)
{
	struct index_item item = {0};
	struct index_hit hit;
	struct spill_place place;

	replica_fold_cap(b->replicas[0], b->replicas[0]->commit);
	ck_assert_int_eq(scatter_change(b, EXTENT_DATA, 0, (uint64_t[]){0, 20, 40, 60}, 4, 4),
			 ADMIT_OK);
	fake_run_for(b->f, 20 * MS_NS);
	hit = index_get(b->replicas[0]->index, 0, 0);
	item.lsn = hit.lsn;
	item.off = hit.off;
	place = spill_find(b->replicas[0], &item);
	ck_assert(space_scratch_is_intact(b->store->space, place.scratch));
	return place;
}

static void destage(struct scatter *b)
{
	replica_fold_cap(b->replicas[0], (struct lsn){UINT64_MAX});
	scatter_rest(b);
}

static bool block_zero_is(struct scatter *b, const uint8_t *expected)
{
	static uint8_t data[BLOCK_BYTES] __attribute__((aligned(BLOCK_BYTES)));
	struct replica_read read = {.count = 1, .data = data};
	struct fake_wait wait;

	fake_arm_on(b->f->env, &wait, &read.done);
	replica_read(b->replicas[0], &read);
	return fake_wait(b->f, &wait) == 0 && memcmp(data, expected, BLOCK_BYTES) == 0;
}

START_TEST(a_damaged_copy_is_read_from_the_journal)
{
	struct scatter *b = store_of(256 * MIB, STORE_SPILL_ALWAYS);
	struct spill_place place = spill_one_record(b);
	uint8_t good[BLOCK_BYTES];

	b->store->opts.mutant = _i == 0 ? STORE_MUTANT_NONE : STORE_MUTANT_SPILL_TRUSTED;
	sim_disk_peek(b->f->sim_disk, place.off, good, BLOCK_BYTES);
	sim_disk_flip(b->f->sim_disk, place.off, 999);
	destage(b);
	ck_assert(block_zero_is(b, good) == (_i == 0));
	ck_assert_uint_eq(counter(b, CTR_SPILL_MISSES), _i == 0);
	scatter_close(&b);
}
END_TEST

START_TEST(a_segment_that_was_allocated_is_not_trusted_even_if_the_checksum_matches)
{
	static const uint8_t crc32c_polynomial[] = {0xf1, 0x76, 0xec, 0x05, 0x01};
	struct scatter *b = store_of(256 * MIB, STORE_SPILL_COLLIDING);
	struct spill_place place = spill_one_record(b);
	uint8_t good[BLOCK_BYTES], other[BLOCK_BYTES];
	uint32_t segment;

	b->store->opts.mutant = _i == 0 ? STORE_MUTANT_NONE : STORE_MUTANT_SPILL_LOAN_ENDED;
	sim_disk_peek(b->f->sim_disk, place.off, good, BLOCK_BYTES);
	memcpy(other, good, BLOCK_BYTES);
	for (uint32_t i = 0; i < sizeof(crc32c_polynomial); i++)
		other[100 + i] ^= crc32c_polynomial[i];
	ck_assert_int_eq(space_segment_take(b->store->space, SEGMENT_JOURNAL, true, &segment), 0);
	ck_assert_uint_eq(segment, place.scratch.segment);
	sim_disk_poke(b->f->sim_disk, place.off, other, BLOCK_BYTES);
	space_segment_untake(b->store->space, segment);
	destage(b);
	ck_assert(block_zero_is(b, _i == 0 ? good : other));
	scatter_close(&b);
}
END_TEST

START_TEST(a_segment_is_not_allocated_while_a_run_is_written_to_it)
{
	struct scatter *b = store_of(256 * MIB, STORE_SPILL_COLLIDING);
	struct spill_place place = spill_one_record(b);
	struct space *sp = b->store->space;
	uint64_t writable = store_writable_bytes(b->store);
	uint32_t segment;

	b->store->opts.mutant = _i == 0 ? STORE_MUTANT_NONE : STORE_MUTANT_SPILL_UNPINNED;
	b->f->sim_disk->write_ns = 10 * MS_NS;
	ck_assert_int_eq(scatter_change(b, EXTENT_DATA, 0, (uint64_t[]){0, 20, 40, 60}, 4, 4),
			 ADMIT_OK);
	fake_run_for(b->f, MS_NS);
	ck_assert(!spill_is_idle(b->store->spill, NULL));
	ck_assert_uint_eq(store_writable_bytes(b->store), writable);
	ck_assert_int_eq(space_segment_take(sp, SEGMENT_JOURNAL, true, &segment), 0);
	ck_assert((segment != place.scratch.segment) == (_i == 0));
	space_segment_untake(sp, segment);
	scatter_close(&b);
}
END_TEST

START_TEST(a_run_takes_no_free_space_and_is_discarded_only_after_destaging)
{
	struct scatter *b = store_of(256 * MIB, STORE_SPILL_ALWAYS);
	uint64_t free_bytes = space_free_bytes(b->store->space);
	struct spill_place place = spill_one_record(b);

	ck_assert_uint_eq(space_free_bytes(b->store->space), free_bytes);
	ck_assert(!space_range_is_idle(b->store->space, place.off, CHUNK_BYTES));
	destage(b);
	ck_assert_uint_eq(counter(b, CTR_SPILL_HITS), 16);
	ck_assert(space_range_is_idle(b->store->space, place.off, CHUNK_BYTES));
	scatter_close(&b);
}
END_TEST

static uint64_t bytes_until_full(enum store_spill spill)
{
	struct scatter *b = store_of(96 * MIB, spill);
	uint64_t bytes;

	while (write_some(b, 32) == ADMIT_OK)
		continue;
	scatter_rest(b);
	bytes = space_data_bytes(b->store->space);
	ck_assert((counter(b, CTR_SPILL_HITS) > 0) == (spill != STORE_SPILL_AUTO));
	scatter_crash_and_verify(b);
	scatter_close(&b);
	return bytes;
}

START_TEST(a_store_that_spills_holds_as_much_data)
{
	ck_assert_uint_ge(bytes_until_full(STORE_SPILL_ALWAYS),
			  bytes_until_full(STORE_SPILL_AUTO) / 100 * 99);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("spill");
	TCase *tests = tcase_create("spill");

	tcase_set_timeout(tests, 60);
	tcase_add_loop_test(tests, only_a_disk_that_limits_operations_is_spilled_to, 0, 2);
	/* The second turn of each of these three finds a seeded bug. */
	tcase_add_loop_test(tests, a_damaged_copy_is_read_from_the_journal, 0, 2);
	tcase_add_loop_test(
		tests, a_segment_that_was_allocated_is_not_trusted_even_if_the_checksum_matches, 0,
		2);
	tcase_add_loop_test(tests, a_segment_is_not_allocated_while_a_run_is_written_to_it, 0, 2);
	tcase_add_test(tests, a_run_takes_no_free_space_and_is_discarded_only_after_destaging);
	tcase_add_test(tests, a_store_that_spills_holds_as_much_data);
	suite_add_tcase(suite, tests);
	return suite;
}
