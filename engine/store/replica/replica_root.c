/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/replica/replica_root.c
 *
 * Purpose.     A replica and its checkpoints: made from a root, recovered, written to the next root,
 *              told that it is durable.
 * Invariants.  G1  A root keeps the journal from min(fold, pin, history, snapshots in the making) on; nothing before that is given back
 *                  until a checkpoint that does not name it is durable.
 *              G2  After recovery commit is the newest commit LSN told by the root, its destage limit or the
 *                  replica's own records, never beyond its tail (QUORUM J2); records beyond wait.  It is lower
 *                  if a record refers to a snapshot that is not here.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/base/seeded_bug.h"
#include "engine/port/clock.h"
#include "engine/port/env.h"
#include "engine/store/labels.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"
#include "engine/store/replica/journal_pool.h"
#include "engine/store/replica/replica_private.h"

static void recover_step(struct op *op);

static int volumes_from_root(struct replica *r, const struct replica_root *root)
{
	for (uint32_t i = 0; i < root->volume_count; i++) {
		const struct volume_root *vr = &root->volumes[i];
		struct rvolume *v;

		if (vr->volume.slot >= VOLUMES_MAX || r->volumes[vr->volume.slot].used)
			return -ERR_CORRUPT;
		v = &r->volumes[vr->volume.slot];
		if (!vr->volume.deleted || vr->root != CHUNK_NONE) {
			int rc = map_open(r->s, vr, &v->map);

			if (rc < 0)
				return rc;
		}
		v->v = vr->volume;
		if (vr->volume.deleted)
			v->deleted_lsn = vr->deleted_lsn.v != 0 ? vr->deleted_lsn : root->commit;
		v->used = true;
		if (r->volume_count <= vr->volume.slot)
			r->volume_count = vr->volume.slot + 1;
	}
	return 0;
}

int replica_from_root(struct store *s, const struct replica_root *root, struct replica **ret)
{
	struct replica_spec spec = {.group = root->group,
				    .name = root->name,
				    .staging = (root->flags & REPLICA_FLAG_STAGING) != 0};
	struct journal_opts opts;
	struct replica *r;
	int rc;

	if (root->epoch_count > EPOCHS_MAX || root->volume_count > VOLUMES_MAX ||
	    root->journal.trim.v > root->fold.v || root->journal.segment == SEGMENT_NONE)
		return -ERR_CORRUPT;
	rc = replica_make(s, &spec, &r);
	if (rc < 0)
		return rc;
	replica_journal_opts(r, &opts);
	rc = journal_from_root(&opts, &root->journal, &r->journal);
	if (rc == 0)
		rc = volumes_from_root(r, root);
	if (rc < 0) {
		replica_free(&r);
		return rc;
	}
	r->fold = r->commit = root->fold;
	r->recover_commit = lsn_max(root->fold, root->commit);
	r->snaps.applied = root->commit;
	if (root->volume_count > 0)
		stamps_load(r, root->volumes[0].stamp_floor, root->commit);
	r->newest_destaged = r->recover_commit;
	if ((root->flags & REPLICA_FLAG_XXH3) != 0)
		replica_note_checksum(r, CHECKSUM_XXH3);
	r->commit_wall = root->newest;
	r->durable_known = lsn_max(root->durable_known, root->commit);
	r->content_generation = root->content_generation;
	r->last_forced_epoch = root->last_forced_epoch;
	r->history.want = root->history;
	r->history.begin = root->journal.trim;
	for (uint32_t i = 0; i < root->epoch_count; i++) {
		if (root->epochs[i].first.v < root->fold.v) /* the others are found again (L3) */
			r->epochs[r->epoch_count++] = root->epochs[i];
	}
	*ret = r;
	return 0;
}

void replica_set_limit(struct replica *r, struct lsn limit)
{
	r->recover_limit = limit;
	r->newest_destaged = r->recover_commit = lsn_max(r->recover_commit, limit);
}

/* Apply what is known to be committed. */
static int recover_commit(struct replica *r)
{
	struct lsn end;
	int rc = 0;

	while (rc == 0 && replica_commit_next(r, r->recover_commit, &end))
		rc = replica_apply_first(r, true);
	/* A clone before its base: replica_recovered; what a snapshot of the past must be made for first. */
	return rc == -ERR_NOT_FOUND || rc == -ERR_AGAIN ? 0 : rc;
}

static int recover_record(void *ctx, const struct record_view *view, const uint8_t *header,
			  const struct journal_place *place)
{
	struct replica *r = ctx;
	int rc;

	if (view->end.v <= r->fold.v)
		return 0; /* in home; its effects are in the root */
	if (view->type == RECORD_EPOCH)
		replica_epoch_add(r, view);
	replica_note_checksum(r, view->checksum);
	r->recover_commit = lsn_max(r->recover_commit, view->commit);
	rc = journal_keep_uncommitted(r->journal, view, header, place);
	if (rc == 0)
		rc = origin_claim(r, header, view);
	return rc < 0 ? rc : recover_commit(r);
}

void replica_recover(struct replica *r, struct completion *done)
{
	r->recover_done = done;
	op_init(&r->recover_op, r->env->ready, recover_step);
	completion_arm(&r->recovered, &r->recover_op, 1);
	journal_recover(r->journal, r->fold, r->durable_known, r->recover_limit, recover_record, r,
			&r->recovery, &r->recovered);
}

static void recover_step(struct op *op)
{
	struct replica *r = container_of(op, struct replica, recover_op);
	struct completion *done = r->recover_done;
	int rc = r->recovered.rc;

	if (op->waits != 0 || done == NULL)
		return; /* wait: the journal */
	r->recover_done = NULL;
	if (rc == 0) {
		rc = recover_commit(r);
		r->seen_durable = journal_durable(r->journal);
		r->commit_time = clock_now(r->env->clock);
		assert(r->commit.v <= journal_tail(r->journal).v); /* G2 */
		log_info(r->env->log, "store",
			 "group %s: journal recovered, fold %" PRIu64 " commit %" PRIu64
			 " tail %" PRIu64 ", read %" PRIu64 " bytes",
			 r->name, r->fold.v, r->commit.v, journal_tail(r->journal).v,
			 r->recovery.read_bytes);
	}
	completion_fire(done, rc);
}

/* The tables may list snapshots whose records lie beyond the damage; these can never be pinned. */
static void snapshots_beyond_hole_drop(struct replica *r)
{
	LIST_FOR_EACH_SAFE(link, &r->snaps.list) {
		struct snapshot *snap = container_of(link, struct snapshot, link);

		if (snap->listed && !snap->pinned && !snap->marked &&
		    snap->lsn.v >= journal_tail(r->journal).v)
			snapshot_unlist(snap);
	}
}

int replica_discard_damage(struct replica *r)
{
	struct replica_entry *e = store_entry(r->s, r);

	assert(journal_has_hole(r->journal) && r->commit.v == journal_tail(r->journal).v);
	if (r->snaps.applied.v > r->commit.v && replica_label_inconsistent(r) < 0)
		return -ERR_NOMEM;
	journal_close_hole(r->journal);
	tombstones_cut(r, r->commit);
	for (uint32_t i = 0; i < r->volume_count; i++)
		r->volumes[i].deleted_lsn = lsn_min(r->volumes[i].deleted_lsn, r->commit);
	r->snaps.applied = lsn_min(r->snaps.applied, r->commit);
	e->commit_durable = lsn_min(e->commit_durable, r->commit);
	r->history.bad = r->commit; /* the tables may hold effects of discarded records */
	return 0;
}

int replica_recovered(struct replica *r)
{
	int rc = recover_commit(r);

	if (rc == 0 && journal_has_hole(r->journal)) {
		/* Records beyond the damage may have overwritten blocks, and checkpoints must keep that fact. */
		if (r->recover_limit.v > journal_tail(r->journal).v)
			r->snaps.applied = lsn_max(r->snaps.applied, r->recover_limit);
		snapshots_beyond_hole_drop(r);
	}
	if (rc == 0)
		replica_snaps_recovered(r);
	ledger_recovered(r);
	return rc;
}

uint64_t replica_recovery_read_bytes(const struct replica *r)
{
	return r->recovery.read_bytes;
}

int replica_to_root(struct replica *r, struct lsn fold, struct replica_root *ret_root)
{
	uint32_t n = 0;

	assert(fold.v >= r->fold.v && fold.v <= r->commit.v); /* L1 */
	memset(ret_root, 0, offsetof(struct replica_root, epochs));
	ret_root->volumes = calloc(r->volume_count + 1, sizeof(*ret_root->volumes));
	if (ret_root->volumes == NULL)
		return -ERR_NOMEM;
	ret_root->group = r->group;
	memcpy(ret_root->name, r->name, sizeof(ret_root->name));
	ret_root->flags = r->staging ? REPLICA_FLAG_STAGING : 0;
	ret_root->flags |= r->checksum == CHECKSUM_XXH3 ? REPLICA_FLAG_XXH3 : 0;
	ret_root->fold = fold;
	ret_root->commit = replica_commit_lsn(r);
	ret_root->newest = r->commit_wall;
	ret_root->durable_known = journal_durable(r->journal);
	ret_root->content_generation = r->content_generation;
	ret_root->last_forced_epoch = r->last_forced_epoch;
	ret_root->history = r->history.want;
	ret_root->aside = r->stage_aside;
	ret_root->progress = r->stage_progress;
	journal_root_at(r->journal, replica_journal_keep(r, fold), &ret_root->journal); /* G1 */
	if (journal_has_hole(r->journal)) {
		/* Keep the evidence, so that the next recovery finds the same damage. */
		ret_root->durable_known = lsn_max(
			r->recovery.known, (struct lsn){journal_tail(r->journal).v + BLOCK_BYTES});
		ret_root->commit = lsn_max(ret_root->commit, r->snaps.applied);
		journal_root_at(r->journal, (struct lsn){0}, &ret_root->journal);
	}
	r->history.begin = lsn_max(ret_root->journal.trim, r->history.bad);
	memcpy(ret_root->epochs, r->epochs, r->epoch_count * sizeof(r->epochs[0]));
	ret_root->epoch_count = r->epoch_count;
	for (uint32_t i = 0; i < r->volume_count; i++) {
		const struct rvolume *v = &r->volumes[i];

		if (!v->used)
			continue;
		ret_root->volumes[n].root = UINT64_MAX;
		if (v->map != NULL)
			map_root_get(v->map, &ret_root->volumes[n]);
		ret_root->volumes[n].volume = v->v;
		ret_root->volumes[n].deleted_lsn = v->deleted_lsn;
		ret_root->volumes[n].stamp_floor = stamps_encode(r);
		ret_root->volumes[n].volume.used_bytes =
			v->map != NULL ? map_used_bytes(v->map) : 0;
		n++;
	}
	ret_root->volume_count = n;
	if (SEEDED_BUG(store_opts(r->s)->mutant, STORE_MUTANT_TRIM_EARLY))
		(void)journal_trim_to(r->journal, &ret_root->journal);
	return 0;
}

void replica_checkpointed(struct replica *r, const struct replica_root *root)
{
	struct store *s = r->s;
	struct lsn trim = journal_trim(r->journal);
	bool freed, moved = root->fold.v != r->fold.v;

	assert(root->fold.v >= r->fold.v && root->fold.v <= r->commit.v); /* L1 */
	r->fold = root->fold;
	index_drop_below(r->index, root->fold); /* L2 */
	freed = journal_trim_to(r->journal, &root->journal);
	if (freed || r->was_full) /* the index has room again; or the journal of another */
		journal_turn_wake(s);
	/* A checkpoint is for a few groups, and the others may be a thousand. */
	if (moved || freed || journal_trim(r->journal).v != trim.v || r->commit.v != r->fold.v ||
	    journal_tail(r->journal).v != r->commit.v || r->snaps.anchors > 0)
		replica_wake(r);
}
