/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Groups that no site will serve again.
 *
 * Normally the serving primary deletes a group.  After every store was replaced there is none, yet the name
 * must become free so that a backup can be restored under it.  A site without data then deletes the group
 * in the primary's place, but only after asking the connected sites: if one of them has a copy, the
 * operator is sent there.  A site that takes no part in the group's decisions deletes just its own record.
 * So does a site whose primary has replaced the group with a namesake.
 *
 * If the group's sites are gone for good, `group delete --lost` deletes it at any other site of the
 * quorum.  Until then those sites cannot be removed.
 */
#include "engine/shard/ops/lost_group.h"

#include <stdio.h>

#include "engine/base/err.h"
#include "engine/quorum/fsm/fsm.h"
#include "engine/shard/controller/cluster.h"
#include "engine/shard/controller/copy_search.h"
#include "engine/shard/controller/group_recovery.h"
#include "engine/shard/ops/former_copy.h"
#include "engine/shard/ops/handler.h"
#include "engine/shard/ops/unregistered.h"

#define RECONNECT_S 5U
#define SEARCH_NS (3 * SEC_NS)

static bool has_data_here(const struct group *g)
{
	return group_local_status(g).epoch.number != 0;
}

static bool is_known_replaced(const struct group *g, uint32_t site)
{
	struct repl_peer_status peer;

	if (site == g->c->o.site)
		return vg_is_replaced(&g->view, site, &g->c->store_uuid);
	return g->c->repl != NULL && group_link_status(g, site, &peer) == 0 && peer.up &&
	       vg_is_replaced(&g->view, site, &peer.store);
}

/* We are the primary without a replica, and may not claim.  An old image of the store looks the same. */
static bool was_never_opened(const struct group *g)
{
	const struct conductor *c = g->c;

	return g->view.primary == c->o.site && g->view.epoch > 1 && vg_isr_count(&g->view) == 1 &&
	       !vg_is_primary(&g->view, c->o.site, c->incarnation) && !c->store_failed &&
	       replica_find(c->store, &g->uuid) == NULL;
}

static bool quorum_reaches(const struct conductor *c, uint32_t site)
{
	const struct authority_status *quorum = authority_status(c->site.authority);

	for (uint32_t i = 0; i < quorum->member_count && !quorum->foreign; i++)
		if (quorum->member[i].id == site && quorum->member[i].reachable)
			return true;
	for (uint32_t i = 0; i < quorum->follower_count; i++)
		if (quorum->follower[i].id == site && quorum->follower[i].reachable)
			return true;
	return false;
}

static bool is_reachable(const struct group *g, uint32_t site)
{
	const struct conductor_peer *p = group_contact(g, site);

	return quorum_reaches(g->c, site) || (p != NULL && p->up);
}

/* A site of the group that is running, or 0. */
static uint32_t running_site(struct conductor *c, const struct vg_view *v)
{
	for (const struct vg_site *s = v->site; s < v->site + v->site_count; s++) {
		const struct peer_site *peer = conductor_peer(c, s->id);

		if (s->id == c->o.site || quorum_reaches(c, s->id) ||
		    (peer != NULL && peer_is_connected(peer)))
			return s->id;
	}
	return 0;
}

static const char *name_or_null(const struct conductor *c, uint32_t site)
{
	return site != 0 ? conductor_site_name(c, site) : NULL;
}

bool lost_group_facts(struct conductor *c, const struct vg_view *v, struct loss_facts *ret)
{
	uint32_t holder;

	if (group_recovery_facts(c, v, ret))
		return true;
	if (cluster_has_in_sync_copy(c, v))
		return false;
	*ret = (struct loss_facts){.searching = former_copy_find(c, v, c->boot, &holder) < 0};
	ret->holder = name_or_null(c, holder);
	ret->running = name_or_null(c, running_site(c, v));
	ret->former = name_or_null(c, former_copy_absent_site(c, v));
	return true;
}

bool lost_group_is_unreachable(struct conductor *c, const struct vg_view *v, char *text,
			       size_t bytes)
{
	struct loss_facts loss;
	const struct remote_group_facts facts = {
		v->name, conductor_site_name(c, v->primary), .config = &v->config,
		.self = conductor_site_name(c, c->o.site), .loss = &loss};
	struct diagnosis d;

	if (!lost_group_facts(c, v, &loss))
		return false;
	(void)diagnose_remote_group(&facts, &d);
	diagnosis_reason(&d, false, text, bytes);
	return true;
}

int lost_group_await_search(struct conductor_request *r, const struct vg_view *v)
{
	const struct request_state *s = request_state(r);
	uint64_t now = clock_now(r->c->env->clock).v;
	uint32_t holder;

	if (now >= s->began.v + SEARCH_NS || now + SEC_NS / 2 >= s->deadline.v ||
	    cluster_has_in_sync_copy(r->c, v))
		return 0;
	return former_copy_find(r->c, v, s->began, &holder);
}

bool lost_group_is_unserved(const struct group *g)
{
	uint32_t self = g->c->o.site, primary = g->view.primary;

	if (!g->known.view_seen || g->known.dropped || g->open_epoch != 0 ||
	    vg_site_index(&g->view, self) < 0)
		return false;
	if (namesake_is_superseded(g))
		return true;
	if (has_data_here(g))
		return false;
	return is_known_replaced(g, primary) || was_never_opened(g) ||
	       (primary != self && is_known_replaced(g, self) && !is_reachable(g, primary));
}

bool lost_group_is_local(const struct group *g)
{
	const struct authority *a = g->c->site.authority;

	return !authority_is_held(a, &g->uuid) &&
	       (authority_status(a)->told || authority_base_view(a, &g->uuid) == NULL);
}

int lost_group_forget(struct group *g)
{
	struct authority *a = g->c->site.authority;
	const struct vg_view gone = {.vg = g->uuid, .flags = VG_FLAG_DELETED};
	uint8_t data[FSM_VIEW_BYTES_MAX];
	int rc = authority_own_drop(a, &g->uuid);

	if (rc == 0 && authority_status(a)->told)
		rc = authority_tell(a, data, (uint32_t)fsm_view_encode(&gone, data));
	if (rc == 0)
		group_drop(g);
	op_wake(&g->op);
	return rc;
}

/* Returns 0 once no connected site has reported a copy. */
static int check_no_copy(struct conductor_request *r, struct group *g)
{
	const char *holder;

	if (request_state(r)->pass++ == 0)
		survey_start(g);
	if (!survey_is_complete(g))
		return -ERR_AGAIN;
	if (survey_newest(g).epoch == 0)
		return 0;
	holder = conductor_site_name(r->c, survey_newest(g).site);
	return request_fail(r, -ERR_IN_USE,
			    "cannot delete group %s here: this site has no data, but %s has a "
			    "copy. Run 'twinshore explain %s --on %s', promote it, then delete it",
			    g->name, holder, g->name, holder);
}

static int propose_deletion(struct conductor_request *r, const struct vg_view *v)
{
	struct request_state *s = request_state(r);
	const struct vg_cmd cmd = {
		.kind = VG_DELETE, .vg = v->vg, .cfg = v->cfg, .from = v->primary};
	uint64_t now = clock_now(r->c->env->clock).v;

	if (now < s->again.v)
		return -ERR_AGAIN;
	s->again.v = now + REQUEST_AGAIN_MS * MS_NS;
	if (authority_propose(r->c->site.authority, &cmd, 1) == 0)
		s->phase = REQ_ASKED;
	return -ERR_AGAIN;
}

int lost_group_delete(struct conductor_request *r, struct group *g)
{
	struct request_state *s = request_state(r);
	bool superseded = namesake_is_superseded(g);
	int rc;

	if (!r->force)
		return request_fail(r, -ERR_IN_USE,
				    "cannot delete group %s: no site serves it, so it may not be "
				    "empty; use --force to delete whatever is left of it",
				    g->name);
	rc = superseded ? 0 : check_no_copy(r, g);
	if (rc < 0)
		return rc;
	s->uuid = g->uuid;
	if (lost_group_is_local(g)) {
		if (lost_group_forget(g) == 0)
			s->phase = REQ_ASKED;
		return -ERR_AGAIN;
	}
	return propose_deletion(r, &g->view);
}

static int check_no_former_copy(struct conductor_request *r, const struct vg_view *v)
{
	struct mono_ns since = {request_state(r)->began.v + RECONNECT_S * SEC_NS};
	uint32_t holder;
	int rc = former_copy_find(r->c, v, since, &holder);

	if (holder == 0)
		return rc;
	r->hint = "";
	return request_fail(
		r, -ERR_IN_USE,
		"cannot delete group %s as lost: %s has a copy, which may be the last one. "
		"See 'twinshore explain %s --on %s'",
		v->name, conductor_site_name(r->c, holder), v->name,
		conductor_site_name(r->c, holder));
}

static int request_delete_lost(struct conductor_request *r)
{
	struct request_state *s = request_state(r);
	const struct authority *a = r->c->site.authority;
	const struct vg_view *v = uuid_is_nil(&s->uuid) ? authority_view_by_name(a, r->group)
							: authority_view(a, &s->uuid);
	uint32_t running;
	int rc;

	if (v == NULL)
		v = authority_placeholder(a, &s->uuid);
	if (request_check_quorum_site(r, "delete a lost group") < 0)
		return -ERR_UNSUPPORTED;
	if (v == NULL)
		return s->phase == REQ_ASKED
			       ? 0
			       : request_fail(r, -ERR_NOT_FOUND, "no group named %s", r->group);
	s->uuid = v->vg;
	running = running_site(r->c, v);
	if (running != 0 && s->phase == REQ_NEW) {
		r->hint = "";
		return request_fail(r, -ERR_IN_USE,
				    "cannot delete group %s as lost: its site %s is running; run "
				    "'twinshore explain %s --on %s'",
				    v->name, conductor_site_name(r->c, running), v->name,
				    conductor_site_name(r->c, running));
	}
	if (running != 0 || !authority_has_quorum(a))
		return -ERR_AGAIN;
	if (clock_now(r->c->env->clock).v < s->began.v + RECONNECT_S * SEC_NS)
		return request_fail(r, -ERR_AGAIN,
				    "cannot delete group %s yet: its sites get %u s to reconnect",
				    v->name, RECONNECT_S);
	r->text[0] = '\0';
	rc = s->phase == REQ_NEW ? check_no_former_copy(r, v) : 0;
	return rc < 0 ? rc : propose_deletion(r, v);
}

REQUEST_KIND(REQUEST_GROUP_DELETE_LOST, "", request_delete_lost, .always_changes = true);

bool command_group_delete_lost(struct conductor_request *r, const Adm__GroupDeleteLost *m)
{
	r->kind = REQUEST_GROUP_DELETE_LOST;
	return true;
}

bool lost_group_has_empty_sites(const struct group *g)
{
	for (uint32_t i = 0; i < g->view.site_count; i++)
		if (vg_in_isr(&g->view, g->view.site[i].id) &&
		    !is_known_replaced(g, g->view.site[i].id))
			return false;
	return vg_isr_count(&g->view) > 1;
}

void lost_group_status(struct group *g, struct group_status *s)
{
	uint32_t holder = 0;

	unregistered_status(g, s);
	s->outlook.superseded = namesake_is_superseded(g);
	if (!s->outlook.superseded)
		s->outlook.best_copy = copy_choice_site(g);
	s->outlook.best_is_distant =
		s->outlook.best_copy != 0 && conductor_site_is_distant(g->c, s->outlook.best_copy);
	if (s->outlook.superseded || !g->known.view_seen || g->open_epoch != 0 ||
	    has_data_here(g) || s->state == GROUP_FAILED)
		return;
	for (uint32_t i = 0; i < g->view.site_count; i++) {
		uint32_t site = g->view.site[i].id;

		if (is_known_replaced(g, site))
			continue;
		/* Empty in-sync sites would otherwise each wait to be resynced by another. */
		if (!lost_group_has_empty_sites(g))
			return;
		holder = site;
	}
	s->outlook.all_replaced = true;
	if (s->outlook.best_copy != 0)
		holder = s->outlook.best_copy;
	else if (s->outlook.site_ahead != 0)
		return;
	if (holder != 0 ||
	    (former_copy_find(g->c, &g->view, g->c->boot, &holder) == 0 && holder != 0))
		s->outlook.site_ahead = holder;
}
