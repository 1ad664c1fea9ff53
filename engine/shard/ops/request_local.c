/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Deleting what exists only at this site: branches, unregistered copies and their snapshots.
 *
 * No primary writes a record for these, so the request changes the store directly.
 */

#include "engine/base/err.h"
#include "engine/shard/ops/former_copy.h"
#include "engine/shard/ops/private.h"
#include "engine/shard/ops/request.h"
#include "engine/store/snapshot.h"

static int delete_refused(struct conductor_request *r, const struct snapshot_info *i)
{
	if (i->clones != 0)
		return request_fail(
			r, -ERR_IN_USE,
			"branch %s@%s has a clone at this site; delete the clone first, and purge it if it is kept",
			r->group, i->name);
	return i->readers != 0 ? request_refuse_readers(r, i) : 0;
}

int branch_delete(struct conductor_request *r, struct group *g)
{
	struct request_state *s = request_state(r);
	struct replica *replica =
		g != NULL && !g->known.dropped ? replica_find(r->c->store, &g->uuid) : NULL;
	struct snapshot_info info;
	int rc;

	if (s->phase == REQ_ASKED) { /* its checkpoint has ended */
		if (s->opened.rc == 0)
			conductor_event(r->c, EVENT_SNAPSHOT, g, r->name, "deleted", 0, 0,
					"deleted branch %.64s@%.64s", r->group, r->name);
		return s->opened.rc;
	}
	if (replica == NULL || replica_snapshot_by_name(replica, r->name, &info) < 0 ||
	    (info.flags & RECORD_SNAP_BRANCH) == 0)
		return -ERR_NOT_FOUND;
	rc = delete_refused(r, &info);
	if (rc < 0)
		return rc;
	completion_arm(&s->opened, &r->op, 1);
	rc = replica_branch_delete(replica, &info.uuid, &s->opened);
	if (rc == 0) {
		s->phase = REQ_ASKED;
		return -ERR_AGAIN; /* wait: the checkpoint */
	}
	r->op.waits = 0;
	s->opened.op = NULL;
	return request_fail(r, rc, "branch %s@%s: %s", r->group, info.name, err_text(rc));
}

int request_orphan_delete(struct conductor_request *r, struct group *g)
{
	bool forgotten = group_is_forgotten(g);
	char unique[FORMER_COPY_TEXT_BYTES];

	if (!r->force && former_copy_exists(g) && former_copy_describe_unique(g, unique))
		return request_fail(r, -ERR_IN_USE,
				    "this site is not part of group %s but has a copy, and %s; use "
				    "--force to delete it",
				    g->name, unique);
	if (!r->force && forgotten)
		return request_fail(
			r, -ERR_IN_USE,
			"group %s is unknown to the quorum, so this may be its only copy; use "
			"--force to delete it",
			g->name);
	if (!r->force)
		return request_fail(r, -ERR_IN_USE,
				    "this site is not part of group %s but has a copy%s; use "
				    "--force to delete it",
				    g->name, g->known.view_seen ? "" : ", possibly the only one");
	return request_orphan_drop(r, g);
}

/* The group's own step does it, as for one that the authority has deleted. */
int request_orphan_drop(struct conductor_request *r, struct group *g)
{
	struct request_state *s = request_state(r);

	if (group_is_imported(g))
		return request_fail(r, -ERR_BUSY, "group %s is being imported", g->name);
	if (group_is_forgotten(g) && authority_own_drop(g->c->site.authority, &g->uuid) < 0)
		return -ERR_AGAIN; /* wait: its file */
	if (tombstone_for_removed_site(g) < 0)
		return -ERR_AGAIN;
	group_drop(g); /* OR3 */
	s->alone = true;
	s->uuid = g->uuid;
	s->phase = REQ_ASKED;
	op_wake(&g->op);
	return -ERR_AGAIN; /* wait: its replica is gone */
}

/* -ERR_NOT_FOUND: it is no orphan's. */
int request_orphan_snapshot_delete(struct conductor_request *r, struct group *g)
{
	struct replica *replica = g != NULL ? replica_find(r->c->store, &g->uuid) : NULL;
	struct snapshot_info info;

	if (replica == NULL || !group_is_orphan(g))
		return -ERR_NOT_FOUND;
	if (group_is_imported(g))
		return request_fail(r, -ERR_BUSY, "group %s is being imported", g->name);
	if (replica_snapshot_by_name(replica, r->name, &info) < 0)
		return request_fail(r, -ERR_NOT_FOUND, "group %s has no snapshot %s", g->name,
				    r->name);
	return request_snapshot_forget(r, g, replica, &info);
}
