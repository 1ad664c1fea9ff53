/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/ops/request_site.c
 * Purpose.     The sites of a group: who is sync, who is async; chosen at its creation, changed online.
 * Invariants.  T1 At most two sites are sync: the pair.
 *              T2 A member of the in-sync set that shall leave the group, or become async, is dropped from the set first; all
 *                 else that was asked for is looked at before.  Until the next sync site has caught up the primary is alone.
 *              T3 A pause is this primary's own: it ends with the command, this reign or this boot.
 * Failure.     A sentence: what, which site, what to do.
 * Limits.      SITES_MAX sites.
 */
#include <string.h>

#include "engine/base/err.h"
#include "engine/shard/ops/handler.h"
#include "engine/shard/ops/kept_limit.h"
#include "engine/shard/ops/request.h"
#include "engine/shard/ops/request_group.h"
#include "engine/shard/ops/request_role.h"

#define COMMIT_RESERVE_NS (2 * SEC_NS) /* of a deadline, not spent waiting for stores */

static int site_known(struct conductor_request *r, const char *name, uint32_t *ret_id)
{
	*ret_id = name[0] != '\0' ? request_site_named(r->c, name) : 0;
	if (*ret_id == 0 && name[0] != '\0')
		return request_no_site(r, name);
	return 0;
}

/* A distant site cannot be primary, nor wait for itself to be in sync: it has no voice in that. */
static int site_may_sync(struct conductor_request *r, uint32_t id)
{
	for (uint32_t i = 0; i < r->c->o.site_count; i++)
		if (r->c->site.sites[i].id == id && r->c->site.sites[i].is_distant)
			return request_fail(r, -ERR_INVALID,
					    "%s is an async site outside the quorum and can only "
					    "hold asynchronous replicas",
					    r->c->site.sites[i].name);
	return 0;
}

static void proposed_by_others(const struct conductor_request *r, struct proposed_stores *ret)
{
	ret->count = 0;
	LIST_FOR_EACH(n, &r->c->requests) {
		struct conductor_request *other = container_of(n, struct conductor_request, link);
		const struct request_state *s = request_state(other);

		if (other == r || other->kind != REQUEST_GROUP_CREATE || s->phase != REQ_ASKED ||
		    authority_view(r->c->site.authority, &s->uuid) != NULL)
			continue;
		for (uint32_t i = 0; i < CREATE_SITES_MAX && ret->count < PROPOSED_STORES_MAX; i++)
			ret->stores[ret->count++] = s->stores[i];
	}
}

/* A store beyond its limit would never open the group, which would stay without that replica. */
static int check_group_limit(struct conductor_request *r, const struct vg_site *s)
{
	uint32_t limit = conductor_group_limit(r->c);

	if (uuid_is_nil(&s->replica) || authority_view_count(r->c->site.authority) < limit ||
	    conductor_groups_at(r->c, s->id, &s->replica) < limit)
		return 0;
	r->hint = "Choose another site, or add a store to that one.";
	return request_fail(r, -ERR_FULL,
			    "cannot put group %s on %s: its store has reached the limit of %u groups",
			    r->group, conductor_site_name(r->c, s->id), limit);
}

int request_settle_stores(struct conductor_request *r, const struct vg_cmd *cmd)
{
	struct request_state *s = request_state(r);
	bool has_time = clock_now(r->c->env->clock).v + COMMIT_RESERVE_NS < s->deadline.v;
	struct proposed_stores others;

	assert(cmd->site_count <= CREATE_SITES_MAX);
	proposed_by_others(r, &others);
	for (uint32_t i = 0; i < cmd->site_count; i++) {
		if (has_time && route_awaits_offers(r->c, cmd->sites[i].id))
			return -ERR_AGAIN;
		if (check_group_limit(r, &cmd->sites[i]) < 0)
			return kept_limit_yield_at(r, cmd->sites[i].id, &cmd->sites[i].replica) ? -ERR_AGAIN
											       : -ERR_FULL;
		s->stores[i].store = cmd->sites[i].replica;
		s->stores[i].groups =
			route_store_groups(r->c, cmd->sites[i].id, &s->stores[i].store, &others) + 1;
	}
	return 0;
}

static void site_fill(struct conductor_request *r, struct vg_site *s, uint32_t id,
		      enum vg_site_mode mode)
{
	struct conductor *c = r->c;
	/* A site that is added may have been seeded with a copy of the group. */
	const char *near = r->kind == REQUEST_GROUP_CREATE ? group_args(r)->near : r->group;
	struct proposed_stores proposed;

	proposed_by_others(r, &proposed);
	memset(s, 0, sizeof(*s));
	s->id = id;
	s->mode = (uint8_t)mode;
	s->replica =
		id == c->o.site
			? c->store_uuid
			: route_choose_store(c, id,
					     conductor_group_named(c, near, (uint32_t)strlen(near)),
					     &proposed);
}

int request_create_sites(struct conductor_request *r, struct vg_cmd *cmd)
{
	struct conductor *c = r->c;
	const struct group_args *g = group_args(r);
	uint32_t first = 0, second = 0, third = 0, distant = 0;
	int rc = site_known(r, g->primary_site, &first);

	if (rc == 0)
		rc = site_known(r, g->sync_site, &second);
	if (rc == 0)
		rc = site_known(r, g->second_sync_site, &third);
	if (rc == 0)
		rc = site_known(r, g->async_site, &distant);
	if (rc < 0)
		return rc;
	if (first == 0)
		first = c->o.site;
	if (third != 0 && (second == first || third == first))
		return request_fail(r, -ERR_INVALID,
				    "%s is the primary of group %s; --sync names its other sites",
				    conductor_site_name(c, first), r->group);
	if (second == first) /* --sync east --primary east, said at west */
		second = second == c->o.site ? 0 : c->o.site;
	if (second == 0 && first != c->o.site && g->config.copies == 0)
		return request_fail(r, -ERR_INVALID,
				    "to create a group that exists only at %s, run this "
				    "command on that site",
				    g->primary_site);
	rc = second != 0 ? site_may_sync(r, first) : 0;
	if (rc == 0)
		rc = site_may_sync(r, second);
	if (rc == 0)
		rc = site_may_sync(r, third);
	if (rc < 0)
		return rc;
	if (distant != 0 && (distant == first || distant == second || distant == third))
		return request_fail(r, -ERR_INVALID, "%s is already %s of group %s", g->async_site,
				    distant == first ? "the primary" : "a sync site", r->group);
	cmd->site = first;
	cmd->incarnation = first == c->o.site ? c->incarnation : 0;
	site_fill(r, &cmd->sites[cmd->site_count++], first, VG_SITE_SYNC);
	if (second != 0)
		site_fill(r, &cmd->sites[cmd->site_count++], second, VG_SITE_SYNC);
	if (third != 0)
		site_fill(r, &cmd->sites[cmd->site_count++], third, VG_SITE_SYNC);
	cmd->config.three_copies = third != 0 || cmd->config.copies == 3;
	if (distant != 0)
		site_fill(r, &cmd->sites[cmd->site_count++], distant,
			  g->mode_snapshot ? VG_SITE_SNAPSHOT : VG_SITE_ASYNC);
	return 0;
}

/* --- group set --- */

static int cmd_site(const struct vg_cmd *cmd, uint32_t id)
{
	for (uint32_t i = 0; i < cmd->site_count; i++)
		if (cmd->sites[i].id == id)
			return (int)i;
	return -1;
}

static uint32_t cmd_sync_count(const struct vg_cmd *cmd)
{
	uint32_t count = 0;

	for (uint32_t i = 0; i < cmd->site_count; i++)
		count += cmd->sites[i].mode == VG_SITE_SYNC;
	return count;
}

static int site_remove(struct conductor_request *r, const struct group *g, struct vg_cmd *cmd)
{
	uint32_t id;
	int rc = site_known(r, group_args(r)->remove_site, &id), i;

	if (rc < 0 || id == 0)
		return rc;
	i = cmd_site(cmd, id);
	if (i < 0)
		return 0; /* done already */
	if (id == g->view.primary)
		return request_fail(r, -ERR_IN_USE,
				    "cannot remove %s: it is the primary of group %s; switch "
				    "over first",
				    group_args(r)->remove_site, g->name);
	cmd->site_count--;
	memmove(&cmd->sites[i], &cmd->sites[i + 1],
		(cmd->site_count - (uint32_t)i) * sizeof(cmd->sites[0]));
	return 0;
}

static int site_add(struct conductor_request *r, struct group *g, struct vg_cmd *cmd,
		    const char *name, enum vg_site_mode mode)
{
	uint32_t id;
	int rc = site_known(r, name, &id), i;

	if (rc < 0 || id == 0)
		return rc;
	if (mode == VG_SITE_SYNC && g->wish.let_go == id)
		g->wish.let_go = 0; /* by an earlier command */
	i = cmd_site(cmd, id);
	if (i >= 0 && cmd->sites[i].mode == mode)
		return 0; /* done already */
	rc = mode == VG_SITE_SYNC ? site_may_sync(r, id) : 0;
	if (rc < 0)
		return rc;
	if (i >= 0 && id == g->view.primary)
		return request_fail(r, -ERR_IN_USE,
				    "cannot make %s async: it is the primary of group %s", name,
				    g->name);
	if (mode == VG_SITE_SYNC && cmd->config.three_copies && cmd_sync_count(cmd) >= VG_COPIES_MAX)
		return request_fail(r, -ERR_IN_USE,
				    "group %s would have more than three sync sites; add --remove SITE", g->name);
	for (uint32_t k = 0; mode == VG_SITE_SYNC && !cmd->config.three_copies && k < cmd->site_count; k++)
		if (cmd->sites[k].id != g->view.primary && cmd->sites[k].mode == VG_SITE_SYNC)
			return request_fail(
				r, -ERR_IN_USE,
				"group %s already has a sync site; add --remove %s or --async %s, "
				"or name both with --sync A,B for three copies",
				g->name, conductor_site_name(r->c, cmd->sites[k].id),
				conductor_site_name(r->c, cmd->sites[k].id)); /* T1 */
	if (i < 0 && cmd->site_count >= vg_sites_max(&cmd->config))
		return request_fail(r, -ERR_FULL, "group %s has reached the limit of %u sites",
				    g->name, cmd->site_count);
	if (i >= 0) {
		cmd->sites[i].mode = (uint8_t)mode;
		return 0;
	}
	site_fill(r, &cmd->sites[cmd->site_count], id, mode);
	return check_group_limit(r, &cmd->sites[cmd->site_count++]);
}

/* T2: whoever is in the in-sync set leaves it first, while the primary goes on. */
static int site_let_go(struct conductor_request *r, struct group *g, const struct vg_cmd *cmd)
{
	for (uint32_t i = 0; i < g->view.site_count; i++) {
		uint32_t id = g->view.site[i].id;
		int k = cmd_site(cmd, id);

		if ((g->view.isr >> i & 1u) == 0 || (k >= 0 && cmd->sites[k].mode == VG_SITE_SYNC))
			continue;
		if (vg_requires_peer(&g->view) && vg_isr_count(&g->view) <= 2)
			return request_fail(
				r, -ERR_IN_USE,
				"group %s requires both of its sync sites, including %s; first "
				"set '--min-isr 1 --on-peer-loss continue'",
				g->name, conductor_site_name(r->c, id));
		g->wish.let_go = id;
		g->wish.let_go_until = request_state(r)->deadline;
		op_wake(&g->op);
		return -ERR_AGAIN; /* wait: the quorum has dropped it */
	}
	return 0;
}

int request_set_sites(struct conductor_request *r, struct group *g, struct vg_cmd *cmd)
{
	int rc;

	/* A change of sites also removes replicas that are no longer configured and have no name. */
	cmd->site_count = 0;
	for (uint32_t i = 0; i < g->view.site_count; i++)
		if ((g->view.isr >> i & 1u) != 0 ||
		    conductor_peer(r->c, g->view.site[i].id) != NULL ||
		    (group_args(r)->async_site[0] == '\0' && group_args(r)->sync_site[0] == '\0'))
			cmd->sites[cmd->site_count++] = g->view.site[i];
	cmd->config.three_copies |= group_args(r)->second_sync_site[0] != '\0' || cmd->config.copies == 3;
	rc = site_remove(r, g, cmd);
	if (rc == 0)
		rc = site_add(r, g, cmd, group_args(r)->async_site,
			      group_args(r)->mode_snapshot ? VG_SITE_SNAPSHOT : VG_SITE_ASYNC);
	if (rc == 0)
		rc = site_add(r, g, cmd, group_args(r)->sync_site, VG_SITE_SYNC);
	if (rc == 0)
		rc = site_add(r, g, cmd, group_args(r)->second_sync_site, VG_SITE_SYNC);
	if (rc == 0 && cmd->config.copies == 1 && cmd->config.three_copies && cmd_sync_count(cmd) > 1)
		rc = request_fail(r, -ERR_INVALID,
				  "cannot set --copies 1: reduce group %s to two copies first", g->name);
	/* While the role is at a distant site, the three are remembered for the way back. */
	if (cmd_sync_count(cmd) < 3 && cmd->config.copies < 3 && (g->view.flags & VG_FLAGS_PAIRED) == 0)
		cmd->config.three_copies = 0;
	return rc < 0 ? rc : site_let_go(r, g, cmd);
}

bool request_same_sites(const struct vg_view *v, const struct vg_cmd *cmd)
{
	if (v->site_count != cmd->site_count)
		return false;
	for (uint32_t i = 0; i < cmd->site_count; i++) {
		int x = vg_site_index(v, cmd->sites[i].id);

		if (x < 0 || v->site[x].mode != cmd->sites[i].mode)
			return false;
	}
	return true;
}

/* --- pause, resume --- */

static int request_pause(struct conductor_request *r)
{
	struct conductor *c = r->c;
	struct group *g = request_group(r);
	bool pause = r->kind == REQUEST_PAUSE;
	uint32_t id;
	int rc = request_group_refusal(r, g, r->group);

	if (rc != 0 || (rc = site_known(r, role_args(r)->site, &id)) != 0)
		return rc;
	if (vg_site_index(&g->view, id) < 0 || id == c->o.site)
		return request_fail(r, -ERR_NOT_FOUND, "group %s is not replicated to %s", g->name,
				    role_args(r)->site);
	if (vg_is_sync(&g->view, id))
		return request_fail(
			r, -ERR_UNSUPPORTED,
			"cannot pause %s: it is a sync site of group %s, and only async sites "
			"can be paused",
			role_args(r)->site, g->name);
	if (pause == (site_set_has(&g->send.paused, id)))
		return 0;
	request_state(r)->phase = REQ_ASKED;
	group_pause_site(g, id, pause); /* T3 */
	conductor_event(c, EVENT_POLICY, g, pause ? "streaming" : "paused",
			pause ? "paused" : "streaming", 0, 0,
			"replication to %s was %s by an operator", role_args(r)->site,
			pause ? "paused" : "resumed");
	op_wake(&g->op);
	return 0;
}

REQUEST_KIND(REQUEST_PAUSE, "role_args", request_pause);
REQUEST_KIND(REQUEST_RESUME, "role_args", request_pause, .while_demoted = true);

bool command_pause(struct conductor_request *r, const Adm__Pause *m)
{
	return request_take_target(request_of_kind(r, m->resume ? REQUEST_RESUME : REQUEST_PAUSE),
				   m->site);
}
