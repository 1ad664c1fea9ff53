/* SPDX-License-Identifier: Apache-2.0 */
/* Members of a quorum come, go and are replaced while it works.  TS_QUORUM_SEEDS, TS_QUORUM_FIRST: more seeds. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/quorum/member/member_state.h"
#include "tests/lib/test_main.h"
#include "tests/unit/quorum/cluster.h"

static bool settled(void *ctx)
{
	return cluster_settled(ctx);
}

static bool run_until_settled(struct cluster *c, uint64_t ms)
{
	return world_run_until(c->world, c->world->now + ms * MS_NS, settled, c);
}

static void open_three(struct cluster *c, uint64_t seed)
{
	cluster_open(c, seed, 3);
	c->opts.preferred = "q3";
	for (uint32_t i = 0; i < 3; i++)
		cluster_boot(c, i);
	ck_assert(run_until_settled(c, 5000));
}

/* A new machine of the same name. */
static void new_disk(struct cluster *c, uint32_t i)
{
	uint8_t *zero = calloc(1, MEMBER_FILE_BYTES);

	cluster_run_ms(c, 1); /* mail on its way would belong to nobody */
	if (c->n[i].node->up)
		cluster_crash(c, i, WORLD_CRASH_POWER);
	sim_disk_poke(c->n[i].disk, 0, zero, MEMBER_FILE_BYTES);
	free(zero);
}

static int ask_with(struct cluster *c, uint32_t at, enum members_ask_kind kind, const char *name,
		    const char *address, bool work)
{
	struct members_ask m = {.kind = kind, .timeout_ms = 20000};
	const struct members_answer *a = &authority_status(c->n[at].authority)->change;
	uint64_t ticket;
	int rc;

	snprintf(m.name, sizeof(m.name), "%s", name);
	snprintf(m.address, sizeof(m.address), "%s", address);
	rc = authority_members(c->n[at].authority, &m, &ticket);
	if (rc < 0)
		return rc;
	for (uint32_t i = 0; i < 2200 && (a->ticket != ticket || !a->done); i++) {
		cluster_run_ms(c, 10);
		if (i % 10 == 0 && work)
			cluster_work(c);
	}
	ck_assert_msg(a->ticket == ticket && a->done, "no answer");
	cluster_run_ms(c, 20); /* a crash would lose mail that is on its way */
	return a->rc;
}

static int ask(struct cluster *c, uint32_t at, enum members_ask_kind kind, const char *name,
	       const char *address)
{
	return ask_with(c, at, kind, name, address, true);
}

static const char *words(struct cluster *c, uint32_t at)
{
	return authority_status(c->n[at].authority)->change.text;
}

static const struct authority_member *named(struct cluster *c, uint32_t at, const char *name)
{
	const struct authority_status *s = authority_status(c->n[at].authority);

	for (uint32_t i = 0; i < s->member_count; i++)
		if (strcmp(s->member[i].name, name) == 0)
			return &s->member[i];
	return NULL;
}

START_TEST(a_witness_that_died_for_good_is_replaced_and_has_a_vote)
{
	struct cluster c;

	open_three(&c, 1);
	for (uint32_t i = 0; i < 30; i++) {
		cluster_work(&c);
		cluster_run_ms(&c, 30);
	}
	new_disk(&c, 2);
	cluster_boot(&c, 2);
	cluster_run_ms(&c, 2000);
	ck_assert_int_eq(cluster_status(&c, 2).state, MEMBER_FORMING);
	ck_assert_ptr_nonnull(strstr(cluster_status(&c, 2).detail, "quorum replace"));
	ck_assert_int_eq(ask(&c, 0, MEMBERS_REPLACE, "q3", ""), 0);
	ck_assert(run_until_settled(&c, 5000));
	cluster_run_ms(&c, 200);
	ck_assert(!named(&c, 1, "q3")->joining);
	cluster_run_ms(&c, 5000);
	ck_assert_int_eq(cluster_leader(&c), 2);		    /* it is the preferred one */
	ck_assert_int_eq(ask(&c, 0, MEMBERS_REPLACE, "q3", ""), 0); /* said again: done */
	cluster_crash(&c, 0, WORLD_CRASH_POWER);
	cluster_run_ms(&c, 3000);
	ck_assert(authority_has_quorum(c.n[1].authority));
	cluster_crash(&c, 2, WORLD_CRASH_POWER);
	cluster_boot(&c, 0);
	cluster_boot(&c, 2);
	ck_assert(run_until_settled(&c, 5000));
	ck_assert_str_eq(c.fault, "");
	cluster_close(&c);
}
END_TEST

/* The log of the others is shortened: the new one gets a snapshot. */
START_TEST(a_new_member_catches_up_by_a_snapshot)
{
	struct cluster c;

	cluster_open(&c, 2, 3);
	c.opts.snapshot_entries = 8;
	for (uint32_t i = 0; i < 3; i++)
		cluster_boot(&c, i);
	ck_assert(run_until_settled(&c, 5000));
	for (uint32_t i = 0; i < 250; i++) {
		cluster_work(&c);
		cluster_run_ms(&c, 30);
	}
	new_disk(&c, 2);
	cluster_boot(&c, 2);
	c.installs = 0;
	ck_assert_int_eq(ask(&c, 1, MEMBERS_REPLACE, "q3", ""), 0);
	ck_assert_uint_gt(c.installs, 0);
	ck_assert(run_until_settled(&c, 5000));
	cluster_crash(&c, 2, WORLD_CRASH_POWER);
	cluster_boot(&c, 2);
	ck_assert(run_until_settled(&c, 5000));
	ck_assert_str_eq(c.fault, "");
	cluster_close(&c);
}
END_TEST

START_TEST(another_member_takes_the_place_of_one_that_was_removed)
{
	struct cluster c;

	cluster_open(&c, 3, 4);
	c.opts.member_count = 3;
	for (uint32_t i = 0; i < 3; i++)
		cluster_boot(&c, i);
	cluster_run_ms(&c, 3000);
	cluster_crash(&c, 2, WORLD_CRASH_POWER);
	ck_assert_int_eq(ask(&c, 0, MEMBERS_REMOVE, "q9", ""), -ERR_NOT_FOUND);
	ck_assert_int_eq(ask(&c, 0, MEMBERS_REMOVE, "q3", ""), 0);
	ck_assert_ptr_null(named(&c, 1, "q3"));
	ck_assert_int_eq(ask(&c, 1, MEMBERS_ADD, "q4", "q4:7000"), -ERR_UNREACHABLE);
	ck_assert_ptr_nonnull(strstr(words(&c, 1), "cannot reach a quorum member at q4:7000"));
	c.peers[2] = c.peers[3]; /* the file of the new one */
	cluster_boot(&c, 3);
	c.peers[2] = (struct member_peer){c.names[2], c.addresses[2]};
	ck_assert_int_eq(ask(&c, 1, MEMBERS_ADD, "q4", "q4:7000"), 0);
	ck_assert_uint_eq(named(&c, 0, "q4")->id, 3);
	ck_assert_str_eq(named(&c, 0, "q4")->address, "q4:7000");

	/* The old one is heard by nobody; the files of the others need not be edited. */
	cluster_boot(&c, 2);
	cluster_crash(&c, 0, WORLD_CRASH_POWER);
	cluster_boot(&c, 0);
	cluster_run_ms(&c, 3000);
	ck_assert(authority_has_quorum(c.n[0].authority));
	ck_assert(!authority_has_quorum(c.n[2].authority));
	const struct member_status status = cluster_status(&c, 0);
	ck_assert_str_eq(
		status.notice,
		"q4 is a quorum member at q4:7000, but the configuration file does not list it");
	cluster_crash(&c, 1, WORLD_CRASH_POWER);
	cluster_run_ms(&c, 3000);
	ck_assert(authority_has_quorum(c.n[0].authority));
	ck_assert_str_eq(c.fault, "");
	cluster_close(&c);
}
END_TEST

/* G5: the one that was asked first has taken the old one out, and is lost before the new one is in. */
START_TEST(a_replacement_that_broke_off_is_said_again_at_another_member)
{
	struct members_ask m = {.kind = MEMBERS_REPLACE, .name = "q3", .timeout_ms = 8000};
	struct cluster c;
	uint64_t ticket;

	open_three(&c, 9);
	new_disk(&c, 2);
	cluster_boot(&c, 2);
	ck_assert_int_eq(authority_members(c.n[0].authority, &m, &ticket), 0);
	for (uint32_t i = 0; i < 8000 && named(&c, 1, "q3") != NULL; i++)
		cluster_run_ms(&c, 1);
	ck_assert_ptr_null(named(&c, 1, "q3"));
	cluster_crash(&c, 0, WORLD_CRASH_POWER);
	cluster_boot(&c, 0);
	ck_assert_msg(ask(&c, 1, MEMBERS_REPLACE, "q3", "") == 0, "%s", words(&c, 1));
	ck_assert(run_until_settled(&c, 5000));
	ck_assert_str_eq(c.fault, "");
	cluster_close(&c);
}
END_TEST

START_TEST(what_would_leave_no_majority_is_refused)
{
	struct members_ask m = {.kind = MEMBERS_REPLACE, .name = "q3", .timeout_ms = 4000};
	struct cluster c;
	uint64_t ticket;

	open_three(&c, 4);
	cluster_crash(&c, 2, WORLD_CRASH_POWER);
	cluster_run_ms(&c, 2000);
	ck_assert_int_eq(ask(&c, 0, MEMBERS_REMOVE, "q2", ""), -ERR_NO_QUORUM);
	ck_assert_int_eq(ask(&c, 0, MEMBERS_REMOVE, "q1", ""), -ERR_INVALID); /* itself */
	ck_assert_int_eq(authority_members(c.n[0].authority, &m, &ticket), 0);
	ck_assert_int_eq(authority_members(c.n[0].authority, &m, &ticket), -ERR_BUSY);
	cluster_run_ms(&c, 8000);
	ck_assert(authority_status(c.n[0].authority)->change.done);
	ck_assert_int_lt(authority_status(c.n[0].authority)->change.rc, 0);
	ck_assert_ptr_nonnull(named(&c, 0, "q3")); /* nobody came: it was not taken out */
	cluster_crash(&c, 1, WORLD_CRASH_POWER);
	cluster_run_ms(&c, 2000);
	ck_assert_int_eq(ask(&c, 0, MEMBERS_REMOVE, "q3", ""), -ERR_NO_QUORUM);
	ck_assert_str_eq(c.fault, "");
	cluster_close(&c);
}
END_TEST

/* An older copy of its file: refused, told why, and in again when it is emptied. */
START_TEST(a_log_that_went_back_is_let_in_again_when_it_is_emptied)
{
	uint8_t *old = malloc(MEMBER_FILE_BYTES);
	struct cluster c;

	open_three(&c, 5);
	sim_disk_peek(c.n[2].disk, 0, old, MEMBER_FILE_BYTES);
	for (uint32_t i = 0; i < 50; i++) {
		cluster_work(&c);
		cluster_run_ms(&c, 50);
	}
	cluster_crash(&c, 2, WORLD_CRASH_POWER);
	sim_disk_poke(c.n[2].disk, 0, old, MEMBER_FILE_BYTES);
	free(old);
	cluster_boot(&c, 2);
	cluster_run_ms(&c, 3000);
	ck_assert_ptr_nonnull(strstr(named(&c, 0, "q3")->note, "is stale"));
	ck_assert_int_eq(ask(&c, 0, MEMBERS_REPLACE, "q3", ""), -ERR_EXISTS);
	ck_assert_ptr_nonnull(strstr(words(&c, 0), "empty its state directory"));
	new_disk(&c, 2);
	cluster_boot(&c, 2);
	ck_assert_int_eq(ask(&c, 0, MEMBERS_REPLACE, "q3", ""), 0);
	ck_assert(run_until_settled(&c, 5000));
	ck_assert_str_eq(c.fault, "");
	cluster_close(&c);
}
END_TEST

/* It knows the one who leads now by his old disk only. */
START_TEST(a_member_that_was_away_while_another_was_replaced_hears_of_it)
{
	struct cluster c;

	cluster_open(&c, 6, 5);
	c.opts.preferred = "q3";
	for (uint32_t i = 0; i < 5; i++)
		cluster_boot(&c, i);
	ck_assert(run_until_settled(&c, 5000));
	cluster_crash(&c, 4, WORLD_CRASH_POWER);
	new_disk(&c, 2);
	cluster_boot(&c, 2);
	ck_assert_int_eq(ask(&c, 0, MEMBERS_REPLACE, "q3", ""), 0);
	cluster_run_ms(&c, 6000);
	ck_assert_int_eq(cluster_leader(&c), 2);
	cluster_boot(&c, 4);
	ck_assert(run_until_settled(&c, 5000));
	ck_assert_str_eq(c.fault, "");
	cluster_close(&c);
}
END_TEST

/* It would get its vote for what it has written down, and stop at what it cannot read. */
START_TEST(a_new_member_that_cannot_read_the_state_is_refused)
{
	struct vg_cmd cmd = {.kind = VG_CREATE, .name = "strict", .site = 1, .incarnation = 1};
	struct cluster c;

	open_three(&c, 8);
	cmd.vg.b[0] = 99;
	cmd.config.min_isr = 1;
	cmd.config.strict_reads = 1;
	cmd.site_count = 1;
	cmd.sites[0].id = 1;
	cmd.sites[0].replica.b[0] = 1;
	ck_assert_int_eq(authority_propose(c.n[0].authority, &cmd, 1), 0);
	cluster_run_ms(&c, 500);
	ck_assert_ptr_nonnull(authority_view_by_name(c.n[1].authority, "strict"));
	new_disk(&c, 2);
	cluster_boot(&c, 2);
	cluster_run_ms(&c, 500);
	c.n[2].member->identity.fsm_version = 1;
	member_identify(c.n[2].member);
	ck_assert_int_eq(ask(&c, 0, MEMBERS_REPLACE, "q3", ""), -ERR_VERSION);
	ck_assert_ptr_nonnull(named(&c, 0, "q3"));
	cluster_close(&c);
}
END_TEST

/* Its state went back, it stays refused, and it comes first among those who are invited. */
START_TEST(a_refused_member_does_not_keep_a_new_one_out)
{
	uint8_t *old = malloc(MEMBER_FILE_BYTES);
	struct cluster c;

	cluster_open(&c, 7, 4);
	for (uint32_t i = 0; i < 4; i++)
		cluster_boot(&c, i);
	ck_assert(run_until_settled(&c, 5000));
	sim_disk_peek(c.n[0].disk, 0, old, MEMBER_FILE_BYTES);
	for (uint32_t i = 0; i < 50; i++) {
		cluster_work(&c);
		cluster_run_ms(&c, 50);
	}
	cluster_crash(&c, 0, WORLD_CRASH_POWER);
	sim_disk_poke(c.n[0].disk, 0, old, MEMBER_FILE_BYTES);
	free(old);
	cluster_boot(&c, 0);
	cluster_run_ms(&c, 3000);
	ck_assert_ptr_nonnull(strstr(named(&c, 1, "q1")->note, "is stale"));
	new_disk(&c, 3);
	cluster_boot(&c, 3);
	ck_assert_msg(ask(&c, 1, MEMBERS_REPLACE, "q4", "") == 0, "%s", words(&c, 1));
	ck_assert_str_eq(c.fault, "");
	cluster_close(&c);
}
END_TEST

static void cut(struct cluster *c, uint32_t a, uint32_t b, bool on)
{
	world_cut(c->n[a].node, c->n[b].node, on);
	world_cut(c->n[b].node, c->n[a].node, on);
}

/* It knows that the old disk of who leads now was taken out, not who came in; and it is its part to call him. */
START_TEST(a_member_that_was_away_while_its_leader_came_in_hears_of_him)
{
	struct members_ask m = {.kind = MEMBERS_REPLACE, .name = "q1", .timeout_ms = 20000};
	struct cluster c;
	uint64_t ticket;

	cluster_open(&c, 13, 4);
	c.opts.preferred = "q1";
	for (uint32_t i = 0; i < 4; i++)
		cluster_boot(&c, i);
	ck_assert(run_until_settled(&c, 5000));
	cut(&c, 0, 1, true); /* else they would know of each other that they do not */
	new_disk(&c, 0);
	cluster_boot(&c, 0);
	ck_assert_int_eq(authority_members(c.n[2].authority, &m, &ticket), 0);
	for (uint32_t i = 0; i < 800000 && c.n[1].member->name[1][0] != '\0'; i++)
		world_run_for(c.world, MS_NS / 100);
	ck_assert_int_eq(c.n[1].member->name[1][0], '\0');
	for (uint32_t i = 0; i < 4; i++)
		cut(&c, 1, i, true);
	cluster_run_ms(&c, 12000);
	ck_assert_int_eq(cluster_leader(&c), 0);
	for (uint32_t i = 0; i < 4; i++)
		cut(&c, 1, i, false);
	ck_assert(run_until_settled(&c, 8000));
	ck_assert_str_eq(c.fault, "");
	cluster_close(&c);
}
END_TEST

/* What it has of the log so far says that its number, then another disk's, had the only vote. */
START_TEST(a_new_member_that_is_cut_off_halfway_does_not_lead_alone)
{
	struct members_ask m = {.kind = MEMBERS_ADD, .name = "q1", .address = "q1:7000"};
	struct cluster c;
	uint64_t ticket;

	m.timeout_ms = 20000;
	for (uint32_t last = 2; last <= 5; last++) {
		const struct consensus *log;

		cluster_open(&c, 10 + last, 2);
		for (uint32_t i = 0; i < 2; i++)
			cluster_boot(&c, i);
		ck_assert(run_until_settled(&c, 5000));
		for (uint32_t i = 2; i-- > 0;) { /* q2, then q1 */
			ck_assert_msg(ask_with(&c, 1 - i, MEMBERS_REMOVE, c.names[i], "", false) ==
					      0,
				      "%s", words(&c, 1 - i));
			new_disk(&c, i);
			cluster_boot(&c, i);
			if (i == 1)
				ck_assert_int_eq(
					ask_with(&c, 0, MEMBERS_ADD, "q2", "q2:7000", false), 0);
		}
		ck_assert_int_eq(authority_members(c.n[1].authority, &m, &ticket), 0);
		for (uint32_t i = 0; i < 200000; i++) {
			world_run_for(c.world, MS_NS / 20);
			log = c.n[0].member->consensus;
			if (log != NULL && consensus_last_index(log) >= last)
				break;
		}
		ck_assert(c.n[0].member->joining);
		cluster_crash(&c, 1, WORLD_CRASH_POWER); /* nobody tells it more */
		cluster_run_ms(&c, 3000);
		log = c.n[0].member->consensus;
		ck_assert_msg(consensus_role(log) != CONSENSUS_LEADER, "it leads, %u", last);
		ck_assert(!authority_has_quorum(c.n[0].authority));
		cluster_crash(&c, 0, WORLD_CRASH_POWER);
		cluster_boot(&c, 0);
		cluster_run_ms(&c, 3000);
		ck_assert_msg(!authority_has_quorum(c.n[0].authority), "restarted, %u", last);
		cluster_boot(&c, 1);
		ck_assert(run_until_settled(&c, 8000));
		ck_assert_str_eq(c.fault, "");
		cluster_close(&c);
	}
}
END_TEST

/* Members lose their disks again and again, crash and are replaced; I8 is checked after every event. */
static void storm(uint64_t seed)
{
	struct cluster c;
	uint32_t done = 0;

	cluster_open(&c, seed, seed % 4 == 0 ? 5 : 3 + (uint32_t)(seed % 4 == 2));
	c.opts.snapshot_entries = 4 + (uint32_t)(seed % 37);
	if (seed % 2 == 0)
		c.opts.preferred = "q2";
	for (uint32_t i = 0; i < c.count; i++)
		cluster_boot(&c, i);
	ck_assert_msg(run_until_settled(&c, 8000), "seed %lu", seed);
	for (uint32_t round = 0; round < 8 && c.fault[0] == 0; round++) {
		uint32_t lost = (uint32_t)(prng_u64(&c.prng) % c.count), at = (lost + 1) % c.count;
		struct members_ask m = {.kind = MEMBERS_REPLACE, .timeout_ms = 3000};
		uint64_t ticket;

		memcpy(m.name, c.names[lost], sizeof(c.names[lost]));
		new_disk(&c, lost);
		cluster_boot(&c, lost);
		for (uint32_t tries = 0; tries < 40; tries++) {
			const struct members_answer *a =
				&authority_status(c.n[at].authority)->change;

			(void)!authority_members(c.n[at].authority, &m, &ticket);
			for (uint32_t i = 0; i < 20; i++) {
				cluster_work(&c);
				cluster_run_ms(&c, 10 + prng_u64(&c.prng) % 60);
			}
			if (a->done && a->rc == 0 && cluster_settled(&c))
				break;
			if (prng_u64(&c.prng) % 6 == 0) { /* anybody */
				uint32_t i = (uint32_t)(prng_u64(&c.prng) % c.count);

				cluster_crash(&c, i, WORLD_CRASH_POWER);
				cluster_boot(&c, i);
			}
		}
		ck_assert_msg(run_until_settled(&c, 15000), "seed %lu round %u: %s %s", seed, round,
			      c.fault, words(&c, at));
		done++;
	}
	cluster_run_ms(&c, 1);
	ck_assert_msg(c.fault[0] == 0, "seed %lu: %s", seed, c.fault);
	ck_assert_uint_eq(done, 8);
	cluster_close(&c);
}

START_TEST(seeds_of_lost_disks_keep_raft_safe_and_live)
{
	const char *first = getenv("TS_QUORUM_FIRST"), *many = getenv("TS_QUORUM_SEEDS");
	uint64_t from = first != NULL ? strtoull(first, NULL, 10) : 1000;
	uint64_t n = many != NULL ? strtoull(many, NULL, 10) : 12;

	for (uint64_t seed = from; seed < from + n; seed++)
		storm(seed);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("quorum-members");
	TCase *t = tcase_create("members"), *half = tcase_create("halfway");

	tcase_set_timeout(t, 0);
	tcase_set_timeout(half, 0);
	tcase_add_test(t, a_witness_that_died_for_good_is_replaced_and_has_a_vote);
	tcase_add_test(t, a_new_member_catches_up_by_a_snapshot);
	tcase_add_test(t, another_member_takes_the_place_of_one_that_was_removed);
	tcase_add_test(t, a_replacement_that_broke_off_is_said_again_at_another_member);
	tcase_add_test(t, what_would_leave_no_majority_is_refused);
	tcase_add_test(t, a_log_that_went_back_is_let_in_again_when_it_is_emptied);
	tcase_add_test(t, a_member_that_was_away_while_another_was_replaced_hears_of_it);
	tcase_add_test(half, a_member_that_was_away_while_its_leader_came_in_hears_of_him);
	tcase_add_test(half, a_new_member_that_cannot_read_the_state_is_refused);
	tcase_add_test(half, a_refused_member_does_not_keep_a_new_one_out);
	tcase_add_test(half, a_new_member_that_is_cut_off_halfway_does_not_lead_alone);
	tcase_add_test(t, seeds_of_lost_disks_keep_raft_safe_and_live);
	suite_add_tcase(s, t);
	suite_add_tcase(s, half);
	return s;
}
