/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Packed blocks, merging and small journal segments: what they achieve, and that neither a power
 * failure at any I/O nor a flipped bit in their structures loses anything.
 *
 * usage: space_crash_test IMAGE, where IMAGE is a store of format 1 that shares partial chunks.
 */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/store/journal/journal_state.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"
#include "tests/fault/every.h"
#include "tests/unit/store/check_bench.h"
#include "tests/unit/store/snapshot_bench.h"

#define BLOCKS 128u
#define IDLE_GROUPS 5u

static const char *image_path;

static void put(struct rb *b, uint32_t block, uint32_t count)
{
	(void)rb_append_extents(b, &(struct record_extent){.block = block, .count = count}, 1);
	rb_settle(b);
}

static void destage(struct rb *b)
{
	struct fake_wait wait;

	replica_fold(b->r, fake_arm(b->f, &wait));
	(void)fake_wait(b->f, &wait);
}

/* A copy of the first leaf. */
static struct disk_leaf first_leaf(struct rb *b)
{
	struct disk_leaf copy;
	struct leaf *l;

	rb_check_blocks(b, 0, 0, BLOCKS);
	ck_assert_int_eq(map_leaf_get(replica_map(b->r, 0), 0, &l), 0);
	copy = *cpage_leaf(&l->page);
	leaf_unpin(l);
	return copy;
}

/* Every fifth block was overwritten after a snapshot, in a store with many groups. */
static struct rb *scattered(uint64_t seed)
{
	struct rb *b = rb_open(seed, 0);
	struct fake_wait wait;

	ck_assert_int_eq(rb_start(b), 0);
	for (uint8_t i = 0; i < IDLE_GROUPS; i++) {
		replica_create(b->store, &(struct uuid){{200, i}}, "idle", fake_arm(b->f, &wait));
		ck_assert_int_eq(fake_wait(b->f, &wait), 0);
	}
	for (uint32_t i = 0; i < BLOCKS; i += 32)
		put(b, i, 32);
	ck_assert_int_eq(sb_create(b, 1), 0);
	for (uint32_t i = 0; i < BLOCKS; i += 5)
		put(b, i, 1);
	destage(b);
	return b;
}

static void recover_and_close(struct rb *b)
{
	check_bench_clean(b->f);
	ck_assert_int_eq(rb_reopen(b), 0);
	rb_check(b);
	sb_check(b);
	rb_close(&b);
}

/* The journal shrinks, blocks merge, and the journal grows again by both ways. */
static void merge_and_resize_journal(struct rb *b)
{
	(void)sb_delete(b, 1);
	rb_settle(b);
	fake_run_for(b->f, 10 * SEC_NS);
	put(b, 200, 40);
	fake_run_for(b->f, 3 * SEC_NS);
	for (uint32_t i = 0; i < 12; i++)
		put(b, 7 * i, 3);
}

START_TEST(packed_blocks_are_read_together_and_merged_after_the_snapshot_is_gone)
{
	struct rb *b = scattered(1);
	struct disk_leaf leaf = first_leaf(b);
	uint64_t reads = b->f->sim_disk->counts.reads;

	ck_assert(leaf_has_packed(&leaf));
	ck_assert_uint_eq(space_data_bytes(b->store->space) / BLOCK_BYTES, BLOCKS + BLOCKS / 5 + 1);
	rb_check_blocks(b, 0, 0, BLOCKS);
	ck_assert_uint_le(b->f->sim_disk->counts.reads - reads, 4);
	ck_assert_int_eq(sb_delete(b, 1), 0);
	rb_settle(b);
	fake_run_for(b->f, 10 * SEC_NS);
	leaf = first_leaf(b);
	ck_assert(!leaf_has_packed(&leaf));
	ck_assert_uint_eq(space_data_bytes(b->store->space) / BLOCK_BYTES, BLOCKS);
	ck_assert_uint_eq(journal_full_segments(b->r->journal), 0);
	rb_crash(b);
	recover_and_close(b);
}
END_TEST

START_TEST(power_can_fail_at_any_io)
{
	bool stopped = true;
	uint32_t nth;

	for (nth = 1; stopped; nth += fault_every(1)) {
		struct rb *b = scattered(nth);

		if (_i == 1) /* the blocks that move are shared */
			ck_assert_int_eq(sb_create(b, 2), 0);
		b->f->sim_disk->faults.stop_nth = nth;
		merge_and_resize_journal(b);
		stopped = b->f->sim_disk->faults.stopped;
		rb_crash(b);
		recover_and_close(b);
	}
	ck_assert_uint_gt(nth, 50);
}
END_TEST

START_TEST(corrupt_address_page_is_read_from_its_copy_or_reported)
{
	struct rb *b = scattered(2);
	uint64_t page = first_leaf(b).addresses.address;
	uint64_t twin = page_twin(page, space_segment_bytes(b->store->space));
	struct store_check c = {0};

	rb_crash(b);
	sim_disk_flip(b->f->sim_disk, page + PAGE_HEADER_BYTES, 0);
	if (_i == 0) {
		recover_and_close(b);
		return;
	}
	sim_disk_flip(b->f->sim_disk, twin + PAGE_HEADER_BYTES, 0);
	ck_assert_uint_gt(check_bench_run(b->f, &c), 0);
	ck_assert_int_eq(rb_reopen(b), 0);
	ck_assert_int_eq(rb_compare_blocks(b, 0, 0, 1), -ERR_CORRUPT);
	rb_close(&b);
}
END_TEST

/* Crash, and corrupt the header of the nth newest segment. */
static void corrupt_header(struct rb *b, uint32_t nth, bool is_empty)
{
	const struct journal *j = b->r->journal;
	const struct jsegment *s = journal_segment(j, j->segment_tail - nth);
	uint64_t off = journal_segment_off(j, s->id);

	ck_assert_int_eq(s->first == s->end, is_empty);
	rb_crash(b);
	sim_disk_flip(b->f->sim_disk, off + 20, 0);
}

START_TEST(corrupt_header_of_a_skipped_segment_loses_nothing)
{
	struct rb *b = scattered(3);

	fake_run_for(b->f, 10 * SEC_NS);
	put(b, 200, 40);
	corrupt_header(b, 2, true);
	recover_and_close(b);
}
END_TEST

START_TEST(corrupt_header_after_a_restart_is_not_taken_for_the_end)
{
	struct rb *b = scattered(4);
	uint64_t off;

	rb_crash(b);
	ck_assert_int_eq(rb_reopen(b), 0);
	put(b, 1, 1);
	put(b, 2, 1);
	off = journal_segment_off(
		b->r->journal, journal_segment(b->r->journal, b->r->journal->segment_tail - 1)->id);
	corrupt_header(b, 1, false);
	/* Recovery can correct one bit, or rebuild the header from the first record. */
	sim_disk_flip(b->f->sim_disk, off + 21, 0);
	sim_disk_flip(b->f->sim_disk, off + BLOCK_BYTES + 20, 0);
	ck_assert_int_eq(rb_reopen(b), 0);
	ck_assert(journal_has_hole(b->r->journal));
	rb_close(&b);
}
END_TEST

START_TEST(one_wrong_bit_in_that_header_loses_nothing)
{
	struct rb *b = scattered(4);

	rb_crash(b);
	ck_assert_int_eq(rb_reopen(b), 0);
	put(b, 1, 1);
	put(b, 2, 1);
	corrupt_header(b, 1, false);
	recover_and_close(b);
}
END_TEST

static struct rb *image_load(uint64_t seed)
{
	static const uint8_t zeroes[CHUNK_BYTES];
	static uint8_t chunk[CHUNK_BYTES];
	struct rb *b = rb_open(seed, 0);
	FILE *file = fopen(image_path, "rb");

	ck_assert_ptr_nonnull(file);
	for (uint64_t off = 0; fread(chunk, sizeof(chunk), 1, file) == 1; off += sizeof(chunk))
		if (memcmp(chunk, zeroes, sizeof(chunk)) != 0)
			sim_disk_poke(b->f->sim_disk, off, chunk, sizeof(chunk));
	fclose(file);
	return b;
}

/* Open the store and let it work until the power fails.  Returns the size of its data then, or 0. */
static uint64_t run_store(struct rb *b, uint64_t ns)
{
	struct store_opts opts = {.memory_bytes = 16 << 20};
	struct fake *f = b->f;
	struct fake_wait wait;
	uint64_t bytes = 0;

	store_open(f->env, f->disk, &opts, &b->store, fake_arm(f, &wait));
	if (fake_wait(f, &wait) == 0)
		fake_run_for(f, ns);
	if (!f->sim_disk->faults.stopped)
		bytes = space_data_bytes(b->store->space);
	rb_crash(b);
	return bytes;
}

START_TEST(power_can_fail_at_any_io_of_the_upgrade)
{
	struct rb *b = image_load(0);
	uint64_t digest = check_bench_clean(b->f), before = run_store(b, 0), after = 0;

	rb_close(&b);
	for (uint32_t nth = 1; after == 0; nth += fault_every(1)) {
		b = image_load(nth);
		b->f->sim_disk->faults.stop_nth = nth;
		after = run_store(b, 10 * SEC_NS);
		ck_assert_uint_eq(check_bench_clean(b->f), digest);
		ck_assert_uint_lt(run_store(b, 10 * SEC_NS), before);
		ck_assert_uint_eq(check_bench_clean(b->f), digest);
		rb_close(&b);
	}
}
END_TEST

int main(int argc, char **argv)
{
	Suite *suite = suite_create("fault/space");
	TCase *c = tcase_create("space");
	SRunner *runner = srunner_create(suite);
	int failed;

	image_path = argc > 1 ? argv[1] : "";
	tcase_set_timeout(c, 500);
	tcase_add_test(c, power_can_fail_at_any_io_of_the_upgrade);
	tcase_add_test(c, packed_blocks_are_read_together_and_merged_after_the_snapshot_is_gone);
	tcase_add_loop_test(c, power_can_fail_at_any_io, 0, 2);
	tcase_add_loop_test(c, corrupt_address_page_is_read_from_its_copy_or_reported, 0, 2);
	tcase_add_test(c, corrupt_header_of_a_skipped_segment_loses_nothing);
	tcase_add_test(c, corrupt_header_after_a_restart_is_not_taken_for_the_end);
	tcase_add_test(c, one_wrong_bit_in_that_header_loses_nothing);
	suite_add_tcase(suite, c);
	srunner_run_all(runner, CK_ENV);
	failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
