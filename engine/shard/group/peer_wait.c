/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Waiting for the in-sync peer after a restart.
 *
 * A process that has neither served nor followed a group knows only what its disk holds.  The disk
 * cannot prove that it has every acknowledged write: a corrupt last record looks like a write that
 * the crash interrupted, and a recent copy of the store looks like the store.  The other in-sync
 * site can, so the process asks for its journal tail before it claims the group (J4).
 *
 * After both sites have crashed, one of them always starts first.  If only the daemon restarted,
 * the journal watermark shows whether the disk is complete (tenure.c), and the site asks for
 * timers.peer_wait before it claims.  Without a watermark, as after a reboot, nothing does, and
 * timers.peer_wait_reboot applies.  An unlimited wait ends only when an operator accepts the loss.
 *
 * A group gets a watermark once this site is known to have every acknowledged write.  Restarting
 * the daemon therefore neither ends the doubt after a reboot nor hides a loss.
 */
#include "engine/shard/group/peer_wait.h"

#include "engine/base/saturate.h"
#include "engine/shard/group/features.h"
#include "engine/store/watermark.h"

bool peer_wait_follows_reboot(const struct group *g)
{
	struct replica *r = replica_find(g->c->store, &g->uuid);

	return r == NULL || watermark_get(r).v == 0;
}

static uint64_t limit_ms(const struct group *g)
{
	const struct membership_facts f = tenure_membership(g);

	return membership_wait_ms(&f, !peer_wait_follows_reboot(g));
}

bool peer_wait_needs_operator(const struct group *g)
{
	return g->eff.waits_memory &&
	       (g->view.config.ack == VG_ACK_RECEIVED || limit_ms(g) == PEER_WAIT_FOREVER);
}

uint64_t peer_wait_left_ms(const struct group *g)
{
	uint64_t waited_ns = clock_now(g->c->env->clock).v - g->features->peer_wait.since.v;

	if (!g->eff.waits_memory || peer_wait_needs_operator(g))
		return 0;
	return sub_or_zero(limit_ms(g), waited_ns / MS_NS) + 1;
}

bool peer_wait_peer_is_replaced(const struct group *g, uint32_t site)
{
	const struct sync_peer *p = group_sync_peer(g, site);
	struct repl_peer_status ps;

	if (g->claim.whole || !peer_wait_follows_reboot(g) || limit_ms(g) != PEER_WAIT_FOREVER ||
	    p == NULL || group_link_status(g, site, &ps) < 0 || !ps.up)
		return false;
	return vg_is_replaced(&g->view, site, &ps.store) || ps.incarnation == p->empty_incarnation;
}

/* The peer's commit LSN lags after a crash, so any write that only it has may have been acknowledged. */
bool peer_wait_yields(const struct group *g, const struct link_tail *peer)
{
	return !g->claim.whole && peer_wait_follows_reboot(g) && !peer->has_hole &&
	       peer->durable.v > group_local_status(g).tail.v;
}

/* A follower has received every acknowledged write before all of them are durable. */
static void keep_watermark(struct group *g)
{
	struct peer_wait *w = &g->features->peer_wait;
	struct replica *r = replica_find(g->c->store, &g->uuid);
	struct replica_status st;

	if (!g->claim.whole || r == NULL)
		return;
	if (!w->disk_is_complete) {
		replica_status(r, &st);
		if (w->complete_at.v == 0 || st.tail.v < w->complete_at.v)
			w->complete_at = st.tail;
		w->disk_is_complete = st.durable.v >= w->complete_at.v;
	}
	if (w->disk_is_complete)
		watermark_set(r);
}

static void report_unconfirmed_claim(struct group *g, const struct sync_peer *p)
{
	struct peer_wait *w = &g->features->peer_wait;
	bool claims = g->eff.propose && g->eff.cmd.kind == VG_CLAIM;

	if (!claims || g->claim.whole || g->eff.cmd.keep != 0 ||
	    p->tail.state != RULES_TAIL_SILENT || w->reported_epoch == g->view.epoch)
		return;
	w->reported_epoch = g->view.epoch;
	conductor_event(g->c, EVENT_ROLE, g, "waiting", "claiming", 0, 0,
			"%s did not answer after this site restarted, so their journals were not "
			"compared; if it has more writes, it will keep them as a branch",
			conductor_site_name(g->c, p->site));
}

void peer_wait_step(struct group *g)
{
	keep_watermark(g);
	FOR_EACH_SYNC_PEER(p, g) {
		report_unconfirmed_claim(g, p);
	}
}

void peer_wait_facts(struct group *g, struct rules_facts *f)
{
	struct peer_wait *w = &g->features->peer_wait;
	struct membership_facts m;

	if (g->eff.role != RULES_CLAIMANT || w->since.v == 0)
		w->since = f->now;
	if (g->claim.whole || f->view == NULL)
		return;
	m = tenure_membership(g);
	f->awaits_peer =
		membership_awaits_peers(&m, !peer_wait_follows_reboot(g), w->since, f->take_over);
}
