/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/repl/stage.c
 * Purpose.     A copy at the follower: base blocks and records go to a staging replica beside the last
 *              consistent point, which is replaced when the copy is complete.  Without anything of
 *              the group here it is a full copy, sent by the source; else the staging replica begins with
 *              what is here, and walk.c asks for what differs.
 * Invariants.  G1  J7 and J6 hold for a full copy as for a cut: it replaces what is here.  What is to be kept
 *                  of it is kept first (branch.c).
 *              G2  The switch happens only when every base block is imported, BASE_END has come,
 *                  and the staging replica is durable and committed up to BASE_END's LSN (S4 in
 *                  source.c): below it the copy is no consistent point.
 *              G3  While the switch is in flight nothing is appended, committed or imported.
 *              G4  A staging replica outlives its follower, unless it was the reason why that failed, or the store
 *                  is nearly full: the next one begins with it and compares (walk.c K5).  One per group; it goes when
 *                  the group opens here (volume), follows from its journal, or is deleted.  After a restart of this
 *                  site (store O2) it has no mark and no `since`, so all its blocks are read and checked.
 *              G5  A shipped snapshot (SHIP came): what differs from the content that is here is pushed only if that is
 *                  wholly folded and ends where the source says, or if nothing is here.  Else it is compared, and
 *                  so it is when an operator doubts it (rebuild), or, with nothing, when its own trees are unreadable (dense).
 *              G6  An earlier snapshot (REPL_EARLIER) replaces nothing: it is compared with what is here into a staging
 *                  replica of its own (aside), and becomes a snapshot of the visible one, which is streamed to meanwhile.  The
 *                  owner has one follower that stages at a time.
 * Failure.     A block with a wrong checksum fails the follower.
 * Limits.      FOLLOWER_IMPORTS imports in flight.
 */
#include <stdlib.h>
#include <string.h>

#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/base/seeded_bug.h"
#include "engine/repl/follower.h"

static bool stage_allowed(struct repl_follower *f, const struct frame_full *m);
static int stage_alloc(struct repl_follower *f);
static bool stage_asks_again(struct repl_follower *f);
static void stage_begin(struct repl_follower *f, struct lsn begin);
static void import_step(struct op *op);
static bool stage_not_needed(const struct repl_follower *f, const struct replica_import *im);

int stage_labels(struct repl_follower *f, const struct conn_frame *frame)
{
	int rc;

	if (f->phase != FOLLOWER_ATTACHED || f->labels.bytes > LABEL_SET_BYTES_MAX)
		return -ERR_PROTOCOL;
	rc = label_set_apply(&f->labels, frame->head, frame->h.head_bytes);
	if (rc < 0)
		follower_fail(f, rc, "receiving labels");
	return 0;
}

int stage_full(struct repl_follower *f, const struct conn_frame *frame)
{
	struct frame_full *m;

	if (f->phase != FOLLOWER_ATTACHED || f->purpose == REPL_FETCH)
		return -ERR_PROTOCOL;
	if (f->purpose == REPL_EARLIER && (!f->ships || frame->h.lsn.v != f->earlier_lsn.v))
		return -ERR_PROTOCOL;
	if (f->full == NULL)
		f->full = malloc(sizeof(*f->full));
	m = f->full;
	if (m == NULL) {
		follower_fail(f, -ERR_NOMEM, "starting a full copy");
		return 0;
	}
	if (frame_full_decode(frame->head, frame->h.head_bytes, m) < 0)
		return -ERR_PROTOCOL;
	if (!SEEDED_BUG(f->mutant, REPL_MUTANT_OLD_EPOCH) &&
	    (m->epoch.number != f->epoch.number || m->epoch.site != f->epoch.site ||
	     m->epoch.incarnation != f->epoch.incarnation)) {
		follower_fail(f, -ERR_STALE, "the source is in another epoch");
		return 0;
	}
	f->head = m->head;
	if (f->purpose == REPL_EARLIER) { /* G6: it replaces nothing */
		stage_go_on(f, frame->h.lsn);
		return 0;
	}
	if (branch_is_needed(f, f->agreed ? f->common : m->common, m->common_epoch,
			     m->last_forced_epoch)) {
		if (!branch_is_kept(f)) { /* G1 */
			f->branch.full = true;
			f->branch.full_begin = frame->h.lsn;
			branch_begin(f, f->agreed ? f->common : m->common);
			return 0;
		}
	} else if (!stage_allowed(f, m)) {
		return 0;
	}
	stage_go_on(f, frame->h.lsn);
	return 0;
}

void stage_go_on(struct repl_follower *f, struct lsn begin)
{
	if (stage_alloc(f) < 0)
		follower_fail(f, -ERR_NOMEM, "starting a full copy");
	else if (!stage_asks_again(f))
		stage_begin(f, begin);
}

/* G1 */
static bool stage_allowed(struct repl_follower *f, const struct frame_full *m)
{
	struct lsn common = f->agreed ? f->common : m->common; /* W7 */
	struct replica_status st;

	if (f->replica == NULL || SEEDED_BUG(f->mutant, REPL_MUTANT_CUT_BELOW_COMMIT))
		return true;
	replica_status(f->replica, &st);
	if ((m->common_known || f->agreed) && common.v < st.commit.v) {
		follower_fork(f, common, "the source lacks writes that are committed at this site");
		return false;
	}
	return true;
}

static int stage_alloc(struct repl_follower *f)
{
	if (f->volumes == NULL)
		f->volumes = calloc(VOLUMES_MAX, sizeof(*f->volumes));
	if (f->epochs == NULL)
		f->epochs = calloc(EPOCHS_MAX, sizeof(*f->epochs));
	if (f->volumes == NULL || f->epochs == NULL)
		return -ERR_NOMEM;
	if (f->imports != NULL)
		return 0;
	f->imports = calloc(FOLLOWER_IMPORTS, sizeof(*f->imports));
	if (f->imports == NULL)
		return -ERR_NOMEM;
	list_init(&f->import_free);
	for (uint32_t i = 0; i < FOLLOWER_IMPORTS; i++) {
		f->imports[i].f = f;
		op_init(&f->imports[i].op, f->env->ready, import_step);
		list_push_back(&f->import_free, &f->imports[i].link);
	}
	return 0;
}

/* Below it the visible replica and the source had the same writes; 0: it cannot be told.  A rollback, and a
 * takeover that lost something, raise the content generation; records that only this side has committed may
 * be rollbacks, too. */
static struct lsn stage_since(const struct repl_follower *f)
{
	const struct frame_full *m = f->full;
	struct lsn common = f->agreed ? f->common : m->common;
	struct replica_status st;

	if (f->replica == NULL || f->purpose == REPL_EARLIER)
		return (struct lsn){0};
	replica_status(f->replica, &st);
	if (f->rebuild)
		return (struct lsn){0}; /* what is here is doubted: nothing is equal for certain */
	if ((!m->common_known && !f->agreed) || st.content_generation != m->content_generation ||
	    st.commit.v > common.v)
		return (struct lsn){0};
	return common;
}

/* Is there an unfinished copy of what this follower is to receive? */
static bool stage_can_resume(const struct repl_follower *f)
{
	const struct replica *staging = replica_staging(f->store, &f->member.group);
	struct uuid aside;

	if (staging == NULL)
		return false;
	aside = replica_stage_aside(staging);
	return uuid_equal(&aside, &f->earlier.uuid);
}

/* Can what is here be compared with what the source has? */
static bool stage_compares(const struct repl_follower *f)
{
	bool comparable = stage_can_resume(f) ||
			  (f->replica != NULL && !replica_trees_are_bad(f->replica) && !f->dense);

	return comparable && f->member.peer != NULL && !f->repl->opts.test.full_copies;
}

/* The source has offered the delta from the snapshot with which the staging replica begins. */
static bool stage_has_base(const struct repl_follower *f)
{
	struct snapshot_info base;

	return f->like_is_base && replica_snapshot_by_uuid(f->replica, &f->like, &base) == 0 &&
	       base.pinned && !base.damaged && base.lsn.v == f->ship_from.v &&
	       !replica_trees_are_bad(f->replica);
}

/* G5 */
static bool stage_takes_delta(const struct repl_follower *f)
{
	struct replica_status st;

	if (!f->ships || f->rebuild || f->dense || f->measure || stage_can_resume(f))
		return false;
	if (f->purpose == REPL_EARLIER)
		return stage_has_base(f);
	if (f->replica == NULL)
		return f->ship_from.v == 0;
	replica_status(f->replica, &st);
	return f->ship_from.v == st.tail.v && st.commit.v == st.tail.v &&
	       !replica_trees_are_bad(f->replica);
}

/* G6.  A comparison can begin with any snapshot, but a delta only with the one that ATTACH named. */
static bool stage_asks_again(struct repl_follower *f)
{
	struct uuid best;
	bool again;

	if (f->purpose != REPL_EARLIER || f->replica == NULL || f->dense || stage_can_resume(f))
		return false;
	best = earlier_base_choose(f);
	if (uuid_equal(&best, &f->like))
		return false;
	again = f->like_is_base && !f->measure && !uuid_is_nil(&best);
	f->like = best;
	f->like_is_base = false;
	if (again) {
		f->better_base = best;
		member_send_stop(&f->member, FRAME_DETACH, f->epoch.number, -ERR_CLOSED,
				 "another snapshot is a better base");
		follower_end(f, REPL_CLOSED, -ERR_CLOSED);
	}
	return again;
}

static void stage_begin(struct repl_follower *f, struct lsn begin)
{
	const struct frame_full *m = f->full;
	bool bad = f->replica != NULL && replica_trees_are_bad(f->replica);

	f->delta = stage_takes_delta(f);
	f->compares = !f->delta && (f->ships || stage_compares(f));
	f->rung = f->compares			   ? REPL_RUNG_COMPARE
		  : f->delta && f->replica != NULL ? REPL_RUNG_DELTA
						   : REPL_RUNG_FULL;
	f->measure = f->measure && f->compares;
	f->spoiled |= f->measure;
	f->spec = (struct replica_stage_spec){
		.from_own = f->ships ? stage_can_resume(f) || (!bad && !f->dense) : f->compares,
		.since = f->compares ? stage_since(f) : (struct lsn){0},
		.begin = begin,
		.chain = m->chain,
		.epochs = f->epochs,
		.epoch_count = m->epoch_count,
		.volumes = f->volumes,
		.volume_count = m->volume_count,
		.content_generation = m->content_generation,
		.last_forced_epoch = m->last_forced_epoch,
		.aside = f->earlier.uuid,
		.like = f->like,
	};
	for (uint32_t i = 0; i < m->epoch_count; i++)
		f->epochs[i] = (struct epoch_entry){.epoch = m->epochs[i].epoch,
						    .first = m->epochs[i].first};
	for (uint32_t i = 0; i < m->volume_count; i++) {
		const struct frame_volume *v = &m->volumes[i];

		f->volumes[i] = (struct replica_volume){.slot = v->slot,
							.uuid = v->uuid,
							.bytes = v->bytes,
							.block_bytes = v->block_bytes,
							.deleted = v->deleted,
							.options = v->options};
		memcpy(f->volumes[i].name, v->name, sizeof(v->name));
	}
	f->resumes = f->compares && stage_can_resume(f);
	log_info(f->env->log, "repl", "group %s: %s %s%s starts at LSN %llu", f->name,
		 f->purpose == REPL_EARLIER ? "backfill of a snapshot from"
		 : f->compares		    ? "comparison with"
		 : f->delta		    ? "snapshot transfer from"
					    : "full copy from",
		 f->peer_name, f->resumes ? " (resumed)" : "", (unsigned long long)begin.v);
	f->phase = FOLLOWER_STAGE_BEGIN;
	replica_stage_begin(f->store, &f->member.group, f->name, &f->spec, &f->staging,
			    follower_store_call(f));
}

void stage_begun(struct repl_follower *f, int rc)
{
	if (rc < 0) {
		follower_fail(f, rc, "creating a staging replica");
		return;
	}
	if (f->delta && f->replica != NULL) {
		struct replica_status st;

		replica_status(f->replica, &st);
		f->compares = st.fold.v < f->ship_from.v; /* G5: it could not be folded */
		if (f->purpose == REPL_EARLIER)
			f->compares = !stage_has_base(f); /* it was deleted meanwhile */
		f->delta = !f->compares;
	}
	f->replica = f->staging;
	f->staged = true;
	rc = replica_stage_labels(f->staging, &f->labels);
	label_set_clear(&f->labels);
	if (rc < 0) {
		follower_fail(f, rc, "storing labels");
		return;
	}
	if (f->ships && unpack_open(f, &f->unpack) < 0) {
		follower_fail(f, -ERR_NOMEM, "starting to receive a snapshot");
		return;
	}
	if (f->compares && walk_open(f, &f->walk) < 0) {
		follower_fail(f, -ERR_NOMEM, "starting a comparison");
		return;
	}
	counter_add(f->env->counters, CTR_REPL_COMPARES, f->compares);
	counter_add(f->env->counters, CTR_REPL_COMPARES_RESUMED, f->resumes);
	f->phase = FOLLOWER_STAGING;
	f->state = REPL_STAGING;
	op_wake(f->wake);
	f->told.v = 0;
	f->acked_once = false; /* the first ACK lets the source begin */
	op_wake(&f->op);
	op_wake(f->wake);
}

int stage_base(struct repl_follower *f, const struct conn_frame *frame)
{
	bool reserve = frame->h.kind == FRAME_RESERVE;
	struct import_slot *slot;
	struct frame_base m;
	int rc;

	if (f->phase != FOLLOWER_STAGING || f->base_ended) {
		follower_fail(f, -ERR_PROTOCOL, "received a resync block too early");
		return 0;
	}
	if (list_empty(&f->import_free))
		return follower_wait(f);
	slot = container_of(list_first(&f->import_free), struct import_slot, link);
	rc = reserve ? frame_reserve_decode(frame->head, frame->h.head_bytes, &m)
		     : frame_base_decode(frame->head, frame->h.head_bytes, frame->h.payload_bytes, &m);
	if (rc < 0 || (reserve && (f->walk != NULL || f->ships)))
		return -ERR_PROTOCOL;
	slot->import = (struct replica_import){
		.volume = m.volume, .count = m.count, .block = m.block, .reserve = reserve};
	if (f->walk != NULL && walk_base(f->walk, slot) < 0)
		return -ERR_PROTOCOL;
	list_remove(&slot->link);
	if (!reserve) {
		memcpy(slot->crcs, m.crcs, sizeof(m.crcs[0]) * m.count);
		slot->buf = buf_ref(frame->payload);
		slot->import.data = slot->buf->data;
		slot->import.crcs = slot->crcs;
	}
	f->imports_flying++;
	f->base_bytes += frame->h.payload_bytes;
	f->importing_bytes += frame->h.payload_bytes;
	f->member.peer->receipts.importing_bytes += frame->h.payload_bytes;
	completion_arm(&slot->import.done, &slot->op, 1);
	replica_stage_import(f->replica, &slot->import);
	return 0;
}

int stage_pack(struct repl_follower *f, const struct conn_frame *frame)
{
	if (f->unpack == NULL || f->phase != FOLLOWER_STAGING || f->base_ended)
		return -ERR_PROTOCOL;
	return unpack_frame(f->unpack, frame);
}

int stage_told(struct repl_follower *f, const struct conn_frame *frame)
{
	if (f->walk == NULL || f->phase != FOLLOWER_STAGING)
		return -ERR_PROTOCOL;
	if (f->unpack != NULL && !unpack_is_issued(f->unpack))
		return follower_wait(f); /* unpack.c U3 */
	return walk_told(f->walk, frame);
}

static void import_step(struct op *op)
{
	struct import_slot *slot = container_of(op, struct import_slot, op);
	struct repl_follower *f = slot->f;
	int rc;

	if (op->waits != 0)
		return; /* wait: imported */
	rc = slot->import.done.rc;
	assert(f->imports_flying > 0);
	f->imports_flying--;
	if (slot->buf != NULL && f->member.peer != NULL) {
		f->importing_bytes -= slot->import.count * BLOCK_BYTES;
		f->member.peer->receipts.importing_bytes -= slot->import.count * BLOCK_BYTES;
	}
	buf_unref(&slot->buf);
	list_push_back(&f->import_free, &slot->link);
	if (slot->leaf != NULL)
		walk_imported(f->walk, slot);
	if (slot->place != NULL)
		unpack_imported(f->unpack, slot);
	else if (!slot->import.reserve)
		f->base_done += (uint64_t)slot->import.count * BLOCK_BYTES;
	if (rc == 0 && !f->compares && !f->delta)
		f->base_mark =
			(struct replica_stage_mark){.epoch = f->epoch,
						    .content_generation = f->full->content_generation,
						    .since = f->spec.begin,
						    .volume = slot->import.volume,
						    .leaf = slot->import.block / LEAF_BLOCKS};
	if (rc < 0 && f->phase == FOLLOWER_STAGING && !stage_not_needed(f, &slot->import)) {
		counter_add(f->env->counters, CTR_CHECKSUM_WIRE, rc == -ERR_CORRUPT);
		f->spoiled = rc == -ERR_FULL; /* G4: the room is wanted back */
		follower_fail(f, rc, "storing a resync block");
	}
	follower_frames_again(f);
	op_wake(&f->op);
}

/* Blocks come only roughly in order, but one that is still missing is a hole here, and so differs. */
void stage_leave_mark(const struct repl_follower *f)
{
	if (f->base_mark.epoch.number != 0)
		replica_stage_mark_set(f->replica, &f->base_mark);
}

/* Streamed records have deleted or shrunk the volume since: the block is not wanted. */
static bool stage_not_needed(const struct repl_follower *f, const struct replica_import *im)
{
	uint32_t count = replica_volumes(f->replica, f->volumes, VOLUMES_MAX);

	for (uint32_t i = 0; i < count; i++)
		if (f->volumes[i].slot == im->volume)
			return f->volumes[i].deleted ||
			       replica_slot_was_reused(f->replica, im->volume) ||
			       f->volumes[i].bytes < (im->block + im->count) * BLOCK_BYTES;
	return false;
}

/* COMPARE goes before the first ACK, which lets the source begin. */
static void stage_tell_compare(struct repl_follower *f)
{
	uint8_t head[FRAME_NUMBER_BYTES];
	struct frame_header h;

	member_header(&f->member, FRAME_COMPARE, f->epoch.number, (struct lsn){0}, &h);
	f->compare_sent = member_send(&f->member, FRAME_CONN_DATA, &h, head,
				      frame_number_encode(head, f->spec.since.v)) == 0;
}

/* The seeded bug: some of a snapshot is taken for all of it. */
static bool stage_is_early(const struct repl_follower *f)
{
	return SEEDED_BUG(f->mutant, REPL_MUTANT_SHIP_EARLY) && f->delta && f->base_done > 0;
}

void stage_step(struct repl_follower *f)
{
	uint8_t head[FRAME_NUMBER_BYTES];
	struct replica_status st;
	struct frame_header h;

	if (f->walk != NULL && !f->compare_sent)
		stage_tell_compare(f);
	if (f->walk != NULL && f->acked_once && !f->base_ended)
		walk_step(f->walk);
	if (f->unpack != NULL)
		unpack_step(f->unpack);
	if (f->phase != FOLLOWER_STAGING)
		return;
	if (f->measure && f->base_ended) {
		f->measured = true;
		follower_fail(f, -ERR_FULL, "measuring the resync");
		return;
	}
	if (f->walk == NULL && f->base_done > f->base_acked) {
		member_header(&f->member, FRAME_BASE_ACK, f->epoch.number, (struct lsn){0}, &h);
		if (member_send(&f->member, FRAME_CONN_BULK, &h, head,
				frame_number_encode(head, f->base_done)) == 0) {
			f->base_acked = f->base_done;
			op_wake(f->wake);
		}
	}
	if ((!f->base_ended && !stage_is_early(f)) || f->imports_flying > 0 ||
	    f->member.peer == NULL || (f->unpack != NULL && !unpack_is_done(f->unpack)))
		return;
	replica_status(f->replica, &st);
	if ((st.durable.v < f->base_end.v || st.commit.v < f->base_end.v) &&
	    !SEEDED_BUG(f->mutant, REPL_MUTANT_SWITCH_EARLY))
		return;		 /* G2; wait: records and the told commit */
	f->switch_wanted = true; /* G3: records wait, those in flight end */
	if (f->appends_flying > 0 || f->commit_again)
		return;
	if (f->purpose == REPL_EARLIER) {
		int rc = replica_stage_keep(f->replica, &f->earlier);

		if (rc < 0) {
			f->spoiled = true;
			follower_fail(f, rc, "storing a backfilled snapshot");
			return;
		}
	}
	if (replica_find(f->store, &f->member.group) != NULL) {
		replica_status(replica_find(f->store, &f->member.group), &st);
		f->replaced_commit = st.commit;
	}
	f->phase = FOLLOWER_SWITCH;
	f->state = REPL_SWITCHING;
	op_wake(f->wake);
	if (f->purpose == REPL_EARLIER)
		replica_stage_shelve(f->store, &f->member.group, follower_store_call(f));
	else
		replica_stage_switch(f->store, &f->member.group, follower_store_call(f));
}

bool stage_is_aside(const struct repl_follower *f)
{
	const struct replica *staging = replica_staging(f->store, &f->member.group);
	struct uuid aside = {{0}};

	if (staging != NULL)
		aside = replica_stage_aside(staging);
	return !uuid_is_nil(&aside);
}

/* G6 */
static void stage_shelved(struct repl_follower *f, int rc)
{
	if (rc < 0) {
		f->spoiled = rc != -ERR_NOMEM;
		follower_fail(f, rc, "storing a backfilled snapshot");
		return;
	}
	f->staged = false;
	f->replica = replica_find(f->store, &f->member.group);
	member_send_stop(&f->member, FRAME_DETACH, f->epoch.number, -ERR_CLOSED,
			 "the transfer is complete");
	follower_end(f, REPL_DONE, 0);
}

void stage_switched(struct repl_follower *f, int rc)
{
	if (f->purpose == REPL_EARLIER) {
		stage_shelved(f, rc);
		return;
	}
	if (rc < 0) {
		follower_fail(f, rc, "switching to the full copy");
		return;
	}
	log_info(f->env->log, "repl", "group %s: the %s %s is complete, %llu KiB received", f->name,
		 f->compares ? "comparison with"
		 : f->delta  ? "snapshot from"
			     : "full copy from",
		 f->peer_name, (unsigned long long)(f->base_bytes >> 10));
	f->staged = false;
	f->switch_wanted = false;
	f->replica = replica_find(f->store, &f->member.group);
	if (f->replica == NULL) {
		follower_fail(f, -ERR_NOT_FOUND, "switching to the full copy");
		return;
	}
	f->phase = FOLLOWER_READY;
	f->state = REPL_CATCHING_UP;
	follower_frames_again(f);
	op_wake(&f->op);
	op_wake(f->wake);
}

void stage_free(struct repl_follower *f)
{
	for (uint32_t i = 0; f->imports != NULL && i < FOLLOWER_IMPORTS; i++)
		op_unqueue(&f->imports[i].op);
	walk_free(&f->walk);
	unpack_free(&f->unpack);
	free(f->imports);
	free(f->full);
	label_set_clear(&f->labels);
	free(f->volumes);
	free(f->epochs);
}
