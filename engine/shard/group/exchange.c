/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Replacing an in-sync peer with a newcomer in one command of the quorum (rule R15).
 *
 * The newcomer follows as an asynchronous replica.  The primary first advances the configuration and
 * waits until the newcomer reports the new number, which no earlier process of that site can hold (R12).
 * When the newcomer is near the head, the primary pauses writes.  Once everything in its journal is
 * committed and durable at the newcomer, the rules propose the exchange as a transition
 * (R7).  A pause that does not lead to a proposal in time ends, and is retried later.
 *
 * The new peer then reattaches as a synchronous follower.  Writes stay paused for that too, with a deadline,
 * because their wait would count against the peer and could have it dropped as slow.
 */
#include "engine/base/seeded_bug.h"
#include "engine/shard/group/features.h"
#include "engine/shard/plan/plan.h"
#include "engine/store/snapshot_catalog.h"

#define WANTED_NS (2 * SEC_NS) /* a request lasts until the controller repeats it */
#define NEAR_NS (200 * MS_NS)  /* the age of the oldest write that the newcomer may lack */
#define PAUSE_NS (500 * MS_NS)
#define REATTACH_NS SEC_NS
#define RETRY_NS SEC_NS /* doubles after each failed pause */
#define RETRY_DOUBLINGS_MAX 5u
#define POLL_NS (20 * MS_NS)

static uint64_t now_ns(const struct group *g)
{
	return clock_now(g->c->env->clock).v;
}

static bool is_proposed(const struct group *g)
{
	return g->rules.proposed && g->rules.proposal.kind == VG_ADOPT;
}

static bool is_paused(const struct group *g)
{
	return g->features->exchange.pause_until.v != 0;
}

/* A new process of the newcomer, or a new newcomer, starts over. */
static void track_newcomer(struct group *g, uint32_t site)
{
	struct exchange *x = &g->features->exchange;
	const struct conductor_peer *p = group_peer(g, site);

	if (p == NULL || is_proposed(g) ||
	    (x->site == site && x->epoch == g->view.epoch && x->incarnation == p->incarnation))
		return;
	*x = (struct exchange){.site = site,
			       .epoch = g->view.epoch,
			       .incarnation = p->incarnation,
			       .seen_cfg = g->view.cfg};
}

void exchange_request(struct group *g)
{
	track_newcomer(g, g->view.config.relocation.to);
	g->features->exchange.wanted_until.v = now_ns(g) + WANTED_NS;
	op_wake(&g->op);
}

void exchange_answered(struct group *g, uint32_t site, uint64_t earned_cfg)
{
	struct exchange *x = &g->features->exchange;

	if (x->site != site)
		return;
	track_newcomer(g, site);
	x->earned_cfg = earned_cfg;
}

/* If the exchange has won, the newcomer is a peer from this step on. */
static void resolve(struct group *g)
{
	const struct exchange x = g->features->exchange;
	const struct conductor_peer *link = group_peer(g, x.site);
	struct sync_peer *p = group_sync_peer(g, x.site);

	if (g->view.epoch != x.epoch || p == NULL || !vg_in_isr(&g->view, x.site))
		return;
	g->features->exchange = (struct exchange){.reattach_until = {now_ns(g) + REATTACH_NS}};
	p->floor_cfg = g->view.site[vg_site_index(&g->view, x.site)].joined;
	if (link == NULL || link->incarnation != x.incarnation)
		tenure_peer_restarted(g, p, &(struct tenure_restart){0});
}

static bool awaits_reattach(struct group *g)
{
	struct exchange *x = &g->features->exchange;

	for (uint32_t i = 0; i < GROUP_SOURCES_MAX && x->reattach_until.v != 0; i++) {
		const struct group_source *s = &g->send.sources[i];
		struct repl_source_status ss;

		if (s->site == 0 ||
		    (g->view.config.relocation.to != 0 &&
		     s->site != g->view.config.relocation.to) ||
		    s->at_commit)
			continue;
		repl_source_status(s->source, &ss);
		if (ss.state == REPL_STREAMING)
			x->reattach_until.v = 0;
	}
	return now_ns(g) < x->reattach_until.v;
}

/* Whether the exchange can go on at all.  Fills in the newcomer's session. */
static bool is_possible(struct group *g, struct repl_source_status *ret)
{
	const struct exchange *x = &g->features->exchange;
	const struct vg_relocation *r = &g->view.config.relocation;
	struct repl_source *source = group_source(g, x->site);

	if (g->eff.role != RULES_PRIMARY || g->c->stopping || now_ns(g) >= x->wanted_until.v ||
	    source == NULL || r->to != x->site || vg_is_sync(&g->view, r->to) ||
	    r->from == g->c->o.site || !vg_in_isr(&g->view, r->from) ||
	    (g->view.flags & (VG_FLAG_TAKEN | VG_FLAG_GIVEN | VG_FLAG_DEMOTED)) != 0)
		return false;
	repl_source_status(source, ret);
	return ret->state == REPL_STREAMING && ret->incarnation == x->incarnation &&
	       g->eff.may_read && !g->rules.proposed && !handover_is_running(g) &&
	       !group_is_rolling_back(g) && g->features->tenure.shared == 0 &&
	       authority_has_quorum(g->c->site.authority);
}

static bool may_propose(struct group *g)
{
	struct exchange *x = &g->features->exchange;

	if (now_ns(g) < x->propose_at.v)
		return false;
	x->propose_at.v = now_ns(g) + REQUEST_AGAIN_MS * MS_NS;
	return true;
}

void exchange_facts(struct group *g, struct rules_facts *f)
{
	const struct exchange *x = &g->features->exchange;
	struct repl_source_status newcomer;
	struct repl_peer_status link;

	if (is_proposed(g))
		resolve(g);
	f->hold_writes = awaits_reattach(g);
	f->pause = is_paused(g);
	if (!f->pause || g->view.epoch != x->epoch || !is_possible(g, &newcomer) ||
	    group_link_status(g, x->site, &link) < 0 ||
	    (newcomer.durable.v < group_local_status(g).tail.v &&
	     !SEEDED_BUG(g->c->o.mutant, PLAN_MUTANT_EXCHANGE_BEHIND)))
		return;
	g->features->next_view = g->view;
	plan_exchange(&g->features->next_view, &link.store, x->earned_cfg);
	f->next = &g->features->next_view;
}

static void end_pause(struct group *g)
{
	struct exchange *x = &g->features->exchange;

	x->pause_until.v = 0;
	x->retry_at.v = now_ns(g) + (RETRY_NS << x->failures);
	x->failures += x->failures < RETRY_DOUBLINGS_MAX;
	op_wake(&g->op);
}

static void step_unpaused(struct group *g, const struct repl_source_status *newcomer)
{
	struct exchange *x = &g->features->exchange;
	struct mono_ns now = {now_ns(g)};

	if (g->view.cfg <= x->seen_cfg && may_propose(g))
		conductor_propose(g->c, &(struct vg_cmd){.kind = VG_TOUCH,
							 .vg = g->uuid,
							 .cfg = g->view.cfg,
							 .from = g->c->o.site,
							 .site = g->c->o.site});
	if (x->earned_cfg <= x->seen_cfg || now.v < x->retry_at.v ||
	    lag_age_ns(&g->meter.lag, newcomer->durable, now) > NEAR_NS)
		return;
	x->pause_until.v = now.v + PAUSE_NS;
	op_wake(&g->op);
}

void exchange_progress(struct group *g, const struct rules_facts *f)
{
	struct exchange *x = &g->features->exchange;
	struct repl_source_status newcomer;
	bool possible;

	if ((f->hold_writes || now_ns(g) < x->wanted_until.v) &&
	    g->eff.next.v > now_ns(g) + POLL_NS)
		g->eff.next.v = now_ns(g) + POLL_NS;
	if (x->site == 0)
		return;
	track_newcomer(g, x->site);
	possible = is_possible(g, &newcomer);
	if (is_paused(g) && (!possible || now_ns(g) >= x->pause_until.v))
		end_pause(g); /* after a proposal, the rules keep the group paused */
	else if (!is_paused(g) && possible)
		step_unpaused(g, &newcomer);
}

bool group_site_has_snapshots(const struct group *g, uint32_t site)
{
	struct snapshot_info info;
	struct earlier_one wanted;
	uint32_t cursor = 0;

	if (site == g->c->o.site)
		return !snapshot_sync_is_pending(g) && snapshot_sync_wanted(g, &wanted) == 0;
	if (group_replica(g) == NULL || (!replica_has_tombstones(group_replica(g)) &&
					 !replica_snapshot_next(group_replica(g), &cursor, &info)))
		return true;
	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++)
		if (g->features->earlier.sites[i].site == site)
			return g->features->earlier.sites[i].known &&
			       g->features->earlier.sites[i].lacks.count == 0;
	return false;
}

bool snapshot_is_shipping_base(const struct snapshot_info *info)
{
	return ship_is_made(info->flags, info->name);
}
