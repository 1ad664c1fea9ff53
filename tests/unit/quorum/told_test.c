/* SPDX-License-Identifier: Apache-2.0 */
/* The authority of a site that is no member: what it takes, and what it refuses. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/quorum/authority/authority.h"
#include "engine/quorum/fsm/fsm.h"
#include "engine/quorum/member/member.h"
#include "tests/lib/fakes.h"
#include "tests/lib/test_main.h"

static struct vg_view view_of(uint8_t x, uint64_t epoch, uint64_t cfg)
{
	struct vg_view v = {
		.cfg = cfg,
		.epoch = epoch,
		.primary = 1,
		.primary_incarnation = 7,
		.content_generation = 1,
		.isr = 3,
		.site_count = 3,
		.site = {{.id = 1}, {.id = 2}, {.id = 19, .mode = VG_SITE_ASYNC}},
		.config = {.min_isr = 1},
	};

	memset(v.vg.b, x, sizeof(v.vg.b));
	snprintf(v.name, sizeof(v.name), "g%u", x);
	return v;
}

static int tell(struct authority *a, struct vg_view v)
{
	uint8_t data[FSM_VIEW_BYTES_MAX];

	return authority_tell(a, data, (uint32_t)fsm_view_encode(&v, data));
}

static void end(struct fake *f, struct authority *a)
{
	struct fake_wait w;

	authority_stop(a, fake_arm_env(f->env, &w));
	ck_assert_int_eq(fake_wait(f, &w), 0);
	authority_close(&a);
	fake_close(&f);
}

static void end_keeping(struct fake *f, struct authority *a)
{
	struct fake_wait w;

	authority_stop(a, fake_arm_env(f->env, &w));
	ck_assert_int_eq(fake_wait(f, &w), 0);
	authority_close(&a);
}

START_TEST(only_what_is_newer_is_taken)
{
	struct fake *f = fake_open(1, 0);
	struct authority *a;
	struct vg_view v = view_of(7, 3, 10);

	ck_assert_int_eq(authority_told_open(f->env, 19, &a), 0);
	ck_assert(authority_status(a)->told && authority_status(a)->ready);
	ck_assert(!authority_has_quorum(a));
	ck_assert_ptr_null(authority_view(a, &v.vg));
	ck_assert_int_eq(tell(a, v), 0);
	ck_assert_uint_eq(authority_view(a, &v.vg)->cfg, 10);
	ck_assert_uint_eq(authority_version(a), 1);
	ck_assert_int_eq(tell(a, v), -ERR_STALE);
	ck_assert_int_eq(tell(a, view_of(7, 2, 12)), -ERR_STALE);
	ck_assert_int_eq(tell(a, view_of(7, 4, 9)), -ERR_STALE);
	ck_assert_uint_eq(authority_version(a), 1);
	ck_assert_int_eq(tell(a, view_of(7, 4, 11)), 0);
	ck_assert_uint_eq(authority_view(a, &v.vg)->epoch, 4);
	ck_assert_str_eq(authority_view_by_name(a, "g7")->name, "g7");
	end(f, a);
}
END_TEST

START_TEST(a_group_goes_when_it_is_told_deleted)
{
	struct fake *f = fake_open(2, 0);
	struct authority *a;
	struct vg_view v = view_of(7, 3, 10);

	ck_assert_int_eq(authority_told_open(f->env, 19, &a), 0);
	ck_assert_int_eq(tell(a, v), 0);
	ck_assert(!authority_was_deleted(a, &v.vg));
	v.flags = VG_FLAG_DELETED;
	ck_assert_int_eq(tell(a, v), 0);
	ck_assert_ptr_null(authority_view(a, &v.vg));
	ck_assert_uint_eq(authority_view_count(a), 0);
	end(f, a);
}
END_TEST

START_TEST(nothing_is_proposed_from_a_site_that_is_no_member)
{
	struct fake *f = fake_open(3, 0);
	struct authority *a;
	struct vg_cmd c = {.kind = VG_TOUCH};

	ck_assert_int_eq(authority_told_open(f->env, 19, &a), 0);
	ck_assert_int_eq(authority_propose(a, &c, 1), -ERR_REFUSED);
	end(f, a);
}
END_TEST

static struct authority *open_with_own(struct fake *f, bool format)
{
	struct authority_alone_opts own = {.site_name = "south", .format = format};
	struct authority *a;

	ck_assert_int_eq(authority_told_open(f->env, 19, &a), 0);
	ck_assert_int_eq(authority_own_open(a, f->disk, &own), 0);
	fake_run_for(f, SEC_NS);
	return a;
}

static struct vg_view taken_of(struct vg_view v)
{
	v.epoch += VG_GENERATION;
	v.cfg += VG_GENERATION;
	v.primary = 19;
	v.isr = 4;
	v.site[2].mode = VG_SITE_SYNC;
	v.flags |= VG_FLAG_TAKEN;
	return v;
}

START_TEST(what_was_told_is_remembered_and_can_be_taken_after_a_restart)
{
	struct fake *f = fake_open(4, MEMBER_FILE_BYTES);
	struct authority *a = open_with_own(f, true);
	struct vg_view v = view_of(7, 3, 10), taken = taken_of(v);
	struct vg_cmd touch = {.kind = VG_TOUCH, .vg = v.vg, .from = 19, .site = 19};
	struct head head = {.vg = v.vg, .epoch = 3, .head = {40960}, .site = 1};

	ck_assert_int_eq(tell(a, v), 0);
	ck_assert_int_eq(authority_own_put(a, authority_view(a, &v.vg)), 0);
	authority_heard(a, &head, 1);
	fake_run_for(f, SEC_NS);
	end_keeping(f, a);
	a = open_with_own(f, false);
	ck_assert_uint_eq(authority_head(a, &v.vg)->head.v, 40960);
	ck_assert_uint_eq(authority_view(a, &v.vg)->cfg, 10);
	ck_assert(!authority_is_held(a, &v.vg) && !authority_may_decide(a, &v.vg));
	touch.cfg = 10;
	ck_assert_int_eq(authority_propose(a, &touch, 1), -ERR_REFUSED); /* remembered only */
	ck_assert_int_eq(authority_own_put(a, &taken), 0);
	fake_run_for(f, SEC_NS);
	ck_assert(authority_is_held(a, &v.vg) && authority_may_decide(a, &v.vg));
	touch.cfg = taken.cfg;
	ck_assert_int_eq(authority_propose(a, &touch, 1), 0); /* this site decides */
	fake_run_for(f, SEC_NS);
	ck_assert_uint_eq(authority_view(a, &v.vg)->cfg, taken.cfg + 1);
	end(f, a);
}
END_TEST

START_TEST(a_group_that_is_held_counts_until_a_newer_word_is_durable)
{
	struct fake *f = fake_open(5, MEMBER_FILE_BYTES);
	struct authority *a = open_with_own(f, true);
	struct vg_view v = view_of(7, 3, 10), taken = taken_of(v), back = taken;

	ck_assert_int_eq(authority_own_put(a, &taken), 0);
	fake_run_for(f, SEC_NS);
	ck_assert_int_eq(tell(a, view_of(7, 5, 99)), 0); /* the old quorum went on */
	ck_assert_uint_eq(authority_view(a, &v.vg)->epoch, taken.epoch);
	back.epoch++;
	back.cfg++;
	back.primary = 1;
	back.isr = 1;
	back.flags = 0;
	ck_assert_int_eq(tell(a, back), 0); /* the quorum has it again */
	ck_assert_uint_eq(authority_view(a, &v.vg)->epoch, taken.epoch);
	ck_assert_int_eq(authority_own_put(a, authority_base_view(a, &v.vg)), 0);
	fake_run_for(f, SEC_NS);
	ck_assert_uint_eq(authority_view(a, &v.vg)->primary, 1);
	ck_assert(!authority_is_held(a, &v.vg));
	end(f, a);
}
END_TEST

/* The quorum may have it already, and have given the next epoch to another site. */
START_TEST(a_group_that_is_being_given_back_is_shown_and_no_longer_decided_here)
{
	struct fake *f = fake_open(7, MEMBER_FILE_BYTES);
	struct authority *a = open_with_own(f, true);
	struct vg_view v = view_of(7, 3, 10), taken = taken_of(v), given = taken;
	struct vg_cmd claim = {
		.kind = VG_CLAIM, .vg = v.vg, .from = 19, .site = 19, .incarnation = 2};

	ck_assert_int_eq(authority_own_put(a, &taken), 0);
	fake_run_for(f, SEC_NS);
	given.cfg++;
	given.flags |= VG_FLAG_GIVEN;
	ck_assert_int_eq(authority_own_put(a, &given), 0);
	fake_run_for(f, SEC_NS);
	end_keeping(f, a);
	a = open_with_own(f, false);
	ck_assert_uint_eq(authority_view(a, &v.vg)->epoch, taken.epoch);
	ck_assert(!authority_is_held(a, &v.vg) && !authority_may_decide(a, &v.vg));
	claim.cfg = given.cfg;
	ck_assert_int_eq(authority_propose(a, &claim, 1), -ERR_REFUSED);
	given.cfg++;
	given.flags = 0;
	ck_assert_int_eq(tell(a, given), 0); /* the quorum has it */
	ck_assert_uint_eq(authority_view(a, &v.vg)->cfg, given.cfg);
	end(f, a);
}
END_TEST

/* Else the copy here would go when the group is given to another site. */
START_TEST(what_the_lost_quorum_had_deleted_does_not_end_a_group_that_was_taken)
{
	struct fake *f = fake_open(6, MEMBER_FILE_BYTES);
	struct authority *a = open_with_own(f, true);
	struct vg_view v = view_of(7, 3, 10), taken = taken_of(v), given = taken;

	ck_assert_int_eq(tell(a, v), 0);
	ck_assert_int_eq(authority_own_put(a, &taken), 0);
	fake_run_for(f, SEC_NS);
	v.flags = VG_FLAG_DELETED;
	ck_assert_int_eq(tell(a, v), 0);
	ck_assert(authority_is_held(a, &v.vg));
	given.epoch++;
	given.cfg++;
	given.primary = 1;
	given.isr = 1;
	ck_assert_int_eq(authority_own_put(a, &given), 0);
	fake_run_for(f, SEC_NS);
	authority_own_tidy(a);
	fake_run_for(f, SEC_NS);
	ck_assert_ptr_nonnull(authority_view(a, &v.vg));
	ck_assert_uint_eq(authority_view(a, &v.vg)->primary, 1);
	end(f, a);
}
END_TEST

/* The state machine remembers 64 deletions; a site that remembers a group for longer would give it back to the quorum. */
START_TEST(hundreds_of_groups_that_are_deleted_at_once_do_not_come_back)
{
	struct fake *f = fake_open(6, MEMBER_FILE_BYTES);
	struct authority *a = open_with_own(f, true);
	uint32_t left = 200;

	for (uint32_t round = 0; round < 20; round++) {
		for (uint8_t i = 1; i <= 200; i++) {
			struct vg_view v = view_of(i, 3, 10);

			if (round == 0)
				ck_assert_int_eq(tell(a, v), 0);
			if (authority_own_view(a, &v.vg) == NULL)
				(void)!authority_own_put(a, &v);
		}
		fake_run_for(f, 20 * MS_NS);
	}
	for (uint8_t i = 1; i <= 200; i++) {
		struct vg_view v = view_of(i, 3, 10);

		ck_assert_ptr_nonnull(authority_own_view(a, &v.vg));
		v.flags = VG_FLAG_DELETED;
		ck_assert_int_eq(tell(a, v), 0);
	}
	for (uint32_t look = 0; look < 10 && left != 0; look++) {
		left = 0;
		for (uint8_t i = 1; i <= 200; i++) {
			struct vg_view v = view_of(i, 3, 10);

			ck_assert_ptr_null(authority_view(a, &v.vg));
			left += authority_own_view(a, &v.vg) != NULL;
		}
		authority_own_tidy(a);
		fake_run_for(f, 100 * MS_NS);
	}
	ck_assert_uint_eq(left, 0);
	end(f, a);
}
END_TEST

/* authority_alone.c B3 */
START_TEST(many_groups_that_are_remembered_at_once_share_flushes)
{
	struct fake *f = fake_open(6, MEMBER_FILE_BYTES);
	struct authority *a = open_with_own(f, true);
	uint64_t before = f->sim_disk->counts.writes, groups = 0, writes;

	for (uint32_t round = 0; round < 20 && groups < 200; round++) {
		groups = 0;
		for (uint8_t i = 1; i <= 200; i++) {
			struct vg_view v = view_of(i, 3, 10);

			if (authority_own_view(a, &v.vg) != NULL)
				groups++;
			else
				(void)!authority_own_put(a, &v); /* -ERR_BUSY: at the next look */
		}
		fake_run_for(f, 20 * MS_NS);
	}
	writes = f->sim_disk->counts.writes - before;
	ck_assert_uint_eq(groups, 200);
	ck_assert_uint_le(writes, 40);
	end(f, a);
}
END_TEST

START_TEST(a_told_view_is_wholly_checked)
{
	uint8_t data[FSM_VIEW_BYTES_MAX];
	struct vg_view v = view_of(7, 3, 10), back;
	int bytes = fsm_view_encode(&v, data);

	ck_assert_int_eq(fsm_view_decode(data, (uint32_t)bytes, &back), 0);
	ck_assert_uint_eq(back.site[2].id, 19);
	ck_assert_uint_eq(back.site[2].mode, VG_SITE_ASYNC);
	for (int n = 0; n < bytes; n++)
		ck_assert_int_eq(fsm_view_decode(data, (uint32_t)n, &back), -ERR_CORRUPT);
	data[4] = VG_FSM_VERSION + 2; /* a state newer than any known here */
	ck_assert_int_eq(fsm_view_decode(data, (uint32_t)bytes, &back), -ERR_VERSION);
	v.site[2].id = ROSTER_LAST_ID + 1;
	bytes = fsm_view_encode(&v, data);
	ck_assert_int_eq(fsm_view_decode(data, (uint32_t)bytes, &back), -ERR_CORRUPT);
	v.site[2].id = 1;
	bytes = fsm_view_encode(&v, data);
	ck_assert_int_eq(fsm_view_decode(data, (uint32_t)bytes, &back), -ERR_CORRUPT);
	v = view_of(7, 3, 10);
	v.isr = 7; /* an async site is never in it */
	bytes = fsm_view_encode(&v, data);
	ck_assert_int_eq(fsm_view_decode(data, (uint32_t)bytes, &back), -ERR_CORRUPT);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("quorum-told");
	TCase *t = tcase_create("told");

	tcase_add_test(t, only_what_is_newer_is_taken);
	tcase_add_test(t, a_group_goes_when_it_is_told_deleted);
	tcase_add_test(t, nothing_is_proposed_from_a_site_that_is_no_member);
	tcase_add_test(t, what_the_lost_quorum_had_deleted_does_not_end_a_group_that_was_taken);
	tcase_add_test(t, many_groups_that_are_remembered_at_once_share_flushes);
	tcase_add_test(t, hundreds_of_groups_that_are_deleted_at_once_do_not_come_back);
	tcase_add_test(t, a_told_view_is_wholly_checked);
	tcase_add_test(t, what_was_told_is_remembered_and_can_be_taken_after_a_restart);
	tcase_add_test(t, a_group_that_is_held_counts_until_a_newer_word_is_durable);
	tcase_add_test(t, a_group_that_is_being_given_back_is_shown_and_no_longer_decided_here);
	suite_add_tcase(s, t);
	return s;
}
