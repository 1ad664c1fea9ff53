/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/snapshot/replica_keep.c
 *
 * Purpose.     Snapshots that come and go at one site without a record: what an import brings is one snapshot of
 *              a group, and nobody serves that group here.
 * Invariants.  KP1 The snapshot is pinned by the capture of the very checkpoint that makes the replica visible
 *                  (stage.c SG1): there is never a replica without what it came as, unless memory was short in that
 *                  capture; then the switch goes on until it is pinned.
 *              KP2 Its LSN is the replica's begin, so it has no record here.  The record comes when the group is
 *                  followed on, finds the snapshot and leaves it (replica_snap.c apply_create).
 * Ownership.   The mark owns the snapshot until it is pinned, as that of a branch.
 */
#include <stdlib.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"
#include "engine/store/snapshot/snapshot_state.h"

int replica_stage_keep(struct replica *staging, const struct replica_stage_snapshot *s)
{
	const struct replica *now = replica_find(staging->s, &staging->group);
	const struct snapshot *old = now != NULL ? replica_snap_find(now, &s->uuid) : NULL;
	struct snapshot_info info;
	int rc = 0;

	assert(staging->staging && s->name[0] != '\0');
	if (old != NULL && old->listed && (old->damaged || old->missing) &&
	    uuid_equal(&staging->stage_aside, &s->uuid)) {
		staging->stage_kept = *s; /* shelve.c replaces the unusable one */
		return 0;
	}
	if (old != NULL)
		return -ERR_EXISTS;
	if (now != NULL && replica_snapshot_by_name(now, s->name, &info) == 0 &&
	    (info.flags & RECORD_SNAP_BRANCH) == 0)
		return -ERR_EXISTS;
	if (store_snapshot_limit(staging->s, now != NULL ? now->snaps.listed : 0,
				 staging->volume_count, SNAPSHOT_BY_ENGINE) != SNAPSHOT_LIMIT_NONE)
		rc = -ERR_FULL;
	if (rc == 0)
		staging->stage_kept = *s;
	return rc;
}

int replica_keep_mark(struct replica *r)
{
	struct mark *m;

	if (r->stage_kept.name[0] == '\0')
		return 0;
	m = calloc(1, sizeof(*m));
	if (m != NULL)
		m->snap = snapshot_of_now(r);
	if (m == NULL || m->snap == NULL) {
		free(m);
		return -ERR_NOMEM;
	}
	m->snap->uuid = r->stage_kept.uuid;
	memcpy(m->snap->name, r->stage_kept.name, sizeof(m->snap->name));
	m->snap->lsn = r->commit;
	m->snap->time = r->stage_kept.time;
	m->snap->flags = r->stage_kept.flags;
	m->snap->listed = true;
	m->kind = MARK_BRANCH; /* pinned and given to the replica in the same way */
	m->begin = m->end = r->commit;
	index_barrier(r->index, m->begin); /* replica_snap.c N1 */
	list_push_back(&r->snaps.marks, &m->link);
	return 0;
}

bool replica_keep_waits(const struct replica *r)
{
	return r->stage_kept.name[0] != '\0' && replica_snap_find(r, &r->stage_kept.uuid) == NULL;
}
