/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/ops/request_last.c
 * Purpose.     `snapshot delete` at a site that is not the primary: a snapshot that its primary has not any more, or never had.  No
 *              record can delete it here, and it may be the last copy, so nothing but a person's word does (QUORUM P5).
 * Invariants.  RL1 Only when the primary has said, since the command came, that it has no such snapshot: one that it has is deleted
 *                  there, for all sites.  While it cannot be asked nothing is deleted.
 *              RL2 Not while it is read here, or the base of a clone.
 * States.      NEW -> the primary is asked, part by part -> ASKED [its checkpoint] -> done.
 * Failure.     -ERR_NOT_PRIMARY, -ERR_IN_USE, -ERR_BUSY: another one is being looked for; -ERR_TIMEOUT: no answer.
 * Limits.      One at a time and group.
 */
#include <string.h>

#include "engine/base/err.h"
#include "engine/shard/ops/request.h"

static int refuse_elsewhere(struct conductor_request *r, const struct group *g)
{
	const char *primary = conductor_site_name(g->c, g->view.primary);

	return request_fail(
		r, -ERR_NOT_PRIMARY,
		"cannot delete %s@%s on a secondary while the primary has it; run this command "
		"on %s to delete it at every site",
		g->name, r->name, primary);
}

/* RL1.  0: the primary has it not. */
static int ask_primary(struct conductor_request *r, struct group *g, const struct uuid *snapshot)
{
	struct conductor_peer *p = group_peer(g, g->view.primary);
	int rc;

	if (p == NULL || !p->up)
		return request_fail(
			r, -ERR_BUSY,
			"cannot reach %s, the primary of group %s, to check whether this is the "
			"last copy of snapshot %s",
			conductor_site_name(g->c, g->view.primary), g->name, r->name);
	rc = earlier_look(g, snapshot);
	if (rc == -ERR_EXISTS)
		return refuse_elsewhere(r, g);
	return rc;
}

int request_snapshot_forget(struct conductor_request *r, const struct group *g,
			    struct replica *replica, const struct snapshot_info *info)
{
	struct request_state *s = request_state(r);
	int rc;

	if (info->clones != 0) /* RL2 */
		return request_fail(
			r, -ERR_IN_USE,
			"snapshot %s@%s has a clone at this site; delete the clone first, and purge it if it is kept",
			g->name, info->name);
	if (info->readers != 0)
		return request_refuse_readers(r, info);
	completion_arm(&s->opened, &r->op, 1);
	rc = replica_snapshot_forget(replica, &info->uuid, &s->opened);
	if (rc == 0) {
		s->phase = REQ_ASKED;
		return -ERR_AGAIN; /* wait: the checkpoint */
	}
	r->op.waits = 0;
	s->opened.op = NULL;
	return request_fail(r, rc, "snapshot %s@%s: %s", g->name, info->name, err_text(rc));
}

int request_last_delete(struct conductor_request *r, struct group *g)
{
	struct replica *replica = g != NULL ? replica_find(r->c->store, &g->uuid) : NULL;
	struct snapshot_info info;
	int rc;

	if (replica == NULL || g->known.dropped || !g->known.view_seen || g->open_epoch != 0 ||
	    g->view.primary == r->c->o.site || g->view.primary == 0 ||
	    replica_snapshot_by_name(replica, r->name, &info) < 0)
		return -ERR_NOT_FOUND;
	rc = ask_primary(r, g, &info.uuid);
	if (rc < 0)
		return rc;
	return request_snapshot_forget(r, g, replica, &info);
}
