/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Recovery of a journal that had all its writes in flight.
 *
 * Only records whose chunks are durable use the third and fourth write, and an even disk rarely lets that
 * happen.  So these tests hold back the writes to segments, and let those of chunks pass.
 */

#include "engine/store/journal/journal_state.h"
#include "tests/lib/test_main.h"
#include "tests/unit/store/journal_bench.h"

#define SMALL_BLOCKS 99u /* five such records fill a segment of the usual size */
#define LARGE_BLOCKS 256u
#define LARGE_RECORDS 24u
#define LARGE_SEGMENT_BYTES (32ull << 20)

static struct {
	const struct disk_ops *ops;
	uint64_t below, count;
	struct disk_req *reqs[JOURNAL_WRITES * JOURNAL_PIECES];
} held;

static void hold_or_submit(struct disk *disk, struct disk_req *req)
{
	if (req->off >= held.below) {
		held.ops->submit(disk, req);
		return;
	}
	ck_assert_uint_lt(held.count, ARRAY_COUNT(held.reqs));
	held.reqs[held.count++] = req;
}

/* Afterwards the disk has just been given all the writes that the journal allows. */
static void fill_all_writes(struct bench *b, uint32_t records, uint32_t blocks)
{
	static const struct disk_ops holding = {hold_or_submit};
	struct disk *disk = b->f->disk;

	held.ops = disk->ops;
	held.below = BENCH_SEGMENTS * b->j->segment_bytes;
	held.count = 0;
	disk->ops = &holding;
	for (uint32_t i = 0; i < records; i++) {
		ck_assert_int_eq(bench_append(b, blocks, NULL), 0);
		bench_run(b, 20 * MS_NS);
	}
	ck_assert_uint_eq(b->j->write_count, JOURNAL_WRITES);
	disk->ops = held.ops;
	for (uint32_t i = 0; i < held.count; i++)
		disk_submit(disk, held.reqs[i]);
}

static void crash_and_check(struct bench *b)
{
	bench_crash(b);
	ck_assert_int_eq(bench_recover(b), 0);
	bench_check(b);
}

/* The loop moves the end of a segment through the writes.  Each mask keeps some of their eight pieces. */
START_TEST(a_power_failure_during_all_writes_keeps_a_prefix)
{
	uint32_t before = (uint32_t)_i + 1, kept = 0;

	for (uint32_t mask = 0; mask < 256; mask += 3) {
		struct bench *b = bench_open_sized(mask, BENCH_SEGMENT_BYTES, 12);

		for (uint32_t i = 0; i < before; i++)
			ck_assert_int_eq(bench_append(b, SMALL_BLOCKS, NULL), 0);
		bench_settle(b);
		fill_all_writes(b, JOURNAL_WRITES, SMALL_BLOCKS);
		b->f->sim_disk->faults.crash_by_mask = true;
		b->f->sim_disk->faults.crash_mask = mask | 256; /* a footer makes nine */
		crash_and_check(b);
		kept |= 1u << (b->count - before);
		/* Equal records now land on those that were cut, which must not return. */
		b->f->sim_disk->faults.crash_by_mask = false;
		ck_assert_int_eq(bench_append(b, SMALL_BLOCKS, NULL), 0);
		bench_settle(b);
		crash_and_check(b);
		bench_close(&b);
	}
	ck_assert_uint_eq(kept, (2u << JOURNAL_WRITES) - 1); /* from none of the writes to all */
}
END_TEST

/* The first record that shows this one to be durable lies behind all that were in flight with it. */
START_TEST(damage_to_the_first_of_the_longest_writes_makes_a_hole_not_a_cut)
{
	struct bench *b = bench_open_sized(1, LARGE_SEGMENT_BYTES, LARGE_RECORDS + 4);
	struct lsn damaged;
	struct journal_position at;

	b->f->sim_disk->jitter_ns = 0;
	fill_all_writes(b, LARGE_RECORDS, LARGE_BLOCKS);
	bench_settle(b);
	damaged.v = b->records[JOURNAL_WRITES + (uint32_t)_i].begin;
	ck_assert_int_eq(journal_locate(b->j, damaged, &at), 0);
	sim_disk_flip(b->f->sim_disk, at.off + 20, 3);
	bench_crash(b);
	ck_assert_int_eq(bench_recover(b), 0);
	ck_assert(b->result.has_hole);
	ck_assert_uint_eq(journal_tail(b->j).v, damaged.v);
	bench_close(&b);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("fault/journal_writes");
	TCase *c = tcase_create("journal_writes");

	tcase_add_loop_test(c, a_power_failure_during_all_writes_keeps_a_prefix, 0, 5);
	tcase_add_loop_test(c, damage_to_the_first_of_the_longest_writes_makes_a_hole_not_a_cut, 0,
			    4);
	tcase_set_timeout(c, 120);
	suite_add_tcase(s, c);
	return s;
}
