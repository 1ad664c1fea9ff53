/* SPDX-License-Identifier: Apache-2.0 */
/* Destaging between checkpoints: what it saves, and what recovery knows of it. */
#include "engine/base/counters.h"
#include "engine/store/checkpoint/limits.h"
#include "engine/store/state/replica_state.h"
#include "tests/lib/test_main.h"
#include "tests/unit/store/check_bench.h"
#include "tests/unit/store/scatter_bench.h"

constexpr uint32_t PER_RECORD = 32;
constexpr uint64_t LEAVES = 800;
constexpr uint64_t BLOCKS_PER_LEAF = 16;

static void write_record(struct scatter *b)
{
	uint64_t blocks[PER_RECORD];

	for (uint32_t i = 0; i < PER_RECORD; i++)
		blocks[i] = scatter_random(b, LEAVES) * LEAF_BLOCKS +
			    scatter_random(b, BLOCKS_PER_LEAF);
	ck_assert_int_eq(scatter_change(b, EXTENT_DATA, 0, blocks, PER_RECORD, 1), ADMIT_OK);
}

/* Slowly enough for destaging, but without a pause that counts as idle. */
static void write_blocks(struct scatter *b, uint64_t count)
{
	for (uint64_t i = 0; i < count / PER_RECORD; i++) {
		write_record(b);
		fake_run_for(b->f, 20 * MS_NS);
	}
}

static struct scatter *written_store(bool previous_format)
{
	struct scatter *b = scatter_open(2 * GIB, 32 * MIB);

	b->store->opts.previous_format = previous_format;
	scatter_create(b, 0, LEAVES * LEAF_BYTES);
	write_blocks(b, LEAVES * BLOCKS_PER_LEAF);
	scatter_rest(b);
	return b;
}

static uint64_t counter(const struct scatter *b, enum counter_id which)
{
	return b->f->env->counters->v[which];
}

static bool has_limits(const struct scatter *b)
{
	return (supers_content(b->store->supers)->incompat & STORE_INCOMPAT_LIMITS) != 0;
}

static bool is_destaged(void *bench)
{
	const struct replica *r = ((struct scatter *)bench)->replicas[0];

	return r->entry->folded.v == r->commit.v;
}

/* Every record is destaged, and none is checkpointed.  Returns where the last one lies. */
static struct journal_position destage_without_checkpoint(struct scatter *b)
{
	struct replica *r = b->replicas[0];
	const uint64_t checkpoints = counter(b, CTR_CHECKPOINTS);
	struct journal_position last;
	struct lsn begin;

	do {
		begin = journal_tail(r->journal);
		write_record(b);
	} while (!replica_fold_wanted(r));
	ck_assert_int_eq(journal_locate(r->journal, begin, &last), 0);
	ck_assert(fake_run_until(b->f, 150 * MS_NS, is_destaged, b));
	ck_assert_uint_eq(counter(b, CTR_CHECKPOINTS), checkpoints);
	return last;
}

static struct replica_status reopen(struct scatter *b)
{
	const struct uuid group = b->replicas[0]->group;
	struct replica_status st;
	struct fake_wait wait;

	fake_crash(b->f);
	store_abandon(&b->store);
	fake_boot(b->f);
	store_open(b->f->env, b->f->disk, &b->opts, &b->store, fake_arm(b->f, &wait));
	ck_assert_int_eq(fake_wait(b->f, &wait), 0);
	b->replicas[0] = replica_find(b->store, &group);
	replica_status(b->replicas[0], &st);
	return st;
}

START_TEST(scattered_writes_are_destaged_from_memory_and_share_their_pages)
{
	constexpr uint64_t writes = 40000;
	struct scatter *b = written_store(false);
	const uint64_t reads = b->f->sim_disk->counts.reads, map = counter(b, CTR_MAP_BYTES);

	write_blocks(b, writes);
	ck_assert(!b->replicas[0]->sweep.active);
	ck_assert_uint_lt(b->f->sim_disk->counts.reads - reads, writes * 15 / 100);
	ck_assert_uint_lt(counter(b, CTR_MAP_BYTES) - map, writes * PAGE_BYTES * 2 / 5);
	scatter_crash_and_verify(b);
	scatter_close(&b);
}
END_TEST

/* No later record carries the last commit, and the blocks that it has overwritten are gone. */
START_TEST(recovery_commits_all_that_was_destaged)
{
	struct scatter *b = written_store(false);
	struct lsn destaged;

	b->store->opts.mutant = _i == 0 ? STORE_MUTANT_NONE : STORE_MUTANT_LIMIT_UNWRITTEN;
	(void)destage_without_checkpoint(b);
	destaged = b->replicas[0]->commit;
	ck_assert((reopen(b).commit.v == destaged.v) == (_i == 0));
	if (_i == 0) {
		ck_assert_uint_eq(reopen(b).commit.v, destaged.v);
		scatter_verify(b);
		scatter_crash_and_verify(b);
	}
	scatter_close(&b);
}
END_TEST

START_TEST(damage_to_a_destaged_record_is_no_torn_tail_and_leaves_no_consistent_prefix)
{
	struct scatter *b = written_store(false);
	struct fake_wait wait;

	sim_disk_flip(b->f->sim_disk, destage_without_checkpoint(b).off + 40, 3);
	b->opts.mutant = _i == 0 ? STORE_MUTANT_NONE : STORE_MUTANT_LIMIT_NOT_KNOWN;
	for (uint32_t i = 0; i < 2; i++) { /* the checkpoint clears the limit, but keeps the fact */
		const struct replica_status st = reopen(b);

		ck_assert((st.has_hole && st.beyond_hole) == (_i == 0));
		store_checkpoint(b->store, fake_arm(b->f, &wait));
		ck_assert_int_eq(fake_wait(b->f, &wait), 0);
		ck_assert(!has_limits(b));
	}
	scatter_close(&b);
}
END_TEST

START_TEST(damage_beyond_the_limit_leaves_a_consistent_prefix)
{
	struct scatter *b = written_store(false);
	struct journal_position at;
	struct replica_status st;
	struct lsn limit;

	(void)destage_without_checkpoint(b);
	limit = b->replicas[0]->commit;
	write_record(b);
	write_record(b);
	ck_assert_int_eq(journal_locate(b->replicas[0]->journal, limit, &at), 0);
	sim_disk_flip(b->f->sim_disk, at.off + 40, 3);
	st = reopen(b);
	ck_assert(st.has_hole && !st.beyond_hole);
	ck_assert_uint_eq(st.commit.v, limit.v);
	scatter_close(&b);
}
END_TEST

START_TEST(only_writes_are_covered)
{
	struct scatter *b = written_store(false);
	struct replica *r = b->replicas[0];

	write_record(b);
	ck_assert(limits_can_cover(b->store, r->entry));
	if (_i == 0)
		r->last_forced_epoch++; /* as a branch does */
	else
		scatter_create(b, 1, LEAF_BYTES);
	ck_assert(!limits_can_cover(b->store, r->entry));
	scatter_close(&b);
}
END_TEST

START_TEST(the_format_changes_only_after_the_upgrade_and_until_a_clean_stop)
{
	struct scatter *b = written_store(true);
	struct fake_wait wait;

	ck_assert_uint_eq(b->store->progress.limits, 0);
	store_upgrade(b->store);
	(void)destage_without_checkpoint(b);
	ck_assert(has_limits(b));
	store_close(&b->store, fake_arm(b->f, &wait));
	ck_assert_int_eq(fake_wait(b->f, &wait), 0);
	store_open(b->f->env, b->f->disk, &b->opts, &b->store, fake_arm(b->f, &wait));
	ck_assert_int_eq(fake_wait(b->f, &wait), 0);
	ck_assert(!has_limits(b));
	scatter_close(&b);
}
END_TEST

START_TEST(a_checkpoint_follows_when_the_writes_stop)
{
	struct scatter *b = written_store(false);

	(void)destage_without_checkpoint(b);
	fake_run_for(b->f, SEC_NS);
	ck_assert_uint_eq(b->replicas[0]->fold.v, b->replicas[0]->commit.v);
	scatter_close(&b);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("limits");
	TCase *tests = tcase_create("limits");

	tcase_set_timeout(tests, 60);
	tcase_add_test(tests, scattered_writes_are_destaged_from_memory_and_share_their_pages);
	tcase_add_loop_test(tests, recovery_commits_all_that_was_destaged, 0, 2);
	tcase_add_loop_test(
		tests, damage_to_a_destaged_record_is_no_torn_tail_and_leaves_no_consistent_prefix,
		0, 2);
	tcase_add_test(tests, damage_beyond_the_limit_leaves_a_consistent_prefix);
	tcase_add_loop_test(tests, only_writes_are_covered, 0, 2);
	tcase_add_test(tests, the_format_changes_only_after_the_upgrade_and_until_a_clean_stop);
	tcase_add_test(tests, a_checkpoint_follows_when_the_writes_stop);
	suite_add_tcase(suite, tests);
	return suite;
}
