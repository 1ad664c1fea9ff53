/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Groups with three synchronous copies (rules T1 to T7).
 *
 * Each phase injects one kind of failure under clients, checks what the rules promise for it, heals the
 * cluster and compares the bytes of all three copies.  The first group has --min-isr 2 and the second
 * strict reads.  The seed chooses the quorum, the kind of acknowledgement, the victims and the timing.
 */
#include <stdio.h>

#include "engine/quorum/rules/membership.h"
#include "engine/quorum/rules/rules.h"
#include "engine/shard/ops/request_role.h"
#include "engine/shard/ops/request_store.h"
#include "tests/sim/cluster_run.h"
#include "tests/sim/runner.h"
#include "tests/sim/site_etcd.h"

#define STORM_FAULTS 10u

/* In the order of enum copies_mutant, and then two of enum membership_mutant. */
static const char *const mutants[] = {"none",
				      "ack-any",
				      "lease-any",
				      "keep-shorter",
				      "keep-nobody",
				      "no-yield",
				      "received-two",
				      "add-blocked",
				      "drop-below-minimum",
				      "claim-isolated",
				      "any-peer-supplies",
				      "no-connect-wait",
				      NULL};

/* A group and its sites when a phase begins; the secondaries are in random order. */
struct scene {
	struct cluster_run *run;
	struct run_group *group;
	struct pool_node *primary, *first, *second;
};

static void expect(const struct scene *s, bool holds, const char *what)
{
	if (!holds)
		pool_fail(&s->run->pool, "%s: it is not true that %s", s->group->name, what);
}

static void pass_ms(const struct scene *s, uint32_t ms)
{
	pool_run(&s->run->pool, ms * MS_NS);
}

static bool is_member(const struct scene *s, const struct pool_node *n)
{
	return vg_in_isr(&s->group->view, n->id);
}

static bool is_received(const struct scene *s)
{
	return s->group->view.config.ack == VG_ACK_RECEIVED;
}

static bool survives_two(const struct scene *s)
{
	return s->run->pool.spec.kind != POOL_RAFT; /* which has three voters */
}

static void crash(const struct scene *s, struct pool_node *n, uint32_t down_ms)
{
	if (pool_conductor(n) != NULL)
		pool_crash(n, run_draw(s->run, 2) ? WORLD_CRASH_POWER : WORLD_CRASH_KILL,
			   down_ms * MS_NS);
}

static void expect_writes(const struct scene *s, uint32_t within_ms, const char *what)
{
	const struct client_stats *stats = client_stats(s->group->client);
	uint64_t since = s->run->pool.w->now + 100 * MS_NS;

	for (uint32_t ms = 0; ms < within_ms && stats->last_write_ack < since; ms += 20)
		pass_ms(s, 20);
	expect(s, stats->last_write_ack >= since, what);
	pass_ms(s, 20); /* the checker reads the views between events */
}

/* The first secondary misses the last writes. */
static void kill_primary_unevenly(const struct scene *s)
{
	world_cut(s->primary->node, s->first->node, true);
	pass_ms(s, run_draw(s->run, 200));
	crash(s, s->primary, 0);
}

static void primary_is_lost(const struct scene *s)
{
	kill_primary_unevenly(s);
	expect_writes(s, 8000, "writes resume after a failover");
	expect(s,
	       s->group->fewest_members == 2 && is_member(s, s->first) && is_member(s, s->second),
	       "both survivors stay in sync");
}

static void secondary_is_lost(const struct scene *s)
{
	crash(s, s->first, 0);
	expect_writes(s, 5000, "writes continue without a secondary");
	expect(s, s->group->fewest_members == 2, "the other two stay in sync");
}

static void primary_restarts(const struct scene *s)
{
	crash(s, s->primary, 1 + run_draw(s->run, 100));
	expect_writes(s, 8000, "writes resume after a restart");
	expect(s, s->group->view.primary != s->primary->id, "a running member claims");
	expect(s, s->group->fewest_members >= 2, "two copies stay in sync");
}

static void cut_one_link(const struct scene *s, struct pool_node *from, struct pool_node *to)
{
	world_cut(from->node, to->node, true);
	world_cut(to->node, from->node, run_draw(s->run, 3) != 0);
	pass_ms(s, 2000);
	expect_writes(s, 6000, "writes continue with one link cut");
	expect(s, s->group->fewest_members >= 2, "one cut link leaves two copies in sync");
}

static void link_to_first_is_cut(const struct scene *s)
{
	cut_one_link(s, s->primary, s->first);
}

static void link_from_second_is_cut(const struct scene *s)
{
	cut_one_link(s, s->second, s->primary);
}

static void link_between_secondaries_is_cut(const struct scene *s)
{
	cut_one_link(s, s->first, s->second);
	expect(s, s->group->fewest_members == 3, "the secondaries need no link");
}

/* The primary keeps one lease, and neither it nor its grantor hears of the claim. */
static void primary_keeps_one_secondary(const struct scene *s)
{
	struct pool *p = &s->run->pool;

	for (struct pool_node *n = p->nodes; n < p->nodes + p->node_count; n++) {
		run_cut(s->primary, n, n != s->first);
		run_cut(s->first, n, n != s->primary);
	}
	pass_ms(s, 4000);
}

static void second_failure_during_failover(const struct scene *s)
{
	uint64_t epoch = s->group->view.epoch;
	uint32_t limit_ms = run_draw(s->run, 2) ? 5000 : 600 + run_draw(s->run, 600);

	if (is_received(s)) /* two members in a row may lose their memory */
		return;
	kill_primary_unevenly(s);
	for (uint32_t ms = 0; ms < limit_ms && s->group->view.epoch == epoch; ms++)
		pass_ms(s, 1);
	pass_ms(s, run_draw(s->run, 4));
	crash(s, run_draw(s->run, 2) ? s->first : s->second, 0);
	if (survives_two(s) && s->group->view.config.min_isr == 1)
		expect_writes(s, 12000, "the last copy is served");
	pass_ms(s, 2000);
}

static void two_return_from_a_power_failure(const struct scene *s)
{
	struct pool_node *sites[] = {s->primary, s->first, s->second};
	uint32_t lost = run_draw(s->run, 3);

	if (is_received(s))
		return;
	for (uint32_t i = 0; i < 3; i++)
		pool_crash(sites[i], WORLD_CRASH_POWER,
			   i == lost ? 0 : (1 + run_draw(s->run, 900)) * MS_NS);
	expect_writes(s, 15000, "two restarted members resume");
}

static void two_lose_their_memory(const struct scene *s)
{
	uint64_t generation = s->group->view.content_generation;

	world_pause(s->second->node, false);
	pool_crash(s->primary, WORLD_CRASH_POWER, 100 * MS_NS);
	pool_crash(s->first, WORLD_CRASH_POWER, 100 * MS_NS);
	pass_ms(s, 4000);
	world_resume(s->second->node);
	expect_writes(s, 15000, "writes resume");
	expect(s, s->group->view.content_generation == generation, "no write is given up");
}

static void joiner_replaces_a_dead_member(const struct scene *s)
{
	if (!survives_two(s))
		return;
	crash(s, s->first, 0);
	expect_writes(s, 5000, "writes continue without a secondary");
	crash(s, s->second, 0);
	pass_ms(s, 300);
	pool_boot(s->first);
	expect_writes(s, 4000, "the returning site takes the place of the dead member");
}

static void nobody_reaches_a_peer(const struct scene *s)
{
	run_cut(s->primary, s->first, true);
	run_cut(s->primary, s->second, true);
	run_cut(s->first, s->second, true);
	pass_ms(s, 3000);
	if (s->group->view.config.min_isr == 2)
		expect(s, s->group->fewest_members == 3, "no complete copy is disqualified");
}

static void two_are_destroyed(const struct scene *s)
{
	if (s->run->pool.spec.kind != POOL_ETCD)
		return;
	crash(s, s->first, 0);
	pass_ms(s, run_draw(s->run, 2) * run_draw(s->run, 7000));
	crash(s, run_draw(s->run, 2) ? s->primary : s->second, 0);
	run_await(s->run, run_has_copies, "three copies return");
}

static void role_moves(const struct scene *s)
{
	struct role_args *a =
		role_args(pool_request(&s->run->pool, REQUEST_SWITCHOVER, s->group->name));

	(void)snprintf(a->site, sizeof(a->site), "%s", s->first->name);
	run_must(s->primary);
	expect_writes(s, 2000, "writes resume after a switchover");
	expect(s, s->group->fewest_members == 3, "a switchover keeps three copies");
}

static void replica_moves(const struct scene *s)
{
	struct move_args *a =
		move_args(pool_request(&s->run->pool, REQUEST_GROUP_MOVE, s->group->name));
	const struct pool_node *from = run_draw(s->run, 2) ? s->primary : s->first;

	(void)snprintf(a->from, sizeof(a->from), "%s", from->name);
	run_must(s->primary);
	run_await(s->run, run_has_copies, "the move ends");
	expect(s, s->group->fewest_members == 3 && !is_member(s, from),
	       "a move keeps three copies");
}

static void set_options(struct cluster_run *r, struct run_group *g, uint64_t given,
			struct vg_config config)
{
	*group_args(pool_request(&r->pool, REQUEST_GROUP_SET, g->name)) =
		(struct group_args){.config = config, .given = given};
	run_must(run_primary(r, g));
	run_await(r, run_has_copies, "the group has the new number of copies");
}

static void two_copies_and_back(const struct scene *s)
{
	for (uint8_t copies = 2; copies <= 3; copies++)
		set_options(s->run, s->group, OPTION_BIT(GROUP_OPTION_COPIES),
			    (struct vg_config){.copies = copies});
	expect(s, s->group->fewest_members == 2, "two copies stay in sync");
}

static void storm(const struct scene *s)
{
	struct pool_node *sites[] = {s->primary, s->first, s->second};

	for (uint32_t i = 0; i < STORM_FAULTS; i++) {
		struct pool_node *n = sites[run_draw(s->run, 3)];
		struct pool_node *other = sites[run_draw(s->run, 3)];

		if (run_draw(s->run, 2) && (!is_received(s) || n == s->primary))
			crash(s, n, 1 + run_draw(s->run, 1500));
		else
			run_cut(n, other, run_draw(s->run, 2));
		pass_ms(s, run_draw(s->run, 1300));
	}
}

/* J16: two machines return to disk snapshots of one time, and start before the intact site. */
static void two_are_restored(const struct scene *s)
{
	struct pool_node *sites[] = {s->primary, s->first, s->second};
	uint32_t intact = run_draw(s->run, 3);
	uint8_t **stores[3], **files[3];
	uint64_t epoch = s->group->view.epoch;

	for (uint32_t i = 0; i < 3; i++) {
		stores[i] = i != intact ? sim_disk_save(sites[i]->disk) : NULL;
		files[i] = i != intact ? sim_disk_save(sites[i]->own_disk) : NULL;
	}
	pass_ms(s, 3000);
	for (uint32_t i = 0; i < 3; i++)
		pool_crash(sites[i], WORLD_CRASH_POWER, 0);
	for (uint32_t i = 0; i < 3; i++) {
		if (i == intact)
			continue;
		sim_disk_load_take(sites[i]->disk, &stores[i]);
		sim_disk_load_take(sites[i]->own_disk, &files[i]);
		s->run->restored |= 1U << (sites[i] - s->run->pool.nodes);
		pool_boot(sites[i]);
	}
	/* etcd keeps no commit position, so there the intact site is only slow to connect. */
	pass_ms(s, s->run->pool.spec.kind == POOL_ETCD ? 3000 : 8000);
	expect(s, s->group->view.epoch == epoch, "the restored copies wait for the intact one");
}

static uint32_t mutant_number(uint32_t index)
{
	if (index == ARRAY_COUNT(mutants) - 2)
		return MEMBERSHIP_MUTANT_NO_CONNECT_WAIT;
	if (index == ARRAY_COUNT(mutants) - 3)
		return MEMBERSHIP_MUTANT_ANY_PEER_SUPPLIES;
	return index != 0 ? COPIES_MUTANT_FIRST + index - 1 : 0;
}

static void compare_copies(const struct scene *s)
{
	struct verify_result *v =
		verify_result(pool_request(&s->run->pool, REQUEST_VERIFY, s->group->name));

	v->deep = true;
	run_must(run_primary(s->run, s->group));
	for (uint32_t i = 0; i < 3; i++)
		expect(s, v->site_count == 3 && strcmp(v->sites[i].state, "same") == 0,
		       "the copies are equal");
}

static void play(struct cluster_run *r, struct run_group *g, void (*phase)(const struct scene *s))
{
	const struct vg_peers peers = vg_peers(&g->view, g->view.primary);
	uint32_t first = run_draw(r, 2);
	const struct scene s = {r, g, run_primary(r, g), pool_site(&r->pool, peers.ids[first]),
				pool_site(&r->pool, peers.ids[!first])};

	pool_say(&r->pool, "%s is at %s, %s and %s", g->name, s.primary->name, s.first->name,
		 s.second->name);
	g->fewest_members = 3;
	phase(&s);
	if (r->pool.failed || !run_heal(r))
		return;
	expect_writes(&s, 10000, "writes resume after the faults end");
	if (run_await(r, run_has_copies, "all groups have their copies"))
		compare_copies(&s);
}

static void add_group(struct cluster_run *r, struct vg_config config)
{
	struct run_group *g = run_create_group(r, r->pool.nodes);

	if (!run_await(r, run_has_copies, "the new group has its copies"))
		return;
	run_create_volume(r, g, "v");
	run_start_client(r, g);
	config.copies = 3;
	set_options(r, g,
		    OPTION_BIT(GROUP_OPTION_COPIES) | OPTION_BIT(GROUP_OPTION_MIN_ISR) |
			    OPTION_BIT(GROUP_OPTION_ACK) | OPTION_BIT(GROUP_OPTION_STRICT_READS),
		    config);
}

static void run(const struct runner_opts *opts, uint64_t seed, struct runner_result *ret)
{
	static void (*const phases[])(const struct scene *s) = {primary_is_lost,
								secondary_is_lost,
								primary_restarts,
								link_to_first_is_cut,
								link_from_second_is_cut,
								link_between_secondaries_is_cut,
								primary_keeps_one_secondary,
								second_failure_during_failover,
								two_return_from_a_power_failure,
								two_lose_their_memory,
								joiner_replaces_a_dead_member,
								nobody_reaches_a_peer,
								role_moves,
								replica_moves,
								two_copies_and_back,
								two_are_destroyed,
								storm,
								two_are_restored};
	static const enum pool_kind kinds[] = {POOL_RAFT, POOL_FIXED, POOL_ETCD};
	enum pool_kind kind = kinds[seed % 3];
	uint8_t ack = seed % 4 == 0 ? VG_ACK_RECEIVED : VG_ACK_JOURNALED;
	struct cluster_run *r = run_open(seed, kind, kind == POOL_FIXED ? POOL_FIXED_MAX : 6, 16,
					 mutant_number(opts->mutant));

	r->think_ns = 30 * MS_NS;
	if (r->pool.etcd != NULL)
		sim_etcd_set_reliable(r->pool.etcd, true);
	add_group(r, (struct vg_config){.min_isr = 2, .ack = ack});
	add_group(r, (struct vg_config){.min_isr = 1, .ack = ack, .strict_reads = 1});
	for (uint32_t i = 0; i < ARRAY_COUNT(phases) && pool_run(&r->pool, SEC_NS / 2); i++) {
		pool_say(&r->pool, "phase %u", i);
		play(r, &r->groups[run_draw(r, 2)], phases[i]);
	}
	pool_audit(&r->pool, runner_has_shapes(seed));
	*ret = (struct runner_result){
		.failed = r->pool.failed, .hash = r->pool.w->hash, .sim_ns = r->pool.w->now};
	memcpy(ret->what, r->pool.what, sizeof(ret->what));
	run_close(r);
}

int main(int argc, char **argv)
{
	struct runner r = {.name = "sim_three", .mutants = mutants, .run = run};

	return runner_main(&r, argc, argv);
}
