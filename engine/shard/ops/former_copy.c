/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Copies of a group at sites that are not part of it.
 *
 * A replaced or removed site keeps its replica for a while, and the disk of a dead machine can be
 * added to any site.  If the group's own sites are lost, such a copy is all that is left.  A forced
 * failover then puts its site into the view and promotes it in one step, with the usual fencing and
 * consent (request_force.c).  Status, `group delete --lost` and a drain look for these copies, so
 * that none of them leads an operator to erase one unawares.
 */
#include "engine/shard/ops/former_copy.h"

#include <stdio.h>

#include "engine/base/err.h"
#include "engine/shard/controller/copy_search.h"
#include "engine/shard/ops/request.h"
#include "engine/store/snapshot_catalog.h"
#include "proto/repl.h"

bool former_copy_exists(const struct group *g)
{
	return g->known.view_seen && !g->known.dropped &&
	       vg_site_index(&g->view, g->c->o.site) < 0 && !group_is_imported(g) &&
	       group_local_status(g).epoch.number != 0;
}

bool former_copy_may_be_last(const struct group *g)
{
	return former_copy_exists(g) && !cluster_has_in_sync_copy(g->c, &g->view);
}

static bool describe_branches(const struct group *g, char ret[FORMER_COPY_TEXT_BYTES])
{
	struct snapshot_info first, info;
	uint32_t count = 0;

	if (!replica_branch_find(group_replica(g), "", &first))
		return false;
	for (uint32_t cursor = 0; replica_snapshot_next(group_replica(g), &cursor, &info);)
		count += (info.flags & RECORD_SNAP_BRANCH) != 0;
	snprintf(ret, FORMER_COPY_TEXT_BYTES, "it has a branch that exists nowhere else, %s@%s%s",
		 g->name, first.name, count > 1 ? ", and later ones" : "");
	return true;
}

bool former_copy_describe_unique(const struct group *g, char ret[FORMER_COPY_TEXT_BYTES])
{
	enum plan_release obstacle = cluster_release_obstacle(g);
	const char *text;

	if (g->known.dropped || group_replica(g) == NULL)
		return false;
	if (former_copy_may_be_last(g))
		text = "it may be the last copy: no in-sync site is available";
	else if (group_is_forgotten(g) || (currency_is_established(g->c) &&
					   authority_view(g->c->site.authority, &g->uuid) == NULL))
		text = "it is not registered, and may be the only copy";
	else if (describe_branches(g, ret))
		return true;
	else if (obstacle == PLAN_RELEASE_FORKED || obstacle == PLAN_RELEASE_SNAPSHOT)
		text = plan_release_text(obstacle);
	else
		return false;
	snprintf(ret, FORMER_COPY_TEXT_BYTES, "%s", text);
	return true;
}

void former_copy_status(const struct group *g, struct group_status *s)
{
	if (s->state != GROUP_REMOVED || !former_copy_exists(g) ||
	    !former_copy_describe_unique(g, s->outlook.unique_data))
		return;
	s->outlook.last_copy = former_copy_may_be_last(g);
	s->relocation = GROUP_RELOCATION_NONE;
}

/* --- finding them --- */

/* The map lists a group that the site is not part of only while one of its stores has it. */
static bool is_at_this_site(struct conductor *c, const struct vg_view *v)
{
	const struct group *g = conductor_group(c, &v->vg);

	if (vg_site_index(v, c->o.site) >= 0)
		return false;
	return g != NULL ? former_copy_exists(g) : !shard_may_act(c, &v->vg);
}

int former_copy_find(struct conductor *c, const struct vg_view *v, struct mono_ns since,
		     uint32_t *ret_site)
{
	const struct copy_reports *reports = copy_search(c, &v->vg, v->name, since);
	const struct copy_report *best = reports != NULL ? copy_choice_best(reports) : NULL;
	const struct group *g = conductor_group(c, &v->vg);

	if (is_at_this_site(c, v)) {
		best = g != NULL && reports != NULL ? copy_choice_better(g, reports) : NULL;
		*ret_site = best != NULL ? best->site : c->o.site;
		return 0;
	}
	*ret_site = best != NULL && vg_site_index(v, best->site) < 0 ? best->site : 0;
	return reports != NULL ? 0 : -ERR_AGAIN;
}

uint32_t former_copy_absent_site(struct conductor *c, const struct vg_view *v)
{
	const struct copy_reports *reports = copy_search(c, &v->vg, v->name, c->boot);

	for (uint32_t i = v->config.retired.count; i-- > 0;) {
		uint32_t site = v->config.retired.ids[i];

		if (conductor_peer(c, site) != NULL &&
		    (reports == NULL || copy_report_of(reports, site) == NULL))
			return site;
	}
	return 0;
}

/* --- promoting one --- */

/* The sites of a group know each other's state from their pings. */
static bool is_stranger(const struct group *g, uint32_t site)
{
	return vg_site_index(&g->view, site) < 0 || vg_site_index(&g->view, g->c->o.site) < 0;
}

static bool reaches_stranger(const struct group *g)
{
	FOR_EACH_LINK(p, g->c)
		if (p->up && is_stranger(g, p->site))
			return true;
	return false;
}

int former_copy_check_others(struct conductor_request *r, const struct group *g)
{
	const struct copy_reports *reports;

	if (!reaches_stranger(g))
		return 0;
	reports = copy_search(g->c, &g->uuid, g->name, request_state(r)->began);
	if (reports == NULL)
		return -ERR_AGAIN;
	for (const struct copy_report *x = reports->of; x < reports->of + reports->count; x++)
		if ((x->flags & COPY_SERVING) != 0 && is_stranger(g, x->site))
			return request_fail(
				r, -ERR_BUSY,
				"cannot promote this copy of group %s: %s is reachable and "
				"is serving the group",
				g->name, conductor_site_name(g->c, x->site));
	if (former_copy_exists(g) && !former_copy_may_be_last(g) && !group_is_forgotten(g))
		return request_fail(
			r, -ERR_BUSY,
			"cannot promote this copy of group %s: an in-sync site is running; "
			"promote that one, or stop it first",
			g->name);
	return 0;
}

/* The synchronous site whose disk is here now, or else the one that is likely to have less. */
static uint32_t site_to_replace(const struct group *g, const struct vg_view *v)
{
	const struct vg_peers peers = vg_peers(v, v->primary);

	for (const struct vg_site *s = v->site; s < v->site + v->site_count; s++)
		if (s->mode == VG_SITE_SYNC && uuid_equal(&s->replica, &g->c->store_uuid))
			return s->id;
	return peers.count > 0 ? peers.ids[peers.count - 1] : v->primary;
}

static void remove_site(struct vg_view *v, uint32_t site)
{
	v->isr &= ~vg_site_mask(v, site);
	plan_retire(v, site);
}

/*
 * Under a quorum, this site takes the place of a synchronous one, so that rebuilds continue.
 * Otherwise it joins as an asynchronous replica, because the old primary stops at first contact
 * only if the new view still includes it (P2).
 */
void former_copy_admit(const struct group *g, bool with_quorum, struct vg_view *v)
{
	const struct vg_config before = v->config;
	bool replaces = with_quorum;
	struct cluster_facts facts;

	assert(vg_site_index(v, g->c->o.site) < 0);
	cluster_sites(g->c, &facts);
	replaces = replaces && !plan_site(&facts.plan, g->c->o.site)->async;
	if (!vg_is_sync(v, before.relocation.from))
		remove_site(v, before.relocation.from);
	if (!vg_is_sync(v, before.relocation.to))
		remove_site(v, before.relocation.to);
	v->config.relocation = (struct vg_relocation){0};
	if (replaces)
		remove_site(v, site_to_replace(g, v));
	for (uint32_t i = 0; v->site_count >= vg_sites_max(&v->config); i++)
		if (!vg_in_isr(v, v->site[i].id))
			remove_site(v, v->site[i].id);
	site_set_remove(&v->config.retired, g->c->o.site);
	v->site[v->site_count++] = (struct vg_site){
		.id = g->c->o.site, .mode = replaces ? VG_SITE_SYNC : VG_SITE_ASYNC};
	/* The copy may have been promoted without the quorum at its former site. */
	v->epoch = v->epoch > g->floor.epoch ? v->epoch : g->floor.epoch;
	v->cfg = v->cfg > g->floor.cfg ? v->cfg : g->floor.cfg;
}
