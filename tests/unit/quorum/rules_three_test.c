/* SPDX-License-Identifier: Apache-2.0 */
/* Transitions, and those rules for three copies whose races the simulator rarely meets. */

#include "engine/quorum/fsm/fsm.h"
#include "tests/lib/test_main.h"
#include "tests/unit/quorum/rules_fixture.h"

static void setup_three(uint32_t self)
{
	setup(self, 0);
	view.site_count = 3;
	view.site[2] = (struct vg_site){.id = 3, .replica = facts.peers[0].store};
	view.isr = 7;
	view.config.three_copies = 1;
	facts.peers[1] = facts.peers[0];
	facts.peers[0].site = self == 1 ? 2 : 1;
	facts.peers[1].site = 3;
	step();
}

static void make_ready(struct rules_peer_facts *p, uint64_t durable)
{
	p->source_ready = true;
	p->source_durable.v = durable;
	rules_granted(&rules, &view, p->site, view.epoch, facts.now, 800);
	step();
}

START_TEST(a_joiner_needs_the_epoch_record_and_a_retry_keeps_its_subject)
{
	setup_three(1);
	view.isr = 1;
	step();
	later(1100);
	facts.commit.v = 100;
	facts.join_lsn.v = 200;
	make_ready(&facts.peers[1], 100);
	ck_assert(!effects.propose);
	make_ready(&facts.peers[1], 200);
	ck_assert(effects.propose && effects.cmd.kind == VG_ADD && effects.cmd.site == 3);
	later(100);
	facts.peers[1].up = false;
	rules_session_lost(&rules, 3, false);
	make_ready(&facts.peers[0], 200);
	ck_assert(effects.propose && effects.cmd.site == 3 && site_set_has(&effects.ack_sites, 3));
}
END_TEST

START_TEST(a_goodbye_voids_only_a_grant_to_its_sender)
{
	setup_three(2);
	ck_assert(rules_ping(&rules, &facts, 1, 3, 800, true));
	view.primary = 3;
	facts.floor_epoch = ++view.epoch;
	step();
	rules_released(&rules);
	later(700);
	step();
	ck_assert_int_eq(effects.role, RULES_SECONDARY);
	ck_assert(rules_ping(&rules, &facts, 3, 4, 800, true));
	rules_released(&rules);
	step();
	ck_assert_int_eq(effects.role, RULES_CLAIMANT);
}
END_TEST

START_TEST(a_restarted_member_that_has_answered_follows_only_under_a_new_cfg)
{
	setup_three(2);
	facts.promised_cfg = view.cfg;
	later(10);
	step();
	ck_assert(!effects.follow && effects.quiesce && !effects.propose);
	ck_assert(rules_ping(&rules, &facts, 1, 3, 800, true));
	step();
	ck_assert(!effects.follow && effects.propose && effects.cmd.kind == VG_TOUCH);
	view.cfg++;
	step();
	ck_assert(effects.follow);
}
END_TEST

START_TEST(a_refused_transition_ends_only_when_cfg_has_advanced)
{
	setup_three(1);
	facts.pause = true;
	facts.next = &view;
	step();
	ck_assert(!effects.admit && effects.sealed && !effects.propose);
	facts.drained = true;
	step();
	ck_assert(effects.propose && effects.cmd.kind == VG_ADOPT);
	facts.pause = false;
	later(6000);
	make_ready(&facts.peers[0], 0);
	ck_assert(effects.propose && effects.cmd.kind == VG_TOUCH);
	make_ready(&facts.peers[1], 0);
	ck_assert(!effects.admit && !effects.may_read && effects.sealed);
	view.cfg++;
	step();
	ck_assert(effects.admit && effects.may_read && !effects.sealed);
}
END_TEST

START_TEST(the_largest_view_survives_its_encoding)
{
	uint8_t bytes[FSM_VIEW_BYTES_MAX];
	struct vg_view back;

	setup_three(1);
	memset(view.name, 'n', NAME_BYTES_MAX);
	memset(view.config.allow, 'a', ALLOW_BYTES_MAX);
	while (site_set_add(&view.config.retired, 100u + view.config.retired.count))
		continue;
	for (view.site_count = 0; view.site_count < SITES_MAX; view.site_count++)
		view.site[view.site_count].id = view.site_count + 1;
	ck_assert_int_eq(fsm_view_decode(bytes, (uint32_t)fsm_view_encode(&view, bytes), &back), 0);
	ck_assert(back.site_count == SITES_MAX && back.config.three_copies == 1);
	ck_assert_str_eq(back.config.allow, view.config.allow);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("rules-three");
	TCase *t = tcase_create("three");

	tcase_add_test(t, a_joiner_needs_the_epoch_record_and_a_retry_keeps_its_subject);
	tcase_add_test(t, a_goodbye_voids_only_a_grant_to_its_sender);
	tcase_add_test(t, a_restarted_member_that_has_answered_follows_only_under_a_new_cfg);
	tcase_add_test(t, a_refused_transition_ends_only_when_cfg_has_advanced);
	tcase_add_test(t, the_largest_view_survives_its_encoding);
	suite_add_tcase(s, t);
	return s;
}
