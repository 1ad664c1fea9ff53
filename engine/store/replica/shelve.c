/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/replica/shelve.c
 * Purpose.     A snapshot that comes to a site after the replica that it is of: its content was staged aside, and becomes a
 *              snapshot of the replica that goes on meanwhile.
 * Invariants.  SV1 One capture does it: it pins the staged trees for the snapshot and lists that with the visible replica, so
 *                  a crash finds all of it or nothing, and a staging replica never has a snapshot (open.c O2).
 *              SV2 It is listed only while it is awaited: a record that deletes it ends that, also when it was committed
 *                  here before the content was complete.  What is awaited is not kept over a restart; nor is the staging
 *                  replica.
 * States.      WAITS for a capture -> durable -> done.
 * Ownership.   The request is ours; the store has a list of those that wait.
 * Failure.     Without effect: the staging replica stays.
 */
#include <stdlib.h>

#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/base/seeded_bug.h"
#include "engine/port/env.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"
#include "engine/store/replica/replica_fold.h"
#include "engine/store/snapshot/snapshot_state.h"

struct shelving {
	struct op op;
	struct list_link link; /* store.shelvings */
	struct store *s;
	struct uuid group;
	bool ran;
	int rc;
	struct completion waited, *done;
};

void replica_snapshot_await(struct replica *r, const struct uuid *uuid)
{
	if (replica_tombstone(r, uuid) == NULL)
		r->snaps.awaited = *uuid;
}

static int shelve(struct store *s, const struct uuid *group)
{
	struct replica *staging = replica_staging(s, group), *r = replica_find(s, group);
	struct replica_stage_snapshot kept;
	struct snapshot *snap, *old;
	int rc;

	if (staging == NULL || r == NULL)
		return -ERR_NOT_FOUND;
	kept = staging->stage_kept;
	if (!uuid_equal(&r->snaps.awaited, &kept.uuid) &&
	    !SEEDED_BUG(s->opts.mutant, STORE_MUTANT_SHELVE_DELETED))
		return -ERR_CANCELED;		 /* SV2 */
	rc = replica_stage_keep(staging, &kept); /* its name may have been taken since */
	if (rc < 0)
		return rc;
	old = replica_snap_find(r, &kept.uuid);
	if (old != NULL && old->pinned && staging->has_placeholders)
		return -ERR_CORRUPT; /* the damaged one may have what the source has lost */
	snap = snapshot_of_now(staging);
	if (snap == NULL)
		return -ERR_NOMEM;
	rc = replica_roots_pin(staging, snap);
	if (rc < 0) {
		snapshot_free(&snap);
		return rc;
	}
	if (old != NULL) { /* damaged or missing; its readers keep it until they close */
		memcpy(kept.name, old->name, sizeof(kept.name));
		snapshot_index_remove(old);
		memset(&old->uuid, 0, sizeof(old->uuid));
		snapshot_unlist(old);
	}
	snap->uuid = kept.uuid;
	memcpy(snap->name, kept.name, sizeof(snap->name));
	snap->lsn = staging->commit;
	snap->time = kept.time;
	snap->flags = kept.flags;
	snap->listed = snap->pinned = true;
	replica_note_checksum(r, staging->checksum);
	snapshot_link(r, snap);
	stamps_raise_floor(r, snap->lsn);
	memset(&r->snaps.awaited, 0, sizeof(r->snaps.awaited));
	(void)replica_stage_drop(s, group);
	return 0;
}

bool shelvings_wait(const struct store *s)
{
	LIST_FOR_EACH(link, &s->shelvings)
		if (!container_of(link, struct shelving, link)->ran)
			return true;
	return false;
}

void shelvings_run(struct store *s)
{
	LIST_FOR_EACH(link, &s->shelvings) {
		struct shelving *w = container_of(link, struct shelving, link);

		if (!w->ran)
			w->rc = shelve(s, &w->group); /* SV1 */
		w->ran = true;
	}
}

void shelvings_abandon(struct store *s)
{
	struct list_link *link;

	while ((link = list_pop_front(&s->shelvings)) != NULL)
		free(container_of(link, struct shelving, link));
}

static void shelving_step(struct op *op)
{
	struct shelving *w = container_of(op, struct shelving, op);
	struct completion *done = w->done;
	int rc = w->waited.rc < 0 ? w->waited.rc : w->rc;

	if (op->waits != 0)
		return; /* wait: the checkpoint */
	list_remove(&w->link);
	free(w);
	completion_fire(done, rc);
}

void replica_stage_shelve(struct store *s, const struct uuid *group, struct completion *done)
{
	struct shelving *w = store_is_failed(s) ? NULL : calloc(1, sizeof(*w));

	if (w == NULL) {
		completion_fire(done, store_is_failed(s) ? -ERR_FAILED : -ERR_NOMEM);
		return;
	}
	op_init(&w->op, s->env->ready, shelving_step);
	list_link_init(&w->link);
	w->s = s;
	w->group = *group;
	w->rc = -ERR_FAILED;
	w->done = done;
	list_push_back(&s->shelvings, &w->link);
	completion_arm(&w->waited, &w->op, 1);
	store_checkpoint(s, &w->waited);
}
