/* SPDX-License-Identifier: Apache-2.0 */
/* A replica that keeps uncommitted records does not stop the other groups of a full store. */

#include "engine/store/destage_stall.h"
#include "engine/store/replica/journal_pool.h"
#include "engine/store/space/space_tables.h"
#include "engine/store/state/replica_state.h"
#include "tests/lib/test_main.h"
#include "tests/unit/store/scatter_bench.h"

#define STORE_BYTES (128 * MIB)
#define RUN 256U /* blocks: too many for a small segment */

static struct scatter *open_with_volumes(void)
{
	struct scatter *b = scatter_open(STORE_BYTES, 64 * MIB);

	for (b->group = 0; b->group < SCATTER_GROUPS; b->group++) {
		scatter_create(b, 0, GIB);
		ck_assert_int_eq(scatter_change(b, EXTENT_DATA, 0, &(uint64_t){0}, 1, RUN),
				 ADMIT_OK);
	}
	b->group = 0;
	scatter_rest(b);
	return b;
}

/* The second group overwrites its data as a follower whose primary never sends a commit. */
static void pin(struct scatter *b, uint32_t segments)
{
	b->group = 1;
	b->uncommitted = true;
	while (journal_full_segments(b->replicas[1]->journal) < segments)
		ck_assert_int_eq(scatter_change(b, EXTENT_DATA, 0, &(uint64_t){0}, 1, RUN),
				 ADMIT_OK);
	b->uncommitted = false;
	b->group = 0;
}

static uint64_t fill(struct scatter *b, uint64_t block)
{
	while (scatter_change(b, EXTENT_DATA, 0, &block, 1, RUN) == ADMIT_OK)
		block += RUN;
	return block;
}

static void overwrite(struct scatter *b, uint64_t end)
{
	for (uint64_t block = 0; block < end; block += RUN)
		ck_assert_int_eq(scatter_change(b, EXTENT_DATA, 0, &block, 1, RUN), ADMIT_OK);
}

START_TEST(a_store_fills_beside_pinned_segments_and_gets_their_space_back)
{
	struct scatter *b = open_with_volumes();
	uint64_t end;

	pin(b, 10);
	end = fill(b, 0);
	overwrite(b, 16 * RUN);
	b->group = 1;
	scatter_create(b, 1, MIB); /* commits everything */
	b->group = 0;
	scatter_rest(b);
	ck_assert_uint_gt(fill(b, end), end);
	scatter_rest(b);
	scatter_crash_and_verify(b);
	scatter_close(&b);
}
END_TEST

static struct scatter *full_without_journal(void)
{
	struct scatter *b = open_with_volumes();

	(void)fill(b, 0);
	scatter_rest(b);
	while (journal_full_segments(b->replicas[0]->journal) != 0) {
		journal_pool_reclaim(b->store); /* as when the other group is short of segments */
		fake_run_for(b->f, 100 * MS_NS);
	}
	return b;
}

START_TEST(a_full_store_takes_overwrites_after_its_journal_segments_were_pinned)
{
	struct scatter *b = full_without_journal();

	pin(b, (uint32_t)_i);
	overwrite(b, 16 * RUN);
	scatter_close(&b);
}
END_TEST

static void grow(struct scatter *b)
{
	ck_assert_int_eq(replica_destage_stall(b->replicas[0]), DESTAGE_UNCOMMITTED);
	b->f->sim_disk->grow_max = 2 * STORE_BYTES;
	ck_assert_int_eq(store_grow(b->store, 2 * STORE_BYTES), 0);
	b->on_stall = NULL;
}

START_TEST(a_write_that_finds_only_pinned_segments_is_reported_until_the_store_grows)
{
	struct scatter *b = full_without_journal();

	pin(b, 6);
	b->on_stall = grow;
	b->uncommitted = true;
	for (uint32_t i = 0; i < STORE_BYTES / MIB && b->on_stall != NULL; i++)
		overwrite(b, RUN);
	ck_assert(b->on_stall == NULL);
	fake_run_for(b->f, SEC_NS);
	store_watch_destaging(b->store);
	ck_assert_uint_eq(store_stalled_replicas(b->store), 0);
	scatter_close(&b);
}
END_TEST

START_TEST(only_a_journal_whose_destaging_is_capped_grows_beyond_the_share)
{
	struct scatter *b = open_with_volumes();
	struct space *sp = b->store->space;
	struct replica *r = b->replicas[0];

	space_cap_share(sp, 6 * space_segment_bytes(sp));
	space_set_replicas(sp, 4); /* their limit is above the share */
	pin(b, 3);
	replica_fold_cap(r, r->commit);
	while (journal_full_segments(r->journal) < 7)
		overwrite(b, RUN);
	ck_assert(space_journal_may_grow(sp, 7, true, true));
	ck_assert(!space_journal_may_grow(sp, 7, true, false));
	space_set_replicas(sp, SCATTER_GROUPS);
	ck_assert(!space_journal_may_grow(sp, 7, true, true));
	scatter_close(&b);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *s = suite_create("store-pinned");
	TCase *t = tcase_create("pinned");

	tcase_set_timeout(t, 120);
	tcase_add_test(t, a_store_fills_beside_pinned_segments_and_gets_their_space_back);
	tcase_add_loop_test(t, a_full_store_takes_overwrites_after_its_journal_segments_were_pinned,
			    5, 7);
	tcase_add_test(t,
		       a_write_that_finds_only_pinned_segments_is_reported_until_the_store_grows);
	tcase_add_test(t, only_a_journal_whose_destaging_is_capped_grows_beyond_the_share);
	suite_add_tcase(s, t);
	return s;
}
