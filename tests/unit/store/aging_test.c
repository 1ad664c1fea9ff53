/* SPDX-License-Identifier: Apache-2.0 */
/* A volume that always has snapshots is defragmented, within a limit of space and without seeming to change. */
#include <stdlib.h>

#include "engine/store/headroom.h"
#include "engine/store/runs.h"
#include "tests/lib/test_main.h"
#include "tests/unit/store/scatter_bench.h"
#include "tests/unit/store/snapshot_bench.h"

#define VOLUME_MIB 32U
#define BLOCKS (VOLUME_MIB * 256U)

static void fill(struct scatter *b, uint32_t slot, uint64_t bytes)
{
	scatter_create(b, slot, bytes);
	for (uint64_t block = 0; block < bytes / BLOCK_BYTES; block += 64)
		ck_assert_int_eq(scatter_change(b, EXTENT_DATA, slot, &block, 1, 64), ADMIT_OK);
	scatter_rest(b);
}

static struct scatter *open_full(uint64_t store_bytes)
{
	struct scatter *b = scatter_open(store_bytes, 32 * MIB);

	fill(b, 0, VOLUME_MIB * MIB);
	scatter_snapshot(b, RECORD_SNAP_CREATE, 1);
	return b;
}

/* Overwrite pages of 8 KiB, and return the number of blocks. */
static uint64_t change(struct scatter *b, uint32_t percent)
{
	uint64_t count = 0;

	for (uint64_t block = 0; block < BLOCKS; block += 2) {
		if (scatter_random(b, 100) >= percent)
			continue;
		ck_assert_int_eq(scatter_change(b, EXTENT_DATA, 0, &block, 1, 2), ADMIT_OK);
		count += 2;
	}
	return count;
}

static void expire(struct scatter *b, uint32_t id)
{
	scatter_snapshot(b, RECORD_SNAP_DELETE, id);
	scatter_rest(b);
	fake_run_for(b->f, 10 * SEC_NS);
}

static void back_up(struct scatter *b, uint32_t id, uint32_t kept)
{
	scatter_snapshot(b, RECORD_SNAP_CREATE, id);
	scatter_rest(b);
	if (id > kept)
		expire(b, id - kept);
}

static void read_blocks(struct scatter *b, uint64_t block, uint32_t count)
{
	static alignas(BLOCK_BYTES) uint8_t data[MIB];
	struct replica_read read = {.block = block, .count = count, .data = data};
	struct fake_wait wait;

	fake_arm_on(b->f->env, &wait, &read.done);
	replica_read(b->replicas[0], &read);
	ck_assert_int_eq(fake_wait(b->f, &wait), 0);
}

static uint64_t reads_per_mib(struct scatter *b)
{
	uint64_t before = b->f->sim_disk->counts.reads;

	for (uint64_t block = 0; block < BLOCKS; block += 256)
		read_blocks(b, block, 256);
	return (b->f->sim_disk->counts.reads - before + VOLUME_MIB - 1) / VOLUME_MIB;
}

static struct store_status status_of(const struct scatter *b)
{
	struct store_status status;

	store_status(b->store, &status);
	return status;
}

static uint64_t snapshot_bytes(const struct scatter *b)
{
	struct store_usage usage;

	store_usage(b->store, &usage);
	return usage.snapshot_bytes;
}

static struct snapshot *snapshot_get(struct scatter *b, uint32_t id)
{
	struct uuid uuid = sb_uuid(id);
	struct snapshot *snap;
	struct fake_wait wait;

	replica_snapshot_open(b->replicas[0], &uuid, &snap, fake_arm(b->f, &wait));
	ck_assert_int_eq(fake_wait(b->f, &wait), 0);
	return snap;
}

static uint64_t delta_blocks(struct scatter *b, uint32_t from, uint32_t to, bool by_content)
{
	struct snapshot_delta d = {.from = snapshot_get(b, from),
				   .to = snapshot_get(b, to),
				   .volume.b = {1},
				   .by_content = by_content};
	struct fake_wait wait;
	uint64_t blocks = 0;

	while (!d.end) {
		fake_arm_on(b->f->env, &wait, &d.done);
		snapshot_delta(&d);
		ck_assert_int_eq(fake_wait(b->f, &wait), 0);
		for (uint32_t i = 0; i < d.run_count; i++)
			blocks += d.runs[i].count;
	}
	replica_snapshot_close(&d.from);
	replica_snapshot_close(&d.to);
	return blocks;
}

static uint64_t dirty_blocks(struct scatter *b, uint32_t since)
{
	struct run run;
	struct replica_runs q = {
		.since = snapshot_get(b, since), .by_content = true, .runs = &run, .runs_max = 1};
	struct fake_wait wait;
	uint64_t blocks = 0;

	for (; q.block < BLOCKS; q.block += run.blocks) {
		q.count = BLOCKS - q.block;
		fake_arm_on(b->f->env, &wait, &q.done);
		replica_runs(b->replicas[0], &q);
		ck_assert_int_eq(fake_wait(b->f, &wait), 0);
		blocks += run.flags == RUN_CHANGED ? run.blocks : 0;
	}
	replica_snapshot_close(&q.since);
	return blocks;
}

static const struct {
	uint32_t backups, percent, kept, reads_max;
} ages[] = {{20, 5, 1, 4}, {60, 2, 7, 10}, {60, 2, 24, 25}};

START_TEST(a_volume_with_backups_is_scanned_with_few_reads)
{
	struct scatter *b = open_full(512 * MIB);

	for (uint32_t id = 2; id <= ages[_i].backups; id++) {
		change(b, ages[_i].percent);
		back_up(b, id, ages[_i].kept);
	}
	ck_assert_uint_le(reads_per_mib(b), ages[_i].reads_max);
	scatter_crash_and_verify(b);
	scatter_close(&b);
}
END_TEST

START_TEST(a_moved_block_is_no_change)
{
	struct scatter *b = open_full(512 * MIB);
	uint64_t changed;

	change(b, 20);
	back_up(b, 2, 1);
	ck_assert_uint_eq(dirty_blocks(b, 2), 0);
	changed = change(b, 5);
	ck_assert_uint_eq(dirty_blocks(b, 2), changed);
	back_up(b, 3, 3);
	ck_assert_uint_eq(dirty_blocks(b, 2), changed);
	ck_assert_uint_eq(delta_blocks(b, 2, 3, true), changed);
	ck_assert_uint_gt(delta_blocks(b, 2, 3, false), 2 * changed);
	scatter_close(&b);
}
END_TEST

START_TEST(duplicates_stay_within_a_twentieth_of_the_store_across_restarts)
{
	struct scatter *b = open_full(128 * MIB);

	change(b, 40);
	back_up(b, 2, 1);
	for (uint32_t id = 3; id < 6; id++) {
		scatter_crash_and_verify(b);
		ck_assert_uint_gt(snapshot_bytes(b), 5 * MIB);
		ck_assert_uint_le(snapshot_bytes(b), status_of(b).duplicate_bytes);
		ck_assert_uint_le(status_of(b).duplicate_bytes, 128 * MIB / 20);
		back_up(b, id, id);
		expire(b, id);
	}
	back_up(b, 6, 4);
	back_up(b, 7, 1);
	back_up(b, 8, 1);
	ck_assert_uint_le(reads_per_mib(b), 4);
	ck_assert_uint_eq(status_of(b).duplicate_bytes + snapshot_bytes(b), 0);
	scatter_close(&b);
}
END_TEST

START_TEST(nothing_is_duplicated_in_a_crowded_store_or_beside_a_clone)
{
	struct scatter *b = open_full(128 * MIB);

	b->group = 1;
	if (_i == 0)
		fill(b, 1, store_writable_bytes(b->store) / MIB * MIB - 24 * MIB);
	else
		scatter_create(b, 0, MIB); /* with the same UUID, as in a cloned group */
	b->group = 0;
	change(b, 5);
	back_up(b, 2, 1);
	ck_assert_uint_eq(status_of(b).duplicate_bytes + snapshot_bytes(b), 0);
	scatter_close(&b);
}
END_TEST

/* Snapshot 100 stays.  It has no block of the volume, or one while another volume has a clone. */
START_TEST(an_old_snapshot_does_not_inherit_duplicates_that_it_lacks)
{
	struct scatter *b = scatter_open(256 * MIB, 32 * MIB);

	fill(b, 1, MIB);
	scatter_create(b, 0, 2 * MIB * VOLUME_MIB);
	if (_i == 1) {
		b->group = 1;
		scatter_create(b, 1, MIB); /* with the same UUID, as in a cloned group */
		b->group = 0;
		ck_assert_int_eq(scatter_change(b, EXTENT_DATA, 0, &(uint64_t){BLOCKS}, 1, 1),
				 ADMIT_OK);
	}
	back_up(b, 100, 100);
	ck_assert_int_eq(scatter_change(b, EXTENT_DATA, 1, &(uint64_t){0}, 1, 1), ADMIT_OK);
	for (uint64_t block = 0; block < BLOCKS; block += 64)
		ck_assert_int_eq(scatter_change(b, EXTENT_DATA, 0, &block, 1, 64), ADMIT_OK);
	back_up(b, 1, 1);
	for (uint32_t id = 2; id <= 4; id++) {
		change(b, _i == 1 && id == 2 ? 0 : 5); /* the first round knows no block's age */
		back_up(b, id, 1);
	}
	ck_assert_uint_gt(status_of(b).duplicate_bytes, 0);
	expire(b, 4);
	ck_assert_uint_eq(status_of(b).duplicate_bytes, 0);
	scatter_close(&b);
}
END_TEST

START_TEST(duplicates_do_not_call_for_a_purge)
{
	struct scatter *b = open_full(128 * MIB);

	change(b, 40);
	back_up(b, 2, 1);
	fill(b, 1, store_writable_bytes(b->store) / MIB * MIB - 3 * MIB);
	ck_assert_int_eq(store_room(b->store), STORE_ROOM_LITTLE);
	ck_assert_uint_eq(store_missing_headroom(b->store), 0);
	fill(b, 2, store_writable_bytes(b->store) / (MIB / 4) * (MIB / 4) - MIB);
	ck_assert_uint_gt(store_missing_headroom(b->store), 0);
	scatter_close(&b);
}
END_TEST

/* One block in each leaf, and more leaves than the cache holds. */
static struct scatter *open_sparse(uint64_t leaves)
{
	struct scatter *b = scatter_open(GIB, 8 * MIB);

	scatter_create(b, 0, leaves * LEAF_BLOCKS * BLOCK_BYTES);
	for (uint64_t block = 0; block < leaves * LEAF_BLOCKS; block += LEAF_BLOCKS)
		ck_assert_int_eq(scatter_change(b, EXTENT_DATA, 0, &block, 1, 1), ADMIT_OK);
	scatter_rest(b);
	return b;
}

START_TEST(a_backup_does_not_make_merging_read_the_whole_map)
{
	struct scatter *b = open_sparse(4096);
	uint64_t before = 0;

	ck_assert_int_eq(scatter_change(b, EXTENT_DATA, 0, &(uint64_t){16}, 1, 16), ADMIT_OK);
	for (uint32_t id = 1; id < 6; id++) {
		before = b->f->sim_disk->counts.reads;
		ck_assert_int_eq(scatter_change(b, EXTENT_DATA, 0, &(uint64_t){16 + id}, 1, 1),
				 ADMIT_OK);
		back_up(b, id, 1);
	}
	ck_assert_uint_gt(status_of(b).duplicate_bytes, 0);
	ck_assert_uint_lt(b->f->sim_disk->counts.reads - before, 100);
	scatter_close(&b);
}
END_TEST

START_TEST(random_reads_of_128_gib_read_no_map_unless_the_cache_is_reported)
{
	const uint64_t leaves = 128 * GIB / BLOCK_BYTES / LEAF_BLOCKS, reads = 10000;
	struct scatter *b = scatter_open(1024 * GIB, 256 * MIB);
	uint64_t blocks[32], before;

	scatter_create(b, 0, 128 * GIB);
	for (uint64_t leaf = 0; leaf < leaves;) {
		for (uint32_t i = 0; i < ARRAY_COUNT(blocks); i++)
			blocks[i] = leaf++ * LEAF_BLOCKS + 1;
		ck_assert_int_eq(scatter_change(b, EXTENT_DATA, 0, blocks, 32, 1), ADMIT_OK);
	}
	scatter_rest(b);
	for (uint32_t grows = 0; grows < 2; grows++) {
		b->opts.map_growth_bytes = grows * 512 * MIB; /* as on a machine of 8 GiB */
		scatter_crash_and_verify(b);
		before = b->f->sim_disk->counts.reads;
		for (uint32_t i = 0; i < reads; i++)
			read_blocks(b, scatter_random(b, leaves) * LEAF_BLOCKS + 1, 1);
		ck_assert_int_eq(b->f->sim_disk->counts.reads - before <= reads * 101 / 100, grows);
		ck_assert_int_eq(status_of(b).map_miss_percent < 25, grows);
	}
	scatter_close(&b);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("aging");
	TCase *tests = tcase_create("aging");

	tcase_set_timeout(tests, 200);
	tcase_add_loop_test(tests, a_volume_with_backups_is_scanned_with_few_reads, 0,
			    ARRAY_COUNT(ages));
	tcase_add_test(tests, a_moved_block_is_no_change);
	tcase_add_test(tests, duplicates_stay_within_a_twentieth_of_the_store_across_restarts);
	tcase_add_loop_test(tests, nothing_is_duplicated_in_a_crowded_store_or_beside_a_clone, 0,
			    2);
	tcase_add_loop_test(tests, an_old_snapshot_does_not_inherit_duplicates_that_it_lacks, 0, 2);
	tcase_add_test(tests, duplicates_do_not_call_for_a_purge);
	tcase_add_test(tests, a_backup_does_not_make_merging_read_the_whole_map);
	tcase_add_test(tests, random_reads_of_128_gib_read_no_map_unless_the_cache_is_reported);
	suite_add_tcase(suite, tests);
	return suite;
}
