/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The pure rules of membership and promotion, on views with three sites.  Each test runs twice: the
 * second time with the rule's seeded bug, which must reverse the verdict.
 */

#include "engine/base/seeded_bug.h"
#include "engine/quorum/rules/membership.h"
#include "engine/quorum/rules/promotion.h"
#include "tests/lib/test_main.h"
#include "tests/unit/quorum/rules_fixture.h"

#define SITE(id) (1u << ((id)-1)) /* its index in `three` */
#define WITH_BUG (_i == 1)
#define BUG(name) (WITH_BUG ? RULES_MUTANT_##name : RULES_MUTANT_NONE)

static const struct vg_view three = {.cfg = 10,
				     .epoch = 3,
				     .primary = 1,
				     .isr = 7,
				     .site_count = 3,
				     .site = {{.id = 1}, {.id = 2, .joined = 8}, {.id = 3}}};

static struct membership_facts member(uint32_t mutant)
{
	return (struct membership_facts){.view = &three,
					 .self = 2,
					 .now = {100 * SEC_NS},
					 .drop_ms = 600,
					 .peer_wait_ms = 5000,
					 .peer_wait_reboot_ms = MEMBERSHIP_WAIT_FOREVER,
					 .has_quorum = true,
					 .boot_cfg = 8,
					 .earned_cfg = 8,
					 .mutant = mutant};
}

START_TEST(a_process_below_joined_is_stale)
{
	struct membership_facts f = member(BUG(IGNORE_JOINED));

	ck_assert(!membership_is_stale(&f));
	f.earned_cfg = 7;
	ck_assert(membership_is_stale(&f) != WITH_BUG);
}
END_TEST

START_TEST(a_new_process_advances_the_configuration_before_it_claims)
{
	struct membership_facts f = member(BUG(CLAIM_UNANNOUNCED));

	ck_assert(membership_holds_claim(&f) != WITH_BUG);
	f.moved_at = f.now;
	ck_assert(!membership_holds_claim(&f));
	f.etcd = true; /* a live primary gets time to answer */
	ck_assert(membership_holds_claim(&f) != WITH_BUG);
	f.now.v += 1200 * MS_NS;
	ck_assert(!membership_holds_claim(&f));
}
END_TEST

START_TEST(new_processes_of_members_do_not_count)
{
	struct membership_facts f = member(BUG(TRUST_NEW_PROCESS));

	f.self = 1;
	f.new_processes = SITE(2) | SITE(3) | SITE(4);
	ck_assert_uint_eq(membership_untrusted(&f), WITH_BUG ? 0 : SITE(2) | SITE(3));
	f.etcd = true;
	f.has_quorum = false;
	f.predecessors_run = SITE(3);
	ck_assert_uint_eq(membership_untrusted(&f), WITH_BUG ? 0 : SITE(3));
}
END_TEST

START_TEST(a_journal_must_reach_its_watermark_and_the_noted_commit)
{
	const struct membership_facts f = member(BUG(IGNORE_WATERMARK));
	struct journal_evidence e = {.tail = {100}, .watermark = {110}};

	ck_assert_uint_eq(membership_missing_bytes(&f, &e), WITH_BUG ? 0 : 10);
	e = (struct journal_evidence){.tail = {100}, .quorum_commit = {150}};
	ck_assert_uint_eq(membership_missing_bytes(&f, &e), 50);
	e.replica_commit.v = 170;
	ck_assert_uint_eq(membership_missing_bytes(&f, &e), 70);
	ck_assert_uint_eq(
		membership_known_commit(
			&(struct membership_facts){.mutant = MEMBERSHIP_MUTANT_IGNORE_REPLICAS}, &e)
			.v,
		SEEDED_BUG(true, true) ? 150 : 170);
	e.peer_supplies = true;
	ck_assert_uint_eq(membership_missing_bytes(&f, &e), 0);
}
END_TEST

START_TEST(only_a_watermark_limits_the_wait_after_a_restart)
{
	const struct membership_facts f = member(BUG(NO_PEER_WAIT));
	const struct mono_ns long_ago = {SEC_NS};

	ck_assert(membership_awaits_peers(&f, true, f.now, false) != WITH_BUG);
	ck_assert(!membership_awaits_peers(&f, true, f.now, true));
	ck_assert(!membership_awaits_peers(&f, true, long_ago, false));
	ck_assert(membership_awaits_peers(&f, false, long_ago, true) != WITH_BUG);
}
END_TEST

START_TEST(a_duplicate_serves_nothing)
{
	setup(1, BUG(SERVE_DUPLICATE));
	view.isr = 1;
	step();
	ck_assert(effects.admit && effects.may_read);
	facts.duplicate = true;
	step();
	ck_assert(effects.admit == WITH_BUG && effects.may_read == WITH_BUG);
}
END_TEST

START_TEST(a_view_below_the_floor_gives_no_role)
{
	setup(1, BUG(STALE_VIEW));
	facts.floor_cfg = view.cfg + 1;
	step();
	ck_assert_int_eq(effects.role, WITH_BUG ? RULES_PRIMARY : RULES_IDLE);
}
END_TEST

START_TEST(a_site_without_its_replica_does_not_claim)
{
	setup(2, BUG(TRUST_REPLACED));
	facts.has_replica = false;
	step();
	later(5000);
	step();
	ck_assert_int_eq(effects.role, WITH_BUG ? RULES_CLAIMANT : RULES_SECONDARY);
}
END_TEST

START_TEST(an_unanswered_drop_is_repeated_although_the_peer_is_back)
{
	setup(1, BUG(FORGET_PROPOSAL));
	facts.peers[0].gone = true;
	step();
	ck_assert(effects.propose && effects.cmd.kind == VG_DROP);
	facts.peers[0].gone = false;
	later(100);
	step();
	ck_assert(effects.propose != WITH_BUG);
}
END_TEST

START_TEST(only_a_drained_site_is_promoted)
{
	struct vg_view v = three;
	const struct promotion_facts f = {
		.view = &v, .self = 2, .intact = true, .mutant = BUG(PROMOTE_UNDRAINED)};

	ck_assert(!promotion_is_drained(&f));
	v.flags = VG_FLAG_DEMOTED | VG_FLAG_SETTLED(2);
	ck_assert(promotion_is_drained(&f) == WITH_BUG);
	v.flags |= VG_FLAG_SETTLED(1);
	ck_assert(promotion_is_drained(&f));
}
END_TEST

START_TEST(a_drained_site_outside_the_quorum_must_answer_or_be_fenced)
{
	struct vg_view v = three;
	struct promotion_facts f = {.view = &v,
				    .self = 1,
				    .bypassing = SITE(2) | SITE(3),
				    .connected = SITE(2),
				    .mutant = BUG(PROMOTE_RIVAL)};

	v.flags = VG_FLAG_DEMOTED | VG_FLAG_SETTLED(1) | VG_FLAG_SETTLED(2);
	ck_assert_uint_eq(promotion_rivals(&f), WITH_BUG ? 0 : SITE(2) | SITE(3));
	f.fenced = SITE(2) | SITE(3);
	ck_assert_uint_eq(promotion_rivals(&f), 0);
}
END_TEST

START_TEST(the_primary_waits_until_a_replica_has_stored_its_recall)
{
	struct vg_view v = three;
	struct promotion_facts f = {.view = &v,
				    .self = 1,
				    .bypassing = SITE(3),
				    .connected = SITE(3),
				    .informed = SITE(3),
				    .mutant = BUG(PROMOTE_UNRECALLED)};

	v.flags = VG_FLAG_DEMOTED | VG_FLAG_SETTLED(1) | VG_FLAG_SETTLED(2);
	ck_assert_uint_eq(promotion_rivals(&f), WITH_BUG ? 0 : SITE(3));
	f.mutant = RULES_MUTANT_NONE;
	v.flags = promotion_recall(&f);
	ck_assert_uint_eq(v.flags, VG_FLAG_DEMOTED | VG_FLAG_SETTLED(1) | VG_FLAG_RECALLED(2));
	ck_assert_uint_eq(promotion_rivals(&f), 0);
	f.informed = 0;
	ck_assert_uint_eq(promotion_rivals(&f), SITE(3));
}
END_TEST

START_TEST(two_replicas_do_not_promote_themselves_together)
{
	struct vg_view v = three;
	struct promotion_facts f = {.view = &v,
				    .self = 2,
				    .bypassing = SITE(2) | SITE(3),
				    .connected = SITE(3),
				    .informed = SITE(3),
				    .mutant = BUG(PROMOTE_TOGETHER)};

	v.flags = VG_FLAG_DEMOTED | VG_FLAG_SETTLED(1) | VG_FLAG_SETTLED(2);
	ck_assert_uint_eq(promotion_recall(&f), v.flags);
	ck_assert_uint_eq(promotion_rivals(&f), 0);
	f.promoting = SITE(3);
	ck_assert_uint_eq(promotion_rivals(&f), WITH_BUG ? 0 : SITE(3));
}
END_TEST

START_TEST(a_restarted_member_is_not_promoted_from_its_disk_alone)
{
	struct vg_view v = three;
	struct promotion_facts f = {.view = &v, .self = 2, .mutant = BUG(PROMOTE_UNCONFIRMED)};

	v.flags = VG_FLAG_DEMOTED;
	ck_assert(promotion_is_confirmed(&f) == WITH_BUG);
	f.whole = true;
	ck_assert(promotion_is_confirmed(&f));
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	const TTest *const tests[] = {a_process_below_joined_is_stale,
				      a_new_process_advances_the_configuration_before_it_claims,
				      new_processes_of_members_do_not_count,
				      a_journal_must_reach_its_watermark_and_the_noted_commit,
				      only_a_watermark_limits_the_wait_after_a_restart,
				      a_duplicate_serves_nothing,
				      a_view_below_the_floor_gives_no_role,
				      a_site_without_its_replica_does_not_claim,
				      an_unanswered_drop_is_repeated_although_the_peer_is_back,
				      only_a_drained_site_is_promoted,
				      a_drained_site_outside_the_quorum_must_answer_or_be_fenced,
				      the_primary_waits_until_a_replica_has_stored_its_recall,
				      two_replicas_do_not_promote_themselves_together,
				      a_restarted_member_is_not_promoted_from_its_disk_alone};
	Suite *suite = suite_create("membership");
	TCase *cases = tcase_create("rules");

	for (size_t i = 0; i < ARRAY_COUNT(tests); i++)
		tcase_add_loop_test(cases, tests[i], 0, 2);
	suite_add_tcase(suite, cases);
	return suite;
}
