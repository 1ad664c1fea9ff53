/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The model and the checks of sim_copies.
 *
 * A group's client writes in bursts.  After each one it verifies the volume against its oracle, and
 * the primary's bytes become the model's content.  Replicas and snapshots are read directly from each
 * store and compared byte by byte, so no checksum or digest takes part.
 */
#include "tests/sim/copies_run.h"

#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/store/snapshot.h"

#define PATIENCE_NS (120 * SEC_NS)

static bool probe(struct copies_run *r, uint32_t site, const struct uuid *group,
		  struct group_probe *ret)
{
	struct conductor *c = pool_conductor(pool_site(&r->pool, site));

	return c != NULL && conductor_group_probe(c, group, ret);
}

static void check_group(struct copies_run *r, struct model_group *g)
{
	uint32_t serving = 0;

	for (struct pool_node *n = r->pool.nodes; n < r->pool.nodes + COPIES_SITES; n++) {
		const struct vg_view *v;
		struct group_probe p;

		if (!probe(r, n->id, &g->view.vg, &p))
			continue;
		v = authority_base_view(site_authority(n->site), &g->view.vg);
		if (v != NULL && v->cfg > g->view.cfg)
			g->view = *v;
		if (!p.is_open || !p.has_lease)
			continue;
		if (++serving > 1)
			pool_fail(&r->pool, "two sites serve %s", g->name);
		if (p.tail.v < g->acknowledged.v)
			pool_fail(&r->pool, "%s serves an old copy of %s", n->name, g->name);
		g->acknowledged = lsn_max(g->acknowledged, p.acknowledged);
	}
}

void copies_check(struct world *w, void *run)
{
	struct copies_run *r = run;
	struct group_probe p;

	for (uint32_t i = 0; i < COPIES_GROUPS; i++)
		check_group(r, &r->groups[i]);
	for (uint32_t site = 1; site <= COPIES_SITES && !uuid_is_nil(&r->deleted); site++)
		if (probe(r, site, &r->deleted, &p) && p.is_open)
			pool_fail(&r->pool, "site %u serves a deleted group", site);
}

/* A site that is not yet as wanted, or 0. */
typedef uint32_t obstacle(struct copies_run *r, const struct model_group *g);

static struct group_status status_at(struct copies_run *r, uint32_t site, const char *group)
{
	struct conductor *c = pool_conductor(pool_site(&r->pool, site));
	struct group_status st;

	for (uint32_t i = 0; c != NULL && conductor_group_status(c, i, &st); i++)
		if (strcmp(st.name, group) == 0)
			return st;
	return (struct group_status){.state = GROUP_FAILED, .reason = "no such group"};
}

static bool await(struct copies_run *r, const struct model_group *g, obstacle *find,
		  const char *what)
{
	for (uint64_t end = r->pool.w->now + PATIENCE_NS; pool_run(&r->pool, 100 * MS_NS);) {
		uint32_t site = find(r, g);

		if (site == 0)
			return true;
		if (r->pool.w->now > end)
			pool_fail(&r->pool, "%s at site %u %s: %s", g->name, site, what,
				  status_at(r, site, g->name).reason);
	}
	return false;
}

static uint32_t unsettled_site(struct copies_run *r, const struct model_group *g)
{
	const struct vg_view *v = &g->view;
	struct group_probe primary, p;

	if (v->config.relocation.kind != VG_RELOCATION_NONE || v->site_count != v->config.copies ||
	    !probe(r, v->primary, &v->vg, &primary) || !primary.is_open ||
	    primary.epoch != v->epoch)
		return v->primary;
	for (const struct vg_site *s = v->site; s < v->site + v->site_count; s++)
		if (!probe(r, s->id, &v->vg, &p) || p.commit.v != primary.tail.v ||
		    status_at(r, s->id, g->name).state !=
			    (v->site_count > 1 ? GROUP_IN_SYNC : GROUP_SINGLE))
			return s->id;
	return 0;
}

bool copies_settle(struct copies_run *r, struct model_group *g)
{
	return await(r, g, unsettled_site, "does not settle");
}

static void ignore_step(struct op *op)
{
}

static int finish(struct copies_run *r, struct op *op, const struct completion *done)
{
	world_settle(r->pool.w);
	while (op->waits != 0 && world_step(r->pool.w))
		;
	op_unqueue(op);
	return done->rc;
}

/* Of the volume, or of its snapshot.  The caller frees the result. */
static struct content *read_content(struct copies_run *r, uint32_t site,
				    const struct model_group *g, const char *snapshot)
{
	struct pool_node *n = pool_site(&r->pool, site);
	struct replica *replica = replica_find(site_store(n->site), &g->view.vg);
	struct content *content = aligned_alloc(BLOCK_BYTES, sizeof(*content));
	struct replica_read rd = {.count = COPIES_VOLUME_BYTES / BLOCK_BYTES, .no_repair = true};
	struct snapshot *opened = NULL;
	struct snapshot_info info;
	struct op op;
	int rc = snapshot != NULL ? replica_snapshot_by_name(replica, snapshot, &info) : 0;

	assert(content != NULL);
	memset(content, 0, sizeof(*content));
	rd.data = content->bytes;
	op_init(&op, n->engine->env.ready, ignore_step);
	if (rc == 0 && snapshot != NULL) {
		completion_arm(&rd.done, &op, 1);
		replica_snapshot_open(replica, &info.uuid, &opened, &rd.done);
		rc = finish(r, &op, &rd.done);
	}
	if (rc == 0) {
		completion_arm(&rd.done, &op, 1);
		if (opened != NULL)
			snapshot_read(opened, &rd);
		else
			replica_read(replica, &rd);
		rc = finish(r, &op, &rd.done);
	}
	if (opened != NULL)
		replica_snapshot_close(&opened);
	if (rc != 0)
		pool_fail(&r->pool, "cannot read %s at %s: %s", g->name, n->name, err_name(rc));
	return content;
}

static uint32_t busy_site(struct copies_run *r, const struct model_group *g)
{
	return client_is_idle(g->client) ? 0 : g->view.primary;
}

static uint32_t unverified_site(struct copies_run *r, const struct model_group *g)
{
	if (client_violation(g->client) != NULL)
		pool_fail(&r->pool, "%s: %s", g->name, client_violation(g->client));
	return client_verified(g->client) ? 0 : g->view.primary;
}

void copies_write(struct copies_run *r, struct model_group *g, uint64_t ns)
{
	struct content *content;

	client_resume(g->client);
	pool_run(&r->pool, ns);
	client_quiesce(g->client);
	if (!await(r, g, busy_site, "does not answer"))
		return;
	client_verify(g->client);
	if (!await(r, g, unverified_site, "cannot be verified") || !copies_settle(r, g))
		return;
	content = read_content(r, g->view.primary, g, NULL);
	g->live = *content;
	free(content);
}

static bool has_model_snapshots(const struct replica *replica, const struct model_group *g)
{
	struct snapshot_info info;
	uint32_t count = 0;

	for (uint32_t i = 0; i < COPIES_SNAPSHOTS; i++) {
		if (g->snapshots[i].name[0] == '\0')
			continue;
		if (replica_snapshot_by_name(replica, g->snapshots[i].name, &info) < 0 ||
		    info.missing || info.past)
			return false;
		count++;
	}
	for (uint32_t i = 0; replica_snapshot_at(replica, i, &info); i++)
		count -= (info.flags & RECORD_SNAP_BRANCH) == 0;
	return count == 0;
}

static uint32_t differing_site(struct copies_run *r, const struct model_group *g)
{
	for (struct pool_node *n = r->pool.nodes; n < r->pool.nodes + COPIES_SITES; n++) {
		const struct replica *replica;

		if (pool_conductor(n) == NULL)
			return n->id;
		replica = replica_find(site_store(n->site), &g->view.vg);
		if (vg_site_index(&g->view, n->id) < 0
			    ? replica != NULL
			    : replica == NULL || !has_model_snapshots(replica, g))
			return n->id;
	}
	return unsettled_site(r, g);
}

static void compare(struct copies_run *r, uint32_t site, const struct model_group *g,
		    const struct model_snapshot *s)
{
	struct content *got = read_content(r, site, g, s != NULL ? s->name : NULL);

	if (memcmp(got, s != NULL ? &s->content : &g->live, sizeof(*got)) != 0)
		pool_fail(&r->pool, "site %u has wrong bytes in %s of %s", site,
			  s != NULL ? s->name : "the volume", g->name);
	free(got);
}

void copies_audit(struct copies_run *r, struct model_group *g)
{
	if (!copies_settle(r, g) ||
	    !await(r, g, differing_site, "has other snapshots than the model, or an old replica"))
		return;
	for (uint32_t i = 0; i < g->view.site_count; i++) {
		compare(r, g->view.site[i].id, g, NULL);
		for (uint32_t k = 0; k < COPIES_SNAPSHOTS; k++)
			if (g->snapshots[k].name[0] != '\0')
				compare(r, g->view.site[i].id, g, &g->snapshots[k]);
	}
}
