/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Placed groups on many simulated sites.
 *
 * A checker follows the newest view of each group.  Every simulated millisecond it verifies, for the groups
 * that have a client, that at most one site serves and that each member of the in-sync set has every
 * acknowledged write.  The clients check their reads themselves, and are told where their group has moved.
 */
#include "tests/sim/cluster_run.h"

#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>

#include "engine/base/err.h"
#include "engine/base/saturate.h"

#define PATIENCE_NS (120 * SEC_NS)
#define ATTEMPTS 5u

uint32_t run_draw(struct cluster_run *r, uint32_t below)
{
	return (uint32_t)prng_below(&r->prng, below);
}

struct pool_node *run_primary(struct cluster_run *r, const struct run_group *g)
{
	return pool_site(&r->pool, g->view.primary);
}

struct pool_node *run_peer(struct cluster_run *r, const struct run_group *g)
{
	uint32_t peer = vg_peers(&g->view, g->view.primary).ids[0];

	return peer != 0 ? pool_site(&r->pool, peer) : NULL;
}

bool run_probe(const struct pool_node *n, const struct run_group *g, struct group_probe *ret)
{
	struct conductor *c = n != NULL ? pool_conductor(n) : NULL;

	return c != NULL && conductor_group_probe(c, &g->view.vg, ret);
}

/* --- invariants --- */

static void direct_client(struct cluster_run *r, const struct run_group *g)
{
	const char *addresses[SITES_MAX];

	for (uint32_t i = 0; i < g->view.site_count; i++)
		addresses[i] = pool_site(&r->pool, g->view.site[i].id)->nbd;
	client_set_addresses(g->client, addresses, g->view.site_count);
}

static void take_view(struct cluster_run *r, struct run_group *g, const struct vg_view *v)
{
	const struct vg_peers peers = vg_peers(v, v->primary);
	bool grew = false, one_zone = peers.count > 0;

	for (uint32_t i = 0; i < v->site_count && g->view.cfg != 0; i++)
		grew |= vg_site_index(&g->view, v->site[i].id) < 0;
	FOR_EACH_SITE(n, r)
		g->departed[n - r->pool.nodes] |=
			vg_site_index(&g->view, n->id) >= 0 && vg_site_index(v, n->id) < 0;
	g->view = *v;
	g->copies_started += grew;
	r->rebuilds += grew && v->config.relocation.kind == VG_RELOCATION_REBUILD;
	r->drained += grew && v->config.relocation.kind == VG_RELOCATION_DRAIN;
	g->fewest_members = (uint32_t)min_u64(g->fewest_members, vg_isr_count(v));
	for (uint32_t i = 0; i < peers.count; i++)
		one_zone &= strcmp(pool_site(&r->pool, peers.ids[i])->zone,
				   run_primary(r, g)->zone) == 0;
	if (one_zone)
		pool_fail(&r->pool, "all copies of %s are in one zone", g->name);
	if (r->keeps_copies && vg_isr_count(v) < v->config.copies)
		pool_fail(&r->pool, "%s has lost a copy in a planned move", g->name);
	if (g->client != NULL)
		direct_client(r, g);
}

static bool take_views(struct cluster_run *r, const struct pool_node *n)
{
	struct authority *a = site_authority(n->site);
	uint64_t *version = &r->versions[n - r->pool.nodes];
	bool changed = false;

	if (authority_version(a) == *version)
		return false;
	*version = authority_version(a);
	FOR_EACH_GROUP(g, r) {
		const struct vg_view *v = g->view.cfg != 0 ? authority_view(a, &g->view.vg)
							   : authority_view_by_name(a, g->name);

		if (v == NULL || v->cfg <= g->view.cfg)
			continue;
		take_view(r, g, v);
		changed = true;
	}
	return changed;
}

static void check_limits(struct cluster_run *r)
{
	FOR_EACH_SITE(n, r) {
		uint32_t from = 0, to = 0;

		FOR_EACH_GROUP(g, r) {
			uint32_t target = plan_under_construction(&g->view);

			from += target != 0 && g->view.primary == n->id;
			to += target != 0 && target == n->id;
		}
		if (from > PLAN_COPIES_AT_ONCE || to > PLAN_COPIES_AT_ONCE)
			pool_fail(&r->pool, "%u copies leave %s, and %u go there", from, n->name,
				  to);
	}
}

static void check_group(struct cluster_run *r, struct run_group *g)
{
	uint32_t serving = 0;
	struct group_probe p;

	FOR_EACH_SITE(n, r) {
		if (!run_probe(n, g, &p) || !p.is_open)
			continue;
		serving += p.has_lease;
		g->acknowledged = lsn_max(g->acknowledged, p.acknowledged);
	}
	if (serving > 1)
		pool_fail(&r->pool, "two sites serve %s", g->name);
	for (uint32_t i = 0; i < g->view.site_count; i++) {
		const struct pool_node *n = pool_site(&r->pool, g->view.site[i].id);

		if (g->view.config.ack == VG_ACK_RECEIVED && !(run_probe(n, g, &p) && p.is_open))
			continue; /* its restart may have lost what was in memory (J12) */
		if (n - r->pool.nodes < 32 && (r->restored >> (n - r->pool.nodes) & 1U) != 0 &&
		    !(run_probe(n, g, &p) && p.is_open))
			continue; /* it must have caught up before it serves (J16) */
		if (vg_in_isr(&g->view, n->id) && pool_conductor(n) != NULL &&
		    (run_probe(n, g, &p) ? p.tail.v : 0) < g->acknowledged.v)
			pool_fail(&r->pool, "%s is in sync for %s and lacks an acknowledged write",
				  n->name, g->name);
	}
	if (client_violation(g->client) != NULL)
		pool_fail(&r->pool, "%s: %s", g->name, client_violation(g->client));
}

static void check(struct world *w, void *context)
{
	struct cluster_run *r = context;
	bool changed = false;

	if (w->now < r->checked_at + MS_NS)
		return;
	r->checked_at = w->now;
	FOR_EACH_SITE(n, r)
		changed |= pool_conductor(n) != NULL && take_views(r, n);
	if (changed && r->calm)
		check_limits(r);
	for (struct run_group *g = r->groups; g->client != NULL; g++)
		check_group(r, g);
}

/* --- waiting --- */

bool run_is_served(struct cluster_run *r, const struct run_group *g)
{
	struct group_probe p;

	return g->view.cfg != 0 && run_probe(run_primary(r, g), g, &p) && p.is_open &&
	       p.has_lease && p.epoch == g->view.epoch;
}

bool run_has_copies(struct cluster_run *r, const struct run_group *g)
{
	struct group_probe p;

	for (uint32_t i = 0; i < g->view.site_count; i++)
		if (!run_probe(pool_site(&r->pool, g->view.site[i].id), g, &p))
			return false;
	return g->view.config.relocation.kind == VG_RELOCATION_NONE &&
	       vg_isr_count(&g->view) == g->view.config.copies &&
	       g->view.site_count == g->view.config.copies && run_is_served(r, g);
}

bool run_has_no_old_replica(struct cluster_run *r, const struct run_group *g)
{
	struct group_probe p;

	FOR_EACH_SITE(n, r)
		if (vg_site_index(&g->view, n->id) < 0 && run_probe(n, g, &p))
			return false;
	return true;
}

void run_report_stuck(struct cluster_run *r, const struct run_group *g, const char *what)
{
	const struct pool_node *n = g->view.cfg != 0 ? run_primary(r, g) : r->pool.nodes;
	struct conductor *c = pool_conductor(n);
	struct group_status st = {0};

	for (uint32_t i = 0; c != NULL && strcmp(st.name, g->name) != 0; i++)
		if (!conductor_group_status(c, i, &st))
			break;
	pool_fail(&r->pool, "waited in vain until %s: %s at %s: %s", what, g->name, n->name,
		  st.reason);
}

bool run_await(struct cluster_run *r, run_condition *holds, const char *what)
{
	for (uint64_t end = r->pool.w->now + PATIENCE_NS; pool_run(&r->pool, 20 * MS_NS);) {
		const struct run_group *g = r->groups;

		while (g < r->groups + r->group_count && holds(r, g))
			g++;
		if (g == r->groups + r->group_count)
			return true;
		if (r->pool.w->now > end)
			run_report_stuck(r, g, what);
	}
	return false;
}

void run_cut(struct pool_node *a, struct pool_node *b, bool cut)
{
	if (a == b)
		return;
	world_cut(a->node, b->node, cut);
	world_cut(b->node, a->node, cut);
}

void run_mend(struct cluster_run *r)
{
	for (uint32_t i = 0; i < r->pool.node_count; i++) {
		pool_boot(&r->pool.nodes[i]);
		for (uint32_t k = 0; k < i; k++)
			run_cut(&r->pool.nodes[i], &r->pool.nodes[k], false);
	}
}

bool run_heal(struct cluster_run *r)
{
	run_mend(r);
	return pool_run(&r->pool, 2 * SEC_NS) &&
	       run_await(r, run_has_copies, "all groups have their copies");
}

uint32_t run_take_copies_started(struct cluster_run *r)
{
	uint32_t most = 0;

	FOR_EACH_GROUP(g, r) {
		most = (uint32_t)max_u64(most, g->copies_started);
		g->copies_started = 0;
	}
	return most;
}

uint32_t run_partner_count(struct cluster_run *r, const struct pool_node *n)
{
	uint32_t count = 0;

	FOR_EACH_SITE(other, r) {
		bool shares = false;

		FOR_EACH_GROUP(g, r)
			shares |= other != n && vg_site_index(&g->view, n->id) >= 0 &&
				  vg_site_index(&g->view, other->id) >= 0;
		count += shares;
	}
	return count;
}

/* --- commands --- */

void run_must(struct pool_node *n)
{
	struct pool *p = n->pool;
	const struct conductor_request request = p->request;
	int rc = pool_submit(n);

	for (uint32_t i = 1; i < ATTEMPTS && (rc == -ERR_TIMEOUT || rc == -ERR_NO_QUORUM); i++) {
		pool_run(p, SEC_NS);
		p->request = request;
		rc = pool_submit(n);
		rc = rc == -ERR_EXISTS ? 0 : rc;
	}
	if (rc < 0)
		pool_fail(p, "%s at %s: %s", p->request.kind->name, n->name, p->request.text);
}

struct run_group *run_create_group(struct cluster_run *r, struct pool_node *at)
{
	return run_create_copies(r, at, 2, 1);
}

struct run_group *run_create_copies(struct cluster_run *r, struct pool_node *at, uint8_t copies,
				    uint8_t min_isr)
{
	struct run_group *g = &r->groups[r->group_count];

	assert(r->group_count + 1 < RUN_GROUPS_MAX);
	snprintf(g->name, sizeof(g->name), "g%u", r->group_count++);
	group_args(pool_request(&r->pool, REQUEST_GROUP_CREATE, g->name))->config =
		(struct vg_config){.copies = copies,
				   .rebuild_after_s = RUN_REBUILD_AFTER_S,
				   .min_isr = min_isr};
	run_must(at);
	return g;
}

void run_create_volume(struct cluster_run *r, const struct run_group *g, const char *name)
{
	struct conductor_request *q = pool_request(&r->pool, REQUEST_VOLUME_CREATE, g->name);

	snprintf(q->name, sizeof(q->name), "%s", name);
	*volume_args(q) = (struct volume_args){RUN_VOLUME_BYTES, 4096};
	run_must(run_primary(r, g));
}

/* The groups with clients come first. */
void run_start_client(struct cluster_run *r, struct run_group *g)
{
	struct client_opts o = {.address_count = 1,
				.bytes = RUN_VOLUME_BYTES,
				.depth = 2,
				.think_ns = r->think_ns != 0 ? r->think_ns : 200 * MS_NS,
				.timeout_ns = 3 * SEC_NS,
				.seed = prng_u64(&r->prng),
				.read_percent = 30,
				.align = 4096,
				.max_bytes = 8u << 10,
				.hot_bytes = 64u << 10};

	snprintf(o.name, sizeof(o.name), "client-%s", g->name);
	snprintf(o.export, sizeof(o.export), "%s/v", g->name);
	o.names_session = r->clients_follow;
	if (r->clients_saturate) {
		o.think_ns = 1;
		o.depth = 8;
		o.max_bytes = 128u << 10;
		o.hot_bytes = 0;
	}
	g->client = client_new(r->pool.w, &o);
	direct_client(r, g);
	client_start(g->client);
}

struct cluster_run *run_open(uint64_t seed, enum pool_kind kind, uint32_t site_count,
			     uint32_t groups_max, uint32_t mutant)
{
	return run_open_spec(seed, (struct pool_spec){kind, site_count, NULL, groups_max}, mutant);
}

struct cluster_run *run_open_spec(uint64_t seed, struct pool_spec spec, uint32_t mutant)
{
	struct cluster_run *r = calloc(1, sizeof(*r));
	const char *zones[CLUSTER_SITES_MAX];

	assert(r != NULL);
	/* Most buffers of so many sites are never touched, unless they come from a used heap or
	 * lie in huge pages. */
	(void)mallopt(M_MMAP_THRESHOLD, 128 << 10);
	(void)prctl(PR_SET_THP_DISABLE, 1, 0, 0, 0);
	for (uint32_t i = 0; i < spec.site_count; i++)
		zones[i] = i % 2 == 0 ? "x" : "y";
	if (spec.has_distant)
		zones[spec.site_count - 1] = "far";
	spec.zones = zones;
	prng_init(&r->prng, seed, 62);
	r->pool.mutant = mutant;
	pool_open(&r->pool, seed, &spec);
	r->pool.w->check = check;
	r->pool.w->check_ctx = r;
	pool_run(&r->pool, 2 * SEC_NS);
	return r;
}

void run_close(struct cluster_run *r)
{
	for (struct run_group *g = r->groups; g->client != NULL; g++)
		client_free(&g->client);
	pool_close(&r->pool);
	free(r);
}
