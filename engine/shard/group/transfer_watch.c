/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The transfers of a primary to its replicas.
 *
 * We sample what each replica holds and what its source is doing, and sched/policy/transfer.c judges
 * that.  The configured mode matters only for when a transfer is due, and for the age that is normal.
 */
#include "engine/shard/group/transfer_watch.h"

#include "engine/base/saturate.h"
#include "engine/shard/group/features.h"

#define BACKLOG_S 2.0	   /* a stream that lags less has no end to wait for */
#define STREAM_LATE_S 30.0 /* without an RPO */
#define LAGGING_S 300U	   /* as in the alert ReplicaLagging */

static bool is_due(const struct group *g, const struct vg_site *site)
{
	struct ship_status ship;

	return site->mode != VG_SITE_SNAPSHOT ||
	       (!vg_is_demoted(&g->view) && ships_status(g, site->id, &ship) && ship.next.v == 0);
}

static uint64_t detour_of(struct group *g, uint32_t site)
{
	const struct repl_source *earlier = earlier_source(g, site);
	struct repl_source_status ss = {0};

	if (earlier != NULL)
		repl_source_status(earlier, &ss);
	return ss.base_bytes_done - ss.base_bytes_left;
}

static struct transfer_facts facts_of(struct group *g, const struct vg_site *site)
{
	const struct conductor_peer *link = group_peer(g, site->id);
	const struct repl_source *source = group_source(g, site->id);
	struct transfer_facts f = {.now = clock_now(g->c->env->clock),
				   .connected = link != NULL && link->up,
				   .commit = g->io.told_commit.v};
	struct repl_source_status ss;
	struct lsn held;

	f.held = group_mark(g, site->id, &held) ? held.v : 0;
	f.owed = f.held < f.commit && !site_set_has(&g->send.paused, site->id) &&
		 (source != NULL || is_due(g, site));
	if (source == NULL)
		return f;
	repl_source_status(source, &ss);
	f.session = ss.pair_session;
	f.attempt = ss.state == REPL_STAGING ? ss.copy_begun.v : 0;
	f.owed |= f.attempt != 0;
	f.ships = ss.ships;
	f.detour = ss.ships ? detour_of(g, site->id) : 0;
	f.done_bytes = ss.base_bytes_done;
	f.left_bytes = ss.base_bytes_left;
	f.received = ss.received.v;
	f.link_bytes = ss.link_bytes;
	return f;
}

void transfer_watch_sample(struct group *g)
{
	for (uint32_t i = 0; i < g->view.site_count; i++) {
		struct transfer_watch *w = &g->features->recovery.transfers[i];
		const struct vg_site *site = &g->view.site[i];
		struct transfer_facts f;

		if (site->id == g->c->o.site)
			continue;
		if (w->site != site->id)
			*w = (struct transfer_watch){.site = site->id};
		f = facts_of(g, site);
		transfer_sample(&w->transfer, &f);
	}
}

static bool describe_copy(const struct repl_source *source, const char *kind,
			  struct transfer_status *ret)
{
	struct repl_source_status ss;

	if (source == NULL)
		return false;
	repl_source_status(source, &ss);
	if (ss.state != REPL_STAGING)
		return false;
	ret->kind = kind;
	ret->done_bytes = ss.base_bytes_done;
	ret->left_bytes = ss.base_bytes_left;
	ret->left_seconds = (double)ss.base_left_ns / 1e9;
	return true;
}

static void describe_backfill(const struct group *g, uint32_t site, struct transfer_status *ret)
{
	struct repl_source_status ss;
	uint64_t ms;

	if (!describe_copy(earlier_source(g, site), "snapshot", ret))
		return;
	repl_source_status(earlier_source(g, site), &ss);
	ms = (clock_now(g->c->env->clock).v - ss.copy_begun.v) / MS_NS;
	ret->link_bytes_s = ss.link_bytes * 1000 / max_u64(ms, 1000);
}

static void describe(struct group *g, const struct transfer *t, struct group_peer_status *p)
{
	const struct repl_source *source = group_source(g, p->site);
	struct transfer_status *s = &p->transfer;

	if (describe_copy(source, p->resync_rung, s)) {
		if (!t->last.ships && t->last.attempt != 0 && t->last.received != 0)
			s->left_bytes += sub_or_zero(t->last.commit, t->last.received);
	} else if (source != NULL && !t->last.ships && p->durable_known &&
		   (p->lag_seconds >= BACKLOG_S || p->resync_rung[0] != '\0')) {
		struct lsn held = {t->last.held};

		(void)group_mark(g, p->site, &held); /* as recent as the lag */
		s->kind = "journal";
		s->done_bytes = sub_or_zero(held.v, t->held_before);
		s->left_bytes = p->lag_bytes;
	} else {
		describe_backfill(g, p->site, s);
		return;
	}
	if (s->link_bytes_s != 0 || transfer_is_stalled(t))
		s->left_seconds = transfer_left_seconds(t, s->left_bytes);
	p->resync_eta_seconds = s->left_seconds;
}

static void judge(const struct group *g, const struct transfer *t, struct group_peer_status *p)
{
	uint64_t goal_s = g->view.config.rpo_s;
	bool late = p->rpo_missed || p->rpo_at_risk;

	p->transfer.stalled = transfer_is_stalled(t);
	p->transfer.restarts = transfer_keeps_restarting(t);
	if (goal_s == 0) {
		goal_s = LAGGING_S + 2ULL * p->ship_every_s;
		late = p->recovery_age_seconds >
		       (t->shipment_bytes != 0 ? (double)goal_s : STREAM_LATE_S);
	}
	if (t->shipment_bytes != 0 && p->recovery_time.v == 0)
		return; /* the size of a first copy says nothing about later ones */
	if (late || p->transfer.restarts)
		p->transfer.needed_bytes_s = transfer_needed_bytes_s(t, goal_s * SEC_NS);
}

void transfer_watch_status(struct group *g, struct group_peer_status *p)
{
	const struct transfer_watch *w =
		&g->features->recovery.transfers[vg_site_index(&g->view, p->site)];

	if (w->site != p->site || !p->connected)
		return;
	p->transfer.link_bytes_s = transfer_link_bytes_s(&w->transfer);
	describe(g, &w->transfer, p);
	if (p->is_async && (p->fault == ASYNC_OK || p->fault == ASYNC_INCOMPLETE) &&
	    p->ship_limit == NULL)
		judge(g, &w->transfer, p);
}
