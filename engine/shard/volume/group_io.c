/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/volume/group_io.c
 * Purpose.     Records of a primary: gather operations, seal, append here and send, commit, answer.
 * Invariants.  J1 Only the open epoch writes records; LSN and chain continue the replica's tail.
 *              J2 commit = the minimum durable LSN over the ack set; it never goes back.
 *              J12 `received`: what both members have in memory is visible and answered; FLUSH, FUA, fold and all that is told
 *                 to others follow what is durable at both (replica_status.commit).
 *              J13 An operation that has an LSN is answered with success or not at all.
 *              P1 An operation is answered only when commit has passed its record's end.
 *              R13 Writes and commands are answered only up to `acknowledged`, which stands still while the policy lacks a
 *                 copy.  The commit LSN goes on, because the resync that brings the peer back copies committed data.
 * Ownership.   A flight holds a reference on its record until it is committed or aborted.
 * Failure.     A full journal keeps the sealed record as `stuck` and appends it again when there is
 *              space.  Anything else ends in the store's failure, which ends the role.
 * Limits.      FLIGHTS_MAX records in flight; what waits for a record is bounded by the front door.
 */
#include <stdlib.h>
#include <string.h>

#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/base/memory.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/store/watermark.h"
#include "engine/shard/volume/batch.h"
#include "engine/shard/volume/io.h"
#include "engine/shard/volume/silence.h"

#define W_SPACE 8u
#define W_PACE 64u

/* Up to where all of the ack set have the records. */
struct ack_lsns {
	struct lsn memory, durable;
};

static void group_commit_progress(struct group *g, const struct replica_status *st);
static void group_answer(struct group *g, const struct replica_status *now);
static void group_answer_stable(struct group *g, struct lsn stable);
static void group_seal_all(struct group *g);
static struct flight *flight_take(struct group *g);
static void flight_give(struct group *g, struct flight *f);
static int group_append(struct group *g, struct flight *f);
static bool group_seal_one(struct group *g, const struct write_turn *turn);
static void group_io_end_waiting(struct group *g);
static void group_time(struct group *g, enum io_stage stage, struct lsn lsn);

void group_io_progress(struct group *g)
{
	struct replica *r = replica_find(g->c->store, &g->uuid);
	struct replica_status st;

	if (g->open_epoch == 0 || r == NULL)
		return;
	replica_watch(r, &g->io.op);
	replica_status(r, &st);
	write_turn_durable(g, st.durable);
	group_commit_progress(g, &st);
	space_wait_progress(g);
	if (g->open_epoch != 0)
		group_seal_all(g);
}

/* J2.  A member of the ack set without a session is durable at nothing new. */
static struct ack_lsns group_ack_lsns(struct group *g, const struct replica_status *st)
{
	struct ack_lsns to = {.memory = st->tail, .durable = st->durable};
	uint32_t count = g->eff.ack_sites.count;

	if (g->eff.session && clock_now(g->c->env->clock).v >= g->eff.lease_until.v)
		return (struct ack_lsns){st->visible, st->commit}; /* R11 */
	if (SEEDED_BUG(g->c->o.mutant, RULES_MUTANT_COMMIT_ALONE))
		count = 0;
	for (uint32_t i = 0; i < count; i++) {
		uint32_t site = g->eff.ack_sites.ids[i];
		struct repl_source *source = group_source(g, site);
		struct repl_source_status ss = {.state = REPL_CLOSED};

		if (site == g->c->o.site)
			continue;
		if (source != NULL)
			repl_source_status(source, &ss);
		if (ss.state != REPL_STREAMING && ss.state != REPL_CATCHING_UP)
			return (struct ack_lsns){st->visible, st->commit};
		to.memory = lsn_min(to.memory, ss.received);
		to.durable = lsn_min(to.durable, ss.durable);
	}
	if (!g->eff.from_memory) /* J12 */
		to.memory = to.durable;
	return to;
}

/* Raise what is visible, and what is stable; *ret_now: as it is then. */
static void group_commit(struct group *g, const struct replica_status *st,
			 struct replica_status *ret_now)
{
	struct replica *r = replica_find(g->c->store, &g->uuid);
	struct ack_lsns to = group_ack_lsns(g, st);
	bool memory = g->eff.from_memory || st->visible.v > st->commit.v;

	watermark_raise(r);
	if (memory)
		replica_stable(r, lsn_max(to.durable, st->commit));
	if (to.memory.v > st->visible.v && replica_commit(r, to.memory) == -ERR_AGAIN)
		counter_add(g->c->env->counters, CTR_QUEUE_FULL_INDEX, 1); /* fold wakes us */
	replica_status(r, ret_now);
	if (memory && !g->eff.from_memory && ret_now->visible.v == ret_now->commit.v)
		replica_stable(r, (struct lsn){UINT64_MAX});
}

/* The remote stage of a write ends at the slowest peer that it waits for. */
static void group_time_peers(struct group *g)
{
	struct lsn slowest = {UINT64_MAX};

	FOR_EACH_SYNC_PEER(p, g) {
		struct repl_source *source = group_source(g, p->site);
		struct repl_source_status ss = {.state = REPL_CLOSED};

		if (source != NULL)
			repl_source_status(source, &ss);
		if (site_set_has(&g->eff.ack_sites, p->site))
			slowest = lsn_min(slowest, ss.durable);
		LIST_FOR_EACH(n, &g->io.flights) {
			struct flight *f = container_of(n, struct flight, link);

			if (f->end.v > ss.durable.v)
				break;
			if (!f->timed_at[p - g->peers])
				slow_peer_note(g, p, IO_STAGE_REMOTE, f);
			f->timed_at[p - g->peers] = true;
		}
	}
	if (slowest.v != UINT64_MAX)
		group_time(g, IO_STAGE_REMOTE, slowest);
}

static void group_commit_progress(struct group *g, const struct replica_status *st)
{
	struct replica_status now;

	if (g->open_phase != OPEN_DONE)
		return;
	group_commit(g, st, &now);
	assert(now.commit.v >= st->commit.v); /* J2 */
	if (now.commit.v > g->io.told_commit.v)
		group_sources_commit(g, now.commit);
	g->io.told_commit = now.commit;
	group_sources_mark(g, now.commit);
	group_time(g, IO_STAGE_JOURNAL, now.durable);
	group_time_peers(g);
	if (!g->eff.lacks_copies)
		g->io.acknowledged = now.visible; /* R13 */
	if (SEEDED_BUG(g->c->o.mutant, RULES_MUTANT_ANSWER_EARLY))
		g->io.acknowledged = now.visible = now.durable;
	group_answer(g, &now);
	group_answer_stable(g, lsn_min(now.commit, g->io.acknowledged));
	if (now.commit.v >= g->catalog.volumes_at.v) {
		g->catalog.volumes_at.v = g->catalog.volumes_last.v > now.commit.v
						  ? g->catalog.volumes_last.v
						  : UINT64_MAX;
		group_refresh_volumes(g);
		g->c->o.ops->wake_requests(g->c);
	}
}

/* For /metrics: what is durable below `lsn` reached this stage now. */
static void group_time(struct group *g, enum io_stage stage, struct lsn lsn)
{
	LIST_FOR_EACH(n, &g->io.flights) {
		struct flight *f = container_of(n, struct flight, link);

		if (f->end.v > lsn.v || f->record == g->io.stuck)
			return;
		if (f->timed[stage])
			continue;
		f->timed[stage] = true;
		if (stage == IO_STAGE_JOURNAL)
			f->durable_at = clock_now(g->c->env->clock);
		FOR_EACH_SYNC_PEER(p, g) {
			if (stage == IO_STAGE_JOURNAL)
				slow_peer_note(g, p, stage, f);
		}
		LIST_FOR_EACH(m, &f->ios)
			volume_io_time(container_of(m, struct volume_io, link), stage);
	}
}

/* J12: no answer to FLUSH and FUA from memory. */
static void group_wait_stable(struct group *g, struct volume_io *io, struct lsn lsn)
{
	struct list_link *n = list_last(&g->io.unstable);

	assert(n == NULL ||
	       io_state(container_of(n, struct volume_io, link))->stable.v <= lsn.v); /* J12 */
	io_state(io)->stable = lsn;
	list_push_back(&g->io.unstable, &io->link);
}

bool group_flush_waits(struct group *g, struct volume_io *io)
{
	struct replica *r = replica_find(g->c->store, &g->uuid);
	struct replica_status st;

	if (g->view.config.ack != VG_ACK_RECEIVED || r == NULL)
		return false;
	replica_status(r, &st);
	if (st.visible.v <= st.commit.v)
		return false;
	group_wait_stable(g, io, st.visible);
	return true;
}

static void group_answer_stable(struct group *g, struct lsn stable)
{
	struct list_link *n;

	while ((n = list_first(&g->io.unstable)) != NULL) {
		struct volume_io *io = container_of(n, struct volume_io, link);

		if (io_state(io)->stable.v > stable.v)
			return;
		list_remove(n);
		volume_io_ended(io, 0);
	}
}

static void group_note_commit(struct group *g, const struct flight *f)
{
	struct commit_sample sample = {.now = clock_now(g->c->env->clock),
				       .requests = f->record->view.extent_count,
				       .blocks = f->blocks,
				       .queued_blocks = g->io.queued_blocks,
				       .is_paced = g->io.schedule.is_paced};

	sample.latency_ns = sample.now.v - f->at.v;
	commit_delay_committed(&g->io.commit_delay, &sample);
}

/* P1: in LSN order. */
static void group_answer(struct group *g, const struct replica_status *now)
{
	struct list_link *n;

	while ((n = list_first(&g->io.flights)) != NULL) {
		struct flight *f = container_of(n, struct flight, link);

		if (f->end.v > now->visible.v || f->record == g->io.stuck)
			return;
		if (f->end.v > g->io.acknowledged.v && !list_empty(&f->ios))
			return; /* R13 */
		group_note_commit(g, f);
		list_remove(&f->link);
		while ((n = list_pop_front(&f->ios)) != NULL) {
			struct volume_io *io = container_of(n, struct volume_io, link);

			if (SEEDED_BUG(g->c->o.mutant, RULES_MUTANT_ERROR_WITH_LSN) &&
			    clock_now(g->c->env->clock).v > f->at.v + g->c->o.timers.drop_ms * MS_NS)
				volume_io_ended(io, -ERR_FULL);
			else if ((io->flags & VOLUME_IO_FUA) != 0 && f->end.v > now->commit.v)
				group_wait_stable(g, io, f->end);
			else
				volume_io_ended(io, 0);
		}
		flight_give(g, f);
	}
}

static struct flight *flight_take(struct group *g)
{
	struct list_link *n = list_pop_front(&g->io.flights_free);
	struct flight *f;

	if (n == NULL)
		return NULL;
	f = container_of(n, struct flight, link);
	list_init(&f->ios);
	f->record = NULL;
	f->orphan = f->has_piece = false;
	f->class = SCHED_CLIENT;
	f->unadmitted = 0;
	f->blocks = 0;
	f->durable_at.v = 0;
	memset(f->timed, 0, sizeof(f->timed));
	memset(f->timed_at, 0, sizeof(f->timed_at));
	g->io.flight_count++;
	return f;
}

static void flight_give(struct group *g, struct flight *f)
{
	assert(list_empty(&f->ios));
	if (f->record != NULL)
		record_unref(&f->record);
	assert(g->io.flight_blocks >= f->blocks);
	g->io.flight_blocks -= f->blocks;
	if (f->orphan) {
		assert(g->io.orphans > 0);
		g->io.orphans--;
	}
	g->io.flight_count--;
	g->io.sparse_flights -= f->class == SCHED_SPARSE;
	list_push_back(&g->io.flights_free, &f->link);
}

static bool group_may_seal(const struct group *g)
{
	return g->open_phase == OPEN_DONE && g->eff.admit && g->io.stuck == NULL &&
	       !list_empty(&g->io.queued.entries) &&
	       g->io.flight_count < FLIGHTS_MAX - 3; /* the rest is for group_append_control */
}

/* The local journal is idle and only the link is in the way, so waiting would cost a round trip. */
static bool flights_wait_for_link(const struct group *g)
{
	const struct flight *newest = container_of(list_last(&g->io.flights), struct flight, link);

	return g->io.flight_count < SEAL_LINK_FLIGHTS && newest->durable_at.v != 0 &&
	       g->io.flight_blocks + g->io.queued_blocks < SEAL_EAGER_BLOCKS &&
	       newest->durable_at.v - newest->at.v < g->lease.round_trip_ns / 2;
}

/*
 * Small writes wait for a record in flight, so that they share the next one.  A second record would
 * overlap the client with the disk, but while destaging is the limit it only takes a write and a flush.
 */
static bool group_wants_turn(const struct group *g)
{
	uint32_t flights = g->io.flight_count - (g->io.queued_deep > 0 ? g->io.sparse_flights : 0);

	return flights < (g->io.schedule.is_paced ? 1 : SEAL_EAGER_FLIGHTS) ||
	       flights_wait_for_link(g) ||
	       ((g->io.queued_blocks >= SEAL_EAGER_BLOCKS || g->io.split != NULL) &&
		g->io.flight_blocks < SEAL_EAGER_FLIGHT_BLOCKS);
}

static void group_wake_at(struct group *g, struct mono_ns when)
{
	if (when.v == 0)
		return;
	if (timer_armed(&g->io.pace) && g->io.pace.deadline.v > when.v)
		clock_timer_disarm(g->c->env->clock, &g->io.pace);
	if (timer_armed(&g->io.pace) || completion_armed(&g->io.pace.done))
		return;
	completion_arm(&g->io.pace.done, &g->io.op, W_PACE);
	g->io.pace.deadline = when;
	clock_timer_arm(g->c->env->clock, &g->io.pace);
}

/* Wait before looking for space or memory again, and let a batch form. */
static bool group_paced(struct group *g)
{
	struct mono_ns now = clock_now(g->c->env->clock), until = g->io.pace_until;

	if (commit_delay_holds(&g->io.commit_delay, now, g->io.queued_blocks))
		until.v = max_u64(until.v, g->io.commit_delay.until.v);
	if (now.v < until.v)
		group_wake_at(g, until);
	return now.v < until.v;
}

/* Write the rest of a split write without waiting for a turn.  False: that must wait, too. */
static bool group_finish_split(struct group *g)
{
	if (g->io.split != NULL && g->io.stuck == NULL)
		(void)group_seal_one(g, NULL);
	return g->io.split == NULL;
}

static void group_seal_all(struct group *g)
{
	struct write_turn turn;

	if (g->io.stuck != NULL && !g->io.space_busy) {
		struct flight *f = container_of(list_last(&g->io.flights), struct flight, link);

		assert(f->record == g->io.stuck);
		g->io.stuck = NULL;
		(void)!group_append(g, f);
	}
	if (!g->eff.admit)
		(void)group_finish_split(g); /* the group is not drained before */
	while (group_may_seal(g) && !group_paced(g)) {
		if (g->io.queued_sparse > 0 && g->io.sparse_flights < SEAL_EAGER_FLIGHTS) {
			if (write_turn_take_sparse(g, &turn) && group_seal_one(g, &turn))
				continue;
			group_wake_at(g, turn.retry_at);
		}
		if (!group_wants_turn(g))
			break;
		if (!write_turn_take(g, &turn)) {
			group_wake_at(g, turn.retry_at);
			return; /* wait: its turn */
		}
		if (!group_seal_one(g, &turn) && g->io.pace_until.v <= clock_now(g->c->env->clock).v)
			break; /* no record free: a commit wakes us */
	}
	write_turn_leave(g);
}

/* Append a sealed record and offer it to the peers; a full journal keeps it. */
static int group_append(struct group *g, struct flight *f)
{
	struct replica *r = replica_find(g->c->store, &g->uuid);
	int rc = replica_append(r, f->record, NULL);

	if (rc == -ERR_JOURNAL_FULL) {
		counter_add(g->c->env->counters, CTR_QUEUE_FULL_JOURNAL, 1);
		g->io.stuck = f->record;
		if (!g->io.space_busy) {
			g->io.space_busy = true;
			completion_arm(&g->io.space_done, &g->op, W_SPACE);
			replica_space_wait(r, &g->io.space_done);
		}
		return rc;
	}
	if (rc < 0) {
		g->io.stuck =
			f->record; /* the store has failed: the role ends in this step or the next */
		return rc;
	}
	f->at = clock_now(g->c->env->clock);
	write_turn_charge(g, f);
	group_sources_record(g, f->record);
	return 0;
}

static void group_seal(struct group *g, struct flight *f, struct record_spec *spec)
{
	struct replica_status st;

	replica_status(replica_find(g->c->store, &g->uuid), &st);
	spec->group = g->uuid;
	spec->begin = st.tail; /* J1 */
	spec->prev_chain = st.tail_chain;
	spec->epoch = (struct epoch){g->open_epoch, g->c->incarnation, g->c->o.site};
	spec->commit = st.commit;
	spec->wall = clock_wall(g->c->env->clock);
	record_seal(f->record, spec);
	f->end = f->record->view.end;
	f->blocks = f->record->view.payload_blocks;
	g->io.flight_blocks += f->blocks;
	f->at = clock_now(g->c->env->clock);
	list_push_back(&g->io.flights, &f->link);
}

/* Without a turn, the record is the rest of the split write.  False: none was sealed. */
static bool group_seal_one(struct group *g, const struct write_turn *turn)
{
	struct replica *r = replica_find(g->c->store, &g->uuid);
	struct flight *f = flight_take(g);
	struct batch b;
	struct record_spec spec = {.type = RECORD_WRITE};

	if (f == NULL)
		return false;
	f->record = record_take(replica_records(r), g->c->env->bufs);
	if (f->record == NULL) {
		counter_add(g->c->env->counters, CTR_QUEUE_FULL_RECORD, 1);
		flight_give(g, f);
		if (g->io.flight_count == 0 && g->io.pace_until.v <= clock_now(g->c->env->clock).v)
			g->io.pace_until.v =
				clock_now(g->c->env->clock).v + MS_NS; /* look again soon */
		return false;
	}
	if (turn != NULL)
		batch_gather(g, turn, f, &b);
	else
		batch_gather_rest(g, f, &b);
	if (b.extent_count == 0) {
		flight_give(g, f);
		if (b.waiting)
			g->io.pace_until.v = clock_now(g->c->env->clock).v + MS_NS;
		return false;
	}
	spec.extents = b.extents;
	spec.extent_count = b.extent_count;
	spec.checksum = b.checksum_kind;
	spec.crcs = b.checksums;
	spec.payload_blocks = b.blocks;
	group_seal(g, f, &spec);
	if (turn != NULL) {
		f->class = (uint8_t)turn->class;
		f->unadmitted = (uint8_t)turn->unadmitted;
		g->io.sparse_flights += f->class == SCHED_SPARSE;
		write_turn_used(g, turn, f);
	}
	(void)!group_append(g, f);
	return true;
}

int group_append_control(struct group *g, enum record_type type, const void *body,
			 uint32_t body_bytes, struct lsn *ret_end)
{
	struct replica *r = replica_find(g->c->store, &g->uuid);
	struct record_spec spec = {.type = type, .body = body, .body_bytes = body_bytes};
	struct flight *f;
	int rc;

	if (!SEEDED_BUG(g->c->o.mutant, RULES_MUTANT_SNAPSHOT_IN_SPLIT) && !group_finish_split(g))
		return -ERR_AGAIN;
	if (g->io.stuck != NULL || g->eff.sealed || g->eff.switch_proposed)
		return -ERR_AGAIN;
	f = flight_take(g);
	if (f == NULL)
		return -ERR_AGAIN;
	f->record = record_take(replica_records(r), g->c->env->bufs);
	if (f->record == NULL) {
		flight_give(g, f);
		return -ERR_AGAIN;
	}
	if (type == RECORD_VOLUME) /* switch now, so that no write waits for the checkpoint */
		spec.checksum = group_checksum(g);
	group_seal(g, f, &spec);
	rc = group_append(g, f);
	if (rc < 0 && rc != -ERR_JOURNAL_FULL)
		return rc;
	*ret_end = f->end;
	if (type == RECORD_SNAP)
		g->upcalls->snapshot_appended(g, body, body_bytes);
	if (type != RECORD_EPOCH) { /* Q1 */
		g->catalog.volumes_last = f->end;
		if (g->catalog.volumes_at.v == UINT64_MAX)
			g->catalog.volumes_at = f->end;
	}
	return 0;
}

/* What has no LSN: writes that wait for a record, reads that wait for a lease. */
static void group_io_end_waiting(struct group *g)
{
	struct list_link *n;

	while ((n = list_pop_front(&g->io.queued.entries)) != NULL)
		volume_io_ended(queued_io(n), -ERR_CLOSED);
	g->io.queued_blocks = g->io.queued_sparse = g->io.queued_deep = 0;
	batch_abandon_split(g);
	write_turn_leave(g);
	while ((n = list_pop_front(&g->io.parked)) != NULL)
		volume_io_ended(container_of(n, struct volume_io, link), -ERR_CLOSED);
	while ((n = list_pop_front(&g->io.writers.changes)) != NULL)
		volume_io_ended(container_of(n, struct volume_io, link), -ERR_CLOSED);
	while ((n = list_pop_front(&g->io.unstable)) != NULL)
		volume_io_ended(container_of(n, struct volume_io, link), -ERR_CLOSED);
}

/* The epoch is over: nothing in flight is answered (J13). */
void group_io_abort(struct group *g)
{
	struct list_link *n;

	g->io.acknowledged.v = 0;
	g->catalog.volumes_at.v =
		UINT64_MAX; /* what was not committed may be cut: nobody waits for it */
	g->catalog.volumes_last.v = 0;
	g->catalog.rollback = NULL;
	g->catalog.restore_end.v = 0;
	volume_revoke_all(g);
	write_turn_reset(g);
	g->io.stuck = NULL;
	if (g->io.space_busy) {
		struct replica *r = replica_find(g->c->store, &g->uuid);

		if (r != NULL && completion_armed(&g->io.space_done))
			replica_space_wait_cancel(r, &g->io.space_done);
	}
	while ((n = list_pop_front(&g->io.flights)) != NULL) {
		struct flight *f = container_of(n, struct flight, link);

		while ((n = list_pop_front(&f->ios)) != NULL)
			volume_io_ended(container_of(n, struct volume_io, link), -ERR_CLOSED);
		flight_give(g, f);
	}
	group_io_end_waiting(g);
}

/* What has an LSN stays undecided (J13); what has none never happens. */
void group_io_give_up(struct group *g)
{
	struct list_link *n;

	(void)group_finish_split(g);
	LIST_FOR_EACH(l, &g->io.flights) {
		struct flight *f = container_of(l, struct flight, link);

		if (!f->orphan && (f->has_piece || !list_empty(&f->ios))) {
			f->orphan = true;
			g->io.orphans++;
		}
		while ((n = list_pop_front(&f->ios)) != NULL)
			volume_io_ended(container_of(n, struct volume_io, link), -ERR_CLOSED);
	}
	group_io_end_waiting(g);
}

static struct volume *group_volume(struct group *g, const struct replica_volume *stored)
{
	LIST_FOR_EACH(n, &g->catalog.volumes) {
		struct volume *v = container_of(n, struct volume, link);

		if (v->slot == stored->slot && uuid_equal(&v->uuid, &stored->uuid))
			return v;
	}
	return NULL;
}

/* Volumes follow what is committed (J9).  Control plane: allocates. */
void group_refresh_volumes(struct group *g)
{
	struct replica *r = replica_find(g->c->store, &g->uuid);
	struct replica_volume *list = calloc(VOLUMES_MAX, sizeof(*list));
	uint32_t n = list != NULL && r != NULL ? replica_volumes(r, list, VOLUMES_MAX) : 0;

	if (list == NULL) {
		g->catalog.volumes_at.v = 0; /* looked at again in the next step */
		return;
	}
	LIST_FOR_EACH(l, &g->catalog.volumes)
		container_of(l, struct volume, link)->gone = true;
	for (uint32_t i = 0; i < n; i++) {
		struct volume *v = group_volume(g, &list[i]);

		if (list[i].deleted)
			continue;
		if (v == NULL) {
			v = memory_alloc_sparse(1, sizeof(*v)); /* most histograms stay empty */
			if (v == NULL)
				break;
			v->g = g;
			v->slot = list[i].slot;
			list_init(&v->clients);
			list_init(&v->waiters.ios);
			gate_init(&v->gate);
			throttle_init(&v->throttle, g->c->env);
			demand_init(v);
			list_push_back(&g->catalog.volumes, &v->link);
		}
		v->gone = v->fencing = v->writer_changing = false;
		v->uuid = list[i].uuid;
		v->bytes = list[i].bytes;
		v->block_bytes = list[i].block_bytes;
		memcpy(v->name, list[i].name, sizeof(v->name));
		v->options = list[i].options;
		if (!SEEDED_BUG(g->c->o.mutant, RULES_MUTANT_UNLIMITED))
			throttle_limit(&v->throttle, &v->options);
		writer_refresh(v);
	}
	free(list);
	group_reap_volumes(g);
}

/* Deleted volumes go when their last client has. */
void group_reap_volumes(struct group *g)
{
	g->catalog.volume_count = 0;
	LIST_FOR_EACH_SAFE(l, &g->catalog.volumes) {
		struct volume *v = container_of(l, struct volume, link);

		if (!v->gone) {
			g->catalog.volume_count++;
		} else if (list_empty(&v->clients)) {
			list_remove(&v->link);
			throttle_fini(&v->throttle);
			demand_fini(v);
			silence_free(v);
			free(v);
		} else {
			volume_revoke(v);
			fence_volume(
				v); /* its queued writes must not reach the slot's next volume */
		}
	}
}
