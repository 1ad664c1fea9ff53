/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Placement, repair and moves in the simulator (engine/shard/plan/README.md).
 *
 * Even seeds have three sites.  Odd seeds have four and a witness, and half of those two zones.  A run first
 * goes through single events, each of which has one permitted outcome: outages, moves under load, failures
 * during an exchange or a rebuild, the loss of several sites and a forced failover.  A storm of crashes,
 * partitions, moves, cancellations and drains follows.  After every event, at most one site serves a group,
 * and each member of an in-sync set has every acknowledged write.  In the end every group has its copies,
 * and each copy has the group's snapshot.
 */
#include <stdio.h>
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/shard/ops/request_cluster.h"
#include "engine/shard/state/shard.h"
#include "engine/store/snapshot.h"
#include "tests/sim/client.h"
#include "tests/sim/pool_world.h"
#include "tests/sim/runner.h"

#define GROUPS 10u
#define CLIENTS 3u	    /* of the first groups */
#define SINGLE 2u	    /* this group has one copy */
#define NAMED (GROUPS - 1)  /* and this one named sites */
#define FORCED (GROUPS - 2) /* and this one is force-promoted */
#define VOLUME_BYTES (1u << 20)
#define REBUILD_AFTER_S 5u
#define FAULTS 24u
#define PATIENCE_NS (240 * SEC_NS)

struct tracked {
	char name[8];
	struct vg_view view; /* the newest that any site has */
	struct lsn acknowledged;
	uint32_t copies_started, joins[POOL_NODES_MAX];
	struct client *client;
};

struct run {
	struct pool pool;
	struct prng prng;
	struct tracked groups[GROUPS];
	uint64_t versions[POOL_FIXED_MAX];
	bool calm;	   /* one fault at a time, so the limits hold exactly */
	bool keeps_copies; /* no fault at all, so no in-sync set may shrink */
};

enum { REBUILDS, EXCHANGES, REVERSALS, DRAINS, STRANDINGS, KINDS };
static struct runner_kind kinds[KINDS] = {{"rebuilds", 0, true},
					  {"exchanges", 0, true},
					  {"reversals", 0, true},
					  {"drained replicas", 0, false},
					  {"stranded snapshots", 0, false}};

static const char *const mutants[] = {"none",
				      "same-zone",
				      "move-named",
				      "no-delay",
				      "no-source-limit",
				      "no-target-limit",
				      "mass-rebuild",
				      "uncounted",
				      "release-early",
				      "release-fork",
				      "move-by-drop",
				      "exchange-behind",
				      "exchange-serves",
				      "join-incomplete",
				      "salvage-unlisted",
				      NULL};
static_assert(ARRAY_COUNT(mutants) - 4 == PLAN_MUTANT_JOIN_INCOMPLETE - PLAN_MUTANT_FIRST,
	      "every seeded bug has a name");

static uint32_t draw(struct run *r, uint32_t below)
{
	return (uint32_t)prng_below(&r->prng, below);
}

static struct pool_node *node_of(struct run *r, uint32_t site)
{
	return &r->pool.nodes[site - 1];
}

static uint32_t peer_of(const struct tracked *g)
{
	return vg_peers(&g->view, g->view.primary).ids[0];
}

static bool probe(struct run *r, uint32_t site, const struct tracked *g, struct group_probe *ret)
{
	struct conductor *c = pool_conductor(node_of(r, site));

	return c != NULL && conductor_group_probe(c, &g->view.vg, ret);
}

/* --- invariants --- */

static void check_limits(struct run *r)
{
	uint32_t from[POOL_FIXED_MAX + 1] = {0}, to[POOL_FIXED_MAX + 1] = {0};

	for (const struct tracked *g = r->groups; g < r->groups + GROUPS; g++) {
		uint32_t target = plan_under_construction(&g->view);

		if (target != 0 && ++from[g->view.primary] > PLAN_COPIES_AT_ONCE)
			pool_fail(&r->pool, "too many copies leave site %u", g->view.primary);
		if (target != 0 && ++to[target] > PLAN_COPIES_AT_ONCE)
			pool_fail(&r->pool, "too many copies go to site %u", target);
	}
}

static bool has_snapshot(struct conductor *c, const struct tracked *g, const char *name)
{
	const struct replica *replica = conductor_replica(c, g->name);
	struct snapshot_info info;

	return replica != NULL && replica_snapshot_by_name(replica, name, &info) == 0 &&
	       !info.missing;
}

static void take_view(struct run *r, struct tracked *g, const struct vg_view *v)
{
	const struct vg_relocation *was = &g->view.config.relocation, *now = &v->config.relocation;
	uint32_t peer = vg_peers(v, v->primary).ids[0];
	bool grew = false;

	for (uint32_t i = 0; g->view.cfg != 0 && i < v->site_count; i++)
		grew |= vg_site_index(&g->view, v->site[i].id) < 0;
	if (g == &r->groups[NAMED] && grew)
		pool_fail(&r->pool, "the group with named sites has moved");
	if (v->config.copies == 2 && peer != 0 && node_of(r, peer)->zone[0] != '\0' &&
	    strcmp(node_of(r, peer)->zone, node_of(r, v->primary)->zone) == 0)
		pool_fail(&r->pool, "both copies of %s are in one zone", g->name);
	if (r->keeps_copies && vg_isr_count(v) < v->config.copies)
		pool_fail(&r->pool, "%s has lost a copy in a planned move", g->name);
	if (g == &r->groups[SINGLE] && now->to != 0 && vg_in_isr(v, now->to) &&
	    pool_conductor(node_of(r, now->to)) != NULL &&
	    !has_snapshot(pool_conductor(node_of(r, now->to)), g, "kept"))
		pool_fail(&r->pool, "site %u can take over %s without its snapshot", now->to,
			  g->name);
	g->copies_started += grew;
	for (uint32_t i = 0; grew && i < v->site_count; i++)
		g->joins[node_of(r, v->site[i].id) - r->pool.nodes] +=
			vg_site_index(&g->view, v->site[i].id) < 0;
	kinds[REBUILDS].count += grew && now->kind == VG_RELOCATION_REBUILD;
	kinds[DRAINS].count += grew && now->kind == VG_RELOCATION_DRAIN;
	kinds[EXCHANGES].count += vg_in_isr(v, was->to) && !vg_is_sync(&g->view, was->to);
	kinds[REVERSALS].count += now->to != 0 && now->to == was->from;
	g->view = *v;
}

static void take_views(struct run *r, uint32_t site)
{
	struct authority *a = site_authority(node_of(r, site)->site);

	if (authority_version(a) == r->versions[site - 1])
		return;
	r->versions[site - 1] = authority_version(a);
	for (struct tracked *g = r->groups; g < r->groups + GROUPS; g++) {
		const struct vg_view *v = authority_view_by_name(a, g->name);

		if (v != NULL && v->cfg > g->view.cfg)
			take_view(r, g, v);
	}
	if (r->calm)
		check_limits(r);
}

static void check_group(struct run *r, struct tracked *g)
{
	struct group_probe p[POOL_FIXED_MAX + 1];
	uint32_t serving = 0;
	bool present[POOL_FIXED_MAX + 1] = {false};

	for (uint32_t site = 1; site <= r->pool.site_count; site++) {
		if (!probe(r, site, g, &p[site]))
			continue;
		present[site] = true;
		serving += p[site].is_open && p[site].has_lease;
		if (p[site].is_open && p[site].acknowledged.v > g->acknowledged.v)
			g->acknowledged = p[site].acknowledged;
	}
	if (serving > 1)
		pool_fail(&r->pool, "two sites serve %s", g->name);
	for (uint32_t site = 1; site <= r->pool.site_count; site++)
		if (vg_in_isr(&g->view, site) && pool_conductor(node_of(r, site)) != NULL &&
		    (present[site] ? p[site].tail.v : 0) < g->acknowledged.v)
			pool_fail(&r->pool,
				  "site %u is in sync for %s and lacks an acknowledged write", site,
				  g->name);
	if (client_violation(g->client) != NULL)
		pool_fail(&r->pool, "%s: %s", g->name, client_violation(g->client));
}

static void check(struct world *w, void *context)
{
	struct run *r = context;

	for (uint32_t site = 1; site <= r->pool.site_count; site++)
		if (pool_conductor(node_of(r, site)) != NULL)
			take_views(r, site);
	for (struct tracked *g = r->groups; g < r->groups + CLIENTS && g->client != NULL; g++)
		check_group(r, g);
}

/* --- waiting --- */

static bool has_copies(struct run *r, const struct tracked *g)
{
	struct group_probe p;

	return g->view.config.relocation.kind == VG_RELOCATION_NONE &&
	       vg_isr_count(&g->view) == (g == &r->groups[SINGLE] ? 1 : 2) &&
	       g->view.site_count == vg_isr_count(&g->view) && probe(r, g->view.primary, g, &p) &&
	       p.is_open && p.has_lease && p.epoch == g->view.epoch &&
	       (peer_of(g) == 0 || probe(r, peer_of(g), g, &p));
}

/* The first group that is not as wanted, or NULL. */
typedef const struct tracked *condition(struct run *r);

static const struct tracked *lacks_copies(struct run *r)
{
	for (const struct tracked *g = r->groups; g < r->groups + GROUPS; g++)
		if (!has_copies(r, g))
			return g;
	return NULL;
}

static const struct tracked *is_unrepaired(struct run *r)
{
	for (const struct tracked *g = r->groups; g < r->groups + GROUPS; g++)
		if (g->view.config.copies == 2 && !has_copies(r, g))
			return g;
	return NULL;
}

static const struct tracked *has_old_replica(struct run *r)
{
	struct group_probe p;

	for (const struct tracked *g = r->groups; g < r->groups + GROUPS; g++)
		for (uint32_t site = 1; site <= r->pool.site_count; site++)
			if (vg_site_index(&g->view, site) < 0 && probe(r, site, g, &p))
				return g;
	return NULL;
}

static const struct tracked *is_unverified(struct run *r)
{
	for (const struct tracked *g = r->groups; g < r->groups + CLIENTS; g++)
		if (!client_verified(g->client))
			return g;
	return NULL;
}

static void report_stuck(struct run *r, const struct tracked *g, const char *what)
{
	struct conductor *c = pool_conductor(node_of(r, g->view.primary));
	struct group_status st = {0};

	for (uint32_t i = 0; c != NULL && strcmp(st.name, g->name) != 0; i++)
		if (!conductor_group_status(c, i, &st))
			break;
	pool_fail(&r->pool, "waited in vain until %s: %s at site %u: %s", what, g->name,
		  g->view.primary, st.reason);
}

static bool await(struct run *r, condition *wrong, const char *what)
{
	for (uint64_t end = r->pool.w->now + PATIENCE_NS; pool_run(&r->pool, 100 * MS_NS);) {
		const struct tracked *g = wrong(r);

		if (g == NULL)
			return true;
		if (r->pool.w->now > end)
			report_stuck(r, g, what);
	}
	return false;
}

static bool heal(struct run *r)
{
	for (uint32_t i = 0; i < r->pool.node_count; i++) {
		pool_boot(&r->pool.nodes[i]);
		for (uint32_t k = 0; k < r->pool.node_count; k++)
			world_cut(r->pool.nodes[i].node, r->pool.nodes[k].node, false);
	}
	return pool_run(&r->pool, 3 * SEC_NS) &&
	       await(r, lacks_copies, "all groups have their copies");
}

static uint32_t take_copies_started(struct run *r)
{
	uint32_t most = 0;

	for (struct tracked *g = r->groups; g < r->groups + GROUPS; g++) {
		most = g->copies_started > most ? g->copies_started : most;
		g->copies_started = 0;
	}
	return most;
}

/* --- commands --- */

static void must(struct run *r, uint32_t site)
{
	if (pool_submit(node_of(r, site)) < 0)
		pool_fail(&r->pool, "%s: %s", r->pool.request.kind->name, r->pool.request.text);
}

static struct move_args *move_of(struct run *r, const struct tracked *g, uint32_t from)
{
	struct move_args *a = move_args(pool_request(&r->pool, REQUEST_GROUP_MOVE, g->name));

	snprintf(a->from, sizeof(a->from), "%s", from != 0 ? node_of(r, from)->name : "");
	return a;
}

static void set_mode(struct run *r, uint32_t site, enum site_mode mode)
{
	*mode_args(pool_request(&r->pool, REQUEST_SITE_MODE, "")) =
		(struct mode_args){.mode = mode, .seconds = 20};
	(void)pool_submit(node_of(r, site));
}

static void set_ack(struct run *r, const struct tracked *g, enum vg_ack ack)
{
	struct conductor_request *q = pool_request(&r->pool, REQUEST_GROUP_SET, g->name);

	SET_GROUP_OPTION(q, ACK)->ack = (uint8_t)ack;
	must(r, g->view.primary);
}

static void snapshot(struct run *r, const struct tracked *g, const struct request_kind *kind,
		     const char *name)
{
	snprintf(pool_request(&r->pool, kind, g->name)->name, NAME_BYTES_MAX + 1, "%s", name);
	must(r, g->view.primary);
}

static void cut(struct run *r, uint32_t a, uint32_t b)
{
	world_cut(node_of(r, a)->node, node_of(r, b)->node, true);
	world_cut(node_of(r, b)->node, node_of(r, a)->node, true);
}

static void start_client(struct run *r, struct tracked *g, uint64_t seed)
{
	struct client_opts o = {.address_count = r->pool.site_count,
				.bytes = VOLUME_BYTES,
				.depth = 2,
				.think_ns = 80 * MS_NS,
				.timeout_ns = 3 * SEC_NS,
				.seed = seed,
				.read_percent = 30,
				.align = 4096,
				.max_bytes = 8u << 10,
				.hot_bytes = 64u << 10};

	for (uint32_t i = 0; i < o.address_count; i++)
		snprintf(o.address[i], sizeof(o.address[i]), "%s", r->pool.nodes[i].nbd);
	snprintf(o.name, sizeof(o.name), "client-%s", g->name);
	snprintf(o.export, sizeof(o.export), "%s/v", g->name);
	g->client = client_new(r->pool.w, &o);
	client_start(g->client);
}

/* Half of the groups start at one site, so that the limit of a source matters. */
static void create_group(struct run *r, uint32_t index, uint64_t seed)
{
	struct tracked *g = &r->groups[index];
	struct conductor_request *q;

	snprintf(g->name, sizeof(g->name), "g%u", index % GROUPS);
	q = pool_request(&r->pool, REQUEST_GROUP_CREATE, g->name);
	group_args(q)->config = (struct vg_config){.copies = index == NAMED    ? 0
							     : index == SINGLE ? 1
									       : 2,
						   .rebuild_after_s = REBUILD_AFTER_S,
						   .min_isr = index == 1 && draw(r, 2) ? 2 : 1,
						   .strict_reads = index == 0 && draw(r, 3) == 0,
						   .solo = index == 0 && draw(r, 3) == 0};
	group_args(q)->primary_site[0] = index % 2 != 0 ? 'a' : '\0';
	group_args(q)->sync_site[0] = index == NAMED ? 'c' : '\0';
	must(r, index == NAMED ? 1 : 1 + draw(r, r->pool.site_count));
	if (!pool_run(&r->pool, 2 * SEC_NS))
		return;
	q = pool_request(&r->pool, REQUEST_VOLUME_CREATE, g->name);
	q->name[0] = 'v';
	*volume_args(q) = (struct volume_args){VOLUME_BYTES, 4096};
	must(r, g->view.primary);
	if (index < CLIENTS)
		start_client(r, g, seed + index);
	pool_run(&r->pool, SEC_NS / 2);
	snapshot(r, g, REQUEST_SNAPSHOT_CREATE, "kept");
	snapshot(r, g, REQUEST_SNAPSHOT_CREATE, "deleted");
}

/* --- single events --- */

static void short_outage_moves_nothing(struct run *r)
{
	pool_crash(node_of(r, 3), WORLD_CRASH_KILL, (REBUILD_AFTER_S - 3) * SEC_NS);
	pool_run(&r->pool, (REBUILD_AFTER_S + 3) * SEC_NS);
	if (heal(r) && take_copies_started(r) != 0)
		pool_fail(&r->pool, "a short outage has started a rebuild");
}

static void set_latency(struct run *r, uint64_t ns)
{
	for (uint32_t i = 0; i < r->pool.node_count; i++)
		for (uint32_t k = 0; k < i; k++)
			world_link_set(r->pool.nodes[i].node, r->pool.nodes[k].node,
				       ns / 20 + draw(r, 2) * ns, ns / 20);
}

static void moves_keep_their_copies(struct run *r)
{
	set_ack(r, r->groups, draw(r, 2) ? VG_ACK_RECEIVED : VG_ACK_JOURNALED);
	r->keeps_copies = true;
	for (uint32_t round = 0; round < 3; round++) {
		set_latency(r, 30 * MS_NS);
		for (struct tracked *g = r->groups; g < r->groups + CLIENTS; g++) {
			move_of(r, g, draw(r, 2) ? g->view.primary : 0);
			must(r, 1 + draw(r, r->pool.site_count));
		}
		if (await(r, lacks_copies, "the moves are complete") && take_copies_started(r) != 1)
			pool_fail(&r->pool, "a move has not made exactly one copy");
		await(r, has_old_replica, "the old replicas are deleted");
	}
	set_latency(r, MS_NS);
	r->keeps_copies = false;
	set_ack(r, r->groups, VG_ACK_JOURNALED);
}

static bool next_loss_is_flapping(struct run *r)
{
	for (uint32_t site = 1; site <= r->pool.site_count; site++) {
		const struct conductor *c = pool_conductor(node_of(r, site));

		if (c == NULL)
			continue;
		FOR_EACH_LINK(p, c) {
			uint64_t now_ms = clock_now(c->env->clock).v / MS_NS;
			struct flapping next = p->flapping;

			flapping_note_loss(&next, now_ms);
			if (flapping_ms(&next, now_ms) != 0)
				return true;
		}
	}
	return false;
}

/* A flapping site is no target, and its copies get no delay (PL3).  Only the storm allows for that. */
static void await_stable_links(struct run *r)
{
	for (uint32_t i = 0; i < 60 && next_loss_is_flapping(r); i++)
		pool_run(&r->pool, SEC_NS);
	if (next_loss_is_flapping(r))
		pool_fail(&r->pool, "a site is still flapping after a minute without faults");
}

static bool is_exchanging(void *context)
{
	struct run *r = context;
	const struct tracked *g = r->groups;
	struct group_probe p;

	return r->pool.failed ||
	       (plan_under_construction(&g->view) != 0 && vg_isr_count(&g->view) == 2 &&
		probe(r, g->view.primary, g, &p) && p.is_open && !p.has_lease);
}

/* One of the three sites fails or is cut off while the outcome of the exchange is unknown. */
static void exchange_is_interrupted(struct run *r)
{
	struct tracked *g = r->groups;

	r->calm = false;
	for (uint32_t round = 0; round < 3 && !r->pool.failed; round++) {
		uint32_t victim;

		await_stable_links(r);
		set_latency(r, 30 * MS_NS);
		move_of(r, g, 0);
		must(r, g->view.primary);
		if (!world_run_until(r->pool.w, r->pool.w->now + 20 * SEC_NS, is_exchanging, r))
			pool_fail(&r->pool, "the exchange was not proposed");
		victim = g->view.site[draw(r, g->view.site_count)].id;
		world_run_for(r->pool.w, draw(r, 60) * MS_NS);
		if (draw(r, 2) == 0)
			pool_crash(node_of(r, victim),
				   draw(r, 2) ? WORLD_CRASH_POWER : WORLD_CRASH_KILL,
				   (1 + draw(r, 2500)) * MS_NS);
		else
			for (uint32_t other = 1; other <= r->pool.node_count; other++)
				if (other != victim && draw(r, 4) != 0)
					cut(r, victim, other);
		pool_run(&r->pool, 3 * SEC_NS);
		set_latency(r, MS_NS);
		heal(r);
	}
}

static bool is_rebuilding(void *context)
{
	struct run *r = context;

	return r->pool.failed || plan_under_construction(&r->groups[FORCED].view) != 0;
}

/* Returns the lost peer, after cutting the primary off from the site that is to replace it. */
static uint32_t stall_rebuild(struct run *r)
{
	struct tracked *g = &r->groups[FORCED];
	uint32_t lost = peer_of(g);

	pool_crash(node_of(r, lost), WORLD_CRASH_KILL, 0);
	if (!world_run_until(r->pool.w, r->pool.w->now + 60 * SEC_NS, is_rebuilding, r))
		report_stuck(r, g, "the rebuild starts");
	else if (!r->pool.failed)
		cut(r, g->view.primary, plan_under_construction(&g->view));
	return lost;
}

static void returning_copy_keeps_its_place(struct run *r)
{
	uint32_t lost = stall_rebuild(r);

	pool_boot(node_of(r, lost));
	for (uint32_t i = 0; i < 600 && !has_copies(r, &r->groups[FORCED]); i++)
		pool_run(&r->pool, 100 * MS_NS);
	if (heal(r) && !vg_in_isr(&r->groups[FORCED].view, lost))
		pool_fail(&r->pool, "the copy that returned first was replaced");
}

/* The primary is lost too.  The operator promotes the old copy, and then names its peer. */
static void old_copy_can_be_promoted(struct run *r)
{
	struct tracked *g = &r->groups[FORCED];
	uint32_t primary = g->view.primary, lost = stall_rebuild(r), target = peer_of(g);
	struct conductor_request *q;

	pool_crash(node_of(r, primary), WORLD_CRASH_KILL, 0);
	pool_boot(node_of(r, lost));
	if (!pool_run(&r->pool, 5 * SEC_NS))
		return;
	q = pool_request(&r->pool, REQUEST_FAILOVER, g->name);
	role_args(q)->site[0] = node_of(r, lost)->name[0];
	role_args(q)->failover = (struct failover_spec){
		.accept_unknown = true,
		.fenced_count = 2,
		.fenced = {{node_of(r, primary)->name[0]}, {node_of(r, target)->name[0]}}};
	must(r, lost);
	q = pool_request(&r->pool, REQUEST_GROUP_SET, g->name);
	SET_GROUP_OPTION(q, COPIES)->copies = 2;
	group_args(q)->sync_site[0] = node_of(r, primary)->name[0];
	group_args(q)->remove_site[0] = node_of(r, target)->name[0];
	must(r, lost);
	heal(r);
}

/* Site c returns while the group that it used to hold has one copy again. */
static void old_replica_waits_for_all_copies(struct run *r, struct tracked *g)
{
	struct group_probe p;

	pool_boot(node_of(r, 3));
	for (uint32_t i = 0; i < r->pool.site_count;
	     i++) /* it learns the views, and nothing else */
		world_cut(node_of(r, 3)->node, r->pool.nodes[i].node, i + 1 == g->view.primary);
	pool_run(&r->pool, SEC_NS);
	pool_crash(node_of(r, peer_of(g)), WORLD_CRASH_KILL, 0);
	for (uint32_t i = 0; i < r->pool.site_count; i++)
		world_cut(node_of(r, 3)->node, r->pool.nodes[i].node, false);
	if (pool_run(&r->pool, (REBUILD_AFTER_S - 1) * SEC_NS) && !probe(r, 3, g, &p))
		pool_fail(&r->pool, "the old replica of %s was deleted while it had one copy",
			  g->name);
}

static void long_outage_is_repaired(struct run *r)
{
	struct tracked *held = NULL;

	for (struct tracked *g = r->groups + CLIENTS; g < r->groups + NAMED; g++)
		held = vg_site_index(&g->view, 3) >= 0 ? g : held;
	set_latency(r, 40 * MS_NS); /* so that the copies overlap */
	pool_crash(node_of(r, 3), WORLD_CRASH_POWER, 0);
	if (!await(r, is_unrepaired, "the lost copies are rebuilt"))
		return;
	if (take_copies_started(r) > 1)
		pool_fail(&r->pool, "a lost copy was rebuilt more than once");
	for (const struct tracked *g = r->groups; g < r->groups + NAMED; g++)
		if (g != &r->groups[SINGLE])
			snapshot(r, g, REQUEST_SNAPSHOT_DELETE, "deleted");
	r->calm = false;
	set_latency(r, MS_NS);
	if (held != NULL && r->pool.site_count == 4)
		old_replica_waits_for_all_copies(r, held);
	if (heal(r))
		await(r, has_old_replica, "the returning site has deleted its old replicas");
}

/* One site of each zone, so that the rules about zones would allow the rebuilds. */
static void mass_loss_moves_nothing(struct run *r)
{
	(void)take_copies_started(r);
	pool_crash(node_of(r, 2), WORLD_CRASH_KILL, 0);
	pool_crash(node_of(r, 4), WORLD_CRASH_KILL, 0);
	if (pool_run(&r->pool, 3 * REBUILD_AFTER_S * SEC_NS) && take_copies_started(r) != 0)
		pool_fail(&r->pool, "a mass loss has started a rebuild");
	heal(r);
}

static void forked_replica_is_kept(struct run *r)
{
	struct tracked *g = &r->groups[FORCED];
	uint32_t old = g->view.primary, forced = peer_of(g);
	struct conductor_request *q;
	struct group_probe p;

	pool_crash(node_of(r, forced), WORLD_CRASH_KILL, 0);
	pool_run(&r->pool, 2500 * MS_NS);
	q = pool_request(&r->pool, REQUEST_VOLUME_CREATE, g->name);
	q->name[0] = 'w';
	*volume_args(q) = (struct volume_args){VOLUME_BYTES, 4096};
	must(r, old);
	pool_crash(node_of(r, old), WORLD_CRASH_KILL, 0);
	pool_boot(node_of(r, forced));
	pool_run(&r->pool, 5 * SEC_NS);
	q = pool_request(&r->pool, REQUEST_FAILOVER, g->name);
	role_args(q)->site[0] = node_of(r, forced)->name[0];
	role_args(q)->failover = (struct failover_spec){
		.accept_unknown = true, .fenced_count = 1, .fenced = {{node_of(r, old)->name[0]}}};
	must(r, forced);
	for (uint32_t i = 0; i < 600 && !has_copies(r, g); i++)
		pool_run(&r->pool, 100 * MS_NS);
	if (!has_copies(r, g))
		report_stuck(r, g, "the forced group is repaired");
	if (heal(r) && pool_run(&r->pool, 5 * SEC_NS) && !probe(r, old, g, &p))
		pool_fail(&r->pool, "a replica with acknowledged writes of its own was deleted");
}

/* --- the storm --- */

static void random_event(struct run *r)
{
	enum { CRASH, CUT, MEND, MOVE = MEND + 2, CANCEL = MOVE + 3, MODE, EVENTS };
	uint32_t kind = draw(r, EVENTS), site = 1 + draw(r, r->pool.site_count);
	struct pool_node *other = &r->pool.nodes[draw(r, r->pool.node_count)];
	const struct tracked *g = &r->groups[draw(r, CLIENTS + 1)];

	if (kind == CRASH) {
		pool_crash(node_of(r, site), draw(r, 2) ? WORLD_CRASH_POWER : WORLD_CRASH_KILL,
			   (100 + draw(r, 3 * REBUILD_AFTER_S * 1000)) * MS_NS);
	} else if (kind == CUT && other->id != site) {
		pool_say(&r->pool, "cutting site %u from %s", site, other->name);
		world_cut(node_of(r, site)->node, other->node, true);
		world_cut(other->node, node_of(r, site)->node, draw(r, 4) != 0);
	} else if (kind >= MEND && kind < MOVE) {
		for (uint32_t i = 0; i < r->pool.node_count; i++) {
			world_cut(node_of(r, site)->node, r->pool.nodes[i].node, false);
			world_cut(r->pool.nodes[i].node, node_of(r, site)->node, false);
		}
	} else if (kind >= MOVE && kind <= CANCEL) {
		move_of(r, g, kind != CANCEL && draw(r, 2) ? g->view.primary : 0)->cancel =
			kind == CANCEL;
		(void)pool_submit(node_of(r, site));
	} else if (kind == MODE) {
		set_mode(r, site, (enum site_mode)draw(r, SITE_MODES));
	}
}

static void storm(struct run *r)
{
	for (uint32_t i = 0;
	     i < FAULTS && pool_run(&r->pool, draw(r, draw(r, 2) ? 500 : 4000) * MS_NS); i++)
		random_event(r);
	for (uint32_t site = 1; site <= r->pool.site_count; site++)
		pool_boot(node_of(r, site));
	for (uint32_t i = 0; i < r->pool.node_count; i++)
		for (uint32_t k = 0; k < r->pool.node_count; k++)
			world_cut(r->pool.nodes[i].node, r->pool.nodes[k].node, false);
	pool_run(&r->pool, 3 * SEC_NS);
	for (uint32_t site = 1; site <= r->pool.site_count; site++)
		set_mode(r, site, SITE_MODE_NORMAL);
	heal(r);
}

static const struct tracked *lacks_snapshot(struct run *r)
{
	for (const struct tracked *g = r->groups; g < r->groups + GROUPS; g++)
		for (uint32_t i = 0; i < g->view.site_count; i++)
			if (!has_snapshot(pool_conductor(node_of(r, g->view.site[i].id)), g,
					  "kept"))
				return g;
	return NULL;
}

static void healthy_cluster_is_still(struct run *r)
{
	(void)take_copies_started(r);
	for (struct tracked *g = r->groups; g < r->groups + CLIENTS; g++)
		client_verify(g->client);
	if (await(r, lacks_snapshot, "every replica has the snapshot") &&
	    await(r, is_unverified, "the clients have read their volumes") &&
	    pool_run(&r->pool, 2 * REBUILD_AFTER_S * SEC_NS) && take_copies_started(r) != 0)
		pool_fail(&r->pool, "a group has moved in a healthy cluster");
}

static bool has_rebuilt_copy(void *context)
{
	struct run *r = context;
	const struct vg_view *v = &r->groups[FORCED].view;

	return r->pool.failed || vg_in_isr(v, v->config.relocation.to);
}

static const struct tracked *lacks_late_snapshot(struct run *r)
{
	const struct tracked *g = &r->groups[FORCED];

	for (uint32_t i = 0; i < g->view.site_count; i++)
		if (!has_snapshot(pool_conductor(node_of(r, g->view.site[i].id)), g, "late"))
			return g;
	return has_copies(r, g) ? NULL : g;
}

/* PL16: the primary is lost as its new peer joins, and is replaced before it returns. */
static void stranded_snapshots_return(struct run *r)
{
	struct tracked *g = &r->groups[FORCED];
	uint32_t source = g->view.primary, lost = peer_of(g);

	pool_crash(node_of(r, lost), WORLD_CRASH_KILL, 0);
	pool_run(&r->pool, 2500 * MS_NS);
	for (char name[] = "a"; name[0] < 'g'; name[0]++)
		snapshot(r, g, REQUEST_SNAPSHOT_CREATE, name);
	snapshot(r, g, REQUEST_SNAPSHOT_CREATE, "late");
	set_latency(r, 30 * MS_NS);
	if (!world_run_until(r->pool.w, r->pool.w->now + PATIENCE_NS, has_rebuilt_copy, r))
		report_stuck(r, g, "the rebuilt copy joins");
	pool_crash(node_of(r, source), WORLD_CRASH_KILL, 0);
	pool_boot(node_of(r, lost));
	for (uint32_t i = 0; i < 900 && vg_site_index(&g->view, source) >= 0; i++)
		pool_run(&r->pool, 100 * MS_NS);
	kinds[STRANDINGS].count += vg_site_index(&g->view, source) < 0 && lacks_late_snapshot(r);
	memset(g->joins, 0, sizeof(g->joins));
	if (heal(r))
		await(r, lacks_late_snapshot,
		      "the snapshots of the replaced primary have returned");
	/* The lost peer can have a stranded snapshot too, and then rejoins as well. */
	for (struct pool_node *n = r->pool.nodes; n < r->pool.nodes + POOL_NODES_MAX; n++)
		if (g->joins[n - r->pool.nodes] >
		    (uint32_t)(n == node_of(r, source) || n == node_of(r, lost)))
			pool_fail(&r->pool, "site %s joined too often to return its snapshots",
				  n->name);
}

typedef void phase(struct run *r);

static void play(struct run *r, uint64_t seed)
{
	phase *const phases[] = {short_outage_moves_nothing,
				 moves_keep_their_copies,
				 long_outage_is_repaired,
				 exchange_is_interrupted,
				 seed % 8 == 3 ? old_copy_can_be_promoted
					       : returning_copy_keeps_its_place,
				 seed % 2 != 0 ? mass_loss_moves_nothing : forked_replica_is_kept,
				 storm,
				 healthy_cluster_is_still,
				 stranded_snapshots_return};

	pool_run(&r->pool, 4 * SEC_NS);
	for (uint32_t i = 0; i < GROUPS && !r->pool.failed; i++)
		create_group(r, i, seed);
	r->calm = !r->pool.failed && heal(r);
	for (uint32_t i = 0; i < ARRAY_COUNT(phases) && !r->pool.failed; i++) {
		pool_say(&r->pool, "phase %u", i);
		if (phases[i] != storm && phases[i] != healthy_cluster_is_still)
			await_stable_links(r);
		phases[i](r);
	}
}

static void run(const struct runner_opts *opts, uint64_t seed, struct runner_result *ret)
{
	static const char *const zones[2][POOL_FIXED_MAX] = {{"", "", "", ""},
							     {"x", "x", "y", "y"}};
	struct run *r = calloc(1, sizeof(*r));

	assert(r != NULL);
	prng_init(&r->prng, seed, 61);
	r->pool.mutant = opts->mutant != 0 ? PLAN_MUTANT_FIRST + opts->mutant - 1 : 0;
	if (opts->mutant == ARRAY_COUNT(mutants) - 2)
		r->pool.mutant = PLAN_MUTANT_SALVAGE_UNLISTED;
	pool_open(&r->pool, seed,
		  &(struct pool_spec){POOL_FIXED, 3 + (uint32_t)(seed % 2), zones[seed % 4 == 1],
				      16});
	r->pool.w->check = check;
	r->pool.w->check_ctx = r;
	play(r, seed);
	pool_audit(&r->pool, runner_has_shapes(seed));
	*ret = (struct runner_result){
		.failed = r->pool.failed, .hash = r->pool.w->hash, .sim_ns = r->pool.w->now};
	memcpy(ret->what, r->pool.what, sizeof(ret->what));
	for (struct tracked *g = r->groups; g < r->groups + CLIENTS && g->client != NULL; g++)
		client_free(&g->client);
	pool_close(&r->pool);
	free(r);
}

int main(int argc, char **argv)
{
	struct runner r = {.name = "sim_pool",
			   .mutants = mutants,
			   .kinds = kinds,
			   .kind_count = KINDS,
			   .kinds_from = 2,
			   .run = run};

	return runner_main(&r, argc, argv);
}
