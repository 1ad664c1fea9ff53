/* SPDX-License-Identifier: Apache-2.0 */
/*
 * 32 sites in two zones (engine/shard/plan/README.md).
 *
 * Odd seeds use the built-in quorum, in which two sites and a witness vote, and even seeds use etcd.  A run
 * first goes through single events, each of which has one permitted outcome: the loss and return of a site,
 * maintenance, the loss of a zone, full stores, drains, the replacement of a machine and a forced failover.
 * A storm of crashes, partitions, moves and drains follows.  cluster_run.c checks the invariants throughout.
 * In the end every group has its copies, each copy has the group's snapshot, and nothing moves any more.
 */
#include <stdio.h>

#include "engine/base/err.h"
#include "engine/shard/controller/cluster.h"
#include "engine/store/snapshot.h"
#include "tests/sim/cluster_run.h"
#include "tests/sim/runner.h"
#include "tests/sim/site_etcd.h"

#define SITES 32u
#define VOTERS 2u /* the first sites */
#define GROUPS 64u
#define CLIENTS 6u
#define GROUPS_PER_STORE 24u
#define FAULTS 30u
#define REBUILD_NS (RUN_REBUILD_AFTER_S * SEC_NS)
#define FAILOVER_NS (2 * SEC_NS)

enum { REBUILDS, DRAINS, KINDS };
static struct runner_kind kinds[KINDS] = {{"rebuilds", 0, true}, {"drained replicas", 0, true}};

static const char *const mutants[] = {"none",	      "same-zone",    "no-delay", "mass-rebuild",
				      "release-fork", "move-by-drop", NULL};
static const uint32_t mutant_numbers[] = {0,
					  PLAN_MUTANT_SAME_ZONE,
					  PLAN_MUTANT_NO_DELAY,
					  PLAN_MUTANT_MASS_REBUILD,
					  PLAN_MUTANT_RELEASE_FORK,
					  PLAN_MUTANT_MOVE_BY_DROP};

static struct pool_node *any_site(struct cluster_run *r)
{
	return &r->pool.nodes[run_draw(r, SITES)];
}

static bool holds(const struct run_group *g, const struct pool_node *n)
{
	return vg_site_index(&g->view, n->id) >= 0;
}

/* A site without a vote that is the primary of a group with a client, if there is one. */
static struct pool_node *busy_site(struct cluster_run *r)
{
	for (uint32_t i = run_draw(r, CLIENTS);; i++)
		if (run_primary(r, &r->groups[i % GROUPS]) >= r->pool.nodes + VOTERS)
			return run_primary(r, &r->groups[i % GROUPS]);
}

static void request_mode(struct cluster_run *r, enum site_mode mode)
{
	*mode_args(pool_request(&r->pool, REQUEST_SITE_MODE, "")) =
		(struct mode_args){.mode = mode, .seconds = 60};
}

static void set_mode(struct cluster_run *r, struct pool_node *n, enum site_mode mode)
{
	request_mode(r, mode);
	run_must(n);
}

static void expect_no_copies(struct cluster_run *r, uint64_t ns, const char *when)
{
	if (pool_run(&r->pool, ns) && run_take_copies_started(r) != 0)
		pool_fail(&r->pool, "a copy was started %s", when);
}

/* An NBD client can ask any site, and learns the group's primary and peer first. */
static void check_listed_sites(struct cluster_run *r, const struct run_group *g)
{
	FOR_EACH_SITE(n, r) {
		struct site_endpoints list[ENDPOINT_SITES_MAX];
		uint32_t count =
			conductor_endpoints(pool_conductor(n), g->name, list, ARRAY_COUNT(list));

		if (count != ARRAY_COUNT(list) || strcmp(list[0].nbd, n->nbd) != 0 ||
		    (!holds(g, n) && (strcmp(list[1].nbd, run_primary(r, g)->nbd) != 0 ||
				      strcmp(list[2].nbd, run_peer(r, g)->nbd) != 0)))
			pool_fail(&r->pool, "%s does not list the sites of %s first", n->name,
				  g->name);
	}
}

static void create_groups(struct cluster_run *r)
{
	struct pool_node *at = any_site(r);

	for (uint32_t i = 0; i < GROUPS && !r->pool.failed; i++)
		run_create_group(r, at);
	if (!run_await(r, run_has_copies, "the groups are created"))
		return;
	for (struct run_group *g = r->groups; g < r->groups + CLIENTS; g++) {
		run_create_volume(r, g, "v");
		run_start_client(r, g);
	}
	pool_run(&r->pool, SEC_NS);
	for (struct run_group *g = r->groups; g < r->groups + CLIENTS; g++) {
		snprintf(pool_request(&r->pool, REQUEST_SNAPSHOT_CREATE, g->name)->name,
			 NAME_BYTES_MAX + 1, "kept");
		run_must(run_primary(r, g));
	}
	r->calm = true;
	expect_no_copies(r, REBUILD_NS, "in a new cluster");
	check_listed_sites(r, r->groups);
}

/* --- single events --- */

static void lost_site_is_rebuilt(struct cluster_run *r)
{
	struct pool_node *lost = busy_site(r);
	uint64_t began = r->pool.w->now, held = 0, targets = 0;

	FOR_EACH_GROUP(g, r)
		held |= (uint64_t)holds(g, lost) << (g - r->groups);
	pool_crash(lost, run_draw(r, 2) ? WORLD_CRASH_POWER : WORLD_CRASH_KILL, 0);
	if (run_await(r, run_is_served, "the groups fail over") &&
	    r->pool.w->now - began > FAILOVER_NS)
		pool_fail(&r->pool, "the failover took %.2f s",
			  (double)(r->pool.w->now - began) / 1e9);
	if (r->pool.w->now < began + REBUILD_NS - SEC_NS)
		expect_no_copies(r, began + REBUILD_NS - SEC_NS - r->pool.w->now, "too early");
	if (!run_await(r, run_has_copies, "the lost copies are rebuilt"))
		return;
	FOR_EACH_GROUP(g, r)
		if ((held >> (g - r->groups) & 1) != 0)
			targets |= UINT64_C(1) << (run_peer(r, g) - r->pool.nodes);
	if (run_take_copies_started(r) != 1)
		pool_fail(&r->pool, "a lost copy was not rebuilt exactly once");
	if (__builtin_popcountll(held) > 2 && __builtin_popcountll(targets) < 2)
		pool_fail(&r->pool, "all copies were rebuilt on one site");
	if (run_heal(r))
		run_await(r, run_has_no_old_replica, "the returning site has deleted its replicas");
}

/* Its partners restart too, and can learn of the maintenance only from other sites. */
static void maintenance_outlasts_restarts(struct cluster_run *r)
{
	struct pool_node *down = busy_site(r);

	set_mode(r, down, SITE_MODE_MAINTENANCE);
	pool_run(&r->pool, 3 * SEC_NS);
	pool_crash(down, WORLD_CRASH_KILL, 0);
	run_await(r, run_is_served, "the groups are served");
	pool_run(&r->pool, 2 * SEC_NS);
	FOR_EACH_GROUP(g, r)
		if (holds(g, down) && run_primary(r, g)->node->up)
			pool_crash(run_primary(r, g), WORLD_CRASH_KILL, 300 * MS_NS);
	expect_no_copies(r, 2 * REBUILD_NS, "during maintenance");
	if (run_heal(r))
		set_mode(r, down, SITE_MODE_NORMAL);
	pool_run(&r->pool, SEC_NS);
}

/* Sites of both zones, so that the rules about zones would allow the rebuilds. */
static void mass_loss_moves_nothing(struct cluster_run *r)
{
	for (uint32_t i = 0; i <= SITES / 3; i++)
		pool_crash(&r->pool.nodes[VOTERS + i], WORLD_CRASH_POWER, 0);
	expect_no_copies(r, 2 * REBUILD_NS, "after a mass loss");
	r->calm = false; /* they return at different times */
	run_heal(r);
	(void)run_take_copies_started(r);
}

static void zone_is_lost(struct cluster_run *r)
{
	uint32_t zone = run_draw(r, 2);
	bool cut = run_draw(r, 2) == 0;

	for (uint32_t i = zone; i < SITES; i += 2) {
		for (uint32_t k = 0; k < r->pool.node_count && cut; k++)
			if (k % 2 != zone || k == SITES)
				run_cut(&r->pool.nodes[i], &r->pool.nodes[k], true);
		if (!cut)
			pool_crash(&r->pool.nodes[i], WORLD_CRASH_POWER, 0);
	}
	expect_no_copies(r, REBUILD_NS + 2 * SEC_NS, "after the loss of a zone");
	run_await(r, run_is_served, "the other zone serves");
	FOR_EACH_GROUP(g, r)
		if (strcmp(run_primary(r, g)->zone, r->pool.nodes[zone].zone) == 0)
			pool_fail(&r->pool, "%s is still primary in the lost zone", g->name);
	run_heal(r);
	(void)run_take_copies_started(r);
}

/* A thick volume takes so much of the store that it accepts no further replica. */
static void fill_store(struct cluster_run *r, struct pool_node *n)
{
	char group[16];
	struct conductor_request *q;
	struct store_status st;
	uint64_t bytes;

	snprintf(group, sizeof(group), "fill-%s", n->name);
	group_args(pool_request(&r->pool, REQUEST_GROUP_CREATE, group))->config.min_isr = 1;
	run_must(n);
	pool_run(&r->pool, 300 * MS_NS);
	/* A new group needs a sixteenth of the store less than a copy does. */
	store_status_brief(pool_conductor(n)->store, &st);
	bytes = cluster_writable_bytes(pool_conductor(n)) + st.bytes / 16;
	q = pool_request(&r->pool, REQUEST_VOLUME_CREATE, group);
	q->name[0] = 'v';
	*volume_args(q) = (struct volume_args){.bytes = (bytes / LEAF_BYTES + 1) * LEAF_BYTES,
					       .block_bytes = 4096,
					       .options.reserve = true};
	run_must(n);
}

static bool has_left_draining_sites(struct cluster_run *r, const struct run_group *g)
{
	uint32_t seconds;

	FOR_EACH_SITE(n, r)
		if (holds(g, n) &&
		    cluster_mode(pool_conductor(n), n->id, &seconds) == SITE_MODE_DRAIN)
			return false;
	return run_has_copies(r, g) && run_has_no_old_replica(r, g);
}

static uint32_t replica_count(struct cluster_run *r, const struct pool_node *n)
{
	uint32_t count = 0;

	FOR_EACH_GROUP(g, r)
		count += holds(g, n);
	return count;
}

/* The emptiest sites of the zone, which placement would prefer, have full stores. */
static void drain_avoids_full_stores(struct cluster_run *r, struct pool_node *drained)
{
	struct pool_node *full[3] = {NULL};
	uint32_t before[ARRAY_COUNT(full)] = {0};

	for (uint32_t i = 0; i < ARRAY_COUNT(full) && !r->pool.failed; i++) {
		FOR_EACH_SITE(n, r)
			if (n != drained && n->zone == drained->zone &&
			    cluster_accepts(pool_conductor(n)) &&
			    (full[i] == NULL || replica_count(r, n) < replica_count(r, full[i])))
				full[i] = n;
		assert(full[i] != NULL);
		before[i] = replica_count(r, full[i]);
		fill_store(r, full[i]);
	}
	r->calm = r->keeps_copies = true;
	set_mode(r, drained, SITE_MODE_DRAIN);
	run_await(r, has_left_draining_sites, "the site is drained");
	r->calm = r->keeps_copies = false;
	for (uint32_t i = 0; i < ARRAY_COUNT(full) && full[i] != NULL; i++)
		if (replica_count(r, full[i]) > before[i])
			pool_fail(&r->pool, "a replica went to the full store of %s",
				  full[i]->name);
}

static void machine_is_replaced(struct cluster_run *r)
{
	struct pool_node *n = busy_site(r);
	struct run_group *g = r->groups;

	if (!run_await(r, run_has_no_old_replica, "the old replicas are deleted"))
		return;
	drain_avoids_full_stores(r, n);
	if (r->pool.failed)
		return;
	pool_replace(n, "new");
	if (!run_heal(r))
		return;
	snprintf(move_args(pool_request(&r->pool, REQUEST_GROUP_MOVE, g->name))->to,
		 SITE_NAME_BYTES_MAX + 1, "new");
	snprintf(move_args(&r->pool.request)->from, SITE_NAME_BYTES_MAX + 1, "%s",
		 (run_primary(r, g)->zone == n->zone ? run_primary(r, g) : run_peer(r, g))->name);
	run_must(any_site(r));
	if (run_heal(r) && !holds(g, n))
		pool_fail(&r->pool, "%s has not moved to the new site", g->name);
}

static void forked_replica_is_kept(struct cluster_run *r)
{
	struct run_group *g = r->groups + CLIENTS;
	struct pool_node *old, *forced;
	struct conductor_request *q;
	struct group_probe p;

	while (run_primary(r, g) < r->pool.nodes + VOTERS ||
	       run_peer(r, g) < r->pool.nodes + VOTERS)
		g++;
	old = run_primary(r, g);
	forced = run_peer(r, g);
	pool_crash(forced, WORLD_CRASH_KILL, 0);
	run_create_volume(r, g, "unique");
	pool_crash(old, WORLD_CRASH_KILL, 0);
	pool_boot(forced);
	pool_run(&r->pool, 5 * SEC_NS);
	q = pool_request(&r->pool, REQUEST_FAILOVER, g->name);
	snprintf(role_args(q)->site, sizeof(role_args(q)->site), "%s", forced->name);
	role_args(q)->failover = (struct failover_spec){.accept_unknown = true, .fenced_count = 1};
	snprintf(role_args(q)->failover.fenced[0], SITE_NAME_BYTES_MAX + 1, "%s", old->name);
	run_must(forced);
	for (uint32_t i = 0; i < 600 && !run_has_copies(r, g); i++)
		pool_run(&r->pool, 100 * MS_NS);
	if (holds(g, old))
		pool_fail(&r->pool, "the forced group was not repaired");
	if (run_heal(r) && pool_run(&r->pool, 3 * SEC_NS) && !run_probe(old, g, &p))
		pool_fail(&r->pool, "a replica with acknowledged writes of its own was deleted");
}

/* --- the storm --- */

/* Most events hit the groups that have clients. */
static void random_event(struct cluster_run *r)
{
	enum {
		CRASH,
		CUT = CRASH + 3,
		ISOLATE,
		MEND,
		MOVE = MEND + 2,
		CANCEL = MOVE + 2,
		MODE,
		EVENTS
	};
	const struct run_group *g = &r->groups[run_draw(r, CLIENTS + 2)];
	struct pool_node *n = pool_site(&r->pool, g->view.site[run_draw(r, g->view.site_count)].id);
	uint32_t kind = run_draw(r, EVENTS);

	if (kind < CUT) {
		pool_crash(run_draw(r, 4) != 0 ? n
					       : &r->pool.nodes[run_draw(r, r->pool.node_count)],
			   run_draw(r, 2) ? WORLD_CRASH_POWER : WORLD_CRASH_KILL,
			   (100 + run_draw(r, 3 * RUN_REBUILD_AFTER_S * 1000)) * MS_NS);
	} else if (kind == CUT) {
		pool_say(&r->pool, "cutting %s from the primary of %s", n->name, g->name);
		run_cut(n, run_primary(r, g), true);
	} else if (kind < MOVE) {
		pool_say(&r->pool, "%s %s", kind == ISOLATE ? "isolating" : "mending", n->name);
		for (uint32_t i = 0; i < r->pool.node_count; i++)
			run_cut(n, &r->pool.nodes[i], kind == ISOLATE && run_draw(r, 4) != 0);
	} else if (kind <= CANCEL) {
		struct move_args *a =
			move_args(pool_request(&r->pool, REQUEST_GROUP_MOVE, g->name));

		a->cancel = kind == CANCEL;
		snprintf(a->from, sizeof(a->from), "%s", a->cancel ? "" : n->name);
		(void)pool_submit(any_site(r));
	} else {
		request_mode(r, (enum site_mode)run_draw(r, SITE_MODES));
		(void)pool_submit(n);
	}
}

static void storm(struct cluster_run *r)
{
	uint32_t seconds;

	for (uint32_t i = 0; i < FAULTS && pool_run(&r->pool, run_draw(r, 1200) * MS_NS); i++)
		random_event(r);
	run_mend(r);
	if (!pool_run(&r->pool, 3 * SEC_NS))
		return;
	FOR_EACH_SITE(n, r)
		if (cluster_mode(pool_conductor(n), n->id, &seconds) != SITE_MODE_NORMAL)
			set_mode(r, n, SITE_MODE_NORMAL);
	run_heal(r);
}

static bool is_complete(struct cluster_run *r, const struct run_group *g)
{
	struct snapshot_info info;

	for (uint32_t i = 0; i < g->view.site_count && g->client != NULL; i++) {
		const struct replica *replica = conductor_replica(
			pool_conductor(pool_site(&r->pool, g->view.site[i].id)), g->name);

		if (replica == NULL || replica_snapshot_by_name(replica, "kept", &info) < 0 ||
		    info.missing || !client_verified(g->client))
			return false;
	}
	return run_has_copies(r, g);
}

static void healthy_cluster_is_still(struct cluster_run *r)
{
	for (struct run_group *g = r->groups; g->client != NULL; g++)
		client_verify(g->client);
	if (!run_await(r, is_complete, "every replica is complete and verified"))
		return;
	(void)run_take_copies_started(r);
	expect_no_copies(r, REBUILD_NS + 2 * SEC_NS, "in a healthy cluster");
	FOR_EACH_SITE(n, r)
		if (run_partner_count(r, n) > PLAN_PARTNERS_MAX + 2)
			pool_fail(&r->pool, "%s has %u partners", n->name, run_partner_count(r, n));
}

typedef void phase(struct cluster_run *r);

static void run(const struct runner_opts *opts, uint64_t seed, struct runner_result *ret)
{
	static phase *const phases[] = {create_groups,
					lost_site_is_rebuilt,
					maintenance_outlasts_restarts,
					mass_loss_moves_nothing,
					zone_is_lost,
					machine_is_replaced,
					forked_replica_is_kept,
					storm,
					healthy_cluster_is_still};
	struct cluster_run *r = run_open(seed, seed % 2 != 0 ? POOL_RAFT : POOL_ETCD, SITES,
					 GROUPS_PER_STORE, mutant_numbers[opts->mutant]);

	for (uint32_t i = 0; i < ARRAY_COUNT(phases) && !r->pool.failed; i++) {
		pool_say(&r->pool, "phase %u", i);
		if (r->pool.etcd != NULL) /* a delay of seconds is a fault of its own */
			sim_etcd_set_reliable(r->pool.etcd, phases[i] != storm);
		phases[i](r);
	}
	kinds[REBUILDS].count += r->rebuilds;
	kinds[DRAINS].count += r->drained;
	pool_audit(&r->pool, runner_has_shapes(seed));
	*ret = (struct runner_result){
		.failed = r->pool.failed, .hash = r->pool.w->hash, .sim_ns = r->pool.w->now};
	memcpy(ret->what, r->pool.what, sizeof(ret->what));
	run_close(r);
}

int main(int argc, char **argv)
{
	struct runner r = {.name = "sim_cluster",
			   .mutants = mutants,
			   .kinds = kinds,
			   .kind_count = KINDS,
			   .kinds_from = 1,
			   .run = run};

	return runner_main(&r, argc, argv);
}
