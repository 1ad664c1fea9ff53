/* SPDX-License-Identifier: Apache-2.0 */
/* tests/scenario/crossed.c: what happens at both sites at once, or while they do not hear each other. */
#include "tests/scenario/crossed.h"

#include <stdio.h>
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/store/snapshot.h"
#include "tests/scenario/words.h"

/* Those who were asked. */
static bool all_answered(struct sim *s)
{
	int rc;

	for (uint32_t i = 0; i < SIM_SITES; i++)
		if (s->sites[i].role != NULL && !sim_role_answered(&s->sites[i], &rc))
			return false;
	return true;
}

/* Two operators, each at his site, want it to take over in the same moment: one epoch is one site's (I1, I3). */
void both_promoted_at_once(struct sim *s)
{
	sim_ask_role(&s->sites[0], REQUEST_SWITCHOVER); /* the third one, who wants b, too */
	sim_ask_role(&s->sites[1], REQUEST_FAILOVER);
	expect(s, 20 * SEC_NS, all_answered, "both operators are answered");
	expect_acks(s, 12 * SEC_NS, "after a switchover and a failover to the same site");
	expect(s, 20 * SEC_NS, sim_is_in_sync, "both are in sync");
	cut(s, 0, 1, true); /* neither hears the other: whoever the quorum hears first */
	sim_ask_role(&s->sites[0], REQUEST_FAILOVER);
	sim_ask_role(&s->sites[1], REQUEST_FAILOVER);
	expect(s, 20 * SEC_NS, all_answered, "both operators are answered");
	cut(s, 0, 1, false);
	expect_acks(s, 12 * SEC_NS, "after failovers to both sites");
}

/* Nothing has changed in the group since the copy was made, so only b can tell that a lacks what was committed (J4). */
void primary_returns_with_an_older_disk(struct sim *s)
{
	struct sim_site *a = &s->sites[0];
	uint8_t **saved = sim_disk_save(a->disk);

	sim_run(s, 10 * SEC_NS, NULL); /* b's journal does not reach back to it */
	sim_site_crash(a, WORLD_CRASH_POWER, FOREVER);
	sim_disk_load_take(a->disk, &saved);
	a->floor = (struct store_floor){0};
	a->rotten = true;
	sim_site_boot(a);
	expect_acks(s, 15 * SEC_NS, "after a came back with an earlier copy of its disk");
}

/* How often the group was taken there is left to the operators, each at his site of `sites`: until he is told that it serves. */
static void take_at(struct sim *s, uint32_t sites)
{
	int rc[SIM_SITES] = {-ERR_TIMEOUT, -ERR_TIMEOUT};

	for (uint32_t i = 0; i < 20 && !s->failed && sites != 0; i++) {
		sim_run(s, i * 100 * MS_NS, NULL); /* it has just started */
		for (uint32_t k = 0; k < SIM_SITES; k++)
			if ((sites >> k & 1u) != 0)
				sim_ask_role(&s->sites[k], REQUEST_FAILOVER);
		expect(s, 20 * SEC_NS, all_answered, "the operators are answered");
		for (uint32_t k = 0; k < SIM_SITES; k++)
			if (sim_role_answered(&s->sites[k], &rc[k]) && rc[k] == 0)
				sites &= ~(1u << k);
	}
	if (!s->failed && sites != 0)
		sim_fail(s, "not taken at both sites: %s, %s", err_name(rc[0]), err_name(rc[1]));
}

static bool one_serves(struct sim *s)
{
	const struct vg_view *a = authority_view(site_authority(s->sites[0].site), &s->group);
	const struct vg_view *b = authority_view(site_authority(s->sites[1].site), &s->group);

	return a->epoch == b->epoch && a->primary == b->primary && is_open_at(s, a->primary - 1) &&
	       !is_open_at(s, 2 - a->primary);
}

/* The witness is lost, the line is cut, and each operator believes that the other site is lost, too. */
static void take_both_apart(struct sim *s)
{
	expect_quiet(s);
	sim_run(s, SEC_NS, NULL); /* the end is known to be committed everywhere */
	sim_site_crash(&s->sites[SIM_SITES], WORLD_CRASH_POWER, FOREVER);
	cut(s, 0, 1, true);
	sim_run(s, prng_range(&s->prng, 1500, 4000) * MS_NS, NULL);
	s->force_on = s->force_alive = s->force_accept = s->force_taking = s->rivals = true;
	take_at(s, 3);
	if (!s->failed && (!is_open_at(s, 0) || !is_open_at(s, 1)))
		sim_fail(s, "the group was not taken at both sites");
}

/* The line is back, then the witness (taken.c TA2). */
void both_taken_at_once(struct sim *s)
{
	take_both_apart(s);
	cut(s, 0, 1, false);
	expect(s, 20 * SEC_NS, one_serves, "one of them follows the other");
	s->force_alive = s->force_accept = s->force_taking = s->rivals = false;
	s->sites[0].seen_cfg = s->sites[1].seen_cfg = 0; /* looked at again */
	sim_site_boot(&s->sites[SIM_SITES]);
	expect(s, 60 * SEC_NS, sim_is_in_sync, "the quorum decides again, and both are in sync");
	s->force_on = false;
	client_resume(s->clients[0]);
	expect_acks(s, 12 * SEC_NS, "at the end");
}

/* As both_taken_at_once, but a only stood still: its sessions and its quorum are back at once, b's operator knew nothing of it. */
void taken_while_the_other_stands_still(struct sim *s)
{
	expect_quiet(s);
	sim_run(s, SEC_NS, NULL);
	sim_site_crash(&s->sites[SIM_SITES], WORLD_CRASH_POWER, FOREVER);
	sim_site_crash(&s->sites[1], WORLD_CRASH_KILL, FOREVER);
	sim_run(s, prng_range(&s->prng, 1500, 4000) * MS_NS, NULL);
	s->force_on = s->force_alive = s->force_accept = s->force_taking = s->rivals = true;
	take_at(s, 1);
	world_pause(s->sites[0].node, false);
	sim_site_boot(&s->sites[1]);
	take_at(s, 2);
	sim_run(s, prng_range(&s->prng, 0, 2000) * MS_NS, NULL);
	world_resume(s->sites[0].node);
	expect(s, 20 * SEC_NS, one_serves, "one of them follows the other");
	s->force_alive = s->force_accept = s->force_taking = s->rivals = false;
	s->sites[0].seen_cfg = s->sites[1].seen_cfg = 0; /* looked at again */
	sim_site_boot(&s->sites[SIM_SITES]);
	expect(s, 60 * SEC_NS, sim_is_in_sync, "the quorum decides again, and both are in sync");
	s->force_on = false;
	client_resume(s->clients[0]);
	expect_acks(s, 12 * SEC_NS, "at the end");
}

/* The witness is back first, and has b's word, the greater epoch; a's group was changed more often since (TA6). */
void both_taken_and_one_changed(struct sim *s)
{
	take_both_apart(s);
	for (uint16_t i = 0; i < 4 && !s->failed; i++) {
		struct conductor_request *q = calloc(1, sizeof(*q));

		assert(q != NULL);
		q->kind = REQUEST_GROUP_SET;
		q->group[0] = 'g';
		SET_GROUP_OPTION(q, KEEP_BRANCHES)->branch_keep_h = (uint16_t)(100 + i);
		(void)sim_request(s, q, "a change at a");
		free(q);
	}
	sim_site_boot(&s->sites[SIM_SITES]);
	expect(s, 20 * SEC_NS, one_serves, "a hears of b from the quorum");
	s->force_alive = s->force_accept = s->force_taking = s->rivals = false;
	s->sites[0].seen_cfg = s->sites[1].seen_cfg = 0; /* looked at again */
	cut(s, 0, 1, false);
	expect(s, 60 * SEC_NS, sim_is_in_sync, "a follows b");
	s->force_on = false;
	client_resume(s->clients[0]);
	expect_acks(s, 12 * SEC_NS, "at the end");
}

/* What b wrote down when an operator took the group there, and the quorum's word as b knows it. */
static const struct vg_view *own_at_b(struct sim *s)
{
	return authority_own_view(site_authority(s->sites[1].site), &s->group);
}

static bool is_to_be_given_back(struct sim *s)
{
	return (own_at_b(s)->flags & VG_FLAG_GIVEN) != 0;
}

static bool is_given_back(struct sim *s)
{
	const struct vg_view *base =
		authority_base_view(site_authority(s->sites[1].site), &s->group);

	return base != NULL && base->epoch == own_at_b(s)->epoch &&
	       (own_at_b(s)->flags & VG_FLAG_TAKEN) != 0;
}

/* An operator at that site accepts whatever is lost; again until it serves. */
static void force_at(struct sim *s, uint32_t site, bool without_quorum)
{
	int rc = -ERR_TIMEOUT;

	s->force_on = s->force_accept = true;
	s->force_taking = without_quorum;
	for (uint32_t i = 0; i < 8 && !s->failed && rc != 0; i++)
		rc = ask_role(s, site, REQUEST_FAILOVER);
	s->force_accept = s->force_taking = false;
	if (!s->failed && rc != 0)
		sim_fail(s, "%s is not forced: %s: %s", s->sites[site].name, err_name(rc),
			 s->sites[site].role->text);
}

/* a and the witness are lost; b is taken, and the witness returns. */
static void take_b(struct sim *s)
{
	expect_quiet(s);
	sim_run(s, SEC_NS, NULL); /* the end is known to be committed everywhere */
	sim_site_crash(&s->sites[SIM_SITES], WORLD_CRASH_POWER, FOREVER);
	sim_site_crash(&s->sites[0], WORLD_CRASH_POWER, FOREVER);
	sim_run(s, 2 * SEC_NS, NULL);
	force_at(s, 1, true);
	sim_site_boot(&s->sites[SIM_SITES]);
}

/*
 * b gives the group back, and is lost before it has written down that the quorum has it.  An operator forces a, through the quorum.
 * When b returns it must not go on by its own word, in the epoch that is a's now (taken.c TA3).
 */
void lost_while_it_gives_back(struct sim *s)
{
	take_b(s);
	expect(s, 20 * SEC_NS, is_given_back, "b gives the group back");
	sim_site_crash(&s->sites[1], WORLD_CRASH_POWER, FOREVER);
	sim_site_boot(&s->sites[0]);
	sim_run(s, 5 * SEC_NS, NULL);
	force_at(s, 0, false);
	client_resume(s->clients[0]);
	expect_acks(s, 12 * SEC_NS, "at a");
	/* b starts alone, so that neither its survey of the replicas nor the quorum can stop it. */
	sim_site_crash(&s->sites[0], WORLD_CRASH_KILL, FOREVER);
	sim_site_crash(&s->sites[SIM_SITES], WORLD_CRASH_KILL, FOREVER);
	sim_site_boot(&s->sites[1]);
	sim_run(s, 5 * SEC_NS, NULL);
	if (is_open_at(s, 1))
		sim_fail(s, "b serves a group that it has handed back");
	sim_site_boot(&s->sites[0]);
	sim_site_boot(&s->sites[SIM_SITES]);
	expect(s, 60 * SEC_NS, sim_is_in_sync, "b follows a");
	s->force_on = false;
	expect_acks(s, 12 * SEC_NS, "at the end");
}

static bool b_serves(struct sim *s)
{
	return is_open_at(s, 1);
}

/* b restarts before the quorum was asked, or has answered: it asks again, and serves; or, the quorum lost again, is taken again. */
void restarted_while_it_gives_back(struct sim *s)
{
	bool again = prng_below(&s->prng, 2) != 0;

	take_b(s);
	expect(s, 20 * SEC_NS, is_to_be_given_back, "b is about to give the group back");
	sim_run(s, prng_below(&s->prng, 3) * 50 * MS_NS, NULL);
	sim_site_crash(&s->sites[1], WORLD_CRASH_POWER, FOREVER);
	if (again)
		sim_site_crash(&s->sites[SIM_SITES], WORLD_CRASH_POWER, FOREVER);
	sim_site_boot(&s->sites[1]);
	if (again) {
		sim_run(s, 2 * SEC_NS, NULL);
		force_at(s, 1, true);
		sim_site_boot(&s->sites[SIM_SITES]);
	}
	expect(s, 10 * SEC_NS, b_serves, "b serves again");
	client_resume(s->clients[0]);
	expect_acks(s, 12 * SEC_NS, "at b");
	sim_site_boot(&s->sites[0]);
	expect(s, 60 * SEC_NS, sim_is_in_sync, "a follows b");
	s->force_on = false;
}

static bool a_is_down(struct sim *s)
{
	return !s->sites[0].node->up;
}

/*
 * a stops in good order and says to b where it ended; b hears nothing more.  a returns with the witness, writes on, and is lost, the
 * witness, too.  b has all up to that word, and cannot know that it was the last one (request_force.c FO2).
 */
void loss_without_the_quorum_is_unknown(struct sim *s)
{
	const struct failover_loss *l;
	int rc;

	expect_quiet(s);
	sim_run(s, SEC_NS, NULL);
	cut(s, 1, 2, true);
	sim_site_stop(&s->sites[0], FOREVER);
	expect(s, 5 * SEC_NS, a_is_down, "a stops");
	cut(s, 0, 1, true);
	sim_site_boot(&s->sites[0]);
	client_resume(s->clients[0]);
	expect_acks(s, 12 * SEC_NS, "at a, with the witness");
	expect_quiet(s);
	sim_site_crash(&s->sites[0], WORLD_CRASH_POWER, FOREVER);
	sim_site_crash(&s->sites[2], WORLD_CRASH_POWER, FOREVER);
	sim_run(s, SEC_NS, NULL);
	s->force_taking = true;
	rc = ask_role(s, 1, REQUEST_FAILOVER);
	s->force_taking = false;
	l = &role_args(s->sites[1].role)->loss;
	if (!s->failed && (rc != -ERR_REFUSED || !l->stated || l->bytes_known))
		sim_fail(s, "%s: a loss of %llu bytes is stated as all: %s", err_name(rc),
			 (unsigned long long)l->bytes, s->sites[1].role->text);
}

/* Promoted, demoted, promoted, without waiting for any of it: somebody serves, and no order hangs. */
void orders_within_100_ms(struct sim *s)
{
	for (uint32_t round = 0; round < 4 && !s->failed; round++) {
		for (uint32_t i = 0; i < 5; i++) {
			sim_ask_role(&s->sites[prng_below(&s->prng, SIM_SITES)],
				     prng_below(&s->prng, 2) ? REQUEST_SWITCHOVER
							     : REQUEST_FAILOVER);
			sim_run(s, 20 * MS_NS, NULL);
		}
		expect_acks(s, 12 * SEC_NS, "after five orders");
		expect(s, 20 * SEC_NS, sim_is_in_sync, "both are in sync after five orders");
	}
}

/* Made at the one that goes on while the other is cut off: it comes along with the journal, and is the same there. */
void snapshot_in_a_partition(struct sim *s)
{
	struct conductor_request *q = calloc(1, sizeof(*q));
	struct snapshot_info a, b;

	assert(q != NULL);
	expect_quiet(
		s); /* what b lacks in the end fits the journal: a copy would bring no snapshot */
	cut(s, 0, 1, true);
	expect(s, 1600 * MS_NS, isr_is_one, "a drops b");
	q->kind = REQUEST_SNAPSHOT_CREATE;
	snprintf(q->group, sizeof(q->group), "g");
	snprintf(q->name, sizeof(q->name), "alone");
	(void)sim_request(s, q, "a snapshot while b is away");
	free(q);
	client_resume(s->clients[0]);
	sim_run(s, 30 * MS_NS, NULL);
	expect_quiet(s);
	cut(s, 0, 1, false);
	expect(s, 20 * SEC_NS, sim_is_in_sync, "b is in sync again");
	sim_run(s, 2 * SEC_NS, NULL); /* folded up to it */
	client_resume(s->clients[0]);
	if (s->failed)
		return;
	if (!replica_snapshot_at(sim_site_replica(&s->sites[0]), 0, &a) ||
	    replica_snapshot_by_uuid(sim_site_replica(&s->sites[1]), &a.uuid, &b) < 0)
		sim_fail(s, "the snapshot is not at both sites");
	else if (sim_snapshot_digest(s, &s->sites[0], &a.uuid) !=
		 sim_snapshot_digest(s, &s->sites[1], &a.uuid))
		sim_fail(s, "the snapshot differs");
}

static bool isr_is_two(struct sim *s)
{
	return __builtin_popcount(s->newest.isr) == 2;
}

static bool b_is_open(struct sim *s)
{
	return is_open_at(s, 1);
}

/*
 * b does not hear the quorum, is dropped for a slow disk and comes in again, and knows nothing of both.  The power fails, and a is
 * lost for good: b has all that was acknowledged, and must not take its store for an earlier copy (volume/older.c OL1).
 */
void in_sync_without_the_witness(struct sim *s)
{
	cut(s, 1, 2, true);
	s->sites[1].disk->faults.stuck = true;
	expect(s, 3000 * MS_NS, isr_is_one, "a drops b");
	sim_disk_unstick(s->sites[1].disk);
	expect(s, 20 * SEC_NS, isr_is_two, "a adds b, which does not hear the quorum");
	sim_run(s, 5 * SEC_NS, NULL);
	sim_site_crash(&s->sites[0], WORLD_CRASH_POWER, FOREVER);
	sim_site_crash(&s->sites[1], WORLD_CRASH_POWER, FOREVER);
	sim_run(s, SEC_NS, NULL);
	cut(s, 1, 2, false);
	sim_site_boot(&s->sites[1]);
	expect(s, 10 * SEC_NS, b_is_open, "b, which has all, takes over");
	expect_acks(s, 12 * SEC_NS, "at b");
}
