/* SPDX-License-Identifier: Apache-2.0 */
/* The roster: its encoding, the decisions about it, and what it means for groups. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/quorum/fsm/roster_change.h"
#include "engine/quorum/fsm/voters.h"
#include "engine/quorum/rules/move.h"
#include "tests/lib/test_main.h"
#include "tests/unit/quorum/cluster.h"

static struct roster_seed seed;
static struct roster now, next;
static struct roster_request request;
static struct fsm *groups;

static struct roster_site site(uint16_t id, const char *name, const char *zone)
{
	struct roster_site s = {.id = id, .voter = id < ROSTER_FIRST_ID};

	snprintf(s.name, sizeof(s.name), "%s", name);
	snprintf(s.zone, sizeof(s.zone), "%s", zone);
	snprintf(s.address, sizeof(s.address), "%s:1", name);
	return s;
}

static void list(struct roster *r, uint16_t id, const char *name, const char *zone)
{
	struct roster_site s = site(id, name, zone);

	ck_assert_int_eq(roster_add(r, &s), 0);
}

static void setup(void)
{
	memset(&seed, 0, sizeof(seed));
	memset(&now, 0, sizeof(now));
	list(&seed.file, 1, "east", "a");
	list(&seed.file, 2, "west", "b");
	seed.self = site(1, "east", "a");
	ck_assert_int_eq(fsm_open(&groups), 0);
}

static void teardown(void)
{
	fsm_close(&groups);
}

/* Run a request at east to its end, as if every proposal were committed. */
static int ask(enum members_ask_kind kind, const char *name)
{
	struct members_ask a = {.ticket = request.answer.ticket + 1, .kind = kind};

	snprintf(a.name, sizeof(a.name), "%s", name);
	snprintf(a.address, sizeof(a.address), "%s:1", name);
	roster_request_start(&request, &a, 1, 0);
	while (!request.answer.done) {
		(void)roster_merge(fsm_roster(groups), &seed, 1, &next);
		if (roster_request_apply(&request, fsm_roster(groups), &next, groups, 1))
			ck_assert_int_eq(fsm_roster_apply(groups, now.version, &next), 0);
		if (fsm_roster(groups) != NULL)
			now = *fsm_roster(groups);
	}
	return request.answer.rc;
}

static struct vg_cmd create(uint32_t number, uint32_t primary, uint32_t peer)
{
	struct vg_cmd c = {
		.kind = VG_CREATE, .site = primary, .site_count = 2, .config.min_isr = 1};

	memcpy(c.vg.b, &number, sizeof(number));
	snprintf(c.name, sizeof(c.name), "%063u", number);
	c.sites[0].id = primary;
	c.sites[1].id = peer;
	return c;
}

START_TEST(the_first_change_records_the_ids_of_the_file)
{
	ck_assert_int_eq(ask(MEMBERS_SITE_ADD, "west"), 0);
	ck_assert(request.answer.unchanged && fsm_roster(groups) == NULL);
	ck_assert_int_eq(ask(MEMBERS_SITE_ADD, "north"), 0);
	ck_assert(!request.answer.unchanged && request.answer.site == ROSTER_FIRST_ID);
	ck_assert(roster_named(&now, "west")->id == 2 && !roster_named(&now, "north")->voter);
	ck_assert_int_eq(ask(MEMBERS_SITE_ADD, "north"), 0);
	ck_assert(request.answer.unchanged && request.answer.site == ROSTER_FIRST_ID);
}
END_TEST

START_TEST(an_id_is_never_used_again)
{
	uint32_t last = 0;

	ck_assert_int_eq(ask(MEMBERS_SITE_REMOVE, "west"), 0);
	for (uint32_t i = 0; i < 2 * ROSTER_REMOVED_MAX; i++) {
		ck_assert_int_eq(ask(MEMBERS_SITE_ADD, "north"), 0);
		ck_assert_uint_gt(request.answer.site, last);
		last = request.answer.site;
		ck_assert_int_eq(ask(MEMBERS_SITE_REMOVE, "north"), 0);
	}
	ck_assert_msg(roster_named(&now, "west") == NULL, "the file must not bring it back");
	ck_assert_str_eq(roster_fault(&now, 2, "west"), ROSTER_REMOVED_TEXT);
	next = now;
	next.version++;
	next.sites[next.count++] = site(2, "west", "");
	ck_assert_int_eq(fsm_roster_apply(groups, now.version, &next), -ERR_REFUSED);
}
END_TEST

START_TEST(a_full_roster_is_refused_more_and_is_wholly_checked)
{
	static uint8_t bytes[ROSTER_BYTES_MAX], again[ROSTER_BYTES_MAX];
	char name[ROSTER_NAME_BYTES];
	uint32_t count;

	for (uint32_t i = 2; i < CLUSTER_SITES_MAX; i++) {
		snprintf(name, sizeof(name), "%032u", i);
		ck_assert_int_eq(ask(MEMBERS_SITE_ADD, name), 0);
	}
	ck_assert_int_eq(ask(MEMBERS_SITE_ADD, "more"), -ERR_FULL);
	count = roster_encode(&now, bytes);
	ck_assert_int_eq(roster_decode(bytes, count, &next), 0);
	ck_assert(roster_encode(&next, again) == count && memcmp(bytes, again, count) == 0);
	for (uint32_t cut = 0; cut < count; cut += 7)
		if (roster_decode(bytes, cut, &next) != -ERR_CORRUPT)
			ck_abort_msg("%u of %u bytes are accepted", cut, count);
	now.sites[5].id = now.sites[4].id;
	ck_assert_int_eq(roster_decode(bytes, roster_encode(&now, bytes), &next), -ERR_CORRUPT);
}
END_TEST

START_TEST(a_removal_and_a_new_replica_exclude_each_other)
{
	struct vg_cmd first = create(1, 1, 32), second = create(2, 1, 33);

	ck_assert_int_eq(ask(MEMBERS_SITE_ADD, "north"), 0);
	ck_assert_int_eq(ask(MEMBERS_SITE_ADD, "south"), 0);
	next = now;
	next.version++;
	roster_remove(&next, 32, "north");
	ck_assert_int_eq(fsm_apply(groups, &first, NULL), 0);
	ck_assert_int_eq(fsm_roster_apply(groups, now.version, &next), -ERR_IN_USE);
	ck_assert_int_eq(ask(MEMBERS_SITE_REMOVE, "north"), -ERR_IN_USE);
	ck_assert_int_eq(ask(MEMBERS_SITE_REMOVE, "south"), 0);
	ck_assert_int_eq(fsm_apply(groups, &second, NULL), -ERR_REFUSED);
}
END_TEST

START_TEST(a_removal_is_not_refused_by_state_that_may_be_outdated)
{
	struct vg_cmd group = create(1, 1, 32);

	ck_assert_int_eq(ask(MEMBERS_SITE_ADD, "north"), 0);
	ck_assert_int_eq(fsm_apply(groups, &group, NULL), 0);
	ck_assert_int_eq(ask(MEMBERS_SITE_REMOVE, "north"), -ERR_IN_USE);
	ck_assert_uint_eq(fsm_roster(groups)->request, request.tag);
	ck_assert_ptr_nonnull(roster_named(fsm_roster(groups), "north"));
}
END_TEST

/* A site is its zone, in capitals if it votes, and its health as a digit.  A witness votes too. */
static struct voter_facts lay_out(const char *layout)
{
	struct voter_facts facts = {.witnesses = 1};

	memset(&now, 0, sizeof(now));
	for (; *layout != '\0'; layout += 2, now.count++) {
		now.sites[now.count].zone[0] = (char)tolower(layout[0]);
		now.sites[now.count].voter = isupper(layout[0]) != 0;
		facts.health[now.count] = (enum voter_health)(layout[1] - '0');
	}
	return facts;
}

static const char *votes(void)
{
	static char text[CLUSTER_SITES_MAX + 1];

	for (uint32_t i = 0; i < now.count; i++)
		text[i] = (char)(now.sites[i].voter ? toupper(now.sites[i].zone[0])
						    : now.sites[i].zone[0]);
	text[now.count] = '\0';
	return text;
}

START_TEST(a_vote_goes_to_the_same_zone_or_to_the_one_with_fewest)
{
	static const char *const cases[][2] = {
		{"A0B4a3c4b4", "aBAcb"}, /* lost: its own zone first */
		{"A0B4a1c3b4", "aBaCb"}, /* then the zone with the fewest votes */
		{"A0B4b4", "aBB"},	 /* then any live site */
		{"A0B4a2", "aBA"},	 /* even one that yields */
		{"A0B4a4a3", "aBAa"},	 /* a stable site before a recent one */
		{"A1B4a4", "ABa"},	 /* a short absence moves nothing */
		{"A2B4a3", "aBA"},	 /* yielding */
		{"A2B4b4a2", "ABba"},	 /* but not if one zone would have the majority */
		{"a3B4B4", "aBB"},	 /* the vote returns to a zone */
		{"a4B4B4", "AbB"},	 /* when that is stable */
	};
	struct voter_facts facts;

	for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
		facts = lay_out(cases[i][0]);
		(void)voters_repair(&now, &facts);
		ck_assert_str_eq(votes(), cases[i][1]);
		ck_assert_int_eq(voters_repair(&now, &facts).cause, VOTE_UNCHANGED);
	}
	facts = lay_out("A0B4a4a4");
	now.sites[2].async = now.sites[3].leaving = true;
	ck_assert_int_eq(voters_repair(&now, &facts).cause, VOTE_UNCHANGED);
}
END_TEST

START_TEST(five_voters_keep_the_spread_over_zones)
{
	struct voter_facts facts = lay_out("A4B4b4b4b4");

	ck_assert_ptr_nonnull(voters_resize(&now, &facts, 5));
	ck_assert_str_eq(votes(), "ABbbb");
	facts = lay_out("A4B4a4b4b4");
	facts.witness_lost = true;
	ck_assert_int_eq(voters_repair(&now, &facts).cause, VOTE_WITNESS_LOST);
	ck_assert_str_eq(votes(), "ABAbB");
	facts.health[0] = VOTER_ABSENT;
	ck_assert_ptr_null(voters_resize(&now, &facts, 3));
	ck_assert_str_eq(votes(), "aBAbb");
}
END_TEST

START_TEST(automatic_growth_ends_when_a_witness_is_stable_again)
{
	struct voter_facts facts = lay_out("A4B4a4b4");

	facts.witness_lost = facts.witness_unstable = true;
	ck_assert_int_eq(voters_repair(&now, &facts).cause, VOTE_WITNESS_LOST);
	facts.witness_lost = false;
	ck_assert_int_eq(voters_repair(&now, &facts).cause, VOTE_UNCHANGED);
	facts.witness_unstable = false;
	facts.witnesses = 0; /* it is being replaced */
	ck_assert_int_eq(voters_repair(&now, &facts).cause, VOTE_UNCHANGED);
	facts.witnesses = 1;
	facts.health[0] = facts.health[2] = VOTER_ABSENT; /* zone b would get the majority */
	ck_assert_int_eq(voters_repair(&now, &facts).cause, VOTE_UNCHANGED);
	facts.health[2] = VOTER_READY;
	ck_assert_int_eq(voters_repair(&now, &facts).cause, VOTE_WITNESS_BACK);
	ck_assert_str_eq(votes(), "aBAb");
	ck_assert(!now.grown);
	facts = lay_out("A4B4A4B4"); /* chosen, or grown under an earlier version */
	ck_assert_int_eq(voters_repair(&now, &facts).cause, VOTE_UNCHANGED);
}
END_TEST

START_TEST(growth_is_recorded_in_a_field_that_earlier_versions_preserve)
{
	uint8_t plain[ROSTER_BYTES_MAX], grown[ROSTER_BYTES_MAX];
	uint32_t bytes;

	ck_assert_int_eq(ask(MEMBERS_SITE_ADD, "north"), 0);
	bytes = roster_encode(&now, plain);
	now.grown = true;
	ck_assert_uint_eq(roster_encode(&now, grown), bytes);
	ck_assert_int_eq(roster_decode(grown, bytes, &next), 0);
	ck_assert(next.grown && next.request == now.request);
	plain[17] |= 0x80; /* in the tag of the last request */
	ck_assert_mem_eq(plain, grown, bytes);
}
END_TEST

START_TEST(a_zone_is_weak_only_if_three_voters_would_survive_its_loss)
{
	(void)lay_out("A4B4B4");
	ck_assert_str_eq(voters_weak_zone(&now, 1), "b");
	ck_assert_ptr_null(voters_weak_zone(&now, 0));
	now.grown = true;
	ck_assert_ptr_null(voters_weak_zone(&now, 1));
	(void)lay_out("A4B4B4B4");
	ck_assert_str_eq(voters_weak_zone(&now, 1), "b");
	(void)lay_out("A4A4B4B4");
	ck_assert_ptr_null(voters_weak_zone(&now, 1));
	(void)lay_out("B4B4B4B4");
	ck_assert_ptr_null(voters_weak_zone(&now, 1));
}
END_TEST

START_TEST(a_saved_roster_restores_only_its_own_cluster)
{
	ck_assert_int_eq(ask(MEMBERS_SITE_ADD, "north"), 0);
	seed.saved = now;
	ck_assert(roster_merge(NULL, &seed, 1, &next) && next.count == 3);
	seed.saved.version += 5;
	snprintf(seed.saved.sites[2].name, ROSTER_NAME_BYTES, "foreign");
	ck_assert(!roster_merge(&now, &seed, 1, &next));
}
END_TEST

START_TEST(a_view_with_new_ids_keeps_its_pair_and_its_retired_sites)
{
	struct vg_cmd c = create(1, 40, 65535);
	uint8_t bytes[FSM_VIEW_BYTES_MAX];
	struct vg_view v, back;

	c.sites[c.site_count++] = (struct vg_site){.id = 50, .mode = VG_SITE_ASYNC};
	c.sites[c.site_count++] = (struct vg_site){.id = 33, .mode = VG_SITE_ASYNC};
	vg_retire(&c.config, 4000);
	ck_assert_int_eq(fsm_apply(groups, &c, &v), 0);
	vg_move(&v, 50, 1, &v.vg);
	ck_assert_int_eq(fsm_view_decode(bytes, (uint32_t)fsm_view_encode(&v, bytes), &back), 0);
	ck_assert(vg_sync_count(&back) == 1 && site_set_has(&back.config.retired, 4000));
	vg_move(&back, 33, 1, &v.vg);
	ck_assert_uint_eq(vg_sync_count(&back), 1);
	vg_move(&back, 65535, 1, &v.vg);
	ck_assert(vg_sync_count(&back) == 2 && vg_is_sync(&back, 40));
}
END_TEST

static void configure(struct cluster *c, uint32_t i, struct member_opts *opts)
{
	opts->seed = i == 0 ? &seed : NULL;
}

static bool has_all_groups(struct cluster *c, uint32_t i)
{
	for (uint32_t ms = 0; ms < 20000 && authority_view_count(c->n[i].authority) < VG_COUNT_MAX;
	     ms += 50)
		cluster_run_ms(c, 50);
	return authority_view_count(c->n[i].authority) == VG_COUNT_MAX;
}

static void create_some(struct cluster *c)
{
	static struct vg_cmd cmds[VG_BATCH_OLD];
	uint32_t first = authority_view_count(c->n[0].authority);

	for (uint32_t i = 0; i < VG_BATCH_OLD; i++) {
		cmds[i] = create(first + i + 1, 1, 2);
		memset(cmds[i].config.allow, 'a', ALLOW_BYTES_MAX);
		for (uint32_t at = 30; at < ALLOW_BYTES_MAX - 1; at += 30)
			cmds[i].config.allow[at] = ',';
	}
	for (uint32_t i = 0; i < VG_BATCH_OLD; i += VG_BATCH_OLD / 2) /* so much fits one entry */
		(void)authority_propose(c->n[0].authority, cmds + i, VG_BATCH_OLD / 2);
	cluster_run_ms(c, 200);
}

START_TEST(the_most_groups_are_saved_and_sent_in_a_snapshot)
{
	struct cluster c;

	cluster_open(&c, 1, 3);
	c.world->check = NULL; /* it hashes small states only */
	c.configure = configure;
	c.opts.snapshot_entries = 4;
	memset(&seed, 0, sizeof(seed));
	list(&seed.file, 1, "q1", "");
	list(&seed.file, 2, "q2", "");
	for (uint32_t i = 0; i < c.count; i++) {
		c.n[i].disk->grow_max = UINT32_MAX;
		cluster_boot(&c, i);
	}
	cluster_run_ms(&c, 3000);
	cluster_crash(&c, 1, WORLD_CRASH_POWER);
	for (uint32_t i = 0; i < 200 && authority_view_count(c.n[0].authority) < VG_COUNT_MAX; i++)
		create_some(&c);
	ck_assert(has_all_groups(&c, 0) && authority_roster(c.n[0].authority) != NULL);
	cluster_boot(&c, 1);
	ck_assert(has_all_groups(&c, 1));
	for (uint32_t i = 0; i < c.count; i++) {
		ck_assert_uint_gt(c.n[i].disk->disk.bytes, MEMBER_FILE_BYTES);
		cluster_crash(&c, i, WORLD_CRASH_POWER);
	}
	for (uint32_t i = 0; i < c.count; i++)
		cluster_boot(&c, i);
	for (uint32_t i = 0; i < c.count; i++)
		ck_assert(has_all_groups(&c, i));
	cluster_close(&c);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("quorum-roster");
	TCase *t = tcase_create("roster");

	tcase_set_timeout(t, 0);
	tcase_add_checked_fixture(t, setup, teardown);
	tcase_add_test(t, the_first_change_records_the_ids_of_the_file);
	tcase_add_test(t, an_id_is_never_used_again);
	tcase_add_test(t, a_full_roster_is_refused_more_and_is_wholly_checked);
	tcase_add_test(t, a_removal_and_a_new_replica_exclude_each_other);
	tcase_add_test(t, a_removal_is_not_refused_by_state_that_may_be_outdated);
	tcase_add_test(t, a_vote_goes_to_the_same_zone_or_to_the_one_with_fewest);
	tcase_add_test(t, five_voters_keep_the_spread_over_zones);
	tcase_add_test(t, automatic_growth_ends_when_a_witness_is_stable_again);
	tcase_add_test(t, growth_is_recorded_in_a_field_that_earlier_versions_preserve);
	tcase_add_test(t, a_zone_is_weak_only_if_three_voters_would_survive_its_loss);
	tcase_add_test(t, a_saved_roster_restores_only_its_own_cluster);
	tcase_add_test(t, a_view_with_new_ids_keeps_its_pair_and_its_retired_sites);
	tcase_add_test(t, the_most_groups_are_saved_and_sent_in_a_snapshot);
	suite_add_tcase(s, t);
	return s;
}
