/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tests/sim/sim_authority.c: one seed of the authority alone: form, create two groups; a storm of faults; heal; liveness (I9); both
 * primaries are lost, the other site takes over.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/quorum/member/member_state.h"
#include "tests/sim/auth_sim.h"
#include "tests/sim/runner.h"

#define STORM_NS (20 * SEC_NS)
#define LIVE_NS (20 * SEC_NS)
#define SCRIPTS_EVERY 50u

static struct runner_kind kinds[AUTH_KINDS] = {
	[AUTH_ACKED] = {"writes acknowledged", 0, true},
	[AUTH_OPENS] = {"opens", 0, true},
	[AUTH_EPOCHS] = {"epochs", 0, true},
	[AUTH_ISR_CHANGES] = {"isr changes", 0, true},
	[AUTH_ELECTIONS] = {"elections", 0, true},
	[AUTH_INSTALLS] = {"snapshots installed", 0, true},
	[AUTH_CRASH_POWER] = {"power failures", 0, true},
	[AUTH_CRASH_KILL] = {"kills", 0, true},
	[AUTH_CRASH_ALL] = {"all at once", 0, true},
	[AUTH_CRASH_WITNESS] = {"witness crashes", 0, true},
	[AUTH_PAUSE] = {"pauses", 0, true},
	[AUTH_CUT_AB] = {"cut A-B", 0, true},
	[AUTH_CUT_ONE] = {"one isolated", 0, true},
	[AUTH_CUT_ALL] = {"all cut", 0, true},
	[AUTH_CUT_HALVES] = {"two halves", 0, true},
	[AUTH_CUT_ONE_WAY] = {"one way cut", 0, true},
	[AUTH_LOSS] = {"loss", 0, true},
	[AUTH_DELAY] = {"delay", 0, true},
	[AUTH_SLOW_DISK] = {"slow disk", 0, true},
	[AUTH_SLOW_QUORUM_DISK] = {"slow quorum disk", 0, true},
	[AUTH_DRIFT] = {"clock drift", 0, true},
	[AUTH_CLEAN_STOP] = {"clean stops", 0, true},
	[AUTH_SWITCHOVER] = {"switchovers asked", 0, true},
	[AUTH_TAKE_OVER] = {"failovers by hand asked", 0, true},
	[AUTH_FORCED] = {"failovers forced", 0, true},
	[AUTH_LOST_DISK] = {"members that lost their disk", 0, true},
	[AUTH_REMOVED] = {"members removed", 0, true},
	[AUTH_CHANGED] = {"  brought back", 0, true},
};

static const char *const mutants[] = {"none",
				      "no-lease",
				      "grant-during-claim",
				      "no-grace",
				      "unconfirmed-drop",
				      "add-not-counted",
				      "no-gate",
				      "no-tail",
				      "no-quiesce",
				      "open-before-commit",
				      "any-incarnation",
				      "commit-alone",
				      "no-drain",
				      "keep-position",
				      "lead-alone",
				      "change-early",
				      NULL};
#define RULES_MUTANTS 12u

static void tick_fire(struct wevent *ev)
{
	struct auth_sim *s = container_of(ev, struct auth_sim, tick);

	auth_faults_tick(s);
	auth_members_tick(s);
	if (s->work_every != 0 && s->c.world->now >= s->work_next) {
		cluster_work(&s->c); /* other groups: the log grows, snapshots are taken */
		s->work_next = s->c.world->now + prng_below(&s->prng, 2 * s->work_every);
	}
	world_plan(s->c.world, ev, AUTH_TICK_NS);
}

static void on_crash(struct world_node *n)
{
	struct cluster *c = n->user;

	container_of(c, struct auth_sim, c)->crash_member(n);
}

/* --- one world --- */

static void choose(struct auth_sim *s, uint64_t seed)
{
	bool tuned = seed % 4 == 1;

	s->t.ping_ms = tuned ? 40 : 100;
	s->t.drop_ms = tuned ? 200 : 600;
	s->t.lease_ms = tuned ? 300 : 800;
	s->t.grace_ms = tuned ? 330 : 880;
	s->t.hold_down_ms = seed % 8 == 1 ? 100 : 1000;
	s->t.write_ms = prng_range(&s->prng, 10, 120);
	s->twice_ppm = seed % 3 == 0 ? 20000 : 0;
	s->fault_every = prng_range(&s->prng, 200, 1500) * MS_NS;
	s->changes_on = seed % 2 == 0;
	s->work_every = seed % 4 == 2 ? 100 * MS_NS : 0;
	if (tuned) {
		s->c.opts.heartbeat_ms = 30;
		s->c.opts.election_ms = 150;
	}
	if (s->work_every != 0)
		s->c.opts.snapshot_entries = (uint32_t)prng_range(&s->prng, 4, 40);
	s->c.opts.preferred = seed % 5 != 0 ? "q3" : NULL;
}

static void sim_open(struct auth_sim *s, uint64_t seed, uint32_t mutant)
{
	cluster_open(&s->c, seed, seed % 8 == 2 ? 5 : seed % 8 >= 6 ? 4 : 3);
	prng_init(&s->prng, seed, 61);
	list_init(&s->mails);
	choose(s, seed);
	if (mutant > RULES_MUTANTS)
		s->c.opts.mutant = mutant - RULES_MUTANTS;
	else
		s->rules_mutant = mutant;
	s->check_raft = s->c.world->check;
	s->c.world->check = auth_check;
	s->c.world->check_ctx = s;
	s->crash_member = s->c.n[0].node->on_crash;
	for (uint32_t i = 0; i < s->c.count; i++)
		s->c.n[i].node->on_crash = on_crash;
	for (uint32_t i = 0; i < AUTH_GROUPS; i++) {
		struct auth_truth *t = &s->truth[i];

		memset(t->vg.b, 0xa0 + (int)i, sizeof(t->vg.b));
		t->cfgs = calloc(AUTH_CFGS_MAX, sizeof(*t->cfgs));
		t->writes = calloc(AUTH_WRITES_MAX, sizeof(*t->writes));
		assert(t->cfgs != NULL && t->writes != NULL);
		t->write_count = 1;
	}
	for (uint32_t i = 0; i < AUTH_SITES; i++) {
		struct auth_site *x = &s->sites[i];

		x->sim = s;
		x->index = i;
		x->id = i + 1;
		x->n = &s->c.n[i];
		x->slow = 1;
		memset(x->disk.b, 0x50 + (int)i, sizeof(x->disk.b));
		list_init(&x->inbox);
	}
	s->tick.fire = tick_fire;
	s->tick.kind = WEV_SCRIPT;
}

static void sim_close(struct auth_sim *s)
{
	s->c.world->check = NULL;
	for (uint32_t i = 0; i < AUTH_SITES; i++) {
		auth_site_crashed(&s->sites[i], false);
	}
	auth_link_drop(s, &s->mails);
	s->kinds[AUTH_ELECTIONS] += s->c.elections;
	s->kinds[AUTH_INSTALLS] += s->c.installs;
	cluster_close(&s->c);
	for (uint32_t i = 0; i < AUTH_GROUPS; i++) {
		free(s->truth[i].cfgs);
		free(s->truth[i].writes);
	}
}

/* Until pred or ns have passed; true: pred. */
static bool run_for(struct auth_sim *s, uint64_t ns, bool (*pred)(struct auth_sim *s))
{
	struct world *w = s->c.world;
	uint64_t end = w->now + ns;

	while (!s->failed) {
		if (pred != NULL && pred(s))
			return true;
		if (w->heap_count == 0 || w->heap[1]->at > end)
			break;
		world_step(w);
	}
	return false;
}

/* By an operator at site a; the first group is primary there, the second at b. */
static void create(struct auth_sim *s)
{
	for (uint32_t i = 0; i < AUTH_GROUPS; i++) {
		struct vg_cmd cmd = {.kind = VG_CREATE,
				     .vg = s->truth[i].vg,
				     .from = 1,
				     .site = i + 1,
				     .incarnation = s->sites[i].incarnation,
				     .config = {.min_isr = 1},
				     .site_count = AUTH_SITES};

		snprintf(cmd.name, sizeof(cmd.name), "%s", i == 0 ? "first" : "second");
		for (uint32_t k = 0; k < AUTH_SITES; k++) {
			cmd.sites[k].id = k + 1;
			cmd.sites[k].replica = s->sites[k].disk;
		}
		(void)authority_propose(s->sites[0].n->authority, &cmd, 1);
	}
	world_settle(s->c.world);
}

static bool is_formed(struct auth_sim *s)
{
	return auth_members_settled(s) && authority_has_quorum(s->sites[0].n->authority);
}

static bool acks_flow(struct auth_sim *s)
{
	for (uint32_t i = 0; i < AUTH_GROUPS; i++)
		if (s->truth[i].acks < s->truth[i].acks_before + 5)
			return false;
	return true;
}

/* Every group acknowledges within ns from now. */
static void expect_acks(struct auth_sim *s, uint64_t ns, const char *when)
{
	for (uint32_t i = 0; i < AUTH_GROUPS; i++)
		s->truth[i].acks_before = s->truth[i].acks;
	if (!run_for(s, ns, acks_flow))
		auth_fail(s, "I9: a group acknowledges nothing within %llu ms %s",
			  (unsigned long long)(ns / MS_NS), when);
}

static uint64_t hold_down_ns(const struct auth_sim *s)
{
	uint64_t ms = 0;

	for (uint32_t k = 0; k < AUTH_SITES; k++)
		for (uint32_t i = 0; i < AUTH_GROUPS; i++)
			if (s->sites[k].g[i].eff.hold_down_ms > ms)
				ms = s->sites[k].g[i].eff.hold_down_ms;
	return ms * MS_NS;
}

static void expect_sync(struct auth_sim *s, const char *when)
{
	char text[300] = "", members[512];
	size_t n = 0;

	run_for(s, 2 * SEC_NS, NULL);
	if (s->failed || run_for(s, LIVE_NS + hold_down_ns(s), auth_in_sync) || s->failed)
		return;
	for (uint32_t i = 0; i < AUTH_GROUPS; i++)
		for (uint32_t k = 0; k < AUTH_SITES; k++) {
			const struct auth_group *g = &s->sites[k].g[i];

			n += (size_t)snprintf(text + n, sizeof(text) - n,
					      "; group %u at %u: role %d cfg %llu isr %x", i, k + 1,
					      (int)g->eff.role, (unsigned long long)g->view.cfg,
					      g->view.isr);
		}
	auth_members_describe(s, members, sizeof(members));
	auth_fail(s, "I9: not in sync %s%s%s", when, text, members);
}

/* Also, nobody is on his way out or in: with one less, the next to be lost takes the majority with it. */
static bool members_at_rest(struct auth_sim *s)
{
	return s->change == AUTH_NO_CHANGE && auth_members_settled(s);
}

static void expect_members(struct auth_sim *s)
{
	char text[512];

	if (s->failed || run_for(s, LIVE_NS, members_at_rest) || s->failed)
		return;
	auth_members_describe(s, text, sizeof(text));
	auth_fail(s, "I9: a member of the quorum is not back after healing%s", text);
}

static void flow(struct auth_sim *s)
{
	for (uint32_t i = 0; i < s->c.count; i++)
		auth_node_boot(s, i);
	world_plan(s->c.world, &s->tick, AUTH_TICK_NS);
	if (!run_for(s, 10 * SEC_NS, is_formed)) {
		auth_fail(s, "no quorum 10 s after the first start");
		return;
	}
	create(s);
	expect_sync(s, "after the groups were made");
	for (uint32_t i = 0; i < s->c.count; i++)
		world_set_drift(s->c.n[i].node, (int32_t)prng_range(&s->prng, 0, 2000) - 1000);
	s->faults_on = true;
	run_for(s, STORM_NS, NULL);
	auth_faults_heal(s);
	expect_sync(s, "after healing");
	expect_members(s);
	if (s->failed)
		return;
	expect_acks(s, 5 * SEC_NS, "after healing");
	auth_node_crash(s, s->truth[0].cfgs[s->truth[0].newest_cfg].primary - 1, WORLD_CRASH_POWER,
			UINT64_MAX);
	expect_acks(s, 5 * SEC_NS, "after a failover");
}

static void run(const struct runner_opts *o, uint64_t seed, struct runner_result *ret)
{
	uint64_t counts[AUTH_KINDS] = {0};
	struct auth_sim *s;

	if (seed % SCRIPTS_EVERY == 1)
		auth_scripts(seed, o->mutant > RULES_MUTANTS ? o->mutant - RULES_MUTANTS : 0,
			     ret->what, sizeof(ret->what));
	if (ret->what[0] != '\0') {
		ret->failed = true;
		return;
	}
	s = calloc(1, sizeof(*s));
	assert(s != NULL);
	s->kinds = counts;
	sim_open(s, seed, o->mutant);
	flow(s);
	ret->failed = s->failed;
	memcpy(ret->what, s->what, sizeof(s->what));
	ret->hash = s->c.world->hash;
	ret->sim_ns = s->c.world->now;
	sim_close(s);
	for (uint32_t i = 0; i < AUTH_KINDS; i++)
		kinds[i].count += counts[i];
	free(s);
}

int main(int argc, char **argv)
{
	struct runner r = {.name = "sim_authority",
			   .mutants = mutants,
			   .kinds = kinds,
			   .kind_count = AUTH_KINDS,
			   .kinds_from = 200,
			   .run = run};

	return runner_main(&r, argc, argv);
}
