/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tests/scenario/scenarios.c: one failure or two, and what must happen, each as a script on the simulator.
 * Site a is primary, b is in sync, w is the witness, one client writes all the time.  Times are virtual; the bounds follow
 * from the default timers (QUORUM C2).  Every scenario ends with everything healed, in sync, and all content read back.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "engine/store/replica/replica_fold.h"
#include "proto/repl.h"
#include "tests/scenario/checksums.h"
#include "tests/scenario/clients.h"
#include "tests/scenario/cold_start.h"
#include "tests/scenario/crossed.h"
#include "tests/scenario/deferred.h"
#include "tests/scenario/duplicate.h"
#include "tests/scenario/force.h"
#include "tests/scenario/frozen.h"
#include "tests/scenario/heal.h"
#include "tests/scenario/holders.h"
#include "tests/scenario/kept.h"
#include "tests/scenario/members.h"
#include "tests/scenario/older.h"
#include "tests/scenario/policy.h"
#include "tests/scenario/promotion.h"
#include "tests/scenario/protection.h"
#include "tests/scenario/received.h"
#include "tests/scenario/restart.h"
#include "tests/scenario/resync.h"
#include "tests/scenario/scenario.h"
#include "tests/scenario/slow.h"
#include "tests/scenario/steps.h"
#include "tests/scenario/third.h"
#include "tests/scenario/words.h"
#include "tests/sim/site_sim.h"
#include "tests/sim/verdict.h"

#define VOLUME_BYTES SCENARIO_VOLUME_BYTES

/* A power failure in the middle of these leaves their small control objects behind, with the replica they
 * hold: nobody but they knows them.  (Read by the leak sanitizer, where there is one.) */
const char *__lsan_default_suppressions(void);
const char *__lsan_default_suppressions(void)
{
	return "leak:replica_stage_switch\nleak:replica_life.c\n";
}

/* --- words of the scripts --- */

static struct client *client_of(struct sim *s)
{
	return s->clients[0];
}

static struct group_probe probe(struct sim *s, uint32_t site)
{
	struct group_probe p;

	memset(&p, 0, sizeof(p));
	if (sim_site_serving(&s->sites[site]))
		(void)conductor_group_probe(site_conductor(s->sites[site].site), &s->group, &p);
	return p;
}

static bool a_is_open(struct sim *s)
{
	return probe(s, 0).is_open;
}

static bool b_is_open(struct sim *s)
{
	return probe(s, 1).is_open;
}

static uint32_t isr_count(const struct sim *s)
{
	return (uint32_t)__builtin_popcount(s->newest.isr);
}

static bool witness_leads(struct sim *s)
{
	struct member_status st;

	member_status(s->sites[2].member, &st);
	return st.leader == 3;
}

static void expect_no_acks(struct sim *s, uint64_t ns, const char *when)
{
	sim_run(s, 50 * MS_NS, NULL); /* what is on its way arrives */
	s->acked_before = client_stats(client_of(s))->acked;
	sim_run(s, ns, NULL);
	if (client_stats(client_of(s))->acked > s->acked_before)
		sim_fail(s, "writes are acknowledged %s", when);
}

static void expect_epoch_kept(struct sim *s, uint64_t epoch, uint64_t ns, const char *when)
{
	sim_run(s, ns, NULL);
	if (s->newest.epoch != epoch)
		sim_fail(s, "the primary changed %s", when);
}

static void expect_gap(struct sim *s, uint64_t since, uint64_t ns)
{
	uint64_t at = client_stats(client_of(s))->last_write_ack;

	(void)since;
	if (client_stats(client_of(s))->gap_max > ns)
		sim_fail(s, "writes stood still for %llu ms, allowed are %llu (last at %llu ms)",
			 (unsigned long long)(client_stats(client_of(s))->gap_max / MS_NS),
			 (unsigned long long)(ns / MS_NS), (unsigned long long)(at / MS_NS));
}

static void cut_from_client(struct sim *s, uint32_t a, bool on)
{
	world_cut(s->sites[a].node, client_node(client_of(s)), on);
	world_cut(client_node(client_of(s)), s->sites[a].node, on);
}

static void heal(struct sim *s)
{
	for (uint32_t i = 0; i < SIM_MEMBERS; i++) {
		world_resume(s->sites[i].node);
		for (uint32_t k = 0; k < SIM_MEMBERS; k++)
			cut(s, i, k, false);
	}
	for (uint32_t i = 0; i < SIM_SITES; i++)
		cut_from_client(s, i, false);
	for (uint32_t i = 0; i < SIM_MEMBERS; i++) {
		if (!s->sites[i].node->up)
			sim_site_boot(&s->sites[i]);
	}
}


/* --- the scenarios --- */

static void witness_dies(struct sim *s)
{
	uint64_t epoch = s->newest.epoch;

	sim_site_crash(&s->sites[2], WORLD_CRASH_POWER, FOREVER);
	expect_acks(s, 300 * MS_NS, "without the witness");
	expect_epoch_kept(s, epoch, 3 * SEC_NS, "because the witness died");
	expect_gap(s, 0, 300 * MS_NS);
}

static void primary_dies(struct sim *s)
{
	sim_site_crash(&s->sites[0], WORLD_CRASH_POWER, FOREVER);
	expect(s, 1300 * MS_NS, b_is_open, "b takes over");
	expect_acks(s, 12 * SEC_NS, "after b took over");
}

static void primary_is_killed(struct sim *s)
{
	sim_site_crash(&s->sites[0], WORLD_CRASH_KILL, FOREVER);
	expect(s, 1300 * MS_NS, b_is_open, "b takes over");
	expect_acks(s, 700 * MS_NS, "after b took over");
	expect_gap(s, 0, 2000 * MS_NS);
}

static void primary_dies_and_returns_at_once(struct sim *s)
{
	sim_site_crash(&s->sites[0], WORLD_CRASH_KILL, 20 * MS_NS);
	expect_acks(s, 3 * SEC_NS, "after a quick restart");
}

static bool a_writes_its_journal(struct sim *s)
{
	return replica_is_writing(sim_site_replica(&s->sites[0]));
}

/* disk_stall: a write with neither an answer nor an error for 10 s is a failure; reads, if only they wait, for 40 s. */
static void disk_of_the_primary_gets_stuck(struct sim *s)
{
	uint64_t epoch = s->newest.epoch;
	bool writes;

	s->sites[0].disk->faults.stuck = true;
	writes = sim_run(s, 9 * SEC_NS, a_writes_its_journal); /* its time runs from then */
	if (writes)
		expect_epoch_kept(s, epoch, 9 * SEC_NS, "while the disk had time left");
	expect(s, writes ? 3500 * MS_NS : 38 * SEC_NS, b_is_open, "b takes over");
	expect_acks(s, 12 * SEC_NS, "at b");
	sim_disk_unstick(s->sites[0].disk);
}

static void primary_is_isolated(struct sim *s)
{
	cut(s, 0, 1, true);
	cut(s, 0, 2, true);
	cut_from_client(s, 0, true);
	expect(s, 1300 * MS_NS, b_is_open, "b takes over");
	expect_acks(s, 12 * SEC_NS, "at b");
	if (probe(s, 0).is_open && probe(s, 0).has_lease)
		sim_fail(s, "a still serves");
}

static void primary_freezes_and_thaws(struct sim *s)
{
	world_pause(s->sites[0].node, false);
	expect(s, 1300 * MS_NS, b_is_open, "b takes over");
	expect_acks(s, 12 * SEC_NS, "at b");
	world_resume(s->sites[0].node);
	sim_run(s, 100 * MS_NS, NULL);
	if (probe(s, 0).is_open)
		sim_fail(s, "the thawed primary is open");
	sim_run(s, 2 * SEC_NS, NULL);
}

static void link_between_sites_is_cut(struct sim *s)
{
	uint64_t epoch = s->newest.epoch;

	cut(s, 0, 1, true);
	expect(s, 1000 * MS_NS, isr_is_one, "a drops b");
	expect_acks(s, 500 * MS_NS, "at a alone");
	expect_epoch_kept(s, epoch, 3 * SEC_NS, "although a and w see each other");
	expect_gap(s, 0, 1300 * MS_NS);
}

static void secondary_dies(struct sim *s)
{
	sim_site_crash(&s->sites[1], WORLD_CRASH_POWER, FOREVER);
	expect(s, 1600 * MS_NS, isr_is_one, "a drops b");
	expect_acks(s, 500 * MS_NS, "at a alone");
}

static void secondary_then_witness_die(struct sim *s)
{
	sim_site_crash(&s->sites[1], WORLD_CRASH_POWER, FOREVER);
	expect(s, 1600 * MS_NS, isr_is_one, "a drops b");
	sim_site_crash(&s->sites[2], WORLD_CRASH_POWER, FOREVER);
	expect_acks(s, 500 * MS_NS, "at a alone without a quorum");
	sim_run(s, 3 * SEC_NS, NULL);
	expect_acks(s, 500 * MS_NS, "later on");
}

static void witness_then_primary_die(struct sim *s)
{
	sim_site_crash(&s->sites[2], WORLD_CRASH_POWER, FOREVER);
	sim_run(s, 500 * MS_NS, NULL);
	sim_site_crash(&s->sites[0], WORLD_CRASH_POWER, FOREVER);
	expect_no_acks(s, 4 * SEC_NS, "without a quorum");
}

static void primary_dies_while_alone(struct sim *s)
{
	sim_site_crash(&s->sites[1], WORLD_CRASH_POWER, FOREVER);
	expect(s, 1600 * MS_NS, isr_is_one, "a drops b");
	expect_acks(s, 500 * MS_NS, "at a alone");
	sim_site_crash(&s->sites[0], WORLD_CRASH_POWER, FOREVER);
	sim_site_boot(&s->sites[1]);
	expect_no_acks(s, 4 * SEC_NS, "at b, which is not in the in-sync set");
	if (probe(s, 1).is_open)
		sim_fail(s, "b opened although it is not in the in-sync set");
}

static void everything_restarts(struct sim *s)
{
	for (uint32_t i = 0; i < SIM_MEMBERS; i++)
		sim_site_crash(&s->sites[i], WORLD_CRASH_POWER, 100 * MS_NS);
	expect_acks(s, 15 * SEC_NS, "after the power came back");
}

static void secondary_returns_and_joins(struct sim *s)
{
	sim_site_crash(&s->sites[1], WORLD_CRASH_KILL, FOREVER);
	expect(s, 1600 * MS_NS, isr_is_one, "a drops b");
	sim_run(s, SEC_NS, NULL);
	sim_site_boot(&s->sites[1]);
	expect(s, 6 * SEC_NS, sim_is_in_sync, "b is in sync again");
}

static void failover_there_and_back(struct sim *s)
{
	for (int i = 0; i < 3; i++) {
		uint32_t p = s->newest.primary - 1;

		sim_site_crash(&s->sites[p], WORLD_CRASH_KILL, FOREVER);
		expect_acks(s, 4 * SEC_NS, "after the failover");
		sim_site_boot(&s->sites[p]);
		expect(s, 8 * SEC_NS, sim_is_in_sync, "the old primary is in sync again");
	}
}

static void clean_stop_hands_over(struct sim *s)
{
	sim_site_stop(&s->sites[0], FOREVER);
	expect(s, 1000 * MS_NS, b_is_open, "b takes over without waiting for the grace");
	expect_acks(s, SEC_NS, "at b");
}

/* b is away until the journal does not reach back to it. */
static void secondary_is_long_away(struct sim *s)
{
	sim_site_crash(&s->sites[1], WORLD_CRASH_POWER, FOREVER);
	expect(s, 1600 * MS_NS, isr_is_one, "a drops b");
	sim_run(s, 40 * SEC_NS, NULL);
	s->w->links[0][1].bytes_per_sec = 4000000; /* so that records overtake base blocks */
}

static void resync_under_load(struct sim *s)
{
	bool (*in_sync)(struct sim *) = s->w->seed % 3 == 1 ? sim_is_in_sync : destage_until_in_sync;

	secondary_is_long_away(s);
	s->w->links[0][1].loss_ppm = 20000; /* a retransmission delays only its own connection */
	sim_site_boot(&s->sites[1]);
	expect(s, 60 * SEC_NS, in_sync, "b is in sync again");
	s->w->links[0][1].loss_ppm = 0;
	s->w->links[0][1].bytes_per_sec = 0;
	sim_site_crash(&s->sites[0], WORLD_CRASH_POWER, FOREVER);
	expect(s, 1300 * MS_NS, b_is_open, "b takes over");
}

/* Comparisons are turned off, so the source sends everything. */
static void full_copy_under_load(struct sim *s)
{
	resync_under_load(s);
	if (!s->failed && s->sites[1].engine->env.counters->v[CTR_REPL_COMPARES] != 0)
		sim_fail(s, "b compared with a");
}

static bool b_is_resyncing(struct sim *s)
{
	struct store *st = sim_site_serving(&s->sites[1]) ? site_store(s->sites[1].site) : NULL;

	return st != NULL && replica_staging(st, &s->group) != NULL;
}

static uint64_t counter_of(const struct sim *s, uint32_t site, enum counter_id id)
{
	return s->sites[site].engine->env.counters->v[id];
}

/* The one that is being brought up is lost in the middle of it, three times; then it gets there. */
static void target_is_lost_in_mid_resync(struct sim *s)
{
	secondary_is_long_away(s);
	for (uint32_t i = 0; i < 3; i++) {
		sim_site_boot(&s->sites[1]);
		expect(s, 20 * SEC_NS, b_is_resyncing, "b is being brought up");
		sim_run(s, (30 + 70 * i) * MS_NS, NULL);
		sim_site_crash(&s->sites[1], i == 1 ? WORLD_CRASH_KILL : WORLD_CRASH_POWER,
			       FOREVER);
		expect_acks(s, 3 * SEC_NS, "at a alone");
	}
	sim_site_boot(&s->sites[1]);
	expect(s, 60 * SEC_NS, sim_is_in_sync, "b is in sync again");
	s->w->links[0][1].bytes_per_sec = 0;
	sim_site_crash(&s->sites[0], WORLD_CRASH_POWER, FOREVER);
	expect(s, 1300 * MS_NS, b_is_open, "b takes over");
}

/* The primary is lost while it brings b up: b, which is not in the in-sync set, must not open; what it has
 * got stays and is used when the primary is back. */
static void source_is_lost_in_mid_resync(struct sim *s)
{
	secondary_is_long_away(s);
	sim_site_boot(&s->sites[1]);
	for (uint32_t i = 0; i < 2; i++) {
		expect(s, 20 * SEC_NS, b_is_resyncing, "b is being brought up");
		sim_run(s, 100 * MS_NS, NULL);
		sim_site_crash(&s->sites[0], WORLD_CRASH_POWER, FOREVER);
		expect_no_acks(s, 3 * SEC_NS, "at b, which is not in the in-sync set");
		if (!s->failed && !b_is_resyncing(s))
			sim_fail(s, "b has thrown away what it had got");
		sim_site_boot(&s->sites[0]);
		expect_acks(s, 15 * SEC_NS, "at a, which is back");
	}
	s->w->links[0][1].bytes_per_sec = 0;
	expect(s, 60 * SEC_NS, sim_is_in_sync, "b is in sync again");
	if (!s->failed && counter_of(s, 1, CTR_REPL_COMPARES_RESUMED) == 0)
		sim_fail(s, "b has never gone on with what it had got");
}

/* The link between the sites breaks again and again while the client writes the same places all the time:
 * b gets there all the same, as what has come stays. */
static void link_flaps_during_resync(struct sim *s)
{
	secondary_is_long_away(s);
	sim_site_boot(&s->sites[1]);
	for (uint32_t i = 0; i < 12 && !s->failed; i++) {
		sim_run(s, 700 * MS_NS, NULL);
		cut(s, 0, 1, true);
		sim_run(s, 800 * MS_NS, NULL);
		cut(s, 0, 1, false);
	}
	expect(s, 30 * SEC_NS, sim_is_in_sync, "b is in sync again");
	s->w->links[0][1].bytes_per_sec = 0;
	sim_site_crash(&s->sites[0], WORLD_CRASH_POWER, FOREVER);
	expect(s, 1300 * MS_NS, b_is_open, "b takes over");
}

/* A primary whose writes hang is deposed, and hears of it with its own I/O still in flight (R5). */
static void deposed_with_io_in_flight(struct sim *s)
{
	s->sites[0].disk->faults.stuck = true;
	sim_run(s, 20 * MS_NS, NULL);
	cut(s, 0, 1, true);
	cut(s, 0, 2, true);
	cut_from_client(s, 0, true);
	expect(s, 1300 * MS_NS, b_is_open, "b takes over");
	expect_acks(s, 12 * SEC_NS, "at b");
	cut(s, 0, 1, false);
	cut(s, 0, 2, false);
	sim_run(s, 1500 * MS_NS, NULL);
	if (s->sites[0].disk->faults.stuck)
		sim_disk_unstick(s->sites[0].disk);
	expect(s, 20 * SEC_NS, sim_is_in_sync, "a is in sync again");
}

static bool a_gates_b(struct sim *s)
{
	return isr_count(s) == 1 && probe(s, 0).ack_sites.count == 2;
}

static bool isr_is_two(struct sim *s)
{
	return isr_count(s) == 2;
}

/* R1, J2: the primary proposes ADD, it is committed, and the primary does not hear of it; then it loses
 * the joiner, too.  Acknowledging alone would lose writes: b is in the in-sync set and claims. */
static void joiner_is_lost_with_its_add_on_the_way(struct sim *s)
{
	sim_site_crash(&s->sites[1], WORLD_CRASH_KILL, FOREVER);
	expect(s, 1600 * MS_NS, isr_is_one, "a drops b");
	expect_acks(s, SEC_NS, "at a, alone");
	sim_site_boot(&s->sites[1]);
	expect(s, 6 * SEC_NS, a_gates_b, "b is joining");
	world_cut(s->sites[2].node, s->sites[0].node, true); /* a hears nothing of the witness */
	expect(s, 2 * SEC_NS, isr_is_two, "ADD is committed");
	cut(s, 0, 1, true);
	cut(s, 0, 2, true);
	expect(s, 2500 * MS_NS, b_is_open, "b, in sync, takes over");
	sim_run(s, 500 * MS_NS, NULL);
	cut(s, 0, 1, false);
	cut(s, 0, 2, false);
	expect(s, 20 * SEC_NS, sim_is_in_sync, "a follows and is in sync");
}

static void expect_role(struct sim *s, uint32_t site, bool ok, const char *what)
{
	int rc = 0;

	if (!sim_role_answered(&s->sites[site], &rc))
		sim_fail(s, "the operator is not answered: %s", what);
	else if ((rc == 0) != ok)
		sim_fail(s, "%s: %s: %s", what, err_name(rc), s->sites[site].role->text);
}

static bool a_answered(struct sim *s)
{
	int rc;

	return sim_role_answered(&s->sites[0], &rc);
}

static bool b_answered(struct sim *s)
{
	int rc;

	return sim_role_answered(&s->sites[1], &rc);
}

/* There and back under load: I/O pauses and goes on (bar: 250 ms with the client's own reconnect). */
static void planned_switchover(struct sim *s)
{
	sim_ask_role(&s->sites[0], REQUEST_SWITCHOVER);
	expect(s, 2 * SEC_NS, a_answered, "the switchover is answered");
	expect_role(s, 0, true, "switchover to b");
	expect(s, 100 * MS_NS, b_is_open, "b serves");
	expect_acks(s, SEC_NS, "at b");
	if (isr_count(s) != 2)
		sim_fail(s, "a switchover leaves both in the in-sync set");
	sim_ask_role(&s->sites[0], REQUEST_SWITCHOVER); /* there already: done */
	expect(s, 100 * MS_NS, a_answered, "saying it again is answered");
	expect_role(s, 0, true, "switchover to b again");
	sim_ask_role(&s->sites[1], REQUEST_SWITCHOVER);
	expect(s, 2 * SEC_NS, b_answered, "the way back is answered");
	expect_role(s, 1, true, "switchover to a");
	expect_acks(s, SEC_NS, "at a");
	expect_gap(s, 0, 500 * MS_NS);
}

/* The target dies at once: the primary drops it, or, if the epoch was given away already, claims it back. */
static void switchover_to_a_dying_site(struct sim *s)
{
	sim_ask_role(&s->sites[0], REQUEST_SWITCHOVER);
	sim_site_crash(&s->sites[1], WORLD_CRASH_POWER, FOREVER);
	expect(s, 3 * SEC_NS, isr_is_one, "a goes on alone");
	expect_acks(s, 4 * SEC_NS, "at a, alone");
	expect(s, 8 * SEC_NS, a_answered, "the operator is answered");
}

/* The primary dies at the moment it has proposed: b has the epoch, or claims one. */
static void primary_dies_in_its_switchover(struct sim *s)
{
	sim_ask_role(&s->sites[0], REQUEST_SWITCHOVER);
	sim_run(s, s->w->now % 40 * MS_NS / 4, NULL);
	sim_site_crash(&s->sites[0], WORLD_CRASH_POWER, FOREVER);
	expect(s, 2500 * MS_NS, b_is_open, "b serves");
	expect_acks(s, 12 * SEC_NS, "at b, once the client has given a up");
}

/* The witness cannot be reached: the proposal finds no quorum; nothing is served twice, and after the link is
 * back the group serves at one of both. */
static void switchover_without_a_quorum(struct sim *s)
{
	cut(s, 0, 2, true);
	cut(s, 1, 2, true);
	cut(s, 0, 1, true);
	sim_ask_role(&s->sites[0], REQUEST_SWITCHOVER);
	sim_run(s, 3 * SEC_NS, NULL);
	cut(s, 0, 2, false);
	cut(s, 1, 2, false);
	cut(s, 0, 1, false);
	expect_acks(s, 10 * SEC_NS, "after the quorum is back");
}

static void failover_by_hand_to_an_in_sync_site(struct sim *s)
{
	sim_ask_role(&s->sites[1], REQUEST_FAILOVER);
	expect(s, 2500 * MS_NS, b_is_open, "b takes over from a living primary");
	expect(s, 500 * MS_NS, b_answered, "the operator is answered");
	expect_role(s, 1, true, "failover to b");
	expect_acks(s, 2 * SEC_NS, "at b");
	expect(s, 8 * SEC_NS, sim_is_in_sync, "a follows and is in sync");
	sim_ask_role(&s->sites[1], REQUEST_SWITCHOVER); /* b wanted it once, not for ever */
	expect(s, 2 * SEC_NS, b_answered, "the switchover back is answered");
	sim_run(s, 2 * SEC_NS, NULL);
	if (!a_is_open(s))
		sim_fail(s, "b has taken the group back by itself");
}

static const struct scenario scenarios[] = {
	{"witness-dies", witness_dies, false},
	{"claim-is-not-committed", claim_is_not_committed, false},
	{"witness-is-replaced", witness_is_replaced, false},
	{"quorum-state-of-the-secondary-is-lost", quorum_state_of_the_secondary_is_lost, false},
	{"quorum-forgets-the-group", quorum_forgets_the_group, .own = true},
	{"member-that-learns-forgets-nothing", member_that_learns_forgets_nothing, .own = true},
	{"group-deleted-while-a-site-is-away", group_deleted_while_a_site_is_away, .own = true},
	{"copy-of-a-deleted-group-goes-by-hand", copy_of_a_deleted_group_goes_by_hand, .own = true},
	{"quorum-forgets-what-memory-had", quorum_forgets_what_memory_had, .own = true,
	 .received = true, .weak = true},
	{"first-primary-is-a-sync-site-again", first_primary_is_a_sync_site_again, .own = true},
	{"async-site-is-no-sync-site-again", async_site_is_no_sync_site_again, .own = true},
	{"primary-dies", primary_dies, false},
	{"primary-is-killed", primary_is_killed, false},
	{"primary-dies-and-returns-at-once", primary_dies_and_returns_at_once, false},
	{"primary-is-isolated", primary_is_isolated, false},
	{"disk-of-the-primary-gets-stuck", disk_of_the_primary_gets_stuck, false},
	{"disk-of-the-secondary-gets-stuck", disk_of_the_secondary_gets_stuck, false},
	{"disk-of-the-secondary-is-slow", disk_of_the_secondary_is_slow, false},
	{"disk-of-the-new-primary-gets-stuck", disk_of_the_new_primary_gets_stuck, false},
	{"primary-freezes-and-thaws", primary_freezes_and_thaws, false},
	{"frozen-clock-of-the-primary", frozen_clock_of_the_primary, false},
	{"frozen-clock-and-strict-reads", frozen_clock_and_strict_reads, .strict = true},
	{"frozen-clock-behind-a-cut", frozen_clock_behind_a_cut, false},
	{"clocks-disagree", clocks_disagree, false},
	{"limited-volume-keeps-its-limit", limited_volume_keeps_its_limit, false},
	{"rename-leaves-clients-alone", rename_leaves_clients_alone, false},
	{"exclusive-volume-has-one-client", exclusive_volume_has_one_client, false},
	{"fenced-writer-stays-out", fenced_writer_stays_out, false},
	{"replaced-writer-stays-out", replaced_writer_stays_out, false},
	{"one-of-several-holders-is-revoked", one_of_several_holders_is_revoked, false},
	{"only-reads-wait-for-a-stuck-disk", only_reads_wait_for_a_stuck_disk, false},
	{"link-between-sites-is-cut", link_between_sites_is_cut, false},
	{"secondary-dies", secondary_dies, false},
	{"secondary-then-witness-die", secondary_then_witness_die, false},
	{"witness-then-primary-die", witness_then_primary_die, false},
	{"primary-dies-while-alone", primary_dies_while_alone, false},
	{"everything-restarts", everything_restarts, false},
	{"secondary-returns-and-joins", secondary_returns_and_joins, false},
	{"failover-there-and-back", failover_there_and_back, false},
	{"clean-stop-hands-over", clean_stop_hands_over, false},
	{"resync-under-load", resync_under_load, false},
	{"full-copy-under-load", full_copy_under_load, false, .repl.full_copies = true},
	{"target-is-lost-in-mid-resync", target_is_lost_in_mid_resync, false},
	{"source-is-lost-in-mid-resync", source_is_lost_in_mid_resync, false},
	{"link-flaps-during-resync", link_flaps_during_resync, false},
	{"joiner-is-lost-with-its-add-on-the-way", joiner_is_lost_with_its_add_on_the_way, false},
	{"planned-switchover", planned_switchover, false},
	{"switchover-to-a-dying-site", switchover_to_a_dying_site, false},
	{"primary-dies-in-its-switchover", primary_dies_in_its_switchover, false},
	{"switchover-without-a-quorum", switchover_without_a_quorum, false},
	{"failover-by-hand-to-an-in-sync-site", failover_by_hand_to_an_in_sync_site, false},
	{"deposed-with-io-in-flight", deposed_with_io_in_flight, false},
	{"disks-lose-writes", disks_lose_writes, false},
	{"only-a-lagging-site-has-the-block", only_a_lagging_site_has_the_block, .third = true,
	 .crc32c = true},
	{"peer-states-few-block-versions", only_a_lagging_site_has_the_block,
	 .third = true, .crc32c = true, .repl.few_block_versions = true},
	{"async-site-streams", async_site_streams, .third = true},
	{"async-site-is-away", async_site_is_away, .third = true},
	{"async-site-is-away-for-long", async_site_is_away_for_long, .third = true},
	{"failover-with-an-async-site", failover_with_an_async_site, .third = true},
	{"relayed-requests", relayed_requests_survive_faults, .third = true},
	{"primary-decides-on-a-purge", primary_decides_on_a_purge, false},
	{"useless-entries-stay", useless_entries_stay, false},
	{"deferred-deletion-waits-for-a-record", deferred_deletion_waits_for_a_record, false},
	{"policy-snapshots-are-shipped", policy_snapshots_are_shipped, .third = true,
	 .ships = true},
	{"site-gets-snapshots-again", site_gets_snapshots_again, .third = true, .ships = true},
	{"site-that-gets-snapshots-is-compared", site_that_gets_snapshots_is_compared,
	 .third = true, .ships = true},
	{"site-without-new-snapshots-is-told-of", site_without_new_snapshots_is_told_of,
	 .third = true, .ships = true},
	{"earlier-snapshots-come", earlier_snapshots_come, false},
	{"last-copy-is-deleted-by-hand", last_copy_is_deleted_by_hand, false},
	{"verify-names-what-differs", verify_names_what_differs, false},
	{"site-gets-snapshots", site_gets_snapshots, .third = true, .ships = true},
	{"snapshots-do-not-pile-up-for-a-silent-site", snapshots_do_not_pile_up, .third = true,
	 .ships = true, .silent = true},
	{"snapshots-go-on-when-the-clock-is-set-back", snapshots_go_on_when_the_clock_is_set_back,
	 .third = true, .ships = true},
	{"snapshot-with-a-rotten-record-is-passed-over", snapshot_with_a_rotten_record,
	 .third = true, .ships = true},
	{"secondary-is-full-of-old-snapshots", secondary_is_full_of_old_snapshots, .third = true,
	 .ships = true, .tight = true},
	{"secondary-restarts-beside-an-async-site", secondary_restarts_beside_an_async_site,
	 .third = true},
	{"received-and-one-site-lost", received_and_one_site_lost, .received = true},
	{"received-alone", received_alone, .received = true},
	{"received-not-durable-here", received_not_durable_here, .received = true},
	{"received-and-forgotten", received_and_forgotten, .received = true},
	{"received-and-claimed-late", received_and_claimed_late, .received = true, .own = true},
	{"received-and-both-restart", received_and_both_restart, .received = true, .weak = true},
	{"forced-while-blocked-and-return", forced_while_blocked, false},
	{"forced-and-back-with-a-late-clock", forced_and_back_with_a_late_clock, false},
	{"forced-while-the-other-lives", forced_while_the_other_lives, false},
	{"forced-without-a-fence", forced_while_the_other_lives, .solo = true},
	{"alone-without-the-quorum", alone_without_the_quorum, .solo = true},
	{"solo-lease-without-the-quorum", solo_lease_without_the_quorum, false},
	{"forced-when-the-option-ends", forced_when_the_option_ends, .solo = true},
	{"taken-without-the-quorum", taken_without_the_quorum, .own = true},
	{"forced-and-crashed-at-each-step", forced_and_crashed_at_each_step, .steps = true},
	{"forced-beside-a-living-one-at-each-step", forced_beside_a_living_one_at_each_step,
	 .steps = true},
	{"taken-and-crashed-at-each-step", taken_and_crashed_at_each_step, .own = true,
	 .steps = true},
	{"lost-site-crashed-at-each-step", lost_site_crashed_at_each_step, .steps = true},
	{"taker-crashed-while-it-is-followed", taker_crashed_while_it_is_followed, .steps = true},
	{"primary-lost-at-each-message", primary_lost_at_each_message, .third = true,
	 .steps = true},
	{"forced-with-a-known-loss", forced_with_a_known_loss, false},
	{"primary-returns-with-an-older-disk", primary_returns_with_an_older_disk, false},
	{"both-promoted-at-once", both_promoted_at_once, false},
	{"loss-without-the-quorum-is-unknown", loss_without_the_quorum_is_unknown, .own = true},
	{"in-sync-without-the-witness", in_sync_without_the_witness, false},
	{"both-taken-at-once", both_taken_at_once, .own = true},
	{"taken-while-the-other-stands-still", taken_while_the_other_stands_still, .own = true},
	{"both-taken-and-one-changed", both_taken_and_one_changed, .own = true},
	{"lost-while-it-gives-back", lost_while_it_gives_back, .own = true},
	{"restarted-while-it-gives-back", restarted_while_it_gives_back, .own = true},
	{"orders-within-100-ms", orders_within_100_ms, false},
	{"snapshot-in-a-partition", snapshot_in_a_partition, false},
	{"promoted-demoted-promoted", promoted_demoted_promoted, false},
	/* a's history ends in a record that cannot be read: it stops by J7, nothing is cut */
	{"primary-restarts-with-a-rotten-tail", primary_restarts_with_a_rotten_tail, false},
	{"restarted-beside-the-witness", restarted_beside_the_witness, false},
	{"restarted-after-many-writes", restarted_after_many_writes, false},
	{"rebuilt-in-a-moment", rebuilt_in_a_moment, false},
	{"role-returns-after-a-resize", role_returns_after_a_resize, false},
	{"stopped-peer-is-not-in-sync", stopped_peer_is_not_in_sync, false},
	{"rebuilt-again-and-again", rebuilt_again_and_again, false},
	{"promoted-before-it-is-rebuilt", promoted_before_it_is_rebuilt, false},
	{"restarted-beside-an-async-site", restarted_beside_the_witness, .third = true},
	{"map-of-the-secondary-is-lost", map_of_the_secondary_is_lost, false},
	{"older-store-is-all-there-is", older_store_is_all_there_is, .own = true},
	{"older-store-at-the-secondary", older_store_at_the_secondary, false},
	{"older-store-at-the-primary", older_store_at_the_primary, false},
	{"empty-store-at-the-secondary", empty_store_at_the_secondary, false},
	{"rolled-back-to-what-b-lacks", rolled_back_to_what_b_lacks, false},
	{"rolled-back-while-writes-wait-for-b", rolled_back_while_writes_wait_for_b, false},
	{"stop-holds-while-the-peer-is-rebuilt", stop_holds_while_the_peer_is_rebuilt, false},
	{"min-isr-holds-while-the-peer-is-rebuilt", min_isr_holds_while_the_peer_is_rebuilt, false},
	{"stop-holds-when-set-on-a-degraded-group", stop_holds_when_set_on_a_degraded_group, false},
	{"promoted-site-serves-alone-under-stop", promoted_site_serves_alone_under_stop, false},
	{"rolled-back-and-lost", rolled_back_and_lost, false},
	{"restarted-site-waits-for-a-while", restarted_site_waits_for_a_while, false},
	{"restarted-site-waits-until-its-peer-returns", restarted_site_waits_until_its_peer_returns,
	 false},
	{"running-secondary-does-not-wait", running_secondary_does_not_wait, false},
	{"restarted-daemon-serves-alone", restarted_daemon_serves_alone, false},
	{"rebooted-site-waits-for-its-peer", rebooted_site_waits_for_its_peer, false},
	{"last-writes-are-lost-while-the-daemon-is-down",
	 last_writes_are_lost_while_the_daemon_is_down, false, .own = true, .varied = true},
	{"last-writes-are-lost-in-a-power-failure", last_writes_are_lost_in_a_power_failure, false,
	 .own = true, .varied = true},
	{"copy-from-before-a-switchover", copy_from_before_a_switchover_does_not_claim, false},
	{"link-fails-during-a-promotion", link_fails_during_a_promotion, .third = true,
	 .own = true},
	{"switchover-of-a-demoted-group", switchover_of_a_demoted_group_excludes_c, .third = true,
	 .own = true},
	{"cold-start-after-a-takeover", cold_start_after_a_takeover, .third = true, .own = true,
	 .ends_at_c = true},
	{"cold-start-without-the-distant-site", cold_start_without_the_distant_site, .third = true},
	{"clone-runs-beside-its-original", clone_runs_beside_its_original, .own = true},
	{"clone-stands-in-for-a-paused-site", clone_stands_in_for_a_paused_site, .own = true},
	{"demoted-group-acknowledges-nothing", demoted_group_acknowledges_nothing, false},
	{"snapshot-waits-for-a-proposed-switchover", snapshot_waits_for_a_proposed_switchover, false},
};

/* --- running --- */

static bool verified(struct sim *s)
{
	return client_verified(client_of(s));
}

static bool stops_on_peer_loss(const struct scenario *x, uint64_t seed)
{
	return x->act == received_and_claimed_late || x->act == rolled_back_while_writes_wait_for_b ||
	       (x->act == clone_stands_in_for_a_paused_site && seed % 2 == 1) ||
	       (x->varied && seed % 5 < 2);
}

static bool run_one(const struct scenario *x, uint64_t seed, uint32_t mutant)
{
	uint64_t counts[SIM_KINDS] = {0};
	uint64_t volume_bytes = x->tight ? 3 * VOLUME_BYTES : VOLUME_BYTES;
	struct sim *s = calloc(1, sizeof(*s));
	struct client_opts o = {.name = "c1",
				.export = "g/v",
				.address = {"tcp:a:10809", "tcp:b:10809"},
				.address_count = 2,
				.bytes = volume_bytes,
				.depth = 8,
				.think_ns = 3 * MS_NS,
				.timeout_ns = 8 * SEC_NS,
				.seed = seed,
				.read_percent = x->weak ? 0 : 25,
				.weak = x->weak,
				.trim_percent = 2,
				.zero_percent = 2,
				.flush_percent = 2,
				.fua_percent = 5,
				.align = 512,
				.max_bytes = 1u << 20,
				.hot_bytes = x->tight ? 0 : 1u << 19};
	bool ok;

	assert(s != NULL);
	s->kinds = counts;
	sim_set_mutant(s, mutant);
	s->received = x->received;
	s->strict = x->strict;
	s->solo = x->solo;
	s->waits = stops_on_peer_loss(x, seed);
	s->has_etcd = x->varied && seed % 3 == 0;
	s->repl_test[1] = x->repl;
	if (x->third)
		sim_third_choose(s, seed);
	s->has_third = x->third;
	s->third_ships = x->ships;
	s->has_silent = x->silent;
	s->tight = x->tight;
	s->has_own = x->own;
	s->keep_crc32c = x->crc32c;
	sim_open(s, seed);
	if (sim_setup(s, volume_bytes)) {
		s->clients[s->client_count++] = client_new(s->w, &o);
		client_start(s->clients[0]);
		expect_acks(s, 2 * SEC_NS, "at the beginning");
		if (!s->has_etcd)
			expect(s, 15 * SEC_NS, witness_leads, "the witness leads");
		if (!s->failed)
			x->act(s);
		if (!s->failed && !x->ends_at_c) {
			heal(s);
			if (!x->alone)
				expect(s, 20 * SEC_NS, sim_is_in_sync, "in sync after healing");
			client_verify(client_of(s));
			expect(s, 30 * SEC_NS, verified, "everything is read back");
			client_quiesce(client_of(s));
			sim_third_audit(s, volume_bytes);
			sim_third_expect_caught_up(s, "at the end");
		}
	}
	if (s->is_child)
		step_end(s);
	ok = !s->failed;
	printf("%s %s seed %llu%s%s\n", ok ? "ok" : "FAIL", x->name, (unsigned long long)seed,
	       ok ? "" : ": ", ok ? "" : s->what);
	sim_close(s);
	free(s);
	return ok;
}

static bool passes(const void *scenario, uint64_t seed, uint32_t mutant)
{
	return run_one(scenario, seed, mutant);
}

static int usage(void)
{
	fprintf(stderr,
		"usage: scenarios [--seeds A..B] [--mutant NAME] [--steps] [--step N] [SCENARIO]\n");
	return 2;
}

int main(int argc, char **argv)
{
	uint64_t from = 1, to = 3;
	uint32_t passed = 0, failed = 0, mutant = 0;
	const char *only = NULL;
	bool steps = false;

	setvbuf(stdout, NULL, _IOLBF, 0);
	for (int i = 1; i < argc; i++) {
		if (strcmp(argv[i], "--seeds") == 0 && i + 1 < argc) {
			char *end;

			from = to = strtoull(argv[++i], &end, 10);
			if (strncmp(end, "..", 2) == 0)
				to = strtoull(end + 2, NULL, 10);
		} else if (strcmp(argv[i], "--steps") == 0) {
			steps = true;
		} else if (strcmp(argv[i], "--step") == 0 && i + 1 < argc) {
			step_choose(strtoull(argv[++i], NULL, 10));
		} else if (strcmp(argv[i], "--mutant") == 0 && i + 1 < argc) {
			i++;
			for (mutant = 0; sim_mutant_names[mutant] != NULL; mutant++) {
				if (strcmp(sim_mutant_names[mutant], argv[i]) == 0)
					break;
			}
			if (sim_mutant_names[mutant] == NULL)
				return usage();
		} else if (argv[i][0] == '-') {
			return usage();
		} else {
			only = argv[i];
		}
	}
	for (uint64_t seed = from; seed <= to; seed++) {
		for (uint32_t i = 0; i < ARRAY_COUNT(scenarios); i++) {
			if (only != NULL ? strcmp(only, scenarios[i].name) != 0
					 : scenarios[i].steps != steps)
				continue;
			if (mutant != 0 &&
			    verdict_of(passes, &scenarios[i], seed, mutant) == VERDICT_FOUND) {
				printf("mutant %s: found by %s after %llu seeds\n",
				       sim_mutant_names[mutant], scenarios[i].name,
				       (unsigned long long)(seed - from + 1));
				return 0;
			}
			if (mutant != 0)
				continue;
			if (run_one(&scenarios[i], seed, 0))
				passed++;
			else
				failed++;
		}
	}
	if (mutant != 0) {
		printf("mutant %s: NOT FOUND\n", sim_mutant_names[mutant]);
		return 1;
	}
	printf("%u passed, %u failed, 0 skipped\n", passed, failed);
	return failed > 0 || passed == 0;
}
