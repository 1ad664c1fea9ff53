/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Planned moves across an asynchronous link.
 *
 * Every such move passes through the demoted state, a flag in the group's view.  A demoted primary
 * disconnects its clients and keeps replicating.  The flag survives restarts and failovers, so no
 * site can accept a write until some view clears it.
 *
 * After `demote`, the primary records in the view which replicas have every write; any of them may
 * then promote itself.  A switchover records nothing of the kind.  It waits until the target is
 * close, demotes, drains, and then names the target as primary itself, so it can also revert the
 * demotion safely if the target does not catch up.
 */
#include "engine/shard/group/handover.h"

#include "engine/shard/group/features.h"

#define NEAR_NS SEC_NS /* the lag at which a switchover stops the clients */

static uint64_t now_of(const struct group *g)
{
	return clock_now(g->c->env->clock).v;
}

bool handover_bypasses_quorum(const struct group *g, uint32_t site)
{
	return (g->view.flags & VG_FLAG_TAKEN) != 0 || conductor_site_is_distant(g->c, site);
}

void handover_submit(struct group *g, const struct vg_view *v)
{
	if ((v->flags & VG_FLAG_TAKEN) != 0)
		(void)!authority_own_put(g->c->site.authority, v);
	else
		(void)!authority_give_back(g->c->site.authority, v);
}

void handover_propose(struct group *g, const struct vg_view *v)
{
	struct authority *a = g->c->site.authority;
	const struct vg_view *current = authority_view(a, &g->uuid);
	struct handover *h = &g->features->handover;

	if (current == NULL || current->cfg != g->view.cfg ||
	    (h->proposed_cfg == g->view.cfg && now_of(g) < h->propose_at.v))
		return;
	h->proposed_cfg = g->view.cfg;
	h->propose_at.v = now_of(g) + REQUEST_AGAIN_MS * MS_NS;
	handover_submit(g, v);
}

static void propose_flags(struct group *g, uint32_t flags)
{
	struct vg_view v = g->view;

	v.cfg++;
	v.flags = flags;
	handover_propose(g, &v);
}

struct lsn handover_durable_at(struct group *g, const struct vg_site *site)
{
	struct repl_source *source = group_source(g, site->id);
	struct repl_source_status ss = {0};

	if (ships_serve(g, site->id))
		return ships_delivered(g, site->id);
	if (source != NULL)
		repl_source_status(source, &ss);
	return ss.state == REPL_STREAMING ? ss.durable : (struct lsn){0};
}

static bool is_near(struct group *g, const struct vg_site *site)
{
	struct lsn durable = handover_durable_at(g, site);

	if (ships_serve(g, site->id))
		return durable.v >= g->features->handover.ship_until.v;
	return durable.v != 0 &&
	       lag_age_ns(&g->meter.lag, durable, clock_now(g->c->env->clock)) < NEAR_NS;
}

static void record_drained_sites(struct group *g)
{
	struct vg_view v = g->view;
	struct repl_peer_status peer;

	for (uint32_t i = 0; i < v.site_count; i++) {
		if (handover_durable_at(g, &v.site[i]).v < g->features->handover.quiesced.v ||
		    group_link_status(g, v.site[i].id, &peer) < 0)
			continue;
		if (v.site[i].mode == VG_SITE_SYNC && !vg_in_isr(&v, v.site[i].id))
			continue; /* it is about to rejoin */
		v.flags = (v.flags & ~VG_FLAG_RECALLED(i)) | VG_FLAG_SETTLED(i);
		v.site[i].replica = peer.store;
	}
	v.cfg++;
	if (v.flags != g->view.flags)
		handover_propose(g, &v);
}

static void make_next_view(struct group *g)
{
	const struct handover *h = &g->features->handover;
	bool local = handover_bypasses_quorum(g, h->target);
	struct vg_view v = g->view;

	if (local &&
	    (v.flags & VG_FLAG_TAKEN) == 0) { /* outrank whatever the quorum still decides */
		v.cfg += VG_GENERATION;
		v.epoch += authority_status(g->c->site.authority)->alone ? 0 : VG_GENERATION;
	}
	v.flags |= local ? VG_FLAGS_LOCAL : 0;
	vg_move(&v, h->target, h->incarnation, &h->store);
	v.flags |= VG_FLAG_PLANNED;
	if (local) /* the peer may open an epoch of its own before it hears of this */
		v.last_forced_epoch = v.epoch;
	g->features->next_view = v;
}

void handover_facts(struct group *g, struct rules_facts *f)
{
	const struct handover *h = &g->features->handover;

	if (!f->opened || !(h->irrevocable || (h->ready_cfg == g->view.cfg &&
					       h->ship_until.v == group_local_status(g).tail.v)))
		return;
	make_next_view(g);
	f->pause = true;
	f->next = &g->features->next_view;
}

static void note_ready(struct group *g)
{
	struct handover *h = &g->features->handover;
	struct repl_peer_status peer;

	if (group_link_status(g, h->target, &peer) < 0)
		return;
	h->incarnation = peer.incarnation;
	h->store = peer.store;
	h->ready_cfg = g->view.cfg;
	if (!g->eff.sealed)
		op_wake(&g->op);
}

/* After `demote`, another replica may have the right to promote itself. */
static bool has_rivals(struct group *g, const struct vg_site *target)
{
	return (g->view.flags & (VG_FLAGS_SETTLED | VG_FLAGS_RECALLED)) != 0 &&
	       rivals_exclude(g, vg_site_mask(&g->view, target->id)) != 0;
}

static void demoted_progress(struct group *g, const struct vg_site *target)
{
	struct handover *h = &g->features->handover;
	struct replica_status st;

	replica_status(replica_find(g->c->store, &g->uuid), &st);
	if (h->quiesced.v == 0 && g->io.ios == 0 && g->io.flight_count == 0 &&
	    st.commit.v == st.tail.v && !group_is_rolling_back(g))
		h->quiesced = h->ship_until = st.tail;
	if (h->quiesced.v != 0 && target != NULL)
		h->ship_until = st.tail;
	if (h->quiesced.v != 0 && target != NULL && g->io.flight_count == 0 &&
	    handover_durable_at(g, target).v == st.tail.v && !has_rivals(g, target))
		note_ready(g);
	else if (target == NULL && h->undo)
		propose_flags(g, g->view.flags & ~VG_FLAGS_DEMOTION);
	else if (target == NULL && h->quiesced.v != 0 && rivals_may_mark(g))
		record_drained_sites(g);
}

void handover_progress(struct group *g)
{
	struct handover *h = &g->features->handover;
	const struct vg_site *target = NULL;

	if (h->ready_cfg != 0 && handover_is_sealed(g) && handover_bypasses_quorum(g, h->target))
		h->irrevocable = true;
	h->ready_cfg = 0;
	if (!vg_is_demoted(&g->view))
		h->quiesced.v = 0;
	if (g->open_phase != OPEN_DONE || (h->target == 0 && !vg_is_demoted(&g->view)))
		return;
	if (g->eff.demoted)
		volume_revoke_all(g);
	if (handover_is_sealed(g) || !authority_may_decide(g->c->site.authority, &g->uuid))
		return;
	if (now_of(g) < h->deadline.v && vg_site_index(&g->view, h->target) >= 0)
		target = &g->view.site[vg_site_index(&g->view, h->target)];
	if (vg_is_demoted(&g->view)) {
		demoted_progress(g, target);
	} else if (target != NULL && is_near(g, target)) {
		h->undo = true;
		propose_flags(g, (g->view.flags & ~VG_FLAGS_DEMOTION) | VG_FLAG_DEMOTED);
	}
}

void handover_start(struct group *g, uint32_t target, struct mono_ns deadline)
{
	struct handover *h = &g->features->handover;

	if (handover_is_sealed(g))
		return;
	h->target = target;
	h->deadline = deadline;
	h->ship_until = g->io.told_commit;
}

bool handover_is_sealed(const struct group *g)
{
	return g->features->handover.irrevocable ||
	       (vg_is_demoted(&g->view) && rules_is_proposed(&g->rules, &g->view, VG_ADOPT));
}

bool handover_is_running(const struct group *g)
{
	const struct handover *h = &g->features->handover;

	return now_of(g) < h->deadline.v || handover_is_sealed(g) ||
	       (h->undo && vg_is_demoted(&g->view));
}

uint32_t handover_target(const struct group *g)
{
	return g->features->handover.target;
}

bool handover_is_quiesced(const struct group *g)
{
	return g->features->handover.quiesced.v != 0;
}

uint64_t handover_stored_cfg(const struct group *g, uint32_t site_index)
{
	return g->features->handover.stored_cfg[site_index];
}

void handover_keep_demoted(struct group *g)
{
	g->features->handover.undo = false;
}
