/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/group/group.c
 * Purpose.     One group at this site: facts in, rules stepped, effects carried out.
 * Invariants.  J5 The end of the contiguous chain is committed, and the EPOCH record appended, only
 *                 when the CLAIM is known committed and the floors are durable.
 *              J10 Floors are durable before anything of the epoch is done.
 *              R5 A role begins only when nothing of the one before is in flight.
 *              G3 open_epoch != 0 only between group_opened and group_shut.
 * States.      open_phase: NOT -> REPLICA -> COMMIT -> RECORD -> DONE, any -> NOT [group_shut]
 * Ownership.   The conductor owns groups; a group its volumes, sources and followers.
 * Failure.     A failed store ends the role; the peer is told so.
 * Limits.      groups_max of the conductor.
 */
#include "engine/shard/group/features.h"

#include <stdlib.h>
#include <string.h>

#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/shard/plan/plan.h"
#include "engine/shard/state/move_record.h"
#include "engine/store/snapshot.h"
#include "engine/store/snapshot_catalog.h"
#include "engine/shard/volume/silence.h"
#include "proto/deleted.h"

constexpr uint64_t POLL_NS = 50 * MS_NS;

#define W_TIMER 1u
#define W_FLOOR 2u
#define W_CLOSE 4u
#define W_REPLICA 16u

static void group_step(struct op *op);
static void group_io_step(struct op *op);
static void group_arm_at(struct group *g, uint64_t next);
static void group_apply(struct group *g, const struct rules_facts *f);
static void group_open_progress(struct group *g);
static void group_shut(struct group *g);
static void group_set_floor(struct group *g);
static void group_arm(struct group *g);
static void group_harvest(struct group *g);
static void group_track_suspension(struct group *g);
static void group_delete(struct group *g);
static void group_refused(struct group *g, const char *what, int rc);

static const struct group_upcalls upcalls = {
	.snapshot_appended = shortage_snapshot_record,
};

struct group *group_open(struct conductor *c, const struct uuid *uuid)
{
	struct group *g = calloc(1, sizeof(*g));
	struct rules_opts ro = {.self = c->o.site,
				.incarnation = c->incarnation,
				.disk = c->store_uuid,
				.boot = c->boot,
				.drop_ms = c->o.timers.drop_ms,
				.lease_ms = c->o.timers.lease_ms,
				.grace_ms = c->o.timers.grace_ms,
				.hold_down_ms = c->o.timers.hold_down_ms,
				.mutant = c->o.mutant};

	if (g == NULL)
		return NULL;
	g->features = calloc(1, sizeof(*g->features));
	if (g->features == NULL) {
		free(g);
		return NULL;
	}
	g->upcalls = &upcalls;
	op_init(&g->op, c->env->ready, group_step);
	op_init(&g->io.op, c->env->ready, group_io_step);
	g->c = c;
	g->uuid = *uuid;
	group_io_open(g);
	store_floor_get(c->store, uuid, &g->floor);
	ro.old_promise_ms = g->floor.promise_ms;
	g->claim.boot_cfg = g->features->tenure.earned = g->floor.cfg;
	if (SEEDED_BUG(ro.mutant, PLAN_MUTANT_EXCHANGE_SERVES) ||
	    SEEDED_BUG(ro.mutant, MOVE_MUTANT_RESUME_EARLY))
		ro.mutant = COPIES_MUTANT_SERVE_PROPOSED;
	store_move_open(g, &ro);
	rules_init(&g->rules, &ro);
	conductor_request_routing(c);
	split_brain_load(g);
	g->known.born = clock_now(c->env->clock);
	op_wake(&g->op);
	return g;
}

bool group_is_idle(const struct group *g)
{
	return g->io.ios == 0 && !g->wait.close_busy && !g->wait.floor_busy &&
	       !g->wait.replica_busy && !g->io.space_busy &&
	       !completion_armed(&g->features->space.shortage.forgot) &&
	       !completion_armed(&g->features->split.record_done) &&
	       g->follow.follower == NULL && !group_has_source(g) && g->send.fetch_source == NULL &&
	       g->io.flight_count == 0 && list_empty(&g->catalog.exports) && ships_are_idle(g) &&
	       earlier_is_idle(g) && store_move_is_idle(g);
}

void group_free(struct group *g)
{
	op_unqueue(&g->op);
	op_unqueue(&g->io.op);
	if (list_linked(&g->ping.link))
		list_remove(&g->ping.link);
	if (list_linked(&g->known.dropped_link))
		list_remove(&g->known.dropped_link);
	export_free_all(g);
	snapshot_sync_free(g);
	rounds_free(g);
	group_io_free(g);
	free(g->features);
	free(g);
}

/* Also when another replica has taken the place of the old one. */
static void group_set_history(struct group *g)
{
	struct replica *r = replica_find(g->c->store, &g->uuid);
	const struct replica_history want = {
		.ns = g->view.config.history_s * SEC_NS,
		.bytes = g->view.config.history_bytes,
	};

	if (r != NULL && g->known.view_seen)
		replica_history_set(r, &want);
}

/* State about other sites is sized for one view, so a site that has left gives up its place. */
static void take_view(struct group *g, const struct vg_view *v)
{
	bool changed = v->cfg != g->view.cfg || v->epoch != g->view.epoch;
	bool begins_epoch = v->epoch != g->view.epoch;
	uint32_t former_primary = g->view.primary;

	/* R20: what the site has told the others about its view must stay true. */
	if (g->known.view_seen && authority_awaits_recovery(g->c->site.authority, &g->uuid))
		return;
	tenure_view(g, v);
	if (changed)
		store_move_view(g, v);
	g->view = *v;
	if (!changed)
		return;
	sync_peers_follow_view(g);
	if (begins_epoch)
		tenure_epoch_begins(g, former_primary);
	if (vg_copies_max(v) > 2 && vg_in_isr(v, g->c->o.site))
		g->follow.follow_next.v = 0; /* writes may be waiting for this member */
	site_set_keep_view(&g->send.paused, &g->view);
	meter_forget_removed_sites(g);
	earlier_forget_removed_sites(g);
	routes_follow_view(g);
}

void group_facts(struct group *g, struct rules_facts *f)
{
	struct conductor *c = g->c;
	/* A deletion that has begun is completed, even if this site is added back meanwhile. */
	const struct vg_view *v = g->known.dropped ? NULL : currency_view(c, &g->uuid);
	struct replica *r = replica_find(c->store, &g->uuid);
	struct replica_status st = {0};

	memset(f, 0, sizeof(*f));
	f->now = clock_now(c->env->clock);
	if (v != NULL) {
		take_view(g, v);
		g->known.view_seen = true;
		g->known.currency_member =
			g->known.currency_member ||
			(currency_confirms(g) && vg_site_index(v, c->o.site) >= 0);
		f->view = &g->view;
	}
	f->elsewhere = v != NULL && v == authority_own_view(c->site.authority, &g->uuid) &&
		       !authority_is_held(c->site.authority, &g->uuid);
	v = f->view; /* during a recovery, the authority's view can be older */
	f->elsewhere = f->elsewhere || survey_delays_start(g);
	older_look(g);
	f->floor_epoch = g->floor.epoch;
	f->floor_cfg = g->floor.cfg;
	f->boot_cfg = g->claim.boot_cfg;
	f->has_replica = r != NULL;
	f->session_until = session_until(g);
	f->solo_asked = session_is_asked(g);
	f->store_failed = c->store_failed || c->stopping || c->stale.older || g->follow.forked;
	f->take_over = f->now.v < g->wish.take_over_until.v;
	f->restarted = !g->claim.whole;
	f->promised_cfg = g->claim.promised_cfg;
	f->forgetful = v != NULL && v->config.ack == VG_ACK_RECEIVED && !g->claim.whole;
	f->loss_accepted = f->now.v < g->wish.loss_accepted_until.v;
	f->journaled_wanted = f->now.v < g->wish.journaled_until.v;
	f->switch_to = f->now.v < g->wish.switch_until.v ? g->wish.switch_to : 0;
	f->let_go = f->now.v < g->wish.let_go_until.v ? g->wish.let_go : 0;
	f->opened = g->open_phase == OPEN_DONE && v != NULL && g->open_epoch == v->epoch;
	f->local_io = g->wait.close_busy || g->follow.follower != NULL || g->io.ios != 0 ||
		      g->wait.replica_busy;
	if (r != NULL) {
		replica_status(r, &st);
		f->opened_epoch = st.epoch.site == c->o.site ? st.epoch.number : 0;
		f->newest_epoch = st.epoch.number;
		f->commit = st.commit;
		f->join_lsn = lsn_max(st.visible, g->opened_at);
		f->damaged = st.has_hole;
		f->damage_accepted = damage_is_accepted(g);
		f->only_in_memory = st.visible.v > st.durable.v;
		f->drained = g->io.flight_count == 0 && g->io.stuck == NULL && g->io.split == NULL &&
			     st.commit.v == st.tail.v;
		f->local_io = f->local_io || st.durable.v < st.tail.v;
	}
	exchange_facts(g, f);
	handover_facts(g, f);
	sync_peers_facts(g, st.visible, f);
	tenure_facts(g, f);
	peer_wait_facts(g, f);
	store_move_facts(g, f);
	sick_site_facts(g, f);
}

static void group_step(struct op *op)
{
	struct group *g = container_of(op, struct group, op);
	struct rules_facts f;

	group_harvest(g);
	group_io_harvest(g);
	if (!g->c->started)
		return; /* wait: conductor_start */
	group_repl_progress(g);
	sick_site_progress(g);
	if (g->open_phase == OPEN_DONE)
		flow_progress(g);
	group_facts(g, &f);
	g->wait.rules_at = f.now;
	counter_add(g->c->env->counters, CTR_RULES_PASSES, 1);
	rules_step(&g->rules, &f, &g->eff);
	tenure_step(g);
	peer_wait_step(g);
	store_move_step(g, &f);
	group_apply(g, &f);
	flow_follow_ack_set(g);
	group_io_progress(g);
	exchange_progress(g, &f);
	handover_progress(g);
	survey_progress(g);
	ships_progress(g);
	rounds_progress(g);
	damage_progress(g);
	split_brain_progress(g);
	snapshot_sync_progress(g);
	earlier_progress(g);
	ping_reads(g);
	shortage_progress(g);
	group_restore_progress(g);
	group_reap_volumes(g);
	export_reap(g);
	group_track_suspension(g);
	silence_note(g);
	(void)fence_progress(g);
	fence_history_progress(g);
	writer_progress(g);
	g->c->o.ops->sweep(g);
	group_set_history(g);
	recovery_point_progress(g);
	g->c->o.ops->note_changes(g);
	session_note(g);
	heard_note_synced(g);
	ping_list_add(g);
	group_arm(g);
}

/* Nothing but clients waits for the journal or a peer to advance. */
static bool group_is_steady(const struct group *g)
{
	const struct rules_effects *e = &g->eff;
	const struct group_io *io = &g->io;
	const struct replica *r = group_replica(g);

	/* A displacement counts from when this site learns of it, and a fence must act at once. */
	if (r == nullptr || io->writers.labels_version != replica_labels_version(r))
		return false;
	if (e->propose || e->quiesce || handover_is_running(g) || g->c->stopping)
		return false;
	if (e->role == RULES_SECONDARY)
		return group_streams(g) && vg_in_isr(&g->view, g->c->o.site) && g->open_epoch == 0;
	if (e->role != RULES_PRIMARY || g->open_phase != OPEN_DONE || !e->admit || !e->may_read ||
	    e->lacks_copies || g->suspension.suspended_since.v != 0)
		return false;
	for (const struct sync_peer *p = g->peers; p < g->peers + VG_PEERS_MAX; p++)
		if (p->site != 0 && group_source(g, p->site) != nullptr &&
		    !(vg_in_isr(&g->view, p->site) && site_set_has(&e->ack_sites, p->site)))
			return false; /* it joins when it has reached an LSN */
	return g->catalog.volumes_at.v == UINT64_MAX && g->catalog.rollback == nullptr &&
	       io->stuck == nullptr && io->waiting_count == 0 && !io->fence.closing &&
	       !io->writers.due && list_empty(&io->writers.changes) && list_empty(&io->parked);
}

/*
 * A write wakes its group five times, and in a steady group the rules would answer the same each time.
 * So their last answer stands until their own deadline, or until any other event has woken them.  What
 * merely samples the writes, such as the search for a slow peer, runs once per polling interval.
 */
static void group_io_step(struct op *op)
{
	struct group *g = container_of(op, struct group, io.op);
	const uint64_t now = clock_now(g->c->env->clock).v, due = g->wait.rules_at.v + POLL_NS;
	const bool expired = now >= min_u64(due, g->eff.next.v) || list_linked(&g->op.link);

	if (SEEDED_BUG(g->c->o.mutant, RULES_MUTANT_NOT_WOKEN)) {
		group_io_progress(g);
		return;
	}
	if (expired || !group_is_steady(g)) {
		op_wake(&g->op);
		return;
	}
	group_io_progress(g);
	if (group_is_steady(g))
		group_arm_at(g, due);
	else
		op_wake(&g->op);
}

/* The store said no, perhaps at once: asked again after a while, not in the next step. */
static void group_refused(struct group *g, const char *what, int rc)
{
	g->wait.retry_at.v = clock_now(g->c->env->clock).v + SEC_NS;
	log_error(g->c->env->log, "volume", "group %s: %s: %s; retrying in a second", g->name, what,
		  err_text(rc));
}

static bool group_may_retry(const struct group *g)
{
	return clock_now(g->c->env->clock).v >= g->wait.retry_at.v;
}

/* Results of what we waited for. */
static void group_harvest(struct group *g)
{
	if (g->wait.floor_busy && !completion_armed(&g->wait.floor_done)) {
		g->wait.floor_busy = false;
		if (g->wait.floor_done.rc == 0)
			store_floor_get(g->c->store, &g->uuid, &g->floor);
		else
			group_refused(g, "cannot store its epoch floor", g->wait.floor_done.rc);
	}
	if (g->wait.close_busy && !completion_armed(&g->wait.close_done))
		g->wait.close_busy = false;
	if (g->wait.replica_busy && !completion_armed(&g->wait.replica_done)) {
		g->wait.replica_busy = false;
		op_wake(&g->c->op);
		if (g->wait.replica_done.rc < 0)
			group_refused(g, "cannot update its replica", g->wait.replica_done.rc);
	}
}

/*
 * No client waits for a deleted group, so after the loss of a site it lets the live ones go first.  Their leases end
 * a little apart, which the pause covers.  The rules repeat a proposal (R8), so withholding it is like losing it.
 */
static bool defers_to_live_groups(struct group *g, struct mono_ns now)
{
	constexpr uint64_t pause_ns = 300 * MS_NS;
	constexpr uint64_t wait_max_ns = 3 * SEC_NS;
	const struct rules_effects *e = &g->eff;
	bool proposes = e->propose && (e->cmd.kind == VG_CLAIM || e->cmd.kind == VG_DROP);
	uint64_t since = g->rules.proposed_since.v;

	if (is_deleted_group_name(g->name, &g->uuid))
		return proposes && now.v < since + wait_max_ns &&
		       now.v < max_u64(since, g->c->live_failover_at.v) + pause_ns;
	if (proposes || e->role == RULES_OPENING)
		g->c->live_failover_at = now;
	return false;
}

static void group_apply(struct group *g, const struct rules_facts *f)
{
	struct rules_effects *e = &g->eff;
	bool defers = defers_to_live_groups(g, f->now);

	if (g->open_phase != OPEN_NOT && ((e->role != RULES_OPENING && e->role != RULES_PRIMARY) ||
					  (g->open_epoch != 0 && g->open_epoch != g->view.epoch)))
		group_shut(g);
	if (e->quiesce)
		group_close_repl(g);
	if (e->role == RULES_IDLE || e->role == RULES_FAILED)
		group_close_fetches(g);
	if (g->known.dropped)
		group_delete(g);
	if (f->view == NULL || g->c->stopping)
		return;
	if (e->set_floor && remember_view(g))
		group_set_floor(g);
	if (g->follow.follower != NULL && !g->follow.follower_fetches &&
	    g->follow.follower_epoch != g->view.epoch)
		group_close_repl(g); /* R4 */
	if (e->follow)
		group_follow(g);
	else if (g->follow.follower != NULL && !g->follow.follower_fetches &&
		 e->role != RULES_SECONDARY)
		group_close_repl(g);
	tail_query_progress(g);
	if (e->propose && e->cmd.kind == VG_ADOPT)
		handover_submit(g, &e->cmd.view);
	else if (e->propose && !defers)
		conductor_propose(g->c, &e->cmd);
	if (e->role == RULES_OPENING)
		group_open_progress(g);
}

/* The authority has deleted the group: volumes go with their clients, then the replica. */
static void group_delete(struct group *g)
{
	LIST_FOR_EACH(n, &g->catalog.volumes)
		container_of(n, struct volume, link)->gone = true;
	if (!group_is_idle(g) || !group_may_retry(g) || group_is_imported(g) || g->known.departed ||
	    replica_find(g->c->store, &g->uuid) == NULL)
		return; /* wait: what is in flight */
	group_delete_replica(g);
}

void group_delete_replica(struct group *g)
{
	if (g->c->stopping)
		return; /* the group may be freed before the deletion completes */
	g->wait.replica_busy = true;
	completion_arm(&g->wait.replica_done, &g->op, W_REPLICA);
	replica_delete(g->c->store, &g->uuid, &g->wait.replica_done);
}

static void group_set_floor(struct group *g)
{
	if (g->wait.floor_busy || !group_may_retry(g))
		return;
	g->wait.floor_busy = true;
	g->wait.floor_asked = g->floor;
	g->wait.floor_asked.epoch = g->view.epoch;
	g->wait.floor_asked.cfg = g->view.cfg;
	g->wait.floor_asked.promise_ms = g->c->o.timers.grace_ms;
	completion_arm(&g->wait.floor_done, &g->op, W_FLOOR);
	store_floor_set(g->c->store, &g->uuid, &g->wait.floor_asked, &g->wait.floor_done);
}

/* Start a checkpoint if a corrupt end of the journal was discarded; returns whether it did. */
static bool group_save_discard(struct group *g, struct replica *r)
{
	if (!g->features->damage.discard_unsaved)
		return false;
	g->features->damage.discard_unsaved = false;
	g->wait.replica_busy = true;
	completion_arm(&g->wait.replica_done, &g->op, W_REPLICA);
	replica_catalog_flush(r, &g->wait.replica_done);
	return true;
}

/* J5. */
static void group_open_progress(struct group *g)
{
	struct conductor *c = g->c;
	struct replica *r = replica_find(c->store, &g->uuid);
	struct replica_status st;
	uint8_t body[RECORD_BODY_BYTES_MAX];
	struct record_epoch re = {.last_forced_epoch = g->view.last_forced_epoch};

	if (g->floor.epoch < g->view.epoch || g->floor.cfg < g->view.cfg)
		return; /* J10; wait: floor */
	if (g->follow.follower != NULL || g->wait.close_busy || g->wait.replica_busy ||
	    !earlier_stop(g))
		return; /* R5; wait: the follower's end */
	if (r == NULL) {
		g->open_phase = OPEN_REPLICA;
		if (!group_may_retry(g))
			return; /* wait: a while */
		g->wait.replica_busy = true;
		completion_arm(&g->wait.replica_done, &g->op, W_REPLICA);
		replica_create(c->store, &g->uuid, g->name, &g->wait.replica_done);
		return; /* wait: replica */
	}
	replica_watch(r, &g->io.op);
	replica_status(r, &st);
	if (g->open_phase != OPEN_RECORD) {
		if (g->eff.held)
			return; /* R11; wait: the old primary's session ends */
		g->open_phase = OPEN_COMMIT;
		(void)replica_stage_drop(c->store, &g->uuid); /* J8: it opens at the old point */
		if (st.durable.v < st.tail.v || replica_commit(r, st.tail) < 0)
			return; /* wait: fold makes room in the index */
		replica_status(r, &st);
		if (st.commit.v < st.tail.v)
			return; /* wait: the same */
		if (re.last_forced_epoch < st.last_forced_epoch)
			re.last_forced_epoch = st.last_forced_epoch;
		if (g->rules.raised_epoch == g->view.epoch || tenure_is_unverified(g, &st.epoch))
			re.last_forced_epoch =
				g->view.epoch; /* J6: what the other has more was acknowledged */
		if (st.has_hole && (!damage_is_accepted(g) || replica_discard_damage(r) < 0))
			return; /* wait: an operator, or memory */
		if (st.has_hole) {
			re.last_forced_epoch = g->view.epoch;
			g->features->damage.discard_unsaved = true;
		}
		re.content_generation = group_content_generation(g, r);
		g->open_epoch = g->view.epoch;
		if (group_append_control(g, RECORD_EPOCH, body, record_epoch_encode(&re, body),
					 &g->opened_at) < 0) {
			g->open_epoch = 0;
			return; /* wait: a record, looked at again by the timer */
		}
		g->open_phase = OPEN_RECORD;
		return; /* wait: durable */
	}
	if (st.durable.v < st.tail.v || g->io.stuck != NULL)
		return; /* wait: durable */
	if (group_save_discard(g, r))
		return; /* wait: the checkpoint */
	if (replica_is_restoring(r))
		return; /* wait: fold; until then volumes are neither the old ones nor the target's */
	g->open_phase = OPEN_DONE;
	g->c->o.ops->serving_changed(g);
	g->c->o.ops->wake_requests(g->c);
	g->claim.whole = true;
	g->follow.rebuild = false; /* what it has is the group's content now */
	group_io_start(g, st.commit);
	op_wake(&g->op);
}

static void group_shut(struct group *g)
{
	struct replica *r = replica_find(g->c->store, &g->uuid);

	g->open_phase = OPEN_NOT;
	g->open_epoch = 0; /* G3 */
	g->lease.confirm_asked = 0;
	g->c->o.ops->serving_changed(g);
	g->suspension.suspended_since.v = 0;
	group_io_abort(g);
	ships_shut(g);
	rounds_free(g);
	earlier_shut(g);
	group_close_sources(g);
	meter_reset(g);
	sync_peers_end_epoch(g);
	memset(&g->features->handover, 0, sizeof(g->features->handover));
	memset(g->features->space.rooms, 0, sizeof(g->features->space.rooms));
	memset(g->features->space.deleted, 0, sizeof(g->features->space.deleted));
	g->send.paused = (struct site_set){0};
	if (r != NULL) {
		replica_stable(r, (struct lsn){UINT64_MAX});
		replica_watch(r, &g->io.op); /* appends in flight end: R5 */
	}
}

/* P7: how long have clients been waiting? */
static void group_track_suspension(struct group *g)
{
	uint64_t now = clock_now(g->c->env->clock).v;
	bool waiting = !list_empty(&g->io.flights) || !list_empty(&g->io.queued.entries) ||
		       !list_empty(&g->io.parked) || !list_empty(&g->io.unstable) ||
		       !list_empty(&g->io.writers.changes);
	/* A record on its way to a disk or a peer that does not answer; one that waits for room in
	 * a full journal only slows its writers down. */
	struct list_link *n = list_first(&g->io.flights);
	struct flight *oldest = n != NULL ? container_of(n, struct flight, link) : NULL;
	bool silent = oldest != NULL && oldest->record != g->io.stuck &&
		      now - sync_peers_waiting_since(g, oldest).v >= g->c->o.timers.drop_ms * MS_NS;

	if (g->open_epoch == 0 || ping_asks_anew(g) ||
	    (g->eff.may_read && g->eff.admit && !silent)) {
		g->suspension.suspended_since.v = 0;
		g->suspension.suspension_counted = false;
		g->suspension.told_shut = false;
		return;
	}
	/* Slow is not suspended: the time counts from the oldest that is not answered. */
	if (g->suspension.suspended_since.v != 0 && g->eff.may_read && g->eff.admit &&
	    oldest != NULL && oldest->at.v > g->suspension.suspended_since.v)
		g->suspension.suspended_since.v = oldest->at.v;
	/* The time runs although nobody waits: clients that come later are refused, not kept waiting. */
	if (g->suspension.suspended_since.v == 0)
		g->suspension.suspended_since.v = now;
	if (waiting && !g->suspension.suspension_counted) {
		g->suspension.suspension_counted = true;
		counter_add(g->c->env->counters, CTR_AUTHORITY_WAITS, 1);
	}
	if (now - g->suspension.suspended_since.v > g->c->o.timers.suspend_max_ms * MS_NS) {
		if (!g->suspension.told_shut)
			log_warn(g->c->env->log, "volume",
				 "group %s has been suspended for %llu ms; clients are "
				 "disconnected and refused until I/O resumes",
				 g->name, (unsigned long long)g->c->o.timers.suspend_max_ms);
		g->suspension.told_shut = true;
		volume_revoke_all(g);
		group_io_give_up(
			g); /* else their sockets stay open until the end of the suspension */
	}
}

bool group_streams(const struct group *g)
{
	return g->follow.follower != NULL && !g->follow.follower_fetches && !g->wait.close_busy &&
	       g->follow.follower_state == REPL_STREAMING;
}

bool group_receives_snapshots(const struct group *g)
{
	int self = vg_site_index(&g->view, g->c->o.site);

	return self >= 0 && g->view.site[self].mode == VG_SITE_SNAPSHOT;
}

bool group_follows_quietly(const struct group *g)
{
	return group_streams(g) ||
	       (g->follow.follower != NULL && !g->follow.follower_fetches && !g->wait.close_busy &&
		g->follow.follower_state == REPL_ATTACHING && !g->features->space.shortage.is &&
		group_receives_snapshots(g));
}

static void group_arm(struct group *g)
{
	uint64_t now = clock_now(g->c->env->clock).v, next = g->eff.next.v, soon = now + POLL_NS;

	/* Anything that is polled is looked at again within 50 ms.  A follower that streams tells its news. */
	if (g->open_phase == OPEN_COMMIT || g->open_phase == OPEN_RECORD || g->eff.ask_tail ||
	    handover_is_running(g) || (g->eff.follow && !group_follows_quietly(g)) || g->eff.set_floor ||
	    !list_empty(&g->io.flights) || !list_empty(&g->io.queued.entries) || g->io.waiting_count != 0 ||
	    !list_empty(&g->io.writers.changes) || g->io.writers.clients_wait ||
	    g->suspension.suspended_since.v != 0)
		next = next < soon ? next : soon;
	if (next > now + SEC_NS)
		next = now + SEC_NS;
	if (snapshot_sync_next_ns(g) < next)
		next = snapshot_sync_next_ns(g);
	if (next <= now)
		next = now + MS_NS;
	group_arm_at(g, next);
}

static void group_arm_at(struct group *g, uint64_t next)
{
	uint64_t now = clock_now(g->c->env->clock).v;

	if (timer_armed(&g->wait.timer)) {
		if (g->wait.timer.deadline.v <= next && g->wait.timer.deadline.v > now)
			return;
		clock_timer_disarm(g->c->env->clock, &g->wait.timer);
	}
	if (completion_armed(&g->wait.timer.done))
		return;
	completion_arm(&g->wait.timer.done, &g->op, W_TIMER);
	g->wait.timer.deadline.v = next;
	clock_timer_arm(g->c->env->clock, &g->wait.timer);
}
