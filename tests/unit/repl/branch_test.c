/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A deposed primary returns (QUORUM J6): b served alone and acknowledged, a was forced meanwhile.  With real stores:
 * what only b had must be there as a branch, whatever is interrupted, and b must end equal to a.
 */
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/store/snapshot.h"
#include "tests/lib/test_main.h"
#include "tests/unit/repl/duo.h"

static uint64_t lost[BLOCKS]; /* what b had when it was deposed */

/* Common history, then n writes at b in epoch 2, committed, one that is not, then epoch 3 at a, which was forced. */
static void fork_open_as(struct duo *d, uint64_t seed, const struct duo_setup *setup, uint32_t n,
			 uint64_t forced)
{
	uint64_t common[BLOCKS];

	duo_open_with(d, seed, setup);
	writes(d, 40, MS_NS);
	follow(d);
	wait_streaming(d);
	check_equal(d);
	unfollow(d);
	repl_source_close(&d->a.source);
	memcpy(common, d->values, sizeof(common));
	d->writer = &d->b;
	begin_epoch(d, 2);
	writes(d, n, MS_NS);
	run(d, 20);
	commit(d);
	write_blocks(d, 5, 3);
	run(d, 20); /* durable at b, acknowledged by nobody: it is kept, too */
	memcpy(lost, d->values, sizeof(lost));
	memcpy(d->values, common, sizeof(common));
	d->writer = &d->a;
	d->forced = forced;
	begin_epoch(d, 3);
	writes(d, 60, MS_NS);
	run(d, 20);
	commit(d);
}

static void fork_open(struct duo *d, uint64_t seed, const struct duo_setup *setup, uint32_t n)
{
	fork_open_as(d, seed, setup, n, 3);
}

static bool content_is(struct duo *d, struct snapshot *snap, const uint64_t *values)
{
	bool right = true;

	for (uint64_t at = 0; at < BLOCKS; at += 16) {
		struct replica_read rd = {.block = at, .count = 16};
		struct buf *b = buf_take(d->b.env->bufs, 65536);
		struct fake_wait w;

		rd.data = b->data;
		fake_arm_on(d->b.env, &w, &rd.done);
		snapshot_read(snap, &rd);
		ck_assert_int_eq(fake_wait(d->f, &w), 0);
		for (uint32_t i = 0; i < 16; i++) {
			uint64_t x;

			memcpy(&x, b->data + i * 4096, 8);
			right = right && x == values[at + i];
		}
		buf_unref(&b);
	}
	return right;
}

/* The one snapshot that there is. */
static bool branch_is_right(struct duo *d)
{
	struct replica *r = visible(d, &d->b);
	struct snapshot_info info;
	struct snapshot *snap;
	struct fake_wait w;
	bool right;

	if (replica_snapshot_by_name(r, "branch-2", &info) < 0)
		return false;
	ck_assert_uint_eq(replica_snapshots(r, NULL, 0), 1);
	ck_assert(info.pinned && (info.flags & RECORD_SNAP_BRANCH) != 0);
	replica_snapshot_open(r, &info.uuid, &snap, fake_arm_env(d->b.env, &w));
	ck_assert_int_eq(fake_wait(d->f, &w), 0);
	right = content_is(d, snap, lost);
	replica_snapshot_close(&snap);
	return right;
}

START_TEST(a_returning_primary_keeps_what_only_it_had)
{
	struct repl_follower_status fs;
	struct duo d;

	fork_open(&d, 1, &(struct duo_setup){0}, 30);
	follow(&d);
	wait_streaming(&d);
	check_equal(&d);
	repl_follower_status(d.b.follower, &fs);
	ck_assert(fs.branch.made && fs.branch.whole);
	ck_assert_str_eq(fs.branch.name, "branch-2");
	ck_assert_uint_ge(fs.branch.ranges, 30);
	ck_assert_uint_gt(fs.branch.bytes, 30 * 4096);
	ck_assert_uint_ge(fs.branch.last.v, fs.branch.first.v);
	ck_assert(branch_is_right(&d));
	duo_close(&d);
}
END_TEST

/* Everything of the fork is folded, and the journal of the common point is gone: FULL comes at once. */
START_TEST(a_folded_fork_is_kept_before_a_full_copy)
{
	struct replica_status st;
	struct fake_wait w;
	struct duo d;

	fork_open(&d, 2, &(struct duo_setup){0}, 80);
	replica_fold(visible(&d, &d.b), fake_arm_env(d.b.env, &w));
	ck_assert_int_eq(fake_wait(d.f, &w), 0);
	trim(&d);
	replica_status(visible(&d, &d.b), &st);
	ck_assert_uint_eq(st.fold.v, st.commit.v);
	follow(&d);
	wait_streaming(&d);
	check_equal(&d);
	ck_assert(branch_is_right(&d));
	duo_close(&d);
}
END_TEST

/* Nobody forced anything, and yet the primary lacks what is committed here (J7): nothing is replaced until an operator says
 * so, and then what only this site has is kept. */
START_TEST(a_fork_that_stopped_the_group_is_kept_when_it_is_rebuilt)
{
	struct duo d;

	fork_open_as(&d, 5, &(struct duo_setup){0}, 30, 0);
	follow(&d);
	run(&d, 3000);
	ck_assert_int_eq(state(&d), REPL_FORKED);
	ck_assert_uint_eq(replica_snapshots(visible(&d, &d.b), NULL, 0), 0);
	unfollow(&d);
	repl_source_close(&d.a.source);
	d.rebuild = true;
	follow(&d);
	wait_streaming(&d);
	check_equal(&d);
	ck_assert(branch_is_right(&d));
	duo_close(&d);
}
END_TEST

/* Histories agree, but what is here is doubted: all of it is compared, whatever is thought to be unchanged. */
START_TEST(a_replica_is_rebuilt_though_the_histories_agree)
{
	struct repl_follower_status fs;
	struct duo d;

	duo_open(&d, 7);
	writes(&d, 100, MS_NS);
	follow(&d);
	wait_streaming(&d);
	unfollow(&d);
	repl_source_close(&d.a.source);
	d.rebuild = true;
	follow(&d);
	wait_streaming(&d);
	repl_follower_status(d.b.follower, &fs);
	ck_assert_int_eq(fs.rung, REPL_RUNG_COMPARE);
	ck_assert(!fs.branch.made);
	check_equal(&d);
	duo_close(&d);
}
END_TEST

static void crash_b(struct duo *d, bool power)
{
	struct world_node *n = d->f->world->nodes[1];

	world_crash(n, power ? WORLD_CRASH_POWER : WORLD_CRASH_KILL);
	repl_abandon(&d->b.repl);
	store_abandon(&d->b.store);
	d->b.follower = NULL;
	d->b.source = NULL;
	run(d, 1);
	world_boot(n);
	op_init(&d->b.op, d->b.env->ready, site_step);
	site_open_store(d, &d->b);
	site_open_repl(d, &d->b);
	ck_assert(fake_run_until(d->f, 20 * SEC_NS, is_up, d));
}

/* Power fails, or the process dies, at many moments of it: there is one branch in the end, and it is right. */
static void check_branch_after_crashes(struct duo *d)
{
	for (uint32_t i = 0; i < 40; i++) {
		follow(d);
		fake_run_for(d->f, 300000ull * (i + 1));
		ck_assert_int_ne(state(d), REPL_FORKED);
		crash_b(d, i % 3 != 0);
	}
	follow(d);
	wait_streaming(d);
	check_equal(d);
	ck_assert(branch_is_right(d));
}

START_TEST(a_branch_survives_a_crash_at_any_moment)
{
	struct duo d;

	fork_open(&d, 4, &(struct duo_setup){0}, 60);
	check_branch_after_crashes(&d);
	duo_close(&d);
}
END_TEST

/* The primary restarts without the last writes of its own epoch, which b has but has not committed. */
static void restart_fork_open(struct duo *d)
{
	uint64_t common[BLOCKS];
	struct fake_wait w;

	duo_open(d, 6);
	begin_epoch(d, 2);
	writes(d, 40, MS_NS);
	follow(d);
	wait_streaming(d);
	check_equal(d);
	unfollow(d);
	repl_source_close(&d->a.source);
	memcpy(common, d->values, sizeof(common));
	d->writer = &d->b;
	write_blocks(d, 5, 3);
	run(d, 20);
	memcpy(lost, d->values, sizeof(lost));
	memcpy(d->values, common, sizeof(common));
	d->writer = &d->a;
	d->a.restarts++;
	repl_close(&d->a.repl, fake_arm_env(d->a.env, &w));
	ck_assert_int_eq(fake_wait(d->f, &w), 0);
	site_open_repl(d, &d->a);
	ck_assert(fake_run_until(d->f, 20 * SEC_NS, is_up, d));
	begin_epoch(d, 3);
	writes(d, 60, MS_NS);
	run(d, 20);
	commit(d);
}

/* Making the branch commits those writes at b.  The next attempt must not take that for lost commits (J7). */
START_TEST(a_branch_after_a_restart_of_the_primary_survives_a_crash_at_any_moment)
{
	struct duo d;

	restart_fork_open(&d);
	check_branch_after_crashes(&d);
	duo_close(&d);
}
END_TEST

static bool has_branch(void *ctx)
{
	struct duo *d = ctx;
	struct repl_follower_status fs;

	repl_follower_status(d->b.follower, &fs);
	return fs.branch.made;
}

START_TEST(a_rebuild_continues_after_a_crash_even_if_its_branch_was_deleted)
{
	struct snapshot_info info;
	struct fake_wait w;
	struct duo d;

	fork_open_as(&d, 5, &(struct duo_setup){0}, 30, 0);
	d.rebuild = true;
	follow(&d);
	ck_assert(fake_run_until(d.f, 20 * SEC_NS, has_branch, &d));
	crash_b(&d, true);
	d.rebuild = false;
	ck_assert(replica_branch_at_tail(visible(&d, &d.b), &info));
	ck_assert_int_eq(
		replica_branch_delete(visible(&d, &d.b), &info.uuid, fake_arm_env(d.b.env, &w)), 0);
	ck_assert_int_eq(fake_wait(d.f, &w), 0);
	follow(&d);
	wait_streaming(&d);
	check_equal(&d);
	duo_close(&d);
}
END_TEST

START_TEST(a_branch_is_deleted_at_its_site_alone)
{
	struct snapshot_info info;
	struct fake_wait w;
	struct duo d;

	fork_open(&d, 5, &(struct duo_setup){0}, 30);
	follow(&d);
	wait_streaming(&d);
	ck_assert_int_eq(replica_snapshot_by_name(visible(&d, &d.b), "branch-2", &info), 0);
	ck_assert_int_eq(
		replica_branch_delete(visible(&d, &d.b), &info.uuid, fake_arm_env(d.b.env, &w)), 0);
	ck_assert_int_eq(fake_wait(d.f, &w), 0);
	ck_assert_uint_eq(replica_snapshots(visible(&d, &d.b), NULL, 0), 0);
	unfollow(&d);
	run(&d, 2000);
	store_close(&d.b.store, fake_arm_env(d.b.env, &w));
	ck_assert_int_eq(fake_wait(d.f, &w), 0);
	site_open_store(&d, &d.b);
	ck_assert_uint_eq(replica_snapshots(visible(&d, &d.b), NULL, 0), 0);
	follow(&d);
	wait_streaming(&d);
	check_equal(&d);
	duo_close(&d);
}
END_TEST

static bool kept_with(uint32_t mutant)
{
	struct duo d;
	bool right;

	fork_open(&d, 6, &(struct duo_setup){.repl_mutant = mutant}, 30);
	follow(&d);
	run(&d, 5000);
	right = state(&d) == REPL_STREAMING && branch_is_right(&d);
	duo_close(&d);
	return right;
}

START_TEST(its_seeded_bugs_are_found)
{
	ck_assert(kept_with(0));
	ck_assert(!kept_with(REPL_MUTANT_NO_BRANCH));
	ck_assert(!kept_with(REPL_MUTANT_CUT_FORCED));
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("branches");
	TCase *t = tcase_create("a deposed primary");

	tcase_set_timeout(t, 120);
	tcase_add_test(t, a_returning_primary_keeps_what_only_it_had);
	tcase_add_test(t, a_folded_fork_is_kept_before_a_full_copy);
	tcase_add_test(t, a_fork_that_stopped_the_group_is_kept_when_it_is_rebuilt);
	tcase_add_test(t, a_replica_is_rebuilt_though_the_histories_agree);
	tcase_add_test(t, a_branch_survives_a_crash_at_any_moment);
	tcase_add_test(t, a_branch_after_a_restart_of_the_primary_survives_a_crash_at_any_moment);
	tcase_add_test(t, a_rebuild_continues_after_a_crash_even_if_its_branch_was_deleted);
	tcase_add_test(t, a_branch_is_deleted_at_its_site_alone);
	tcase_add_test(t, its_seeded_bugs_are_found);
	suite_add_tcase(s, t);
	return s;
}
