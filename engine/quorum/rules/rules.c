/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/quorum/rules/rules.c
 * Purpose.     Who may write, in which epoch, until when: one group at one site.
 * Invariants.  R1 The ack set is committed isr + a proposed ADD + a gated joiner; a DROP shrinks it
 *                 only when its commit is known.
 *              R2 A lease is granted only to the view's primary, in the view's epoch, not below the
 *                 floor, and never with a CLAIM of ours outstanding.
 *              R3 CLAIM: in isr, nothing local in flight, primary unseen for T_drop, grace over.
 *              R5 A new role begins only when nothing of the old one is in flight.
 *              R6 ADD: gated, durable at everything acknowledged, lease held.  Gated only when it is near the
 *                 head, and no longer than T_drop without progress: a joiner never suspends the group.
 *              R7 A transition: admission ends, everything is acknowledged by all, then it is proposed, and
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
 * Limits.      Three sync sites (vg_peers), any number of async ones.  Proposals are repeated every PROPOSE_RETRY_MS.
 */
#include "engine/quorum/rules/rules.h"

#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/quorum/rules/claim.h"
#include "engine/quorum/rules/move.h"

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
static struct vg_cmd *rules_propose(struct rules *r, const struct rules_facts *f,
				    enum vg_cmd_kind kind, uint32_t site);
static void rules_repeat(struct rules *r, const struct rules_facts *f, struct rules_effects *e);
static void rules_count_copies(const struct rules *r, const struct vg_view *v,
			       struct rules_effects *e);
static struct site_set rules_isr_sites(const struct rules *r, const struct vg_view *v);
static void rules_wake_at(struct rules_effects *e, uint64_t when);
static void rules_check(const struct rules *r, const struct rules_facts *f,
			const struct rules_effects *e);

void rules_init(struct rules *r, const struct rules_opts *opts)
{
	memset(r, 0, sizeof(*r));
	r->o = *opts;
	r->role = RULES_IDLE;
	r->primary_seen = opts->boot;
}

static uint64_t drop_ns(const struct rules *r, const struct rules_peer_facts *p)
{
	return ms(r->o.drop_ms + p->patience_ms);
}

static const struct rules_peer_facts *facts_of(const struct rules_facts *f, uint32_t site)
{
	static const struct rules_peer_facts none;

	for (uint32_t i = 0; i < VG_PEERS_MAX; i++)
		if (f->peers[i].site == site)
			return &f->peers[i];
	return &none;
}

/* R7: from the request until the outcome of the proposal is known. */
static bool rules_is_paused(const struct rules *r, const struct rules_facts *f)
{
	if (rules_is_proposed(r, f->view, VG_ADOPT))
		return !SEEDED_BUG(r->o.mutant, COPIES_MUTANT_SERVE_PROPOSED);
	return f->pause;
}

/* R7: a primary has drained when all members have its journal, a secondary when its disk has. */
static void rules_transition(struct rules *r, const struct rules_facts *f, struct rules_effects *e)
{
	const struct rules_peer_facts *to = facts_of(f, f->switch_to);
	bool drained = r->role == RULES_PRIMARY ? f->drained : !f->local_io;

	rules_wake_at(e, f->now.v + ms(5));
	if (r->proposed || (!drained && !SEEDED_BUG(r->o.mutant, RULES_MUTANT_NO_DRAIN)))
		return;
	if (f->pause && f->next != NULL)
		rules_propose(r, f, VG_ADOPT, f->next->primary)->view = *f->next;
	else if (!f->pause && to->up && f->now.v < to->heard.v + ms(r->o.lease_ms / 4) &&
		 to->source_ready && to->incarnation != 0 &&
		 f->now.v < r->peers[to - f->peers].lease_until.v)
		rules_propose(r, f, VG_SWITCH, to->site)->incarnation = to->incarnation;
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
	if ((v->cfg < f->floor_cfg || v->epoch < f->floor_epoch ||
	     (r->proposed && v->cfg < r->proposal.cfg)) &&
	    !SEEDED_BUG(r->o.mutant, RULES_MUTANT_STALE_VIEW))
		return RULES_IDLE; /* J10: stale */
	if (vg_is_primary(v, r->o.self, r->o.incarnation) ||
	    (SEEDED_BUG(r->o.mutant, RULES_MUTANT_ANY_INCARNATION) && v->primary == r->o.self))
		return rules_disk_is_replaced(r, v) ? RULES_SECONDARY /* J15 */
		       : f->opened		    ? RULES_PRIMARY
						    : RULES_OPENING;
	if (SEEDED_BUG(r->o.mutant, RULES_MUTANT_OPEN_BEFORE_COMMIT) && r->proposed &&
	    r->proposal.kind == VG_CLAIM)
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
	if (rules_is_proposed(r, v, VG_CLAIM))
		return true; /* R8: it may be committed already */
	if (f->elsewhere || f->pause || r->proposed || (f->damaged && !f->damage_accepted))
		return false;
	if ((vg_is_replaced(v, r->o.self, &r->o.disk) || (!f->has_replica && v->epoch > 1)) &&
	    !SEEDED_BUG(r->o.mutant, RULES_MUTANT_TRUST_REPLACED))
		return false; /* J15 */
	if (v->primary == r->o.self && (rules_is_reclaim(r, f) || v->epoch == 1))
		return true;
	/* T1: with three members, the last grant may have gone to another site than the one that left. */
	if (!r->released || (vg_copies_max(v) > 2 && r->granted_epoch != v->epoch)) {
		uint64_t seen = f->take_over ? 0
					     : r->primary_seen.v + drop_ns(r, facts_of(f, v->primary));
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
	e->blocked = vg_is_sync(v, r->o.self) && !vg_in_isr(v, r->o.self) &&
		     !facts_of(f, v->primary)->up;
	if (v->primary == r->o.self)
		return;
	if (f->pause)
		rules_transition(r, f, e);
	if (rules_is_proposed(r, v, VG_ADOPT))
		rules_repeat(r, f, e);
	if (rules_is_paused(r, f) || f->stop_following) {
		e->quiesce = true;
	} else if (v->cfg <= f->promised_cfg) { /* T4: a live primary makes the promise pointless */
		e->quiesce = true;
		if (r->primary_seen.v > r->epoch_at.v &&
		    f->now.v < r->primary_seen.v + ms(r->o.lease_ms / 2))
			rules_touch(r, f, e);
	} else if (v->cfg <= f->doubtful_cfg) {
		e->quiesce = true;
		rules_touch(r, f, e);
	} else if (!rules_awaits_claim(r, f)) {
		e->follow = f->floor_epoch >= v->epoch;
	} else if (!f->elsewhere) {
		rules_touch(r, f, e);
	}
}

static void rules_follow_view(struct rules *r, const struct rules_facts *f)
{
	const struct vg_view *v = f->view;

	for (uint32_t i = 0; i < VG_PEERS_MAX; i++) {
		struct rules_peer *p = &r->peers[i];

		if (p->site != f->peers[i].site) /* R2: it has granted nothing */
			*p = (struct rules_peer){.site = f->peers[i].site,
						 .hold_ms = r->o.hold_down_ms};
		if (v->epoch != r->seen_epoch) {
			p->lease_until.v = 0;
			p->gated = false;
		}
	}
	if (v->epoch != r->seen_epoch) {
		r->seen_epoch = v->epoch;
		r->epoch_at = r->claim_since = f->now;
		r->epoch_members = 0;
		r->released = false;
		r->primary_seen = f->now; /* a new primary has its chance to be heard */
	}
	/* An operator can remove a peer. */
	r->epoch_members =
		(uint32_t)min_u64(max_u64(r->epoch_members, vg_isr_count(v)), vg_sync_count(v));
}

void rules_step(struct rules *r, const struct rules_facts *f, struct rules_effects *e)
{
	const struct vg_view *v = f->view;
	enum rules_role was = r->role;

	memset(e, 0, sizeof(*e));
	e->next.v = UINT64_MAX;
	e->lease_until.v = 0;
	if (v != NULL && r->proposed && v->cfg > r->proposal.cfg)
		r->proposed = false; /* R8: resolved, whoever won */
	if (SEEDED_BUG(r->o.mutant, RULES_MUTANT_FORGET_PROPOSAL) && f->now.v >= r->propose_next.v)
		r->proposed = false;
	if (v != NULL)
		rules_follow_view(r, f);
	if (was != RULES_CLAIMANT)
		r->claim_since = f->now;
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

static void rules_step_claimant(struct rules *r, const struct rules_facts *f,
				struct rules_effects *e)
{
	const struct vg_view *v = f->view;
	const struct claim_verdict verdict = claim_judge(&r->o, f, f->now.v - r->claim_since.v);

	e->set_floor = f->floor_epoch < v->epoch || f->floor_cfg < v->cfg;
	if (!r->proposed && verdict.state != CLAIM_READY) {
		e->ask_tail = true; /* J4 */
		e->waits_memory = verdict.state == CLAIM_AWAITS_SILENT;
		e->isolated = verdict.state == CLAIM_ISOLATED;
		rules_wake_at(e, f->now.v + ms(20));
		return;
	}
	e->quiesce = true; /* R5, and no frames from now on */
	if (f->local_io && !SEEDED_BUG(r->o.mutant, RULES_MUTANT_NO_QUIESCE)) {
		rules_wake_at(e, f->now.v + ms(20));
		return;
	}
	if (f->floor_cfg < v->cfg || (f->claim_held && !r->proposed)) {
		rules_wake_at(e, f->now.v + ms(20)); /* J10 first */
		return;
	}
	if (!r->proposed) {
		struct vg_cmd *claim = rules_propose(r, f, VG_CLAIM, r->o.self);

		claim->keep = f->damaged ? 0 : verdict.keep;
		claim->raise_generation = f->damaged || verdict.may_lack;
		r->raised_epoch = claim->raise_generation ? v->epoch + 1 : 0;
	}
	rules_repeat(r, f, e);
}

/* This boot of the peer is not added before the hold-down is over; the next one is longer if `again`. */
static void rules_hold_down(struct rules *r, const struct rules_facts *f, uint32_t i, bool again)
{
	struct rules_peer *p = &r->peers[i];

	p->hold_until.v = f->now.v + ms(p->hold_ms);
	p->hold_incarnation = f->peers[i].incarnation;
	if (again)
		p->hold_ms = min_u64(p->hold_ms * 2, HOLD_DOWN_MAX_MS);
}

/* Hold-down against flapping: C2.  Who leaves because an operator has it rebuilt does not flap. */
static void rules_track_isr(struct rules *r, const struct rules_facts *f, uint32_t i)
{
	const struct rules_peer_facts *pf = &f->peers[i];
	struct rules_peer *p = &r->peers[i];
	bool in = vg_in_isr(f->view, p->site);
	uint64_t now = f->now.v;

	if (in && !p->in_isr)
		p->added_at = f->now;
	if (in && now - p->added_at.v > ms(SYNC_LONG_MS))
		p->hold_ms = r->o.hold_down_ms;
	if (in && (pf->source_short || f->let_go == p->site || !p->in_isr))
		p->asked = f->let_go == p->site ||
			   (pf->source_short && pf->source_asked); /* it is dropped: J3 */
	if (!in && p->in_isr)
		rules_hold_down(r, f, i, now - p->added_at.v < ms(SYNC_LONG_MS) && !p->asked);
	p->in_isr = in;
	p->gated = p->gated && !in;
}

/* T7: the members that are still heard satisfy the policy without this one. */
static bool rules_may_spare(const struct rules *r, const struct rules_facts *f, uint32_t site)
{
	uint32_t heard = 1;

	for (const struct rules_peer_facts *p = f->peers; p < f->peers + VG_PEERS_MAX; p++)
		heard += p->site != site && vg_in_isr(f->view, p->site) && p->up && !p->gone &&
			 f->now.v < p->heard.v + drop_ns(r, p) / 2;
	if (SEEDED_BUG(r->o.mutant, COPIES_MUTANT_DROP_BELOW_MINIMUM))
		return !vg_requires_peer(f->view);
	return !vg_requires_peer(f->view) && heard >= f->view->config.min_isr;
}

static enum rules_drop rules_drop_cause(const struct rules *r, const struct rules_facts *f,
					struct rules_effects *e, const struct rules_peer_facts *p)
{
	uint64_t drop = drop_ns(r, p);

	if (p->source_short)
		return RULES_DROP_INCOMPLETE; /* J3, whatever the policy: it does not hold what was acknowledged */
	if (p->up && !p->moves_store && vg_is_replaced(f->view, p->site, &p->store))
		return RULES_DROP_REPLACED; /* the same: with that disk it would never claim (J15) */
	if (f->let_go == p->site)
		return RULES_DROP_REQUESTED;
	if (!rules_may_spare(r, f, p->site))
		return RULES_DROP_NONE;
	if (p->slow && !p->moves_store)
		return RULES_DROP_SLOW;
	if (p->gone)
		return RULES_DROP_STOPPED; /* after its store has failed, it stays connected */
	if (p->moves_store)
		return RULES_DROP_NONE;
	if (!p->up) {
		if (f->now.v >= p->heard.v + drop)
			return RULES_DROP_UNREACHABLE;
		rules_wake_at(e, p->heard.v + drop);
	}
	if (p->unacked_since.v != 0) {
		if (f->now.v >= p->unacked_since.v + drop)
			return p->up ? RULES_DROP_TIMEOUT : RULES_DROP_UNREACHABLE;
		rules_wake_at(e, p->unacked_since.v + drop);
	}
	return RULES_DROP_NONE;
}

/* The member to drop, or 0. */
static uint32_t rules_find_drop(struct rules *r, const struct rules_facts *f, struct rules_effects *e)
{
	for (uint32_t i = 0; i < VG_PEERS_MAX; i++) {
		if (!r->peers[i].in_isr)
			continue;
		r->peers[i].drop_cause = rules_drop_cause(r, f, e, &f->peers[i]);
		if (r->peers[i].drop_cause != RULES_DROP_NONE)
			return r->peers[i].site;
	}
	return 0;
}

/* R6: whether writes wait for the joiner now. */
static bool rules_gate(struct rules *r, const struct rules_facts *f, struct rules_effects *e,
		       uint32_t i)
{
	const struct rules_peer_facts *pf = &f->peers[i];
	struct rules_peer *p = &r->peers[i];
	uint64_t drop = drop_ns(r, pf);

	if (!pf->up || !pf->source_ready || f->let_go == p->site || pf->sick)
		return false; /* abort, a new session starts over */
	if (p->gated && pf->unacked_since.v != 0 && f->now.v >= pf->unacked_since.v + drop)
		rules_hold_down(r, f, i, true); /* P7: it was near the head, and stopped */
	if (pf->preferred)
		p->hold_until.v = min_u64(p->hold_until.v, f->now.v + ms(r->o.hold_down_ms));
	if (p->hold_incarnation == pf->incarnation && f->now.v < p->hold_until.v) {
		e->hold_down_ms =
			max_u64(e->hold_down_ms, (p->hold_until.v - f->now.v + MS_NS - 1) / MS_NS);
		rules_wake_at(e, p->hold_until.v);
		return false;
	}
	if (!p->gated && pf->behind_ns > drop / NEAR_PART &&
	    !SEEDED_BUG(r->o.mutant, RULES_MUTANT_NO_GATE)) {
		rules_wake_at(e, f->now.v + ms(NEAR_LOOK_MS));
		return false;
	}
	if (!p->gated)
		p->gated_since = f->now;
	if (pf->unacked_since.v != 0)
		rules_wake_at(e, pf->unacked_since.v + drop);
	return true;
}

static void rules_join(struct rules *r, const struct rules_facts *f, struct rules_effects *e,
		       uint32_t i)
{
	const struct rules_peer_facts *pf = &f->peers[i];
	struct rules_peer *p = &r->peers[i];
	const struct vg_site *s = &f->view->site[vg_site_index(f->view, p->site)];
	bool skip = SEEDED_BUG(r->o.mutant, RULES_MUTANT_NO_GATE), near = rules_gate(r, f, e, i);
	struct vg_cmd *cmd;

	p->gated = near && !skip;
	if (!near || r->proposed || (!skip && pf->source_durable.v < lsn_max(f->commit, f->join_lsn).v))
		return;
	if (SEEDED_BUG(r->o.mutant, COPIES_MUTANT_ADD_BLOCKED) && r->peers[!i].in_isr && !f->peers[!i].up)
		return;
	if (f->now.v >= p->lease_until.v)
		return; /* the next grant wakes us */
	if (pf->floor_cfg < s->joined && f->now.v < p->gated_since.v + ms(r->o.drop_ms)) {
		rules_wake_at(e, p->gated_since.v + ms(r->o.drop_ms));
		return; /* it does not know yet that it was out: a copy from before would not be told apart (older.c) */
	}
	cmd = rules_propose(r, f, uuid_equal(&s->replica, &pf->store) ? VG_ADD : VG_DISK, p->site);
	cmd->replica = pf->store;
	cmd->floor_cfg = cmd->kind == VG_ADD ? pf->floor_cfg : 0;
}

/* Whom acknowledgements and reads depend on.  R1, R2, T1 */
static void rules_count_peer(const struct rules *r, const struct vg_view *v,
			     const struct rules_peer *p, struct rules_effects *e)
{
	bool adding = rules_is_proposed(r, v, VG_ADD) && r->proposal.site == p->site;

	if (p->gated || (adding && !SEEDED_BUG(r->o.mutant, RULES_MUTANT_ADD_NOT_COUNTED)))
		site_set_add(&e->ack_sites, p->site);
	if (SEEDED_BUG(r->o.mutant, RULES_MUTANT_UNCONFIRMED_DROP) && rules_is_proposed(r, v, VG_DROP))
		site_set_remove(&e->ack_sites, r->proposal.site);
	if (SEEDED_BUG(r->o.mutant, COPIES_MUTANT_ACK_ANY) && vg_isr_count(v) > 2 && p != r->peers)
		site_set_remove(&e->ack_sites, p->site);
	if ((!p->in_isr && !adding) || SEEDED_BUG(r->o.mutant, RULES_MUTANT_NO_LEASE) ||
	    (SEEDED_BUG(r->o.mutant, COPIES_MUTANT_LEASE_ANY) && e->lease_sites.count > 0))
		return;
	site_set_add(&e->lease_sites, p->site);
	e->lease_until.v = min_u64(e->lease_until.v, p->lease_until.v);
}

/* Until when it may serve.  R2, R11 */
static void rules_lease(const struct rules *r, const struct rules_facts *f, struct rules_effects *e)
{
	const struct vg_view *v = f->view;
	bool lease = v->config.solo == VG_SOLO_LEASE || f->solo_asked;

	e->ack_sites = rules_isr_sites(r, v);
	e->lease_until.v = UINT64_MAX;
	for (uint32_t i = 0; i < VG_PEERS_MAX; i++)
		rules_count_peer(r, v, &r->peers[i], e);
	e->session = lease && vg_isr_count(v) - rules_is_proposed(r, v, VG_DROP) == 1 &&
		     f->session_until.v != UINT64_MAX;
	if (e->session && f->session_until.v < e->lease_until.v)
		e->lease_until = f->session_until;
	e->may_read = f->now.v < e->lease_until.v;
	if (e->may_read && e->lease_until.v != UINT64_MAX)
		rules_wake_at(e, e->lease_until.v);
}

/* R13.  Only the committed in-sync set counts, because no other site can be promoted without loss. */
static void rules_count_copies(const struct rules *r, const struct vg_view *v,
			       struct rules_effects *e)
{
	bool stops = v->config.on_peer_loss == VG_PEER_LOSS_STOP && vg_sync_count(v) > 1;
	uint32_t members = vg_isr_count(v);

	e->lacks_copies = members < min_u64(v->config.min_isr, 2) ||
			  (stops && members < r->epoch_members);
	e->exempt = stops && members == 1 && !e->lacks_copies;
	if (SEEDED_BUG(r->o.mutant, RULES_MUTANT_ACK_ALONE))
		e->lacks_copies = false;
}

static void rules_step_primary(struct rules *r, const struct rules_facts *f,
			       struct rules_effects *e)
{
	const struct vg_view *v = f->view;
	bool leaving = f->switch_to != r->o.self && vg_in_isr(v, f->switch_to), switching;
	uint32_t drop;

	e->set_floor = f->floor_cfg < v->cfg;
	e->source = true;
	e->ping = v->site_count > 1; /* an async site is told the head */
	for (uint32_t i = 0; i < VG_PEERS_MAX; i++)
		rules_track_isr(r, f, i);
	drop = r->proposed ? 0 : rules_find_drop(r, f, e); /* T6 */
	if (drop != 0 && (!f->only_in_memory || SEEDED_BUG(r->o.mutant, RULES_MUTANT_DROP_EARLY)))
		(void)rules_propose(r, f, VG_DROP, drop); /* J12 */
	else if (drop == 0 && (leaving || f->pause))
		rules_transition(r, f, e);
	for (uint32_t i = 0; i < VG_PEERS_MAX; i++)
		if (r->peers[i].site != 0 && !r->peers[i].in_isr &&
		    !(r->proposed && r->proposal.site == r->peers[i].site))
			rules_join(r, f, e, i);
	if (r->proposed)
		rules_repeat(r, f, e);
	rules_lease(r, f, e);
	rules_count_copies(r, v, e);
	e->from_memory = v->config.ack == VG_ACK_RECEIVED && vg_isr_count(v) > 1 &&
			 e->ack_sites.count == vg_isr_count(v) && !f->journaled_wanted && drop == 0 &&
			 !leaving && !f->pause && !f->hold_writes && !r->proposed; /* J12 */
	if (v->config.ack == VG_ACK_RECEIVED && SEEDED_BUG(r->o.mutant, RULES_MUTANT_MEMORY_ALONE))
		e->from_memory = true;
	switching = (leaving || rules_is_proposed(r, v, VG_SWITCH)) &&
		    !SEEDED_BUG(r->o.mutant, RULES_MUTANT_NO_DRAIN);
	e->sealed = rules_is_paused(r, f);
	e->switch_proposed = switching && rules_is_proposed(r, v, VG_SWITCH) &&
			     !SEEDED_BUG(r->o.mutant, RULES_MUTANT_RECORD_IN_SWITCH);
	e->admit = !e->lacks_copies && !f->hold_writes && !e->sealed && !switching; /* R7 */
	if ((switching && rules_is_proposed(r, v, VG_SWITCH)) ||
	    (e->sealed && rules_is_proposed(r, v, VG_ADOPT)))
		e->may_read = false;
	if (f->duplicate && !SEEDED_BUG(r->o.mutant, RULES_MUTANT_SERVE_DUPLICATE))
		e->admit = e->may_read = false; /* R12 */
}

/* The caller completes the command, which rules_repeat then sends unchanged until cfg moves (R8). */
static struct vg_cmd *rules_propose(struct rules *r, const struct rules_facts *f,
				    enum vg_cmd_kind kind, uint32_t site)
{
	assert(!r->proposed);
	r->proposed = true;
	r->proposed_since = r->propose_next = f->now;
	r->proposal = (struct vg_cmd){.kind = kind,
				      .vg = f->view->vg,
				      .cfg = f->view->cfg,
				      .from = r->o.self,
				      .site = site,
				      .incarnation = r->o.incarnation};
	return &r->proposal;
}

static void rules_repeat(struct rules *r, const struct rules_facts *f, struct rules_effects *e)
{
	/* A command that the state machine refuses never moves cfg: abandon it by winning with
	 * another one at the same cfg. */
	if (f->now.v > r->proposed_since.v + ms(PROPOSE_ABANDON_MS)) {
		rules_touch(r, f, e);
		return;
	}
	if (f->now.v >= r->propose_next.v) {
		r->propose_next.v = f->now.v + ms(PROPOSE_RETRY_MS);
		e->propose = true;
		e->cmd = r->proposal;
	}
	rules_wake_at(e, r->propose_next.v);
}

bool rules_ping(struct rules *r, const struct rules_facts *f, uint32_t site, uint64_t epoch,
		uint64_t lease_ms, bool promise_durable)
{
	const struct vg_view *v = f->view;

	if (v == NULL || v->primary != site || v->epoch != epoch || site == r->o.self)
		return false;
	if (epoch < f->floor_epoch || v->cfg < f->floor_cfg || f->store_failed)
		return false; /* R2, R4 */
	if (rules_is_proposed(r, v, VG_CLAIM) &&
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
	r->granted_epoch = epoch;
	return true;
}

void rules_granted(struct rules *r, const struct vg_view *view, uint32_t site, uint64_t epoch,
		   struct mono_ns sent, uint64_t lease_ms)
{
	if (view == NULL || view->epoch != epoch || view->primary != r->o.self ||
	    sent.v <= r->doubted.v)
		return;
	for (struct rules_peer *p = r->peers; p < r->peers + VG_PEERS_MAX; p++)
		if (p->site == site)
			p->lease_until.v = max_u64(p->lease_until.v, sent.v + ms(lease_ms));
}

void rules_doubt(struct rules *r, struct mono_ns sent)
{
	if (SEEDED_BUG(r->o.mutant, RULES_MUTANT_TRUST_CLOCK))
		return;
	r->doubted = sent;
	for (uint32_t i = 0; i < VG_PEERS_MAX; i++)
		r->peers[i].lease_until.v = 0;
}

void rules_released(struct rules *r)
{
	r->released = true;
	if (r->granted_epoch == r->seen_epoch)
		r->last_grant.v = 0;
}

void rules_session_lost(struct rules *r, uint32_t site, bool clean)
{
	for (struct rules_peer *p = r->peers; p < r->peers + VG_PEERS_MAX; p++) {
		if (p->site != site)
			continue;
		p->gated = false;
		if (clean)
			p->hold_until.v = 0;
	}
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
	assert(!e->follow || !(rules_is_proposed(r, f->view, VG_CLAIM))); /* R3 */
	assert(!e->admit || vg_is_primary(f->view, r->o.self, r->o.incarnation));
	assert(!e->may_read || e->role == RULES_PRIMARY);
	/* R1: every committed member counts. */
	for (uint32_t i = 0; e->role == RULES_PRIMARY && i < f->view->site_count; i++)
		assert((f->view->isr >> i & 1u) == 0 ||
		       site_set_has(&e->ack_sites, f->view->site[i].id));
}
