/* SPDX-License-Identifier: Apache-2.0 */
/* Facts about engine/quorum/rules/rules.c: R11, --solo lease; a primary whose partner changes. */
#include <stdlib.h>
#include <string.h>

#include "engine/quorum/rules/rules.h"
#include "tests/lib/test_main.h"

#define MS(n) ((n)*MS_NS)

static struct vg_view view;
static struct rules rules;
static struct rules_facts facts;
static struct rules_effects effects;

/* Site 1 is primary of a group with the option, site 2 in sync and heard. */
static void setup(void)
{
	struct rules_opts o = {.self = 1,
			       .incarnation = 71,
			       .boot = {MS(1000)},
			       .drop_ms = 600,
			       .lease_ms = 800,
			       .grace_ms = 880,
			       .hold_down_ms = 1000};

	view = (struct vg_view){.cfg = 10,
				.epoch = 3,
				.primary = 1,
				.primary_incarnation = 71,
				.site_count = 2,
				.site = {{.id = 1}, {.id = 2}},
				.isr = 3,
				.config = {.min_isr = 1, .solo = VG_SOLO_LEASE}};
	rules_init(&rules, &o);
	facts = (struct rules_facts){.view = &view,
				     .now = {MS(100000)},
				     .floor_epoch = 3,
				     .floor_cfg = 10,
				     .has_replica = true,
				     .peers[0].up = true,
				     .peers[0].heard = {MS(100000)},
				     .peers[0].incarnation = 5,
				     .opened = true};
}

static void step(void)
{
	facts.peers[0].site = vg_peers(&view, rules.o.self).ids[0];
	rules_step(&rules, &facts, &effects);
}

/* R11: alone it serves as long as the quorum renews its session; in sync it needs the other site only. */
START_TEST(alone_with_solo_lease_it_serves_in_a_session_only)
{
	setup();
	step();
	rules_granted(&rules, &view, facts.peers[0].site, 3, facts.now, 800);
	step();
	ck_assert(effects.may_read && !effects.session);
	view.isr = 1;
	step();
	ck_assert(!effects.may_read && effects.session);
	facts.session_until.v = facts.now.v + MS(500);
	step();
	ck_assert(effects.may_read);
	ck_assert_uint_eq(effects.lease_until.v, facts.session_until.v);
	facts.now.v += MS(500);
	step();
	ck_assert(!effects.may_read);
	facts.session_until.v = UINT64_MAX; /* taken without the quorum, or a site without one */
	step();
	ck_assert(effects.may_read && !effects.session);
}
END_TEST

/* Another site may know of the DROP, or of the option, before this one does. */
START_TEST(a_session_is_needed_from_the_proposal_on)
{
	setup();
	step();
	rules_granted(&rules, &view, facts.peers[0].site, 3, facts.now, 800);
	facts.peers[0].up = false;
	facts.peers[0].heard.v = facts.now.v - MS(600);
	step();
	ck_assert(effects.propose && effects.cmd.kind == VG_DROP);
	ck_assert(effects.session && !effects.may_read);

	setup();
	view.config.solo = VG_SOLO_QUORUM_FREE;
	view.isr = 1;
	step();
	ck_assert(effects.may_read);
	facts.solo_asked = true;
	step();
	ck_assert(effects.session && !effects.may_read);
}
END_TEST

START_TEST(who_was_forced_opens_when_the_old_session_has_ended)
{
	setup();
	view.isr = 1;
	view.last_forced_epoch = view.epoch;
	facts.newest_epoch = 2;
	facts.opened = false;
	step();
	ck_assert_int_eq(effects.role, RULES_OPENING);
	ck_assert(effects.held);
	facts.now.v += MS(VG_SESSION_MS);
	step();
	ck_assert(effects.held);
	facts.now.v += MS(VG_SESSION_GRACE_MS - VG_SESSION_MS);
	step();
	ck_assert(!effects.held);

	setup();
	view.last_forced_epoch = 2; /* long ago: its epoch is in the history */
	facts.newest_epoch = 2;
	facts.opened = false;
	step();
	ck_assert(!effects.held);
}
END_TEST

/* Else every write waits for a site that is no more, or the next one for the hold-down of the last. */
START_TEST(a_joiner_that_is_taken_out_of_the_group_counts_no_more)
{
	setup();
	view.isr = 1;
	facts.peers[0].source_ready = true;
	facts.commit.v = 100;
	facts.peers[0].source_durable.v = 50;
	step();
	ck_assert(rules.peers[0].gated);
	ck_assert(effects.ack_sites.count == 2 && site_set_has(&effects.ack_sites, 1) &&
		  site_set_has(&effects.ack_sites, 2));
	view.site_count = 1;
	view.cfg++;
	facts.floor_cfg = view.cfg;
	step();
	ck_assert(!rules.peers[0].gated);
	ck_assert(effects.ack_sites.count == 1 && site_set_has(&effects.ack_sites, 1));

	setup();
	step(); /* 2 is in sync, and is dropped */
	view.isr = 1;
	view.cfg++;
	facts.peers[0].source_ready = true;
	step();
	ck_assert_uint_gt(effects.hold_down_ms, 0);
	view.site[1].id = 3; /* it has started as often as 2 */
	view.cfg++;
	facts.floor_cfg = view.cfg;
	step();
	ck_assert_uint_eq(effects.hold_down_ms, 0);
	ck_assert(rules.peers[0].gated);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("rules-solo");
	TCase *t = tcase_create("solo");

	tcase_add_test(t, alone_with_solo_lease_it_serves_in_a_session_only);
	tcase_add_test(t, a_session_is_needed_from_the_proposal_on);
	tcase_add_test(t, who_was_forced_opens_when_the_old_session_has_ended);
	tcase_add_test(t, a_joiner_that_is_taken_out_of_the_group_counts_no_more);
	suite_add_tcase(s, t);
	return s;
}
