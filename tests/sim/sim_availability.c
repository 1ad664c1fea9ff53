/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Service and redundancy that the layout promises (rules R24 and PL15).
 *
 * Eight sites in two zones hold a pair and a group with three copies, which are never rebuilt without a
 * command.  A site is lost while single links to voters are cut, and its groups must continue.  Changes
 * of placement are then requested on top of each other, and each one that is accepted must be carried
 * out.  Clients take turns at an exclusive volume while its sites fail and change, and only the last one
 * that was admitted may return.  A second client that keeps trying never takes it from a healthy one.
 * At last a primary falls sick while a peer is in maintenance.
 * Odd seeds use the built-in quorum, and even ones etcd.
 */
#include <stdio.h>

#include "engine/base/err.h"
#include "engine/port/bdev.h"
#include "engine/quorum/member/member_state.h"
#include "engine/quorum/rules/rules.h"
#include "tests/sim/cluster_run.h"
#include "tests/sim/lasting_fault.h"
#include "tests/sim/runner.h"
#include "tests/sim/site_etcd.h"

#define SITES 8U
#define VOTERS 2U /* the first sites */
#define FAILOVER_MS 8000U
#define MOVE_MS 60000U
#define SESSIONS 3U
#define TURNS 8U
#define CONTESTS 3U

enum { FAILOVERS, REFUSED, BOTH_LOST, SUPERSEDED, KINDS };
static struct runner_kind kinds[KINDS] = {{"failovers with links to voters cut", 0, true},
					  {"overlapping requests refused", 0, true},
					  {"losses of both secondaries", 0, true},
					  {"returns of superseded clients", 0, true}};

static const char *const mutants[] = {"none",	  "no-relay",	   "move-displaces", "move-waits",
				      "any-mode", "keep-replaced", "no-reservation", NULL};
static const uint32_t plan_mutants[] = {0,
					0,
					PLAN_MUTANT_MOVE_DISPLACES,
					PLAN_MUTANT_MOVE_WAITS,
					HEALTH_MUTANT_ANY_MODE,
					RULES_MUTANT_KEEP_REPLACED,
					RULES_MUTANT_NO_RESERVATION};

static bool is_voter(const struct cluster_run *r, const struct pool_node *n)
{
	return r->pool.etcd == NULL && n < r->pool.nodes + VOTERS;
}

static struct pool_node *member_at(struct cluster_run *r, const struct run_group *g, uint32_t index)
{
	return pool_site(&r->pool, g->view.site[index % g->view.site_count].id);
}

static void expect_writes(struct cluster_run *r, const struct run_group *g, const char *when)
{
	const struct client_stats *stats = client_stats(g->client);
	uint64_t since = r->pool.w->now + 100 * MS_NS;

	for (uint32_t ms = 0; ms < FAILOVER_MS && stats->last_write_ack < since; ms += 100)
		pool_run(&r->pool, 100 * MS_NS);
	if (stats->last_write_ack < since)
		pool_fail(&r->pool, "%s is not served %s", g->name, when);
}

/* Returns false if the request was refused because of another one. */
static bool submit_change(struct cluster_run *r, const struct run_group *g)
{
	const struct conductor_request request = r->pool.request;
	int rc = pool_submit(run_primary(r, g));

	/* An earlier move may have taken the role away.  The client library follows it too. */
	for (uint32_t ms = 0; rc == -ERR_NOT_PRIMARY && ms < FAILOVER_MS; ms += 100) {
		pool_run(&r->pool, 100 * MS_NS);
		r->pool.request = request;
		rc = pool_submit(run_primary(r, g));
	}
	if (rc < 0 && rc != -ERR_BUSY)
		pool_fail(&r->pool, "%s: %s", r->pool.request.kind->name, r->pool.request.text);
	kinds[REFUSED].count += rc == -ERR_BUSY;
	return rc == 0;
}

static bool move_from(struct cluster_run *r, struct run_group *g, const struct pool_node *n)
{
	struct move_args *a = move_args(pool_request(&r->pool, REQUEST_GROUP_MOVE, g->name));

	snprintf(a->from, sizeof(a->from), "%s", n->name);
	g->departed[n - r->pool.nodes] = false;
	return submit_change(r, g);
}

static bool set_copies(struct cluster_run *r, const struct run_group *g, uint8_t copies)
{
	*group_args(pool_request(&r->pool, REQUEST_GROUP_SET, g->name)) = (struct group_args){
		.config = {.copies = copies, .rebuild_after_s = VG_REBUILD_NEVER},
		.given = OPTION_BIT(GROUP_OPTION_COPIES) | OPTION_BIT(GROUP_OPTION_REBUILD_AFTER)};
	return submit_change(r, g);
}

/* The next change may choose the site again, so it need not stay away. */
static void expect_gone(struct cluster_run *r, const struct run_group *g, const struct pool_node *n)
{
	for (uint32_t ms = 0; !g->departed[n - r->pool.nodes]; ms += 100) {
		if (ms > MOVE_MS)
			run_report_stuck(r, g, "an accepted move is carried out");
		if (!pool_run(&r->pool, 100 * MS_NS))
			return;
	}
}

/* --- phases --- */

/* Each site keeps two of the three voters: a whole zone loses the witness, or any sites lose one. */
static void site_is_lost_while_links_are_cut(struct cluster_run *r, struct run_group *g)
{
	struct pool_node *witness = &r->pool.nodes[SITES];
	struct pool_node *victim = member_at(r, g, run_draw(r, g->view.site_count));
	bool whole_zone = run_draw(r, 3) != 0;

	if (r->pool.etcd != NULL)
		return;
	FOR_EACH_SITE(n, r) {
		uint32_t voter = run_draw(r, VOTERS + 2);

		if (whole_zone || is_voter(r, victim))
			run_cut(n, witness, strcmp(n->zone, victim->zone) != 0);
		else if (!is_voter(r, n))
			run_cut(n, voter < VOTERS ? &r->pool.nodes[voter] : witness, true);
	}
	pool_run(&r->pool, run_draw(r, 4000) * MS_NS);
	pool_crash(victim, WORLD_CRASH_POWER, 0);
	expect_writes(r, g, "although its sites reach the voters");
	kinds[FAILOVERS].count++;
}

static void two_replicas_are_moved(struct cluster_run *r, struct run_group *g)
{
	uint32_t index = run_draw(r, g->view.site_count);
	const struct pool_node *first = member_at(r, g, index),
			       *second = member_at(r, g, index + 1);
	bool accepted = move_from(r, g, first);

	pool_run(&r->pool, run_draw(r, 2) * run_draw(r, 300) * MS_NS);
	if (move_from(r, g, second))
		expect_gone(r, g, second);
	if (accepted)
		expect_gone(r, g, first);
}

static void both_secondaries_are_lost(struct cluster_run *r, struct run_group *g)
{
	const struct vg_peers peers = vg_peers(&g->view, g->view.primary);
	uint32_t order = run_draw(r, 2);
	struct pool_node *lost[2];
	bool accepted;

	if (peers.count < 2)
		return;
	for (uint32_t i = 0; i < 2; i++)
		lost[i] = pool_site(&r->pool, peers.ids[i ^ order]);
	if (is_voter(r, lost[0]) && is_voter(r, lost[1]))
		return;
	pool_crash(lost[1], WORLD_CRASH_POWER, 0);
	pool_run(&r->pool, run_draw(r, 3) * SEC_NS);
	pool_crash(lost[0], WORLD_CRASH_POWER, 0);
	pool_run(&r->pool, 8 * SEC_NS);
	if (!move_from(r, g, lost[0]))
		pool_fail(&r->pool, "the first move was refused: %s", r->pool.request.text);
	accepted = move_from(r, g, lost[1]);
	expect_gone(r, g, lost[0]);
	if (!accepted && !move_from(r, g, lost[1]))
		pool_fail(&r->pool, "the repeated move was refused: %s", r->pool.request.text);
	expect_gone(r, g, lost[1]);
	expect_writes(r, g, "after both moves");
	kinds[BOTH_LOST].count++;
}

static void copies_change_during_a_move(struct cluster_run *r, struct run_group *g)
{
	const struct pool_node *from = member_at(r, g, run_draw(r, g->view.site_count));
	uint8_t copies = g->view.config.copies;

	if (!move_from(r, g, from))
		return;
	pool_run(&r->pool, run_draw(r, 400) * MS_NS);
	(void)set_copies(r, g, copies == 2 ? 3 : 2);
	expect_gone(r, g, from);
	if (run_await(r, run_has_copies, "the group has the new number of copies"))
		(void)set_copies(r, g, copies);
}

static void set_mode(struct cluster_run *r, struct pool_node *n, enum site_mode mode)
{
	*mode_args(pool_request(&r->pool, REQUEST_SITE_MODE, "")) =
		(struct mode_args){.mode = mode, .seconds = 3600};
	run_must(n);
}

static void primary_is_sick_during_maintenance(struct cluster_run *r, struct run_group *g)
{
	struct pool_node *primary = run_primary(r, g), *peer = run_peer(r, g);
	struct lasting_faults faults = {&r->pool};

	set_mode(r, peer, SITE_MODE_MAINTENANCE);
	fault_set(&faults, primary, FAULT_STALLING_DISK);
	for (uint32_t i = 0; i < 300 && faults_run(&faults, 100 * MS_NS); i++)
		if (run_primary(r, g) == peer)
			pool_fail(&r->pool, "%s has gone to a site in maintenance", g->name);
	fault_set(&faults, primary, FAULT_NONE);
	set_mode(r, peer, SITE_MODE_NORMAL);
}

static struct client *start_session(struct cluster_run *r, const struct run_group *g,
				    uint32_t index)
{
	struct client_opts o = {.address = {"tcp:s0:1"},
				.address_count = 1,
				.bytes = RUN_VOLUME_BYTES,
				.depth = 1,
				.think_ns = 200 * MS_NS,
				.timeout_ns = SEC_NS,
				.seed = r->pool.w->seed + index,
				.read_percent = 100,
				.align = BLOCK_BYTES,
				.max_bytes = BLOCK_BYTES,
				.names_session = true};
	struct client *c;

	snprintf(o.name, sizeof(o.name), "session%u", index);
	snprintf(o.export, sizeof(o.export), "%s/x", g->name);
	c = client_new(r->pool.w, &o);
	client_start(c);
	return c;
}

/* The client gets the primary's address for a while.  Afterwards it finds no site again. */
static bool is_admitted(struct cluster_run *r, const struct run_group *g, struct client *c)
{
	uint64_t before = client_stats(c)->connects;

	client_set_addresses(c, (const char *const[]){run_primary(r, g)->nbd}, 1);
	pool_run(&r->pool, 4 * SEC_NS);
	if (client_stats(c)->connects == before)
		pool_run(&r->pool, BDEV_RESERVATION_NS);
	client_set_addresses(c, (const char *const[]){"tcp:s0:1"}, 1);
	return client_stats(c)->connects > before;
}

/* Each of these ends the connections to the primary. */
static void replace_primary(struct cluster_run *r, struct run_group *g)
{
	struct pool_node *primary = run_primary(r, g);
	uint32_t how = run_draw(r, 3);

	if (how == 0 && move_from(r, g, primary)) {
		expect_gone(r, g, primary);
	} else {
		for (uint32_t i = 0; i < g->view.site_count; i++)
			if (how == 1 || member_at(r, g, i) == primary)
				pool_crash(member_at(r, g, i), WORLD_CRASH_POWER, 0);
		pool_run(&r->pool, run_draw(r, 3000) * MS_NS);
	}
	run_heal(r);
}

static void point_at_group(struct cluster_run *r, const struct run_group *g, struct client *c)
{
	const char *addresses[CLIENT_ADDRESSES_MAX];
	uint32_t count = 0;

	for (; count < g->view.site_count && count < CLIENT_ADDRESSES_MAX; count++)
		addresses[count] = member_at(r, g, count)->nbd;
	client_set_addresses(c, addresses, count);
}

/* The waiting client asks all sites all the time, while the writer needs seconds to find the new primary. */
static void second_client_waits(struct cluster_run *r, struct run_group *g, struct client *writer)
{
	struct client *waiting = start_session(r, g, SESSIONS);

	if (!is_admitted(r, g, writer))
		pool_fail(&r->pool, "the last writer of %s was refused", g->name);
	point_at_group(r, g, waiting);
	for (uint32_t i = 0; i < CONTESTS && !r->pool.failed; i++) {
		uint64_t connects = client_stats(writer)->connects;

		client_set_addresses(writer, (const char *const[]){"tcp:s0:1"}, 1);
		pool_crash(run_primary(r, g), WORLD_CRASH_KILL, 0);
		pool_run(&r->pool, (2000 + run_draw(r, 4000)) * MS_NS);
		point_at_group(r, g, writer);
		run_heal(r);
		pool_run(&r->pool, BDEV_RESERVATION_NS + SEC_NS);
		if (client_stats(waiting)->connects != 0 ||
		    client_stats(writer)->connects == connects)
			pool_fail(&r->pool, "a healthy writer has lost %s to a waiting client",
				  g->name);
	}
	world_crash(client_node(waiting), WORLD_CRASH_KILL);
	client_free(&waiting);
}

static void clients_take_turns(struct cluster_run *r, struct run_group *g)
{
	struct client *sessions[SESSIONS];
	bool superseded[SESSIONS] = {false};
	uint32_t writer = 0;

	pool_request(&r->pool, REQUEST_VOLUME_CREATE, g->name)->name[0] = 'x';
	*volume_args(&r->pool.request) =
		(struct volume_args){.bytes = RUN_VOLUME_BYTES,
				     .block_bytes = BLOCK_BYTES,
				     .options = {.exclusive = true},
				     .given = VOLUME_OPTION_BIT(EXCLUSIVE)};
	run_must(run_primary(r, g));
	for (uint32_t i = 0; i < SESSIONS; i++)
		sessions[i] = start_session(r, g, i);
	for (uint32_t turn = 0; turn < TURNS && !r->pool.failed; turn++) {
		uint32_t next = turn < 3 ? turn % 2 : run_draw(r, SESSIONS);

		if (is_admitted(r, g, sessions[next]) == superseded[next])
			pool_fail(&r->pool, "session %u of %s was %s", next, g->name,
				  superseded[next] ? "admitted after another one" : "refused");
		kinds[SUPERSEDED].count += superseded[next];
		if (!superseded[next]) {
			superseded[writer] = writer != next;
			writer = next;
		}
		replace_primary(r, g);
	}
	if (!r->pool.failed)
		second_client_waits(r, g, sessions[writer]);
	for (uint32_t i = 0; i < SESSIONS; i++) {
		world_crash(client_node(sessions[i]), WORLD_CRASH_KILL);
		client_free(&sessions[i]);
	}
}

/* --- a run --- */

static void add_group(struct cluster_run *r, uint8_t copies, uint8_t min_isr)
{
	struct run_group *g = run_create_copies(r, r->pool.nodes, copies, min_isr);

	if (!run_await(r, run_has_copies, "the new group has its copies"))
		return;
	run_create_volume(r, g, "v");
	run_start_client(r, g);
	(void)set_copies(r, g, copies);
}

static void run(const struct runner_opts *opts, uint64_t seed, struct runner_result *ret)
{
	static void (*const phases[])(struct cluster_run *, struct run_group *) = {
		site_is_lost_while_links_are_cut, two_replicas_are_moved, both_secondaries_are_lost,
		copies_change_during_a_move};
	struct cluster_run *r = run_open(seed, seed % 2 != 0 ? POOL_RAFT : POOL_ETCD, SITES, 16,
					 plan_mutants[opts->mutant]);

	if (r->pool.etcd != NULL)
		sim_etcd_set_reliable(r->pool.etcd, true);
	FOR_EACH_NODE(n, r)
		if (opts->mutant == 1 && n->member != NULL)
			n->member->mutant = MEMBER_MUTANT_NO_RELAY;
	r->clients_follow = true;
	add_group(r, 2, 1);
	add_group(r, 3, (uint8_t)(1 + run_draw(r, 2)));
	for (uint32_t i = 0; i < 2 * ARRAY_COUNT(phases) && run_heal(r); i++) {
		pool_say(&r->pool, "phase %u", i / 2);
		if (pool_run(&r->pool, 4 * SEC_NS)) /* the witness takes the lead again */
			phases[i / 2](r, &r->groups[i % 2]);
	}
	if (run_heal(r))
		clients_take_turns(r, &r->groups[run_draw(r, 2)]);
	if (run_heal(r))
		primary_is_sick_during_maintenance(r, &r->groups[run_draw(r, 2)]);
	run_heal(r);
	pool_audit(&r->pool, runner_has_shapes(seed));
	*ret = (struct runner_result){
		.failed = r->pool.failed, .hash = r->pool.w->hash, .sim_ns = r->pool.w->now};
	memcpy(ret->what, r->pool.what, sizeof(ret->what));
	run_close(r);
}

int main(int argc, char **argv)
{
	struct runner r = {.name = "sim_availability",
			   .mutants = mutants,
			   .kinds = kinds,
			   .kind_count = KINDS,
			   .kinds_from = 2,
			   .run = run};

	return runner_main(&r, argc, argv);
}
