/* SPDX-License-Identifier: Apache-2.0 */
/* Facts about engine/quorum/rules/rules.c: who comes into the in-sync set, when, and with which disk. */
#include <stdlib.h>
#include <string.h>

#include "tests/lib/test_main.h"
#include "tests/unit/quorum/rules_fixture.h"

START_TEST(peer_is_added_when_gated_durable_and_leased)
{
	setup(1, 0);
	view.isr = 1;
	facts.peers[0].source_ready = true;
	facts.commit.v = 8192;
	facts.peers[0].source_durable.v = 4096;
	step();
	ck_assert(rules.peers[0].gated);
	ck_assert_uint_eq(ack_mask(), 6);
	ck_assert(!effects.propose);
	facts.peers[0].source_durable.v = 8192;
	step();
	ck_assert(!effects.propose); /* no lease yet */
	rules_granted(&rules, &view, facts.peers[0].site, 3, facts.now, 800);
	step();
	ck_assert(effects.propose);
	ck_assert_int_eq(effects.cmd.kind, VG_ADD);
	facts.peers[0].source_ready = false; /* the session breaks: the proposed ADD still counts */
	facts.peers[0].up = false;
	step();
	ck_assert_uint_eq(ack_mask(), 6);
}
END_TEST

/* It may crash before it hears of the ADD: what it had made durable until then must do (volume/older.c OL1). */
START_TEST(an_add_names_the_floor_that_the_joiner_has_durable)
{
	setup(1, 0);
	view.isr = 1;
	facts.peers[0].source_ready = true;
	view.site[1].joined = 9; /* it left then, and does not know it */
	facts.peers[0].floor_cfg = 8;
	step();
	rules_granted(&rules, &view, facts.peers[0].site, 3, facts.now, 800);
	step();
	ck_assert(!effects.propose);
	facts.peers[0].floor_cfg = 9;
	step();
	ck_assert_int_eq(effects.cmd.kind, VG_ADD);
	ck_assert_uint_eq(effects.cmd.floor_cfg, 9);
}
END_TEST

START_TEST(a_joiner_that_does_not_hear_the_quorum_is_added_a_little_later)
{
	setup(1, 0);
	view.isr = 1;
	facts.peers[0].source_ready = true;
	view.site[1].joined = 9;
	facts.peers[0].floor_cfg = 8;
	step();
	later(600);
	rules_granted(&rules, &view, facts.peers[0].site, 3, facts.now, 800);
	step();
	ck_assert_int_eq(effects.cmd.kind, VG_ADD);
}
END_TEST

START_TEST(a_lease_is_void_when_another_site_takes_the_granters_place)
{
	setup(1, 0);
	step();
	rules_granted(&rules, &view, facts.peers[0].site, 3, facts.now, 800);
	step();
	ck_assert(effects.may_read);
	facts.floor_cfg = ++view.cfg;
	view.site[1].id = 4;
	step();
	ck_assert(!effects.may_read);
	rules_granted(&rules, &view, facts.peers[0].site, 3, facts.now, 800);
	step();
	ck_assert(effects.may_read);
}
END_TEST

/* R6, P7: what it lacks is sent while nobody waits; who stops near the head is waited for no longer than T_drop. */
START_TEST(a_joiner_is_gated_near_the_head_only_and_let_go_when_it_stops)
{
	setup(1, 0);
	view.isr = 1;
	facts.peers[0].source_ready = true;
	facts.commit.v = 500;
	facts.peers[0].source_durable.v = 400;
	facts.peers[0].behind_ns = MS(300);
	step();
	ck_assert(!rules.peers[0].gated);
	ck_assert_uint_eq(ack_mask(), 1u << 1);
	facts.peers[0].behind_ns = MS(40);
	step();
	ck_assert(rules.peers[0].gated);
	facts.peers[0].unacked_since = facts.now;
	later(599);
	step();
	ck_assert(rules.peers[0].gated);
	later(1);
	step();
	ck_assert(!rules.peers[0].gated);
	ck_assert_uint_eq(ack_mask(), 1u << 1);
	ck_assert_uint_eq(effects.hold_down_ms, 1000);
	facts.peers[0].unacked_since.v = 0;
	later(1001);
	step();
	ck_assert(rules.peers[0].gated);
	facts.peers[0].unacked_since = facts.now;
	later(600);
	step();
	ck_assert_uint_eq(effects.hold_down_ms, 2000); /* longer each time */
}
END_TEST

/* The peer is dropped for less than commit, 100 ms after it was added; how long is it held down the third time? */
static uint64_t held_after_three_drops(bool asked)
{
	setup(1, 0);
	for (uint32_t i = 0; i < 3; i++) {
		view.isr = 3;
		facts.floor_cfg = ++view.cfg;
		facts.peers[0].source_ready = true;
		facts.peers[0].source_short = facts.peers[0].source_asked = false;
		step();
		later(100);
		facts.peers[0].source_ready = false;
		facts.peers[0].source_short = true;
		facts.peers[0].source_asked = asked;
		step();
		ck_assert_int_eq(effects.cmd.kind, VG_DROP);
		facts.peers[0].source_short = false; /* the copy is complete already */
		view.isr = 1;
		facts.floor_cfg = ++view.cfg;
		facts.peers[0].source_ready = true;
		step();
	}
	return effects.hold_down_ms;
}

START_TEST(who_is_rebuilt_by_an_operator_does_not_flap)
{
	ck_assert_uint_eq(held_after_three_drops(false), 4000);
	ck_assert_uint_eq(held_after_three_drops(true), 1000);
}
END_TEST

START_TEST(replaced_disk_is_announced_before_it_is_added)
{
	setup(1, 0);
	view.isr = 1;
	facts.peers[0].source_ready = true;
	facts.peers[0].store.b[0] = 9;
	step();
	rules_granted(&rules, &view, facts.peers[0].site, 3, facts.now, 800);
	step();
	ck_assert(effects.propose);
	ck_assert_int_eq(effects.cmd.kind, VG_DISK);
}
END_TEST

/* It believes in nothing that was acknowledged from its disk (J15): a set with it would be in sync in name only. */
START_TEST(a_member_that_returns_with_another_disk_is_dropped)
{
	setup(1, 0);
	facts.peers[0].source_ready = true;
	facts.peers[0].source_durable = facts.commit;
	facts.peers[0].store.b[0] = 9;
	step();
	ck_assert(effects.propose);
	ck_assert_int_eq(effects.cmd.kind, VG_DROP);
	ck_assert_uint_eq(ack_mask(), 1u << 1 | 1u << 2); /* R1 */
}
END_TEST

START_TEST(same_boot_is_held_down_after_a_drop_and_a_new_one_is_not)
{
	setup(1, 0);
	step();
	facts.peers[0].up = false;
	later(700);
	step();
	view.isr = 1;
	view.cfg = 11;
	facts.floor_cfg = 11;
	step();
	facts.peers[0].up = true;
	facts.peers[0].heard = facts.now;
	facts.peers[0].source_ready = true;
	later(100);
	step();
	ck_assert(effects.hold_down_ms > 0);
	ck_assert(!rules.peers[0].gated);
	facts.peers[0].incarnation++;
	step();
	ck_assert_uint_eq(effects.hold_down_ms, 0);
	ck_assert(rules.peers[0].gated);
}
END_TEST

/* Else: durable here only, this site drops the other and gates it on what it has in memory; it restarts before its ADD
 * is committed, this site dies, and the other claims without the write. */
START_TEST(a_joiner_is_added_for_what_is_durable_there_not_for_what_it_has_received)
{
	setup(1, 0);
	view.config.ack = VG_ACK_RECEIVED;
	view.isr = 1;
	facts.peers[0].source_ready = true;
	facts.commit.v = 500;
	facts.peers[0].source_durable.v = 499; /* received: 500 */
	step();
	rules_granted(&rules, &view, facts.peers[0].site, 3, facts.now, 800);
	step();
	ck_assert(rules.peers[0].gated);
	ck_assert(!effects.propose);
	ck_assert(!effects.from_memory);
	facts.peers[0].source_durable.v = 500;
	step();
	ck_assert(effects.propose);
	ck_assert_int_eq(effects.cmd.kind, VG_ADD);
	ck_assert(!effects.from_memory); /* until it is committed */
	later(10);
	step();
	ck_assert(!effects.from_memory);
	ck_assert_uint_eq(ack_mask(), 6);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("rules-join");
	TCase *t = tcase_create("join");

	tcase_add_test(t, peer_is_added_when_gated_durable_and_leased);
	tcase_add_test(t, an_add_names_the_floor_that_the_joiner_has_durable);
	tcase_add_test(t, a_joiner_that_does_not_hear_the_quorum_is_added_a_little_later);
	tcase_add_test(t, a_lease_is_void_when_another_site_takes_the_granters_place);
	tcase_add_test(t, a_joiner_is_gated_near_the_head_only_and_let_go_when_it_stops);
	tcase_add_test(t, who_is_rebuilt_by_an_operator_does_not_flap);
	tcase_add_test(t, replaced_disk_is_announced_before_it_is_added);
	tcase_add_test(t, a_member_that_returns_with_another_disk_is_dropped);
	tcase_add_test(t, same_boot_is_held_down_after_a_drop_and_a_new_one_is_not);
	tcase_add_test(t, a_joiner_is_added_for_what_is_durable_there_not_for_what_it_has_received);
	suite_add_tcase(s, t);
	return s;
}
