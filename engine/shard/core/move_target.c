/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The end of a move at the store that receives the group.
 *
 * It follows the source as an asynchronous replica would, into a replica that no group has open.  Once it
 * streams, it compares its snapshots with each list of the source: it fetches the missing ones, branches
 * included, takes over the tombstones, and forgets the snapshots that the source no longer has.
 *
 * When nothing is missing, it prepares for the switch.  It stores the group's floor, so that it is not taken
 * for a stale disk, and records the configuration in which the switch may be proposed (SM5).
 */
#include <stdio.h>

#include "engine/base/seeded_bug.h"
#include "engine/shard/core/move_link.h"
#include "engine/shard/state/move_record.h"

#define SOURCE_SITE 1u
#define RETRY_NS (100 * MS_NS)
#define RETRY_FAILED_NS (2 * SEC_NS)

static void close_follower(struct move_target *t, struct repl_follower **f)
{
	struct completion *done = f == &t->stream ? &t->stream_closed : &t->snapshot_closed;

	if (*f == NULL)
		return;
	completion_arm(done, &t->end.op, f == &t->stream ? MOVE_WAIT_STREAM : MOVE_WAIT_SNAPSHOT);
	repl_follower_close(f, done);
}

static void stop(struct move_end *end)
{
	struct move_target *t = container_of(end, struct move_target, end);

	close_follower(t, &t->snapshot);
	close_follower(t, &t->stream);
}

/* Nothing but the stream uses the replica. */
static bool is_quiet(const struct move_target *t)
{
	return t->snapshot == NULL && (t->end.op.waits & ~(uint32_t)MOVE_WAIT_TIMER) == 0;
}

static void follow(struct move_link *link, struct repl_follow_spec *spec, struct repl_follower **f)
{
	struct move_target *t = &link->target;

	spec->site = SOURCE_SITE;
	spec->group = link->group;
	spec->epoch = link->epoch;
	spec->wake = &t->end.op;
	spec->quiet = true;
	memcpy(spec->name, link->name, sizeof(spec->name));
	if (link->epoch.number == 0 || repl_follow(t->end.repl, spec, t->end.c->store, f) < 0)
		*f = NULL;
}

/* Closes a follower that has ended, and returns when to try again. */
static struct mono_ns end_follower(struct move_target *t, struct repl_follower **f,
				   const struct repl_follower_status *fs)
{
	bool failed = fs->state == REPL_FAILED && !fs->wants_full;

	if (failed && fs->rc == -ERR_FULL && room_claim_more(t->end.c))
		snprintf(t->problem, sizeof(t->problem),
			 "the new store is full, and kept data is being purged");
	else if (failed && fs->rc == -ERR_FULL)
		snprintf(t->problem, sizeof(t->problem),
			 "the new store is full; grow it, or cancel the move");
	else if (failed)
		snprintf(t->problem, sizeof(t->problem), "the copy has failed (%s); see the log",
			 err_text(fs->rc));
	close_follower(t, f);
	return (struct mono_ns){move_end_now(&t->end) + (failed			  ? RETRY_FAILED_NS
							 : fs->state == REPL_DONE ? 0
										  : RETRY_NS)};
}

static bool has_ended(const struct repl_follower_status *fs)
{
	return fs->state == REPL_REFUSED || fs->state >= REPL_DONE;
}

/* Returns whether it has caught up. */
static bool stream_progress(struct move_link *link)
{
	struct move_target *t = &link->target;
	struct repl_follower_status fs;

	if (t->stream == NULL && is_quiet(t) && move_end_now(&t->end) >= t->stream_at.v)
		follow(link,
		       &(struct repl_follow_spec){.purpose = REPL_STREAM,
						  .want_full = t->wants_full || t->rebuild,
						  .rebuild = t->rebuild},
		       &t->stream);
	if (t->stream == NULL)
		return false;
	repl_follower_status(t->stream, &fs);
	if (fs.state == REPL_STREAMING)
		t->wants_full = t->rebuild = false;
	if (!has_ended(&fs))
		return fs.state == REPL_STREAMING;
	t->wants_full |= fs.wants_full;
	t->rebuild |= fs.state == REPL_FORKED; /* the source was rebuilt since an earlier attempt */
	t->stream_at = end_follower(t, &t->stream, &fs);
	close_follower(t, &t->snapshot);
	return false;
}

/* --- snapshots --- */

static void snapshot_progress(struct move_target *t)
{
	struct repl_follower_status fs;

	if (t->snapshot == NULL)
		return;
	repl_follower_status(t->snapshot, &fs);
	if (!has_ended(&fs))
		return;
	t->dense = fs.rc == -ERR_CORRUPT || fs.rc == -ERR_IO;
	t->snapshot_at = end_follower(t, &t->snapshot, &fs);
}

/* The copy shares blocks with the nearest snapshot that is here: before it, else after it. */
static void fetch_snapshot(struct move_link *link, struct replica *r, const struct snapshot_info *s)
{
	struct repl_follow_spec spec = {
		.purpose = REPL_EARLIER,
		.dense = link->target.dense,
		.earlier = {.uuid = s->uuid, .time = s->time, .flags = s->flags},
		.earlier_lsn = s->lsn};
	struct snapshot_info near;

	memcpy(spec.earlier.name, s->name, sizeof(s->name));
	for (uint32_t i = 0; replica_snapshot_at(r, i, &near); i++) {
		if (near.lsn.v > s->lsn.v && !uuid_is_nil(&spec.like))
			break;
		if (near.pinned && !near.damaged)
			spec.like = near.uuid;
	}
	follow(link, &spec, &link->target.snapshot);
}

static struct completion *save_catalog(struct move_target *t)
{
	completion_arm(&t->catalog_saved, &t->end.op, MOVE_WAIT_CATALOG);
	return &t->catalog_saved;
}

/* These two return true if they have changed the replica. */
static bool apply_tombstones(struct move_target *t, struct replica *r,
			     const struct move_catalog *from)
{
	bool changed = false;

	for (uint32_t i = 0; t->tombstone_sum != from->tombstone_sum && i < from->tombstone_count;
	     i++) {
		if (replica_tombstone(r, &from->tombstones[i].snapshot) != NULL)
			continue;
		replica_tombstone_apply(r, &from->tombstones[i]);
		changed = true;
	}
	t->tombstone_sum = from->tombstone_sum;
	if (changed)
		replica_catalog_flush(r, save_catalog(t));
	return changed;
}

static bool forget_surplus(struct move_target *t, struct replica *r,
			   const struct move_catalog *from, bool same_commit)
{
	struct snapshot_info own;
	uint32_t cursor = 0;

	while (replica_snapshot_next(r, &cursor, &own)) {
		const struct snapshot_info *theirs = move_catalog_find(from, &own.uuid);

		/* A record that the list does not cover yet may have made it. */
		if (theirs != NULL ? strcmp(theirs->name, own.name) == 0
				   : !same_commit && (own.flags & RECORD_SNAP_BRANCH) == 0)
			continue;
		if (replica_snapshot_forget(r, &own.uuid, save_catalog(t)) < 0)
			completion_fire(&t->catalog_saved, 0);
		return true;
	}
	return false;
}

/* Counts the snapshots that are not here yet, and returns the oldest that can be copied now. */
static const struct snapshot_info *find_missing(struct move_link *link, const struct replica *r)
{
	const struct move_catalog *from = link->catalog;
	const struct snapshot_info *oldest = NULL;

	link->progress.snapshots_left = 0;
	link->snapshot_problem = NULL;
	for (uint32_t i = 0; i < from->snapshot_count; i++) {
		const struct snapshot_info *s = &from->snapshots[i];
		struct snapshot_info own = {0};
		bool listed = replica_snapshot_by_uuid(r, &s->uuid, &own) == 0;

		if (s->missing || (listed && !own.missing && !own.damaged && !own.past) ||
		    (!listed && replica_tombstone(r, &s->uuid) != NULL))
			continue;
		link->progress.snapshots_left++;
		if (s->damaged)
			link->snapshot_problem =
				"one of its snapshots is damaged; scrub the group, or delete that snapshot";
		else if (s->pinned && !own.past && (oldest == NULL || s->lsn.v < oldest->lsn.v))
			oldest = s;
	}
	return oldest;
}

static void compare_catalog(struct move_link *link, struct replica *r,
			    const struct replica_status *st)
{
	struct move_target *t = &link->target;
	const struct replica_status *from = &link->catalog->status;
	const struct snapshot_info *missing;

	if (st->commit.v < from->commit.v ||
	    (link->catalog_is_final && st->durable.v < from->tail.v))
		return; /* wait: the stream */
	if (apply_tombstones(t, r, link->catalog) ||
	    forget_surplus(t, r, link->catalog, st->commit.v == from->commit.v))
		return; /* wait: the checkpoint */
	missing = find_missing(link, r);
	link->catalog_compared = true;
	link->complete = link->progress.snapshots_left == 0 ||
			 SEEDED_BUG(t->end.c->o.mutant, MOVE_MUTANT_SKIP_SNAPSHOTS);
	link->equal = link->complete && link->catalog_is_final && st->tail.v == from->tail.v &&
		      st->commit.v == from->commit.v && st->tail_chain == from->tail_chain;
	if (link->complete)
		t->problem[0] = '\0';
	else if (missing != NULL && move_end_now(&t->end) >= t->snapshot_at.v)
		fetch_snapshot(link, r, missing);
}

/* --- the switch --- */

static void prepare(struct move_link *link)
{
	struct move_target *t = &link->target;
	struct store *store = t->end.c->store;
	struct move_record record = move_record_get(store, &link->group);
	uint64_t cfg = link->floor.cfg;

	if (cfg == 0 || !link->complete || !is_quiet(t) || record.stage != MOVE_COPYING)
		return;
	if (record.switch_cfg == cfg && conductor_floor(t->end.c, &link->group).cfg == cfg) {
		link->prepared_cfg = cfg;
		return;
	}
	if (t->floor_saved.rc == -ERR_FULL) {
		link->snapshot_problem = "the new store has too many groups; cancel the move";
		t->floor_saved.rc = 0;
		return;
	}
	record.switch_cfg = cfg;
	completion_arm(&t->floor_saved, &t->end.op, MOVE_WAIT_FLOOR);
	store_floor_set(store, &link->group, &link->floor, &t->floor_saved);
	completion_arm(&t->record_saved, &t->end.op, MOVE_WAIT_RECORD);
	move_record_set(store, &link->group, &record, &t->record_saved);
}

void move_target_exchange(struct move_link *link, struct conductor *c, struct move_signal *signal)
{
	struct move_target *t = &link->target;
	struct replica_status st;
	struct replica *r;

	t->end.stop = stop;
	if (!move_end_exchange(link, &t->end, c, signal))
		return;
	link->target_store = t->end.c->store_uuid;
	link->target_incarnation = t->end.c->incarnation;
	snapshot_progress(t);
	link->progress.caught_up = stream_progress(link);
	memcpy(link->target_problem, t->problem, sizeof(t->problem));
	r = replica_find(t->end.c->store, &link->group);
	if (!link->progress.caught_up || r == NULL) {
		link->complete = link->equal = false;
		return;
	}
	replica_status(r, &st);
	link->durable = st.durable;
	if (link->catalog != NULL && !link->catalog_compared && is_quiet(t))
		compare_catalog(link, r, &st);
	prepare(link);
}
