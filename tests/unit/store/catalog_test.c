/* SPDX-License-Identifier: Apache-2.0 */
/* The snapshot list under deletion, at its limits, and behind a corrupt journal record. */
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/store/snapshot_catalog.h"
#include "engine/store/state/replica_state.h"
#include "tests/lib/test_main.h"
#include "tests/unit/store/check_bench.h"
#include "tests/unit/store/snapshot_bench.h"

static struct rb *started(uint64_t seed)
{
	struct rb *b = rb_open(seed, 0);

	ck_assert_int_eq(rb_start(b), 0);
	rb_work(b, 10);
	rb_settle(b);
	return b;
}

static void fold(struct rb *b)
{
	struct fake_wait wait;

	rb_settle(b);
	replica_fold(b->r, fake_arm(b->f, &wait));
	ck_assert_int_eq(fake_wait(b->f, &wait), 0);
}

static void checkpoint(struct rb *b)
{
	struct fake_wait wait;

	replica_catalog_flush(b->r, fake_arm(b->f, &wait));
	ck_assert_int_eq(fake_wait(b->f, &wait), 0);
}

static void restart_clean(struct rb *b)
{
	rb_crash(b);
	check_bench_clean(b->f);
	ck_assert_int_eq(rb_reopen(b), 0);
}

static void for_ids(struct rb *b, int (*append)(struct rb *, uint32_t), uint32_t first,
		    uint32_t last)
{
	for (uint32_t id = first; id <= last; id++) {
		ck_assert_int_eq(append(b, id), 0);
		if (id % 32 == 0 || id == last)
			fold(b);
	}
}

static bool has_tombstone(const struct rb *b, uint32_t id)
{
	const struct uuid uuid = sb_uuid(id);

	return replica_tombstone(b->r, &uuid) != NULL;
}

START_TEST(a_deletion_during_a_listing_hides_no_other_snapshot)
{
	struct rb *b = started(1);
	struct snapshot_info info;
	uint32_t cursor = 0;

	for_ids(b, sb_create, 1, 5);
	for (uint32_t id = 1; id <= 5; id++) {
		const struct uuid uuid = sb_uuid(id);

		ck_assert(replica_snapshot_next(b->r, &cursor, &info));
		ck_assert(uuid_equal(&info.uuid, &uuid));
		for_ids(b, sb_delete, id, id);
	}
	ck_assert(!replica_snapshot_next(b->r, &cursor, &info));
	rb_crash(b);
	rb_close(&b);
}
END_TEST

START_TEST(full_tables_of_snapshots_and_tombstones_reopen)
{
	struct rb *b = started(2);

	for_ids(b, sb_create, 1, SNAPSHOTS_MAX);
	restart_clean(b);
	ck_assert_uint_eq(replica_snapshots(b->r, NULL, 0), SNAPSHOTS_MAX);
	ck_assert_int_eq(replica_snapshot_check(b->r, "more", 0), -ERR_FULL);
	for_ids(b, sb_delete, 1, TOMBSTONES_MAX + 1);
	restart_clean(b);
	ck_assert_uint_eq(replica_snapshots(b->r, NULL, 0), 0);
	ck_assert(!has_tombstone(b, 1) && has_tombstone(b, 2) &&
		  has_tombstone(b, TOMBSTONES_MAX + 1));
	rb_crash(b);
	rb_close(&b);
}
END_TEST

START_TEST(damage_below_a_checkpointed_snapshot_stays_until_it_is_discarded)
{
	struct rb *b = started(3);
	struct journal_position at;
	struct replica_status st;
	uint32_t surviving;

	fold(b);
	replica_status(b->r, &st);
	replica_fold_cap(b->r, st.commit);
	surviving = b->count;
	rb_work(b, 2);
	ck_assert_int_eq(sb_create(b, 1), 0);
	rb_settle(b);
	checkpoint(b);
	ck_assert_int_eq(journal_locate(b->r->journal, st.tail, &at), 0);
	rb_crash(b);
	sim_disk_flip(b->f->sim_disk, at.off + 40, 3);
	for (uint32_t i = 0; i < 3; i++) {
		if (i > 0)
			rb_crash(b);
		ck_assert_int_eq(rb_reopen(b), 0);
		replica_status(b->r, &st);
		ck_assert(st.has_hole);
		ck_assert_uint_eq(replica_snapshots_unpinned(b->r), 0);
		checkpoint(b);
	}
	ck_assert_int_eq(replica_discard_damage(b->r), 0);
	checkpoint(b);
	b->count = surviving;
	b->acked = st.tail.v;
	ck_assert_int_eq(sb_create(b, 2), 0);
	rb_work(b, 1);
	rb_settle(b);
	restart_clean(b);
	rb_check(b);
	sb_check(b);
	rb_crash(b);
	rb_close(&b);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("store-catalog");
	TCase *tcase = tcase_create("catalog");

	tcase_set_timeout(tcase, 200);
	tcase_add_test(tcase, a_deletion_during_a_listing_hides_no_other_snapshot);
	tcase_add_test(tcase, full_tables_of_snapshots_and_tombstones_reopen);
	tcase_add_test(tcase, damage_below_a_checkpointed_snapshot_stays_until_it_is_discarded);
	suite_add_tcase(suite, tcase);
	return suite;
}
