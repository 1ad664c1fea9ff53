/* SPDX-License-Identifier: Apache-2.0 */
/* The adapter alone: a follower (id 1 of 3), fed by hand.  One test for each mended defect. */
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/quorum/raft/consensus.h"
#include "tests/lib/test_main.h"

#define TERM 5u

struct rig {
	struct consensus *c;
	uint8_t first[512];
	int first_bytes;
	struct quorum_raft out; /* the last message of the last step */
	uint8_t *payload;
	uint64_t now;
};

static void rig_open(struct rig *r)
{
	struct consensus_server servers[3] = {
		{.id = 1, .text = "a 1"}, {.id = 2, .text = "b 2"}, {.id = 3, .text = "c 3"}};
	struct consensus_opts opts = {.id = 1, .heartbeat_ms = 100, .election_ms = 500, .seed = 7};
	struct quorum_entry entry = {.term = 1, .type = QUORUM_CHANGE};
	struct consensus_start start = {
		.now_ms = 1, .term = 1, .first_index = 1, .entries = &entry, .entry_count = 1};

	memset(r, 0, sizeof(*r));
	r->now = 2;
	r->first_bytes = consensus_first_entry(servers, 3, r->first, sizeof(r->first));
	ck_assert_int_gt(r->first_bytes, 0);
	entry.data = r->first;
	entry.bytes = (uint32_t)r->first_bytes;
	ck_assert_int_eq(consensus_open(&opts, &r->c), 0);
	ck_assert_int_eq(consensus_begin(r->c, &start), 0);
}

static void rig_close(struct rig *r)
{
	free(r->payload);
	consensus_close(&r->c);
}

/* Keep the last message that the step sent. */
static bool sent(struct rig *r)
{
	const struct consensus_effects *fx = consensus_effects(r->c);

	if (fx->message_count == 0)
		return false;
	free(r->payload);
	r->payload = fx->messages[fx->message_count - 1].payload;
	fx->messages[fx->message_count - 1].payload = NULL;
	ck_assert_int_eq(
		quorum_raft_decode(r->payload, fx->messages[fx->message_count - 1].bytes, &r->out),
		0);
	return true;
}

static int feed(struct rig *r, const struct quorum_raft *m)
{
	uint8_t bytes[8192];
	int n = quorum_raft_encode(m, bytes, sizeof(bytes));

	ck_assert_int_gt(n, 0);
	return consensus_receive(r->c, r->now++, 2, bytes, (uint32_t)n);
}

/* AppendEntries of leader 2: entries prev+1..last, each of `term` (entry 1 is the configuration). */
static int append(struct rig *r, uint64_t leader_term, uint64_t prev, uint64_t last, uint64_t term,
		  uint64_t commit)
{
	static struct quorum_raft m;

	memset(&m, 0, sizeof(m));
	m.type = QUORUM_APPEND;
	m.term = leader_term;
	m.index = prev;
	m.index_term = prev == 0 ? 0 : prev == 1 ? 1 : term;
	m.commit = commit;
	for (uint64_t i = prev + 1; i <= last; i++)
		m.entries[m.entry_count++] =
			i == 1 ? (struct quorum_entry){.term = 1,
						       .type = QUORUM_CHANGE,
						       .bytes = (uint32_t)r->first_bytes,
						       .data = r->first}
			       : (struct quorum_entry){.term = term,
						       .type = QUORUM_COMMAND,
						       .bytes = 4,
						       .data = (const uint8_t *)"abcd"};
	return feed(r, &m);
}

/* A log of 1..last, all committed, applied and durable, and a snapshot at its end. */
static void fill(struct rig *r, uint64_t last)
{
	const struct consensus_snapshot *s;
	uint8_t *data = malloc(8);
	uint64_t index;

	for (uint64_t i = 2; i <= last; i += 10) {
		ck_assert_int_eq(append(r, TERM, i - 1, i + 9 < last ? i + 9 : last, TERM, last),
				 0);
		ck_assert(consensus_effects(r->c)->append);
		ck_assert_int_eq(consensus_persisted(r->c, r->now), 0);
	}
	while (consensus_next(r->c, &index) != NULL)
		ck_assert_int_eq(consensus_advance(r->c, r->now), 0);
	ck_assert_uint_eq(consensus_applied(r->c), last);
	memset(data, 1, 8);
	s = consensus_take(r->c, &data, 8);
	ck_assert_ptr_nonnull(s);
	ck_assert_int_eq(consensus_taken(r->c, r->now), 0);
	ck_assert_uint_eq(consensus_first_index(r->c), last - CONSENSUS_TRAILING + 1);
}

START_TEST(entries_below_our_snapshot_are_not_appended_again)
{
	struct rig r;

	rig_open(&r);
	fill(&r, 80);
	ck_assert_int_eq(append(&r, TERM, 0, 8, TERM, 80), 0); /* K3 */
	ck_assert(!consensus_effects(r.c)->append);
	ck_assert_uint_eq(consensus_last_index(r.c), 80);
	ck_assert(sent(&r));
	ck_assert_int_eq(r.out.type, QUORUM_APPEND_RESULT);
	ck_assert_uint_eq(r.out.rejected, 0);
	ck_assert_uint_eq(r.out.index, 80);
	/* One that starts below and ends above adds only what is new. */
	ck_assert_int_eq(append(&r, TERM, 30, 85, TERM, 80), 0);
	ck_assert_uint_eq(consensus_effects(r.c)->append_first, 81);
	ck_assert_uint_eq(consensus_last_index(r.c), 85);
	rig_close(&r);
}
END_TEST

START_TEST(a_rejected_pre_vote_tells_our_higher_term)
{
	struct quorum_raft m = {.type = QUORUM_VOTE,
				.version = 2,
				.term = 3,
				.candidate = 2,
				.index = 900,
				.index_term = 2,
				.pre_vote = true};
	struct rig r;

	rig_open(&r);
	ck_assert_int_eq(append(&r, TERM + 20, 1, 4, 2, 1), 0);
	ck_assert_int_eq(consensus_persisted(r.c, r.now), 0);
	ck_assert_int_eq(feed(&r, &m), 0);
	ck_assert(sent(&r));
	ck_assert_int_eq(r.out.type, QUORUM_VOTE_RESULT);
	ck_assert(!r.out.granted && r.out.pre_vote);
	ck_assert_uint_eq(r.out.term, TERM + 20); /* K4 */
	rig_close(&r);
}
END_TEST

START_TEST(a_late_answer_to_a_vote_changes_nothing)
{
	struct quorum_raft m = {.type = QUORUM_VOTE_RESULT, .version = 2, .term = TERM + 1};
	struct rig r;

	rig_open(&r);
	fill(&r, 80);
	for (uint32_t pre_vote = 0; pre_vote < 2; pre_vote++) { /* K8 */
		m.pre_vote = pre_vote != 0;
		ck_assert_int_eq(feed(&r, &m), 0);
		ck_assert(!consensus_effects(r.c)->meta);
		ck_assert(!sent(&r));
		ck_assert_uint_eq(consensus_term(r.c), TERM);
	}
	rig_close(&r);
}
END_TEST

START_TEST(a_stale_append_is_rejected_without_stray_bytes)
{
	struct rig r;

	rig_open(&r);
	fill(&r, 80);
	ck_assert_int_eq(append(&r, TERM - 1, 80, 80, TERM - 1, 80), 0); /* K9 */
	ck_assert(sent(&r));
	ck_assert_int_eq(r.out.type, QUORUM_APPEND_RESULT);
	ck_assert_uint_eq(r.out.rejected, 80);
	ck_assert_uint_eq(r.out.index, 0);
	ck_assert_uint_eq(r.out.features, 0);
	ck_assert_uint_eq(r.out.capacity, 0);
	rig_close(&r);
}
END_TEST

START_TEST(commit_never_goes_back)
{
	struct rig r;

	rig_open(&r);
	fill(&r, 80);
	ck_assert_int_eq(append(&r, TERM, 60, 60, TERM, 95), 0); /* delayed; K2 */
	ck_assert_uint_eq(consensus_commit(r.c), 80);
	ck_assert_int_eq(append(&r, TERM, 80, 90, TERM, 85), 0);
	ck_assert_uint_eq(consensus_commit(r.c), 85);
	rig_close(&r);
}
END_TEST

START_TEST(only_entries_still_in_the_log_are_reported_durable)
{
	struct rig r;

	rig_open(&r);
	ck_assert_int_eq(append(&r, 2, 1, 4, 2, 1), 0); /* 2..4 on their way to disk */
	ck_assert_int_eq(append(&r, 3, 1, 1, 2, 1), 0);
	{
		struct quorum_raft m = {
			.type = QUORUM_APPEND,
			.term = 3,
			.index = 2,
			.index_term = 2,
			.entry_count = 1,
			.entries = {
				{.term = 3, .type = QUORUM_BARRIER, .bytes = 1, .data = r.first}}};

		ck_assert_int_eq(feed(&r, &m), 0); /* 3 and 4 are replaced */
	}
	ck_assert_uint_eq(consensus_effects(r.c)->append_first, 3);
	ck_assert_int_eq(consensus_persisted(r.c, r.now), 0); /* K5 */
	ck_assert(sent(&r));
	ck_assert_uint_eq(r.out.index, 2);
	ck_assert_int_eq(consensus_persisted(r.c, r.now), 0);
	ck_assert(sent(&r));
	ck_assert_uint_eq(r.out.index, 3);
	rig_close(&r);
}
END_TEST

START_TEST(an_install_drops_the_snapshot_being_taken)
{
	struct rig r;
	struct quorum_raft m = {.type = QUORUM_INSTALL,
				.term = TERM + 1,
				.index = 500,
				.index_term = TERM,
				.conf_index = 1,
				.data_bytes = 3,
				.data = (const uint8_t *)"xyz"};
	uint8_t *data = malloc(8);
	uint64_t index;

	rig_open(&r);
	fill(&r, 80);
	ck_assert_int_eq(append(&r, TERM, 80, 90, TERM, 90), 0);
	ck_assert_int_eq(consensus_persisted(r.c, r.now), 0);
	while (consensus_next(r.c, &index) != NULL)
		ck_assert_int_eq(consensus_advance(r.c, r.now), 0);
	memset(data, 2, 8);
	ck_assert_ptr_nonnull(consensus_take(r.c, &data, 8));
	ck_assert_int_eq(append(&r, TERM, 90, 92, TERM, 90), 0); /* in flight */
	m.conf = r.first;
	m.conf_bytes = (uint32_t)r.first_bytes;
	ck_assert_int_eq(feed(&r, &m), 0);
	ck_assert(consensus_effects(r.c)->install);
	ck_assert_int_eq(feed(&r, &m), 0); /* again: dropped, not leaked */
	ck_assert(!consensus_effects(r.c)->install);
	ck_assert_int_eq(consensus_taken(r.c, r.now), 0); /* K6 */
	ck_assert_uint_eq(consensus_snapshot(r.c)->index, 80);
	ck_assert_int_eq(consensus_persisted(r.c, r.now), 0); /* K5 */
	ck_assert_ptr_null(consensus_next(r.c, &index));      /* K7 */
	ck_assert_int_eq(consensus_installed(r.c, r.now), 0);
	ck_assert_uint_eq(consensus_applied(r.c), 500);
	ck_assert_uint_eq(consensus_last_index(r.c), 500);
	ck_assert(sent(&r));
	ck_assert_uint_eq(r.out.index, 500);
	rig_close(&r);
}
END_TEST

/* Entries prev+1.. of TERM, by type. */
static int append_types(struct rig *r, uint64_t prev, const char *types, uint64_t commit)
{
	static struct quorum_raft m;

	memset(&m, 0, sizeof(m));
	m.type = QUORUM_APPEND;
	m.term = TERM;
	m.index = prev;
	m.index_term = prev == 1 ? 1 : TERM;
	m.commit = commit;
	for (; *types != '\0'; types++)
		m.entries[m.entry_count++] =
			*types == 'm' ? (struct quorum_entry){.term = TERM,
							      .type = QUORUM_CHANGE,
							      .bytes = (uint32_t)r->first_bytes,
							      .data = r->first}
				      : (struct quorum_entry){.term = TERM,
							      .type = QUORUM_COMMAND,
							      .bytes = 4,
							      .data = (const uint8_t *)"abcd"};
	return feed(r, &m);
}

/* K10: the library would note the members at 3 as those of 2, and never hear that they are committed. */
START_TEST(a_change_of_members_is_taken_as_the_first_entry_and_after_the_last_one)
{
	uint64_t index;
	struct rig r;

	rig_open(&r);
	ck_assert_int_eq(append_types(&r, 1, "cm", 1), 0);
	ck_assert_uint_eq(consensus_last_index(r.c), 2);
	ck_assert_int_eq(append_types(&r, 1, "cmc", 1), 0); /* 2 is there already */
	ck_assert_uint_eq(consensus_last_index(r.c), 4);
	ck_assert_int_eq(append_types(&r, 4, "m", 4), 0); /* 3 is not applied here */
	ck_assert_uint_eq(consensus_last_index(r.c), 4);
	while (consensus_next(r.c, &index) != NULL)
		ck_assert_int_eq(consensus_advance(r.c, r.now), 0);
	ck_assert_int_eq(append_types(&r, 4, "mc", 4), 0);
	ck_assert_uint_eq(consensus_last_index(r.c), 6);
	rig_close(&r);
}
END_TEST

/* CM1: after a power failure everywhere no leader knows that the first one is committed, and needs us to take the second. */
START_TEST(a_second_change_of_members_tells_that_the_first_is_committed)
{
	uint64_t index;
	struct rig r;

	rig_open(&r);
	ck_assert_int_eq(append_types(&r, 1, "cm", 1), 0);
	ck_assert_int_eq(append_types(&r, 2, "m", 1), 0);
	ck_assert_uint_eq(consensus_last_index(r.c), 3);
	ck_assert_int_eq(consensus_persisted(r.c, r.now), 0);
	ck_assert_int_eq(consensus_persisted(r.c, r.now), 0);
	ck_assert_uint_eq(consensus_commit(r.c), 1);
	ck_assert_int_eq(append_types(&r, 3, "mc", 1), 0); /* not yet */
	ck_assert_uint_eq(consensus_last_index(r.c), 3);
	ck_assert_uint_eq(consensus_commit(r.c), 3);
	while (consensus_next(r.c, &index) != NULL)
		ck_assert_int_eq(consensus_advance(r.c, r.now), 0);
	ck_assert_int_eq(append_types(&r, 3, "mc", 1), 0);
	ck_assert_uint_eq(consensus_last_index(r.c), 5);
	rig_close(&r);
}
END_TEST

/* Else a change that an earlier leader has in its log could be committed after ours, by members that do not know ours. */
START_TEST(a_new_leader_changes_no_members_before_its_term_has_a_committed_entry)
{
	static struct quorum_raft m;
	uint64_t index;
	struct rig r;

	rig_open(&r);
	while (consensus_next(r.c, &index) != NULL)
		ck_assert_int_eq(consensus_advance(r.c, r.now), 0);
	ck_assert_int_eq(append(&r, 1, 1, 1, 1, 1), 0); /* 2 leads, and gives us the lead */
	m = (struct quorum_raft){
		.type = QUORUM_TIMEOUT_NOW, .term = 1, .index = 1, .index_term = 1};
	ck_assert_int_eq(feed(&r, &m), 0);
	ck_assert(sent(&r));
	m = (struct quorum_raft){
		.type = QUORUM_VOTE_RESULT, .version = 2, .term = r.out.term, .granted = true};
	ck_assert_int_eq(feed(&r, &m), 0);
	ck_assert_int_eq(consensus_role(r.c), CONSENSUS_LEADER);
	ck_assert(consensus_is_settled(r.c));
	ck_assert(!consensus_may_change(r.c));
	ck_assert_int_eq(consensus_begin_term(r.c, r.now), 0);
	ck_assert_uint_eq(consensus_last_index(r.c), 2);
	ck_assert_int_eq(consensus_begin_term(r.c, r.now), -ERR_NOT_PRIMARY);
	ck_assert_int_eq(consensus_persisted(r.c, r.now), 0);
	ck_assert(!consensus_may_change(r.c));
	m = (struct quorum_raft){
		.type = QUORUM_APPEND_RESULT, .version = 1, .term = r.out.term, .index = 2};
	ck_assert_int_eq(feed(&r, &m), 0);
	while (consensus_next(r.c, &index) != NULL)
		ck_assert_int_eq(consensus_advance(r.c, r.now), 0);
	ck_assert_uint_eq(consensus_applied(r.c), 2);
	ck_assert(consensus_may_change(r.c));
	rig_close(&r);
}
END_TEST

/* Leader 2 commits a configuration in which this member has no vote. */
static void become_non_voter(struct rig *r)
{
	struct consensus_server servers[3] = {{.id = 1, .text = "a 1", .joining = true},
					      {.id = 2, .text = "b 2"},
					      {.id = 3, .text = "c 3"}};
	uint64_t index;

	while (consensus_next(r->c, &index) != NULL)
		ck_assert_int_eq(consensus_advance(r->c, r->now), 0);
	r->first_bytes = consensus_first_entry(servers, 3, r->first, sizeof(r->first));
	ck_assert_int_eq(append_types(r, 1, "m", 2), 0);
	ck_assert_int_eq(consensus_persisted(r->c, r->now), 0);
	ck_assert_uint_eq(consensus_last_index(r->c), 2);
}

static bool grants(struct rig *r, uint32_t candidate, uint64_t last_index, bool pre_vote)
{
	struct quorum_raft m = {.type = QUORUM_VOTE,
				.version = 2,
				.term = TERM + 1,
				.candidate = candidate,
				.index = last_index,
				.index_term = TERM,
				.pre_vote = pre_vote};
	uint8_t bytes[256];
	int n = quorum_raft_encode(&m, bytes, sizeof(bytes));

	ck_assert_int_gt(n, 0);
	ck_assert_int_eq(consensus_receive(r->c, r->now, candidate, bytes, (uint32_t)n), 0);
	ck_assert(sent(r));
	ck_assert_int_eq(r->out.type, QUORUM_VOTE_RESULT);
	return r->out.granted;
}

/* K13 */
START_TEST(a_member_that_missed_its_promotion_votes_like_a_voter)
{
	struct rig r;

	rig_open(&r);
	r.now = 10000;
	become_non_voter(&r);
	ck_assert(!grants(&r, 3, 3, true)); /* the leader is alive */
	r.now += 500;
	ck_assert(!grants(&r, 3, 1, true)); /* a shorter log */
	ck_assert(grants(&r, 3, 3, true));
	ck_assert(grants(&r, 3, 3, false));
	ck_assert(consensus_effects(r.c)->meta);
	ck_assert_uint_eq(consensus_effects(r.c)->vote, 3);
	ck_assert(!grants(&r, 2, 3, false)); /* one vote in a term */
	ck_assert_int_eq(consensus_timeout(r.c, r.now + 5000), 0);
	ck_assert_int_eq(consensus_role(r.c), CONSENSUS_FOLLOWER);
	rig_close(&r);
}
END_TEST

/* The newest entry that the last step sent to that member; 0: none. */
static uint64_t newest_sent(const struct rig *r, uint32_t to)
{
	const struct consensus_effects *fx = consensus_effects(r->c);
	static struct quorum_raft m;
	uint64_t newest = 0;

	for (uint32_t i = 0; i < fx->message_count; i++) {
		ck_assert_int_eq(
			quorum_raft_decode(fx->messages[i].payload, fx->messages[i].bytes, &m), 0);
		if (fx->messages[i].to == to && m.type == QUORUM_APPEND && m.entry_count != 0)
			newest = m.index + m.entry_count;
	}
	return newest;
}

static void answer_append(struct rig *r, uint32_t from, uint64_t last_index, uint64_t rejected)
{
	struct quorum_raft m = {.type = QUORUM_APPEND_RESULT,
				.version = 1,
				.term = consensus_term(r->c),
				.index = last_index,
				.rejected = rejected};
	uint8_t bytes[256];
	int n = quorum_raft_encode(&m, bytes, sizeof(bytes));

	ck_assert_int_gt(n, 0);
	ck_assert_int_eq(consensus_receive(r->c, r->now, from, bytes, (uint32_t)n), 0);
}

static void apply_all(struct rig *r)
{
	uint64_t index;

	while (consensus_next(r->c, &index) != NULL)
		ck_assert_int_eq(consensus_advance(r->c, r->now), 0);
}

/* K14 */
START_TEST(a_voter_learns_of_its_demotion_after_the_commit)
{
	struct consensus_server servers[3] = {{.id = 1, .text = "a 1"},
					      {.id = 2, .text = "b 2"},
					      {.id = 3, .text = "c 3", .joining = true}};
	static struct quorum_raft m;
	struct rig r;

	rig_open(&r);
	apply_all(&r);
	ck_assert_int_eq(append(&r, 1, 1, 1, 1, 1), 0);
	m = (struct quorum_raft){
		.type = QUORUM_TIMEOUT_NOW, .term = 1, .index = 1, .index_term = 1};
	ck_assert_int_eq(feed(&r, &m), 0);
	m = (struct quorum_raft){
		.type = QUORUM_VOTE_RESULT, .version = 2, .term = 2, .granted = true};
	ck_assert_int_eq(feed(&r, &m), 0);
	ck_assert_int_eq(consensus_begin_term(r.c, r.now), 0);
	ck_assert_int_eq(consensus_persisted(r.c, r.now), 0);
	answer_append(&r, 2, 2, 0);
	answer_append(&r, 3, 2, 0);
	apply_all(&r);

	ck_assert_int_eq(consensus_change(r.c, r.now, servers, 3), 0);
	ck_assert_uint_eq(newest_sent(&r, 2), 3);
	ck_assert_uint_eq(newest_sent(&r, 3), 0);
	ck_assert_int_eq(consensus_persisted(r.c, r.now), 0);
	answer_append(&r, 2, 3, 0);
	apply_all(&r);
	answer_append(&r, 3, 2, 3); /* it rejects the next heartbeat */
	ck_assert_uint_eq(newest_sent(&r, 3), 3);
	rig_close(&r);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("quorum-consensus");
	TCase *t = tcase_create("consensus");

	tcase_add_test(t, entries_below_our_snapshot_are_not_appended_again);
	tcase_add_test(t, a_rejected_pre_vote_tells_our_higher_term);
	tcase_add_test(t, a_late_answer_to_a_vote_changes_nothing);
	tcase_add_test(t, a_stale_append_is_rejected_without_stray_bytes);
	tcase_add_test(t, commit_never_goes_back);
	tcase_add_test(t, only_entries_still_in_the_log_are_reported_durable);
	tcase_add_test(t, a_change_of_members_is_taken_as_the_first_entry_and_after_the_last_one);
	tcase_add_test(t, a_second_change_of_members_tells_that_the_first_is_committed);
	tcase_add_test(t, a_new_leader_changes_no_members_before_its_term_has_a_committed_entry);
	tcase_add_test(t, an_install_drops_the_snapshot_being_taken);
	tcase_add_test(t, a_member_that_missed_its_promotion_votes_like_a_voter);
	tcase_add_test(t, a_voter_learns_of_its_demotion_after_the_commit);
	suite_add_tcase(s, t);
	return s;
}
