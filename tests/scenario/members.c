/* SPDX-License-Identifier: Apache-2.0 */
/* tests/scenario/members.c: members of the quorum lose their state and are replaced, while a client writes. */
#include "tests/scenario/members.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/shard/state/group.h"
#include "tests/scenario/words.h"

static const struct members_answer *answer_at(struct sim *s, uint32_t site)
{
	return &authority_status(site_authority(s->sites[site].site))->change;
}

static bool b_answered(struct sim *s)
{
	return answer_at(s, 1)->done;
}

static bool a_answered(struct sim *s)
{
	return answer_at(s, 0)->done;
}

static bool b_is_open(struct sim *s)
{
	return is_open_at(s, 1);
}

static bool a_is_open(struct sim *s)
{
	return is_open_at(s, 0);
}

static bool a_has_quorum(struct sim *s)
{
	return sim_site_serving(&s->sites[0]) &&
	       authority_has_quorum(site_authority(s->sites[0].site));
}

/* When it starts again it has an empty state folder, as a new machine would. */
static void end_without_state(struct sim *s, uint32_t i)
{
	uint8_t *zero = calloc(1, MEMBER_FILE_BYTES);
	struct sim_site *x = &s->sites[i];

	sim_site_crash(x, WORLD_CRASH_POWER, FOREVER);
	sim_disk_poke(x->qdisk, 0, zero, MEMBER_FILE_BYTES);
	free(zero);
}

static void lose_state(struct sim *s, uint32_t i)
{
	end_without_state(s, i);
	sim_run(s, SEC_NS, NULL);
	sim_site_boot(&s->sites[i]);
}

static void replace(struct sim *s, uint32_t at, const char *name, bool (*answered)(struct sim *s))
{
	struct members_ask ask = {.kind = MEMBERS_REPLACE, .timeout_ms = 8000};
	uint64_t ticket;
	int rc;

	snprintf(ask.name, sizeof(ask.name), "%s", name);
	rc = authority_members(site_authority(s->sites[at].site), &ask, &ticket);
	if (rc < 0)
		sim_fail(s, "replacing %s answered %s", name, err_name(rc));
	sim_run(s, 10 * MS_NS, NULL); /* the answer to this one, not to the last */
	expect(s, 10 * SEC_NS, answered, "the members are changed, or not");
	if (answer_at(s, at)->rc < 0)
		sim_fail(s, "replacing %s: %s", name, answer_at(s, at)->text);
}

static void expect_no_pause(struct sim *s, uint64_t epoch, const char *when)
{
	if (s->newest.epoch != epoch)
		sim_fail(s, "the primary changed %s", when);
	if (client_stats(s->clients[0])->gap_max > 300 * MS_NS)
		sim_fail(s, "writes stood still for %llu ms %s",
			 (unsigned long long)(client_stats(s->clients[0])->gap_max / MS_NS), when);
}

/* Twice, asked at either site; then the primary dies, and the new one's vote counts. */
void witness_is_replaced(struct sim *s)
{
	uint64_t epoch = s->newest.epoch;

	lose_state(s, 2);
	sim_run(s, 3 * SEC_NS, NULL);
	expect_no_pause(s, epoch, "when the witness lost its state");
	replace(s, 1, "w", b_answered);
	lose_state(s, 2);
	replace(s, 0, "w", a_answered);
	expect_no_pause(s, epoch, "while the witness was replaced");
	sim_site_crash(&s->sites[0], WORLD_CRASH_POWER, FOREVER);
	expect(s, 2500 * MS_NS, b_is_open, "b takes over with the new witness");
	expect_acks(s, 12 * SEC_NS, "after b took over");
}

/* Its store is whole: only its vote is lost.  It gets its number back, and can take over again. */
void quorum_state_of_the_secondary_is_lost(struct sim *s)
{
	lose_state(s, 1);
	expect_acks(s, 3 * SEC_NS, "without b");
	replace(s, 0, "b", a_answered);
	expect(s, 20 * SEC_NS, sim_is_in_sync, "b is in sync again");
	sim_site_crash(&s->sites[0], WORLD_CRASH_POWER, FOREVER);
	expect(s, 2500 * MS_NS, b_is_open, "b takes over");
	expect_acks(s, 12 * SEC_NS, "after b took over");
}

/*
 * Every member loses its state: a new quorum forms, which knows no group.  b was the last primary and was alone; the others only
 * remember that a was, who hears nothing of b for a while.  b gives the group back (volume/forgotten.c).
 */
void quorum_forgets_the_group(struct sim *s)
{
	sim_site_crash(&s->sites[0], WORLD_CRASH_POWER, FOREVER);
	expect(s, 2500 * MS_NS, b_is_open, "b takes over");
	expect_acks(s, 12 * SEC_NS, "by b alone");
	for (uint32_t i = 0; i < 3; i++)
		end_without_state(s, i);
	memset(s->leader_of, 0,
	       sizeof(s->leader_of)); /* another cluster, which counts terms from 1 */
	sim_run(s, SEC_NS, NULL);
	for (uint32_t i = 0; i < 3; i++)
		sim_site_boot(&s->sites[i]);
	expect(s, 10 * SEC_NS, a_has_quorum, "a new quorum forms");
	world_pause(s->sites[1].node, false);
	sim_run(s, 3 * SEC_NS, NULL);
	if (is_open_at(s, 0))
		sim_fail(s, "a serves, and does not know what b wrote");
	world_resume(s->sites[1].node);
	expect(s, 10 * SEC_NS, b_is_open, "b gives the group back and serves it");
	expect_acks(s, 12 * SEC_NS, "with the new quorum");
	expect(s, 20 * SEC_NS, sim_is_in_sync, "a is in sync again");
	sim_site_crash(&s->sites[1], WORLD_CRASH_POWER, FOREVER);
	expect(s, 2500 * MS_NS, a_is_open, "a takes over by the new quorum");
	expect_acks(s, 12 * SEC_NS, "after a took over");
}

static bool b_believes_it_forgotten(struct sim *s)
{
	struct group_status *g = calloc(1, sizeof(*g));
	bool is = sim_site_serving(&s->sites[1]) &&
		  conductor_group_status(site_conductor(s->sites[1].site), 0, g) &&
		  g->outlook.forgotten;

	free(g);
	return is;
}

/*
 * b's member has lost its state and comes in again: for a moment it has a quorum, and has not heard of the group yet.  Who believed
 * that a new quorum was formed could take the group at b, while a serves it.
 */
void member_that_learns_forgets_nothing(struct sim *s)
{
	struct members_ask ask = {.kind = MEMBERS_REPLACE, .name = "b", .timeout_ms = 8000};
	uint64_t ticket;

	lose_state(s, 1);
	expect_acks(s, 3 * SEC_NS, "without b");
	if (authority_members(site_authority(s->sites[0].site), &ask, &ticket) < 0)
		sim_fail(s, "replacing b is refused");
	if (sim_run(s, 5 * SEC_NS, b_believes_it_forgotten))
		sim_fail(s, "b says that the quorum was formed anew");
	expect(s, 20 * SEC_NS, sim_is_in_sync, "b is in sync again");
}

/* As the authority of a or b knows it. */
static uint64_t generation(const struct sim *s)
{
	uint64_t n = 0;

	for (uint32_t i = 0; i < 2; i++) {
		const struct vg_view *v =
			sim_site_serving(&s->sites[i])
				? authority_view(site_authority(s->sites[i].site), &s->group)
				: NULL;

		n = v != NULL && v->content_generation > n ? v->content_generation : n;
	}
	return n;
}

static void forget_all(struct sim *s)
{
	for (uint32_t i = 0; i < 3; i++)
		end_without_state(s, i);
	memset(s->leader_of, 0, sizeof(s->leader_of));
	sim_run(s, SEC_NS, NULL);
}

static bool is_long_at_b_only(struct sim *s)
{
	struct replica_status a, b;

	replica_status(sim_site_replica(&s->sites[0]), &a);
	replica_status(sim_site_replica(&s->sites[1]), &b);
	return b.durable.v > a.durable.v + (1u << 16);
}

/*
 * Writes are acknowledged from memory, and the disk of a, the primary, is behind that of b.  The power fails everywhere, and the
 * quorum forgets the group: what only b has on its disk is there again, and the content generation rises (FG5).
 */
void quorum_forgets_what_memory_had(struct sim *s)
{
	uint64_t before = generation(s);
	struct replica_status b;

	s->sites[0].disk->slow = 200;
	expect(s, 20 * SEC_NS, is_long_at_b_only, "a's disk falls behind");
	replica_status(sim_site_replica(&s->sites[1]), &b);
	forget_all(s);
	s->sites[0].disk->slow = 1;
	for (uint32_t i = 0; i < 3; i++)
		sim_site_boot(&s->sites[i]);
	expect_acks(s, 20 * SEC_NS, "with the new quorum");
	if (!s->failed && generation(s) <= before)
		sim_fail(s, "memory was lost, and the content generation is as it was");
	for (uint32_t i = 0; i < 2 && !s->failed; i++) {
		const struct replica *r = sim_site_replica(&s->sites[i]);
		struct epoch_entry e[EPOCHS_MAX];
		uint32_t n = r != NULL ? replica_epochs(r, e, EPOCHS_MAX) : 0;

		if (is_open_at(s, i) && (n == 0 || e[n - 1].first.v < b.durable.v))
			sim_fail(s, "what b had on its disk is not a part of the history");
	}
}

static void ask_sites(struct sim *s, const char *async, const char *sync)
{
	struct conductor_request *q = calloc(1, sizeof(*q));

	assert(q != NULL);
	q->kind = REQUEST_GROUP_SET;
	q->group[0] = 'g';
	snprintf(group_args(q)->async_site, sizeof(group_args(q)->async_site), "%s", async);
	snprintf(group_args(q)->sync_site, sizeof(group_args(q)->sync_site), "%s", sync);
	if (!s->failed)
		(void)sim_request(s, q, "changing the sites of the group");
	free(q);
}

static bool quorum_knows_the_group(struct sim *s)
{
	return sim_site_serving(&s->sites[0]) &&
	       authority_base_view(site_authority(s->sites[0].site), &s->group) != NULL;
}

/* After the group was taken: every member forgets all, and they form anew.  What it is to them then; NULL: failed. */
static const struct vg_view *view_of_a_new_quorum(struct sim *s)
{
	forget_all(s);
	for (uint32_t i = 0; i < 3; i++)
		sim_site_boot(&s->sites[i]);
	expect(s, 20 * SEC_NS, quorum_knows_the_group, "the quorum has the group back");
	s->force_on = s->force_accept = s->force_taking = false;
	return s->failed ? NULL : authority_base_view(site_authority(s->sites[0].site), &s->group);
}

/* b was in sync and is async by an operator's word; a is taken without the quorum, and given to one that was formed anew. */
void async_site_is_no_sync_site_again(struct sim *s)
{
	const struct vg_view *v;
	int rc = -ERR_TIMEOUT;

	ask_sites(s, "b", "");
	for (uint32_t i = 1; i < 3; i++)
		end_without_state(s, i);
	sim_run(s, 2 * SEC_NS, NULL);
	s->force_on = s->force_accept = s->force_taking = true;
	sim_ask_role(&s->sites[0], REQUEST_FAILOVER);
	sim_run(s, 6 * SEC_NS, NULL);
	if (!s->failed && (!sim_role_answered(&s->sites[0], &rc) || rc != 0))
		sim_fail(s, "not taken: %s: %s", err_name(rc), s->sites[0].role->text);
	v = view_of_a_new_quorum(s);
	if (v == NULL)
		return;
	if (vg_is_sync(v, 2))
		sim_fail(s, "b is a sync site again, and nobody said so");
	client_resume(s->clients[0]);
	expect_acks(s, 12 * SEC_NS, "with the new quorum");
	ask_sites(s, "", "b");
}

/* a made the group and was primary ever since; b is taken without the quorum, and given to one that was formed anew. */
void first_primary_is_a_sync_site_again(struct sim *s)
{
	const struct vg_view *v;
	int rc;

	expect_quiet(s);
	sim_run(s, SEC_NS, NULL);
	end_without_state(s, 0);
	end_without_state(s, 2);
	sim_run(s, 2 * SEC_NS, NULL);
	s->force_on = s->force_accept = s->force_taking = true;
	rc = ask_role(s, 1, REQUEST_FAILOVER);
	if (!s->failed && rc != 0)
		sim_fail(s, "not taken: %s: %s", err_name(rc), s->sites[1].role->text);
	v = view_of_a_new_quorum(s);
	if (v == NULL)
		return;
	if (!vg_is_sync(v, 1))
		sim_fail(s, "a is async now, and nobody said so");
	client_resume(s->clients[0]);
	expect_acks(s, 12 * SEC_NS, "with the new quorum");
}

static bool h_is_at_b(struct sim *s)
{
	const struct vg_view *v = authority_view_by_name(site_authority(s->sites[1].site), "h");

	return v != NULL && vg_isr_count(v) == 2 &&
	       authority_own_view(site_authority(s->sites[1].site), &v->vg) != NULL;
}

static bool h_is_gone_at_b(struct sim *s)
{
	return sim_site_serving(&s->sites[1]) &&
	       conductor_replica(site_conductor(s->sites[1].site), "h") == NULL;
}

/* More groups come and go than the quorum remembers, and its log does not reach back to the first of them. */
static void make_and_delete_many(struct sim *s)
{
	for (uint32_t i = 0; i < 700 && !s->failed; i++) {
		struct vg_cmd two[2] = {{.kind = VG_CREATE,
					 .from = 30,
					 .site = 30,
					 .incarnation = 1,
					 .config = {.min_isr = 1},
					 .site_count = 1,
					 .sites = {{.id = 30}}},
					{.kind = VG_DELETE, .from = 30, .site = 30, .cfg = 1}};

		memset(&two[0].vg, 1, sizeof(two[0].vg));
		memcpy(&two[0].vg, &i, sizeof(i));
		two[1].vg = two[0].vg;
		snprintf(two[0].name, sizeof(two[0].name), "x%u", i);
		(void)!authority_propose(site_authority(s->sites[0].site), two, 2);
		sim_run(s, 10 * MS_NS, NULL);
	}
}

/* b is away while the group h, which it has in sync, is deleted, and many more. */
static void delete_h_without_b(struct sim *s)
{
	struct conductor_request *q = calloc(1, sizeof(*q));

	assert(q != NULL);
	q->kind = REQUEST_GROUP_CREATE;
	q->group[0] = 'h';
	group_args(q)->sync_site[0] = 'b';
	(void)sim_request(s, q, "another group");
	expect(s, 20 * SEC_NS, h_is_at_b, "b has it, too");
	sim_site_crash(&s->sites[1], WORLD_CRASH_POWER, FOREVER);
	expect_acks(s, 3 * SEC_NS, "without b");
	memset(q, 0, sizeof(*q));
	q->kind = REQUEST_GROUP_DELETE;
	q->group[0] = 'h';
	if (!s->failed)
		(void)sim_request(s, q, "deleting it");
	free(q);
	make_and_delete_many(s);
}

/* a heard of its end, and says so (volume/forgotten.c FG6). */
void group_deleted_while_a_site_is_away(struct sim *s)
{
	delete_h_without_b(s);
	sim_site_boot(&s->sites[1]);
	expect(s, 20 * SEC_NS, h_is_gone_at_b, "b's copy is gone, too");
}

static void nothing_step(struct op *op)
{
	(void)op;
}

static int delete_h_at_b(struct sim *s, bool by_force)
{
	struct conductor_request *q = calloc(1, sizeof(*q));
	struct op op;
	int rc;

	assert(q != NULL);
	q->kind = REQUEST_GROUP_DELETE;
	q->group[0] = 'h';
	q->force = by_force;
	q->deadline_ms = 5000;
	op_init(&op, s->sites[1].engine->env.ready, nothing_step);
	completion_arm(&q->done, &op, 1);
	conductor_submit(site_conductor(s->sites[1].site), q);
	sim_run(s, 6 * SEC_NS, NULL);
	rc = op.waits != 0 ? -ERR_TIMEOUT : q->done.rc;
	free(q);
	return rc;
}

/* a has restarted since: nobody knows of its end any more, and a person decides of b's copy. */
void copy_of_a_deleted_group_goes_by_hand(struct sim *s)
{
	int rc = 0;

	delete_h_without_b(s);
	sim_site_crash(&s->sites[0], WORLD_CRASH_POWER, FOREVER);
	sim_run(s, SEC_NS, NULL);
	sim_site_boot(&s->sites[0]);
	expect_acks(s, 12 * SEC_NS, "at a, which is back");
	sim_site_boot(&s->sites[1]);
	sim_run(s, 5 * SEC_NS, NULL);
	if (!s->failed && h_is_gone_at_b(s))
		sim_fail(s, "b's copy is gone, and nobody told it to go");
	if (!s->failed && (rc = delete_h_at_b(s, false)) != -ERR_IN_USE)
		sim_fail(s, "b's copy may be the last one: %s", err_name(rc));
	if (!s->failed && ((rc = delete_h_at_b(s, true)) != 0 || !h_is_gone_at_b(s)))
		sim_fail(s, "b's copy cannot be deleted: %s", err_name(rc));
}

static bool b_claims(struct sim *s)
{
	const struct group *g = conductor_group(site_conductor(s->sites[1].site), &s->group);

	return g != NULL && g->rules.proposed && g->rules.proposal.kind == VG_CLAIM;
}

/* J5: the claim is proposed, but its last voter never stores it. */
void claim_is_not_committed(struct sim *s)
{
	sim_site_crash(&s->sites[0], WORLD_CRASH_POWER, FOREVER);
	expect(s, 3 * SEC_NS, b_claims, "b claims the group");
	sim_site_crash(&s->sites[2], WORLD_CRASH_POWER, FOREVER);
	if (sim_run(s, 4 * SEC_NS, b_is_open))
		sim_fail(s, "b serves although its claim was not committed");
}
