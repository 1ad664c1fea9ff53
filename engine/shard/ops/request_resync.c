/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/ops/request_resync.c
 * Purpose.     A secondary is rebuilt because an operator says so: it has stopped (J7), or what it has is doubted.
 * Invariants.  RS1 Only secondaries, only from the primary, and never the only in-sync site: nothing that others
 *                  lack is replaced.  What only this site has is kept as a branch (repl/branch.c).
 *              RS2 Its last consistent point stays until the copy is complete; meanwhile it counts as durable at
 *                  nothing, and the primary goes on without it.  Where it may not, it is not begun.
 * Failure.     A sentence.  Answered when the rebuilding is under way: status shows how far it is.
 * Limits.      Known in this boot only: after a restart it follows as usual, and may stop as before.
 */
#include <string.h>

#include "engine/base/err.h"
#include "engine/shard/ops/handler.h"
#include "engine/shard/ops/request.h"
#include "engine/shard/ops/request_role.h"

static int resync_refusal(struct conductor_request *r, const struct group *g)
{
	const struct vg_view *v = &g->view;
	uint32_t here = g->c->o.site, from = request_site_named(r->c, role_args(r)->site);
	const char *primary = conductor_site_name(g->c, v->primary);

	if (vg_site_index(v, here) < 0)
		return request_fail(r, -ERR_NOT_FOUND, "group %s has no replica at this site",
				    g->name);
	if (role_args(r)->site[0] != '\0' && from == 0)
		return request_no_site(r, role_args(r)->site);
	if (v->primary == here || g->open_epoch != 0)
		return request_fail(
			r, -ERR_INVALID,
			"cannot resync group %s on its primary; use --on to run this command on the "
			"secondary to rebuild",
			g->name);
	if (from != 0 && from != v->primary)
		return request_fail(
			r, -ERR_INVALID,
			"group %s can only be resynced from its primary %s, not from %s", g->name,
			primary, role_args(r)->site);
	if (vg_in_isr(v, here) && !vg_in_isr(v, v->primary))
		return request_fail(
			r, -ERR_IN_USE,
			"cannot resync the only in-sync site of group %s: it may have writes "
			"that %s lacks",
			g->name, primary);
	if (vg_in_isr(v, here) && vg_requires_peer(v))
		return request_fail(
			r, -ERR_IN_USE,
			"cannot resync: writes to group %s require this site; first run 'group "
			"set --on-peer-loss continue --min-isr 1' on the primary",
			g->name);
	return 0;
}

static int request_resync(struct conductor_request *r)
{
	struct request_state *s = request_state(r);
	struct group *g = request_group(r);
	int rc;

	if (g == NULL || !g->known.view_seen || g->known.dropped)
		return request_fail(r, -ERR_NOT_FOUND, "no group named %s", r->group);
	rc = resync_refusal(r, g); /* it may have taken over meanwhile */
	if (rc == 0 && s->phase == REQ_NEW && r->kind == REQUEST_RESYNC_IN_PLACE)
		rc = in_place_allow(g, r->force, r->text);
	if (rc < 0)
		return rc;
	if (s->phase == REQ_NEW) {
		conductor_event(r->c, EVENT_PEER, g, g->follow.forked ? "failed" : "following",
				"resyncing", 0, 0, "an operator requested a resync from %s",
				conductor_site_name(r->c, g->view.primary));
		group_rebuild(g, true);
		s->phase = REQ_ASKED;
		return -ERR_AGAIN;
	}
	if (g->follow.branch_rc != 0)
		return request_fail(
			r, g->follow.branch_rc,
			"cannot save this site's unreplicated writes as a branch: %s; the "
			"replica is unchanged",
			err_text(g->follow.branch_rc));
	if (r->kind == REQUEST_RESYNC_IN_PLACE && shortage_is_active(g) && in_place_is_allowed(g) &&
	    replica_find(r->c->store, &g->uuid) != NULL)
		return request_fail(r, -ERR_AGAIN, "the resync will start when %s is reachable and no snapshot is open",
				    conductor_site_name(r->c, g->view.primary));
	if (!g->follow.rebuild || in_place_is_allowed(g) ||
	    (g->follow.follower != NULL && g->follow.follower_state == REPL_STAGING))
		return 0;
	request_fail(r, -ERR_AGAIN, "the resync will start when %s is reachable",
		     conductor_site_name(r->c, g->view.primary));
	return -ERR_AGAIN;
}

REQUEST_KIND(REQUEST_RESYNC, "role_args", request_resync, .always_changes = true);
REQUEST_KIND(REQUEST_RESYNC_IN_PLACE, "role_args", request_resync, .always_changes = true);

bool command_resync(struct conductor_request *r, const Adm__Resync *m)
{
	return request_take_site(r, m->from, role_args(request_of_kind(r, REQUEST_RESYNC))->site);
}

bool command_resync_in_place(struct conductor_request *r, const Adm__Resync *m)
{
	request_of_kind(r, REQUEST_RESYNC_IN_PLACE)->force = m->discard_snapshots;
	return request_take_site(r, m->from, role_args(r)->site);
}
