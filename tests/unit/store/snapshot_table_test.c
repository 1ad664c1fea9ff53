/* SPDX-License-Identifier: Apache-2.0 */
/* Large snapshot tables: their limits, their memory, and what a checkpoint writes of them. */
#include <stdlib.h>

#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"
#include "tests/lib/test_main.h"
#include "tests/unit/store/check_bench.h"
#include "tests/unit/store/snapshot_bench.h"

#define VOLUMES 250u
#define SNAPSHOTS 260u /* 65,000 volume snapshots */
#define CHANGE_BYTES_MAX (100ull * PAGE_BYTES)

static void fold(struct rb *b)
{
	struct fake_wait wait;

	rb_settle(b);
	replica_fold(b->r, fake_arm(b->f, &wait));
	ck_assert_int_eq(fake_wait(b->f, &wait), 0);
}

static void for_ids(struct rb *b, int (*append)(struct rb *, uint32_t), uint32_t first,
		    uint32_t last)
{
	for (uint32_t id = first; id <= last; id++) {
		ck_assert_int_eq(append(b, id), 0);
		if (id % 8 == 0 || id == last)
			fold(b);
	}
}

static struct rb *open_with_snapshots(uint64_t memory_bytes, bool written)
{
	struct rb *b = rb_open(1, 0);

	b->memory_bytes = memory_bytes;
	ck_assert_int_eq(rb_start(b), 0);
	for (uint32_t slot = RB_VOLUMES; slot < VOLUMES; slot++) {
		struct record_extent block = {.volume = slot, .kind = EXTENT_DATA, .count = 1};

		ck_assert_int_eq(rb_volume(b, RECORD_VOLUME_CREATE, slot, 1 << 20), 0);
		rb_settle(b);
		if (written)
			ck_assert_int_eq(rb_append_extents(b, &block, 1), 0);
		rb_settle(b);
	}
	rb_work(b, 10);
	for_ids(b, sb_create, 1, SNAPSHOTS);
	ck_assert_uint_eq(store_snapshot_volumes(b->store), SNAPSHOTS * VOLUMES);
	return b;
}

static struct rb *with_many_snapshots(uint64_t memory_bytes)
{
	return open_with_snapshots(memory_bytes, false);
}

static void restart_clean(struct rb *b)
{
	rb_crash(b);
	check_bench_clean(b->f);
	ck_assert_int_eq(rb_reopen(b), 0);
}

static void finish(struct rb *b)
{
	rb_crash(b);
	check_bench_clean(b->f);
	rb_close(&b);
}

/* Of metadata, since the last call. */
static uint64_t written_bytes(struct rb *b, uint64_t *total)
{
	uint64_t before = *total;

	*total = b->f->env->counters->v[CTR_MAP_BYTES];
	return *total - before;
}

START_TEST(one_change_rewrites_only_its_own_pages)
{
	struct rb *b = with_many_snapshots(0);
	struct fake_wait wait;
	uint64_t total = 0;

	ck_assert_uint_lt(b->store->snapshots.memory_bytes, 64 * SNAPSHOTS * VOLUMES);
	restart_clean(b);
	ck_assert_uint_lt(b->store->snapshots.memory_bytes, 64 * SNAPSHOTS * VOLUMES);
	(void)written_bytes(b, &total);
	for_ids(b, sb_delete, 1, 1);
	ck_assert_uint_lt(written_bytes(b, &total), CHANGE_BYTES_MAX);
	for_ids(b, sb_create, SNAPSHOTS + 1, SNAPSHOTS + 1);
	ck_assert_uint_lt(written_bytes(b, &total), CHANGE_BYTES_MAX);
	replica_create(b->store, &(struct uuid){{1}}, "first", fake_arm(b->f, &wait));
	ck_assert_int_eq(fake_wait(b->f, &wait), 0);
	ck_assert_uint_lt(written_bytes(b, &total), CHANGE_BYTES_MAX);
	restart_clean(b);
	for (uint32_t i = 0; i < SNAPSHOTS; i++) {
		struct uuid want = sb_uuid(i + 2);
		struct snapshot_info info;

		ck_assert(replica_snapshot_at(b->r, i, &info));
		ck_assert(uuid_equal(&info.uuid, &want));
		ck_assert_uint_eq(info.volume_count, VOLUMES);
	}
	finish(b);
}
END_TEST

START_TEST(the_tables_shrink_when_old_snapshots_are_deleted)
{
	struct rb *b = with_many_snapshots(0);
	struct snapshot *snap;
	struct snapshot_info info;

	for_ids(b, sb_delete, 1, SNAPSHOTS - 2);
	ck_assert_uint_le(b->store->snapshots.volumes.count, 8 * VOLUMES);
	restart_clean(b);
	ck_assert_uint_eq(store_snapshot_volumes(b->store), 2 * VOLUMES);
	ck_assert_int_eq(sb_open(b, SNAPSHOTS, &snap), 0);
	snapshot_info_get(snap, &info);
	sb_check_content(b, snap, info.lsn.v);
	replica_snapshot_close(&snap);
	finish(b);
}
END_TEST

START_TEST(the_engine_can_take_snapshots_beyond_the_limits_of_users)
{
	struct rb *b = with_many_snapshots(4 << 20);
	const uint32_t left = SNAPSHOT_VOLUMES_MAX - SNAPSHOTS * VOLUMES;

	ck_assert_int_eq(replica_snapshot_limit(b->r, 0, SNAPSHOT_BY_USER), SNAPSHOT_LIMIT_MEMORY);
	ck_assert_int_eq(replica_snapshot_admit(b->r, "x", 0, SNAPSHOT_BY_USER), -ERR_FULL);
	ck_assert_int_eq(replica_snapshot_admit(b->r, "x", 0, SNAPSHOT_BY_ENGINE), 0);
	ck_assert_int_eq(store_snapshot_limit(b->store, 0, left + 1, SNAPSHOT_BY_USER),
			 SNAPSHOT_LIMIT_STORE);
	ck_assert_int_eq(store_snapshot_limit(b->store, 0, left + 1, SNAPSHOT_BY_ENGINE),
			 SNAPSHOT_LIMIT_SPACE);
	ck_assert_int_eq(store_snapshot_limit(b->store, SNAPSHOTS_MAX, 1, SNAPSHOT_BY_USER),
			 SNAPSHOT_LIMIT_GROUP);
	ck_assert_int_eq(store_snapshot_limit(b->store, SNAPSHOTS_MAX, 1, SNAPSHOT_BY_ENGINE),
			 SNAPSHOT_LIMIT_NONE);
	finish(b);
}
END_TEST

START_TEST(deleting_a_group_frees_its_snapshots_in_batches)
{
	struct rb *b = open_with_snapshots(0, true);
	uint64_t before = checkpoint_seq(&b->store->progress);
	struct fake_wait wait;

	replica_delete(b->store, &b->group, fake_arm(b->f, &wait));
	ck_assert_int_eq(fake_wait(b->f, &wait), 0);
	ck_assert_uint_lt(checkpoint_seq(&b->store->progress) - before, SNAPSHOTS / 2);
	ck_assert_uint_eq(store_snapshot_volumes(b->store), 0);
	ck_assert_uint_eq(b->store->snapshots.entries.count, 0);
	ck_assert_uint_eq(b->store->snapshots.volumes.count, 0);
	finish(b);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("store-snapshot-table");
	TCase *tcase = tcase_create("table");

	tcase_set_timeout(tcase, 200);
	tcase_add_test(tcase, one_change_rewrites_only_its_own_pages);
	tcase_add_test(tcase, the_tables_shrink_when_old_snapshots_are_deleted);
	tcase_add_test(tcase, the_engine_can_take_snapshots_beyond_the_limits_of_users);
	tcase_add_test(tcase, deleting_a_group_frees_its_snapshots_in_batches);
	suite_add_tcase(suite, tcase);
	return suite;
}
