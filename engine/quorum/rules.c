/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/quorum/rules.c
 * Purpose.     Who may write, in which epoch, until when: one group at one site.
 * Invariants.  R1 The ack set is committed isr + a proposed ADD + a gated joiner; a DROP shrinks it
 *                 only when its commit is known.
 *              R2 A lease is granted only to the view's primary, in the view's epoch, not below the
 *                 floor, and never with a CLAIM of ours outstanding.
 *              R3 CLAIM: in isr, nothing local in flight, primary unseen for T_drop, grace over.
 *              R5 A new role begins only when nothing of the old one is in flight.
 *              R6 ADD: gated, durable at everything acknowledged, lease held.  Gated only when it is near the
 *                 head, and no longer than T_drop without progress: a joiner never suspends the group.
 *              R7 SWITCH: admission ends, everything is acknowledged by both, then it is proposed, and
 *                 nothing is served until cfg moves.
 *              R8 A proposal is resolved only by cfg moving; the same CAS is proposed again.
 *              J4 Before CLAIM the other isr member is asked for the longer journal.
 *              J15 A replaced disk is never believed: it adopts no epoch and claims none, though its
 *                 incarnation may be the same number; it follows until ADD names it.
 *              J10 A view below the floor is acted on by nobody.
 *              J12 `received`: an acknowledgement from memory needs both members and nothing proposed; a DROP, all that
 *                 was acknowledged in the journal here; a CLAIM of a member that has restarted, the other's tail or its
 *                 word that it has restarted, too: then the content generation rises.  It follows when no CLAIM of
 *                 an earlier boot can be committed any more.
 *              R11 --solo lease: alone, or perhaps alone by now, p serves only in a session that the quorum renewed; who is
 *                 forced opens when every session that could have been renewed before has run out.
 *              R13 A primary whose policy needs a second copy acknowledges nothing while it is alone in the in-sync
 *                 set, whatever removed its peer.  `stop` applies from the first time the epoch had both sites.
 *              J11 An async site follows and never grants a lease; it is never in isr, so it never claims.
 * States.      IDLE, SECONDARY, CLAIMANT, OPENING, PRIMARY, FAILED: computed from the view and the
 *              facts at each step; only proposals, leases and hold-down are remembered.
 * Failure.     None: a pure function.
 * Limits.      Two sync sites (vg_pair_peer), any number of async ones.  Proposals are repeated every PROPOSE_RETRY_MS.
 */
#include "engine/quorum/rules.h"

#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/seeded_bug.h"
#include "engine/quorum/move.h"

#define PROPOSE_RETRY_MS 80u
#define PROPOSE_ABANDON_MS 5000u
#define HOLD_DOWN_MAX_MS 60000u
#define SYNC_LONG_MS 60000u
#define NEAR_PART 3u /* of T_drop: a joiner that lacks older writes is not waited for yet */
#define NEAR_LOOK_MS 50u
#define OPENING_DROPS 4u /* T_drop: how long a new primary may take to open */

static uint64_t ms(uint64_t n);
static void rules_step_primary(struct rules *r, const struct rules_facts *f,
			       struct rules_effects *e);
static void rules_step_claimant(struct rules *r, const struct rules_facts *f,
				struct rules_effects *e);
static void rules_step_opening(const struct rules *r, const struct rules_facts *f,
			       struct rules_effects *e);
static void rules_hold_forced(const struct rules *r, const struct rules_facts *f,
			      struct rules_effects *e);
static void rules_lease(const struct rules *r, const struct rules_facts *f, struct rules_effects *e,
			bool paired);
static void rules_propose(struct rules *r, const struct rules_facts *f, struct rules_effects *e,
			  enum vg_cmd_kind kind, uint32_t site);
static void rules_count_copies(const struct rules *r, const struct vg_view *v,
			       struct rules_effects *e);
static void rules_hold_down(struct rules *r, const struct rules_facts *f, bool again);
static struct site_set rules_isr_sites(const struct rules *r, const struct vg_view *v);
static void rules_wake_at(struct rules_effects *e, uint64_t when);
static void rules_check(const struct rules *r, const struct rules_facts *f,
			const struct rules_effects *e);

void rules_init(struct rules *r, const struct rules_opts *opts)
{
	memset(r, 0, sizeof(*r));
	r->o = *opts;
	r->role = RULES_IDLE;
	r->hold_ms = opts->hold_down_ms;
	r->primary_seen = opts->boot;
}

static uint64_t drop_ns(const struct rules *r, const struct rules_facts *f)
{
	return ms(r->o.drop_ms + f->patience_ms);
}

static bool rules_disk_is_replaced(const struct rules *r, const struct vg_view *v)
{
	return vg_is_replaced(v, r->o.self, &r->o.disk) &&
	       !SEEDED_BUG(r->o.mutant, RULES_MUTANT_TRUST_REPLACED);
}

/* What the committed view makes of this site. */
static enum rules_role rules_role_of(const struct rules *r, const struct rules_facts *f)
{
	const struct vg_view *v = f->view;

	if (f->store_failed)
		return RULES_FAILED;
	if (v == NULL || vg_site_index(v, r->o.self) < 0)
		return RULES_IDLE;
	if ((v->cfg < f->floor_cfg || v->epoch < f->floor_epoch) &&
	    !SEEDED_BUG(r->o.mutant, RULES_MUTANT_STALE_VIEW))
		return RULES_IDLE; /* J10: stale */
	if (vg_is_primary(v, r->o.self, r->o.incarnation) ||
	    (SEEDED_BUG(r->o.mutant, RULES_MUTANT_ANY_INCARNATION) && v->primary == r->o.self))
		return rules_disk_is_replaced(r, v) ? RULES_SECONDARY /* J15 */
		       : f->opened		    ? RULES_PRIMARY
						    : RULES_OPENING;
	if (SEEDED_BUG(r->o.mutant, RULES_MUTANT_OPEN_BEFORE_COMMIT) && r->proposed &&
	    r->proposed_kind == VG_CLAIM)
		return f->opened ? RULES_PRIMARY : RULES_OPENING;
	return RULES_SECONDARY;
}

/*
 * The re-claim of one's own group after a restart skips the grace, never J4 (R3): only of an epoch that an earlier boot
 * opened, and so granted nobody a lease in.  A CLAIM of an earlier boot may also be committed late; by then this boot
 * may have granted the primary before a lease that still runs.
 */
static bool rules_is_reclaim(const struct rules *r, const struct rules_facts *f)
{
	return f->view->primary == r->o.self && f->floor_epoch == f->view->epoch &&
	       f->opened_epoch == f->view->epoch;
}

static bool rules_wants_claim(struct rules *r, const struct rules_facts *f, struct rules_effects *e)
{
	const struct vg_view *v = f->view;
	uint64_t now = f->now.v, wait = 0;
	uint64_t promise =
		r->o.old_promise_ms > r->o.grace_ms ? r->o.old_promise_ms : r->o.grace_ms;

	if (!vg_in_isr(v, r->o.self))
		return false;
	if (r->proposed && r->proposed_kind == VG_CLAIM && r->proposed_cfg == v->cfg)
		return true; /* R8: it may be committed already */
	if (f->elsewhere || (f->damaged && !f->damage_accepted))
		return false;
	if ((vg_is_replaced(v, r->o.self, &r->o.disk) || (!f->has_replica && v->epoch > 1)) &&
	    !SEEDED_BUG(r->o.mutant, RULES_MUTANT_TRUST_REPLACED))
		return false; /* J15 */
	if (v->primary == r->o.self && (rules_is_reclaim(r, f) || v->epoch == 1))
		return true;
	if (!r->released) {
		uint64_t seen = f->take_over ? 0 : r->primary_seen.v + drop_ns(r, f);
		uint64_t grant = r->last_grant.v != 0 ? r->last_grant.v + ms(r->o.grace_ms) : 0;
		uint64_t boot = r->o.boot.v + ms(promise);

		wait = seen > boot ? seen : boot;
		if (SEEDED_BUG(r->o.mutant, RULES_MUTANT_NO_GRACE))
			wait = seen;
		else if (grant > wait)
			wait = grant;
	}
	if (now < wait) {
		rules_wake_at(e, wait);
		return false;
	}
	return true;
}

/*
 * J12: a CLAIM of an earlier boot may still be on its way.  Committed, it leaves this site alone in isr, and what it
 * has received since is gone with its memory when it restarts once more.
 */
static bool rules_awaits_claim(const struct rules *r, const struct rules_facts *f)
{
	return f->view->config.ack == VG_ACK_RECEIVED && f->view->cfg <= f->boot_cfg &&
	       vg_in_isr(f->view, r->o.self) && !SEEDED_BUG(r->o.mutant, RULES_MUTANT_FOLLOW_EARLY);
}

/* Kill it: cfg moves, by that CLAIM or by this.  Nothing depends on who wins, so it is no proposal to be resolved (R8). */
static void rules_touch(struct rules *r, const struct rules_facts *f, struct rules_effects *e)
{
	if (f->now.v >= r->propose_next.v) {
		r->propose_next.v = f->now.v + ms(PROPOSE_RETRY_MS);
		e->propose = true;
		e->cmd = (struct vg_cmd){.kind = VG_TOUCH,
					 .vg = f->view->vg,
					 .cfg = f->view->cfg,
					 .from = r->o.self,
					 .site = r->o.self,
					 .incarnation = r->o.incarnation};
	}
	rules_wake_at(e, r->propose_next.v);
}

static void rules_step_secondary(struct rules *r, const struct rules_facts *f,
				 struct rules_effects *e)
{
	const struct vg_view *v = f->view;

	e->set_floor = f->floor_epoch < v->epoch || f->floor_cfg < v->cfg;
	e->blocked = vg_is_sync(v, r->o.self) && !vg_in_isr(v, r->o.self) && !f->peer_up;
	if (v->primary == r->o.self)
		return;
	if (!rules_awaits_claim(r, f))
		e->follow = f->floor_epoch >= v->epoch;
	else if (!f->elsewhere)
		rules_touch(r, f, e);
}

void rules_step(struct rules *r, const struct rules_facts *f, struct rules_effects *e)
{
	const struct vg_view *v = f->view;
	enum rules_role was = r->role;

	memset(e, 0, sizeof(*e));
	e->next.v = UINT64_MAX;
	e->lease_until.v = 0;
	if (v != NULL && r->proposed && v->cfg > r->proposed_cfg)
		r->proposed = false; /* R8: resolved, whoever won */
	if (SEEDED_BUG(r->o.mutant, RULES_MUTANT_FORGET_PROPOSAL) && f->now.v >= r->propose_next.v)
		r->proposed = false;
	if (v != NULL && v->epoch != r->seen_epoch) {
		r->seen_epoch = v->epoch;
		r->epoch_at = f->now;
		r->lease_until.v = 0;
		r->gated = false;
		r->released = false;
		r->primary_seen = f->now; /* a new primary has its chance to be heard */
	}
	if (v != NULL && vg_isr_count(v) > 1)
		r->redundant_epoch = v->epoch;
	else if (v != NULL && vg_sync_count(v) < 2)
		r->redundant_epoch = 0; /* an operator has removed the peer */
	r->role = rules_role_of(r, f);
	if (r->role == RULES_SECONDARY && rules_wants_claim(r, f, e))
		r->role = RULES_CLAIMANT;
	switch (r->role) {
	case RULES_IDLE:
	case RULES_FAILED:
		e->quiesce = true;
		break;
	case RULES_SECONDARY:
		e->quiesce = was == RULES_PRIMARY || was == RULES_OPENING;
		rules_step_secondary(r, f, e);
		break;
	case RULES_CLAIMANT:
		rules_step_claimant(r, f, e);
		break;
	case RULES_OPENING:
		e->set_floor = f->floor_epoch < v->epoch || f->floor_cfg < v->cfg;
		e->ack_sites = rules_isr_sites(r, v); /* R1: after a SWITCH the other counts, too */
		rules_count_copies(r, v, e);
		rules_step_opening(r, f, e);
		break;
	case RULES_PRIMARY:
		rules_step_primary(r, f, e);
		break;
	}
	e->role = r->role;
	e->demoted = v != NULL && vg_is_demoted(v) &&
		     !SEEDED_BUG(r->o.mutant, RULES_MUTANT_SERVE_DEMOTED);
	rules_check(r, f, e);
}

/*
 * R11: the old primary may serve for VG_SESSION_MS after it asked for its last renewal, which was before the FORCE was
 * committed.  Nobody has opened the forced epoch yet, else its record would be in the history.
 */
static void rules_hold_forced(const struct rules *r, const struct rules_facts *f,
			      struct rules_effects *e)
{
	const struct vg_view *v = f->view;
	uint64_t grace = r->o.grace_ms > VG_SESSION_GRACE_MS ? r->o.grace_ms : VG_SESSION_GRACE_MS;
	uint64_t until = r->epoch_at.v + ms(grace);

	if (v->config.solo != VG_SOLO_LEASE || f->newest_epoch >= v->last_forced_epoch ||
	    f->session_until.v == UINT64_MAX || SEEDED_BUG(r->o.mutant, RULES_MUTANT_FORCE_EARLY))
		return;
	e->held = f->now.v < until;
	if (e->held)
		rules_wake_at(e, until);
}

/* Its disk may be slow: while it says that it lives, the other does not take the epoch from it, but not for ever. */
static void rules_step_opening(const struct rules *r, const struct rules_facts *f,
			       struct rules_effects *e)
{
	uint64_t until = r->primary_seen.v + OPENING_DROPS * ms(r->o.drop_ms);

	rules_hold_forced(r, f, e);
	e->ping = f->view->site_count > 1 && f->now.v < until;
	if (e->ping)
		rules_wake_at(e, until);
}

/* J4, J12: is the other member asked enough? */
static bool rules_tail_is_known(const struct rules *r, const struct rules_facts *f)
{
	bool silence = (!f->forgetful && !f->awaits_peer) || f->loss_accepted ||
		       SEEDED_BUG(r->o.mutant, RULES_MUTANT_CLAIM_FORGETFUL);

	return f->tail == RULES_TAIL_DONE || f->tail == RULES_TAIL_FORGOT ||
	       (f->tail == RULES_TAIL_SILENT && silence);
}

static void rules_step_claimant(struct rules *r, const struct rules_facts *f,
				struct rules_effects *e)
{
	const struct vg_view *v = f->view;
	bool other_in_isr = vg_isr_count(v) > 1;
	bool outstanding = r->proposed && r->proposed_kind == VG_CLAIM;

	e->set_floor = f->floor_epoch < v->epoch || f->floor_cfg < v->cfg;
	if (!outstanding && other_in_isr && !SEEDED_BUG(r->o.mutant, RULES_MUTANT_NO_TAIL)) {
		if (!rules_tail_is_known(r, f)) {
			e->ask_tail = true; /* J4 */
			e->waits_memory = f->tail == RULES_TAIL_SILENT;
			rules_wake_at(e, f->now.v + ms(20));
			return;
		}
	}
	e->quiesce = true; /* R5, and no frames from now on */
	if (f->local_io && !SEEDED_BUG(r->o.mutant, RULES_MUTANT_NO_QUIESCE)) {
		rules_wake_at(e, f->now.v + ms(20));
		return;
	}
	if (f->floor_cfg < v->cfg || (f->claim_held && !outstanding)) {
		rules_wake_at(e, f->now.v + ms(20)); /* J10 first */
		return;
	}
	if (!outstanding)
		r->raised_epoch =
			f->damaged || (other_in_isr && (f->forgetful || f->awaits_peer) &&
				       f->tail != RULES_TAIL_DONE)
				? v->epoch + 1
				: 0;
	rules_propose(r, f, e, VG_CLAIM, r->o.self);
	if (e->propose && e->cmd.kind == VG_CLAIM)
		e->cmd.raise_generation = r->raised_epoch == v->epoch + 1;
}

/* Hold-down against flapping: C2.  Who leaves because an operator has it rebuilt does not flap. */
static void rules_track_isr(struct rules *r, const struct rules_facts *f, uint32_t peer)
{
	bool in = vg_in_isr(f->view, peer);
	uint64_t now = f->now.v;

	if (in && !r->peer_in_isr)
		r->added_at = f->now;
	if (in && now - r->added_at.v > ms(SYNC_LONG_MS))
		r->hold_ms = r->o.hold_down_ms;
	if (in && (f->source_short || f->let_go == peer || !r->peer_in_isr))
		r->asked = f->let_go == peer ||
			   (f->source_short && f->source_asked); /* it is dropped: J3 */
	if (!in && r->peer_in_isr)
		rules_hold_down(r, f, now - r->added_at.v < ms(SYNC_LONG_MS) && !r->asked);
	r->peer_in_isr = in;
}

/* This boot of the peer is not added before the hold-down is over; the next one is longer if `again`. */
static void rules_hold_down(struct rules *r, const struct rules_facts *f, bool again)
{
	r->hold_until.v = f->now.v + ms(r->hold_ms);
	r->hold_incarnation = f->peer_incarnation;
	if (again)
		r->hold_ms = r->hold_ms * 2 > HOLD_DOWN_MAX_MS ? HOLD_DOWN_MAX_MS : r->hold_ms * 2;
}

static enum rules_drop rules_drop_cause(const struct rules *r, const struct rules_facts *f,
					struct rules_effects *e, uint32_t peer)
{
	const struct vg_view *v = f->view;
	uint64_t drop = drop_ns(r, f);

	if (f->source_short)
		return RULES_DROP_INCOMPLETE; /* J3, whatever the policy: it does not hold what was acknowledged */
	if (f->peer_up && vg_is_replaced(v, peer, &f->peer_store))
		return RULES_DROP_REPLACED; /* the same: with that disk it would never claim (J15) */
	if (f->let_go == peer)
		return RULES_DROP_REQUESTED;
	if (vg_requires_peer(v))
		return RULES_DROP_NONE;
	if (f->peer_slow)
		return RULES_DROP_SLOW;
	if (f->peer_gone)
		return RULES_DROP_STOPPED; /* after its store has failed, it stays connected */
	if (!f->peer_up) {
		if (f->now.v >= f->peer_heard.v + drop)
			return RULES_DROP_UNREACHABLE;
		rules_wake_at(e, f->peer_heard.v + drop);
	}
	if (f->unacked_since.v != 0) {
		if (f->now.v >= f->unacked_since.v + drop)
			return f->peer_up ? RULES_DROP_TIMEOUT : RULES_DROP_UNREACHABLE;
		rules_wake_at(e, f->unacked_since.v + drop);
	}
	return RULES_DROP_NONE;
}

static bool rules_wants_drop(struct rules *r, const struct rules_facts *f, struct rules_effects *e,
			     uint32_t peer)
{
	r->drop_cause = rules_drop_cause(r, f, e, peer);
	return r->drop_cause != RULES_DROP_NONE;
}

static void rules_join(struct rules *r, const struct rules_facts *f, struct rules_effects *e,
		       uint32_t peer)
{
	const struct vg_view *v = f->view;
	const struct vg_site *s = &v->site[vg_site_index(v, peer)];
	bool skip = SEEDED_BUG(r->o.mutant, RULES_MUTANT_NO_GATE);

	if (!f->peer_up || !f->source_ready || f->let_go == peer || f->peer_sick) {
		r->gated = false; /* R6: abort, a new session starts over */
		return;
	}
	if (r->gated && f->unacked_since.v != 0 &&
	    f->now.v >= f->unacked_since.v + drop_ns(r, f))
		rules_hold_down(r, f, true); /* P7: it was near the head, and stopped */
	if (f->peer_preferred && r->hold_until.v > f->now.v + ms(r->o.hold_down_ms))
		r->hold_until.v = f->now.v + ms(r->o.hold_down_ms);
	if (r->hold_incarnation == f->peer_incarnation && f->now.v < r->hold_until.v) {
		e->hold_down_ms = (r->hold_until.v - f->now.v + MS_NS - 1) / MS_NS;
		rules_wake_at(e, r->hold_until.v);
		r->gated = false;
		return;
	}
	if (!r->gated && !skip && f->behind_ns > drop_ns(r, f) / NEAR_PART) {
		rules_wake_at(e, f->now.v + ms(NEAR_LOOK_MS));
		return;
	}
	if (!r->gated)
		r->gated_since = f->now;
	r->gated = !skip;
	if (f->unacked_since.v != 0)
		rules_wake_at(e, f->unacked_since.v + drop_ns(r, f));
	if (!skip && f->source_durable.v < f->commit.v)
		return;
	if (f->now.v >= r->lease_until.v)
		return; /* the next grant wakes us */
	if (f->peer_floor_cfg < s->joined && f->now.v < r->gated_since.v + ms(r->o.drop_ms)) {
		rules_wake_at(e, r->gated_since.v + ms(r->o.drop_ms));
		return; /* it does not know yet that it was out: a copy from before would not be told apart (older.c) */
	}
	if (!uuid_equal(&s->replica, &f->peer_store)) {
		rules_propose(r, f, e, VG_DISK, peer);
		return;
	}
	rules_propose(r, f, e, VG_ADD, peer);
}

/* R7: is it time?  Looked at again soon: an operator waits. */
static void rules_switch(struct rules *r, const struct rules_facts *f, struct rules_effects *e,
			 uint32_t peer)
{
	bool drained = f->drained || SEEDED_BUG(r->o.mutant, RULES_MUTANT_NO_DRAIN);
	bool alive = f->peer_up && f->now.v < f->peer_heard.v + ms(r->o.lease_ms / 4);

	if (!alive || !f->source_ready || !drained || f->peer_incarnation == 0 ||
	    f->now.v >= r->lease_until.v) {
		rules_wake_at(e, f->now.v + ms(5));
		return;
	}
	r->switch_incarnation = f->peer_incarnation;
	rules_propose(r, f, e, VG_SWITCH, peer);
}

static bool rules_is_proposed(const struct rules *r, const struct vg_view *v, enum vg_cmd_kind kind)
{
	return r->proposed && r->proposed_kind == kind && r->proposed_cfg == v->cfg;
}

/* Until when it may serve; paired: the other site grants it.  R2, R11 */
static void rules_lease(const struct rules *r, const struct rules_facts *f, struct rules_effects *e,
			bool paired)
{
	const struct vg_view *v = f->view;
	bool lease = v->config.solo == VG_SOLO_LEASE || f->solo_asked;

	e->paired = paired && !SEEDED_BUG(r->o.mutant, RULES_MUTANT_NO_LEASE);
	e->session = lease && (vg_isr_count(v) == 1 || rules_is_proposed(r, v, VG_DROP)) &&
		     f->session_until.v != UINT64_MAX;
	e->lease_until.v = e->paired ? r->lease_until.v : UINT64_MAX;
	if (e->session && f->session_until.v < e->lease_until.v)
		e->lease_until = f->session_until;
	e->may_read = f->now.v < e->lease_until.v;
	if (e->may_read && e->lease_until.v != UINT64_MAX)
		rules_wake_at(e, e->lease_until.v);
}

/* An operator has put another site in its place, or none: what was remembered was of the last one. */
static void rules_pair(struct rules *r, uint64_t epoch, uint32_t peer)
{
	bool replaced = peer != r->peer && epoch == r->pair_epoch;

	r->pair_epoch = epoch;
	if (replaced)
		r->lease_until.v = 0; /* R2: who is in its place now has granted nothing */
	if (peer == r->peer)
		return;
	r->peer = peer;
	r->gated = r->peer_in_isr = r->asked = false;
	r->hold_until.v = 0;
}

/* R13.  Only the committed in-sync set counts, because no other site can be promoted without loss. */
static void rules_count_copies(const struct rules *r, const struct vg_view *v,
			       struct rules_effects *e)
{
	bool stops = v->config.on_peer_loss == VG_PEER_LOSS_STOP && vg_sync_count(v) > 1;

	if (vg_isr_count(v) > 1)
		return;
	e->lacks_copies = v->config.min_isr >= 2 || (stops && r->redundant_epoch == v->epoch);
	e->exempt = stops && !e->lacks_copies;
	if (SEEDED_BUG(r->o.mutant, RULES_MUTANT_ACK_ALONE))
		e->lacks_copies = false;
}

static void rules_step_primary(struct rules *r, const struct rules_facts *f,
			       struct rules_effects *e)
{
	const struct vg_view *v = f->view;
	uint32_t peer = vg_pair_peer(v, r->o.self);
	bool in_isr = peer != 0 && vg_in_isr(v, peer);
	bool leaving = in_isr && f->switch_to == peer;
	bool adding = rules_is_proposed(r, v, VG_ADD);
	bool leaves_memory = f->journaled_wanted || leaving || f->exchange_drains;
	bool needs;

	e->set_floor = f->floor_cfg < v->cfg;
	e->source = true;
	e->ping = v->site_count > 1; /* an async site is told the head */
	rules_pair(r, v->epoch, peer);
	if (peer != 0) {
		rules_track_isr(r, f, peer);
		if (r->proposed && r->proposed_cfg == v->cfg)
			rules_propose(r, f, e, r->proposed_kind,
				      r->proposed_kind == VG_CLAIM ? r->o.self : peer); /* R8 */
		else if (in_isr && rules_wants_drop(r, f, e, peer)) {
			leaves_memory = true;
			if (!f->only_in_memory || SEEDED_BUG(r->o.mutant, RULES_MUTANT_DROP_EARLY))
				rules_propose(r, f, e, VG_DROP, peer); /* J12 */
		} else if (leaving)
			rules_switch(r, f, e, peer);
		else if (!in_isr && v->site[vg_site_index(v, peer)].mode == VG_SITE_SYNC)
			rules_join(r, f, e, peer);
	}
	if (e->propose && (e->cmd.kind == VG_ADD || e->cmd.kind == VG_DISK))
		e->cmd.replica = f->peer_store;
	if (!adding) /* R8: a retry keeps it, because a peer that has restarted reports none */
		r->add_floor_cfg = f->peer_floor_cfg;
	if (e->propose && e->cmd.kind == VG_ADD)
		e->cmd.floor_cfg = r->add_floor_cfg;
	if (e->propose && e->cmd.kind == VG_SWITCH)
		e->cmd.incarnation = r->switch_incarnation;
	adding = adding || rules_is_proposed(r, v, VG_ADD);
	if (in_isr)
		r->gated = false;
	e->gate = r->gated;
	e->ack_sites = site_set_of(r->o.self); /* R1 */
	if (in_isr || r->gated ||
	    (adding && !SEEDED_BUG(r->o.mutant, RULES_MUTANT_ADD_NOT_COUNTED)))
		site_set_add(&e->ack_sites, peer);
	if (SEEDED_BUG(r->o.mutant, RULES_MUTANT_UNCONFIRMED_DROP) && r->proposed &&
	    r->proposed_kind == VG_DROP)
		e->ack_sites = site_set_of(r->o.self);
	needs = in_isr || adding;
	e->from_memory = v->config.ack == VG_ACK_RECEIVED && in_isr && !leaves_memory &&
			 !(r->proposed && r->proposed_cfg == v->cfg); /* J12 */
	if (v->config.ack == VG_ACK_RECEIVED && SEEDED_BUG(r->o.mutant, RULES_MUTANT_MEMORY_ALONE))
		e->from_memory = true;
	rules_lease(r, f, e, needs);
	rules_count_copies(r, v, e);
	e->admit = !e->lacks_copies;
	if (f->duplicate && !SEEDED_BUG(r->o.mutant, RULES_MUTANT_SERVE_DUPLICATE))
		e->admit = e->may_read = false; /* R12 */
	e->admit = e->admit && !f->exchange_drains && !f->exchange_proposed;
	e->may_read = e->may_read && !f->exchange_proposed; /* R15 */
	if (SEEDED_BUG(r->o.mutant, RULES_MUTANT_NO_DRAIN))
		return;
	e->admit = e->admit && !leaving && !rules_is_proposed(r, v, VG_SWITCH);
	e->may_read = e->may_read && !rules_is_proposed(r, v, VG_SWITCH); /* R7 */
}

static void rules_propose(struct rules *r, const struct rules_facts *f, struct rules_effects *e,
			  enum vg_cmd_kind kind, uint32_t site)
{
	const struct vg_view *v = f->view;

	if (r->proposed && r->proposed_cfg == v->cfg && f->now.v < r->propose_next.v) {
		rules_wake_at(e, r->propose_next.v);
		return;
	}
	assert(!r->proposed || r->proposed_cfg != v->cfg || r->proposed_kind == kind); /* R8 */
	if (!r->proposed || r->proposed_cfg != v->cfg)
		r->proposed_since = f->now;
	r->proposed = true;
	r->proposed_kind = kind;
	r->proposed_cfg = v->cfg;
	r->propose_next.v = f->now.v + ms(PROPOSE_RETRY_MS);
	rules_wake_at(e, r->propose_next.v);
	e->propose = true;
	memset(&e->cmd, 0, sizeof(e->cmd));
	e->cmd.kind = kind;
	/* A command that the state machine refuses never moves cfg: abandon it by winning with
	 * another one at the same cfg. */
	if (f->now.v > r->proposed_since.v + ms(PROPOSE_ABANDON_MS))
		e->cmd.kind = VG_TOUCH;
	e->cmd.vg = v->vg;
	e->cmd.cfg = v->cfg;
	e->cmd.from = r->o.self;
	e->cmd.site = site;
	e->cmd.incarnation = r->o.incarnation;
}

bool rules_ping(struct rules *r, const struct rules_facts *f, uint32_t site, uint64_t epoch,
		uint64_t lease_ms, bool promise_durable)
{
	const struct vg_view *v = f->view;

	if (v == NULL || v->primary != site || v->epoch != epoch || site == r->o.self)
		return false;
	if (epoch < f->floor_epoch || v->cfg < f->floor_cfg || f->store_failed)
		return false; /* R2, R4 */
	if (r->proposed && r->proposed_kind == VG_CLAIM && r->proposed_cfg == v->cfg &&
	    !SEEDED_BUG(r->o.mutant, RULES_MUTANT_GRANT_DURING_CLAIM))
		return false; /* R2 */
	if (f->take_over)
		return false; /* the grace runs from the last grant */
	if (r->role == RULES_CLAIMANT &&
	    !SEEDED_BUG(r->o.mutant, RULES_MUTANT_GRANT_DURING_CLAIM)) {
		/* not proposed yet: the primary is back, stand down */
		r->role = RULES_SECONDARY;
	}
	r->primary_seen = f->now;
	r->released = false;
	if (!vg_is_sync(v, r->o.self))
		return false; /* J11: what an async site says counts for nothing */
	if (lease_ms * 11 > r->o.grace_ms * 10 || !promise_durable)
		return false; /* 4.4: the lease belongs to the pair */
	r->last_grant = f->now;
	return true;
}

void rules_granted(struct rules *r, const struct vg_view *view, uint64_t epoch, struct mono_ns sent,
		   uint64_t lease_ms)
{
	if (view == NULL || view->epoch != epoch || view->primary != r->o.self ||
	    sent.v <= r->doubted.v)
		return;
	if (sent.v + ms(lease_ms) > r->lease_until.v)
		r->lease_until.v = sent.v + ms(lease_ms);
}

void rules_doubt(struct rules *r, struct mono_ns sent)
{
	if (SEEDED_BUG(r->o.mutant, RULES_MUTANT_TRUST_CLOCK))
		return;
	r->doubted = sent;
	r->lease_until.v = 0;
}

void rules_released(struct rules *r)
{
	r->released = true;
	r->last_grant.v = 0;
}

void rules_session_lost(struct rules *r, bool clean)
{
	r->gated = false;
	if (clean)
		r->hold_until.v = 0;
}

/* The committed in-sync set and this site, by site id. */
static struct site_set rules_isr_sites(const struct rules *r, const struct vg_view *v)
{
	struct site_set sites = vg_sites(v, v->isr);

	site_set_add(&sites, r->o.self);
	return sites;
}

static void rules_wake_at(struct rules_effects *e, uint64_t when)
{
	if (when < e->next.v)
		e->next.v = when;
}

static uint64_t ms(uint64_t n)
{
	return n * MS_NS;
}

static void rules_check(const struct rules *r, const struct rules_facts *f,
			const struct rules_effects *e)
{
	if (SEEDED_BUG(r->o.mutant != RULES_MUTANT_NONE, true))
		return;
	assert(!e->follow || !(r->proposed && r->proposed_kind == VG_CLAIM &&
			       r->proposed_cfg == f->view->cfg)); /* R3 */
	assert(!e->admit || vg_is_primary(f->view, r->o.self, r->o.incarnation));
	assert(!e->may_read || e->role == RULES_PRIMARY);
	/* R1: every committed member counts. */
	for (uint32_t i = 0; e->role == RULES_PRIMARY && i < f->view->site_count; i++)
		assert((f->view->isr >> i & 1u) == 0 ||
		       site_set_has(&e->ack_sites, f->view->site[i].id));
}
