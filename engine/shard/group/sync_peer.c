/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The records of a group's synchronous peers, and the facts about them for the rules.
 *
 * A record belongs to one site from the view that makes it a peer to the view that removes it.  The
 * rules and the write path keep their own state about that site under the same index.
 */
#include "engine/shard/group/features.h"

void sync_peers_follow_view(struct group *g)
{
	const struct vg_peers peers = vg_peers(&g->view, g->c->o.site);

	FOR_EACH_SYNC_PEER(p, g) {
		if (!vg_is_peer(&g->view, g->c->o.site, p->site))
			*p = (struct sync_peer){0};
	}
	for (uint32_t i = 0; i < peers.count; i++)
		for (uint32_t k = 0; k < VG_PEERS_MAX && group_sync_peer(g, peers.ids[i]) == NULL;
		     k++)
			if (g->peers[k].site == 0)
				g->peers[k].site = peers.ids[i];
}

void sync_peers_end_epoch(struct group *g)
{
	FOR_EACH_SYNC_PEER(p, g) {
		p->confirmed = p->unstable_since.v = 0;
		p->flow = (struct flow){0};
	}
}

static void link_facts(const struct group *g, const struct sync_peer *p, struct rules_peer_facts *f)
{
	const struct conductor_peer *link = group_peer(g, p->site);
	struct repl_peer_status ps;

	f->heard = g->c->boot;
	if (link == NULL || group_link_status(g, p->site, &ps) < 0)
		return;
	f->up = ps.up;
	f->gone = link->gone;
	f->heard = ps.up || ps.last_heard.v > link->lost_at.v ? ps.last_heard : link->lost_at;
	f->incarnation = ps.incarnation;
	f->store = ps.store;
	f->floor_cfg = p->floor_cfg;
}

static void source_facts(const struct group *g, const struct rules_facts *all,
			 struct rules_peer_facts *f)
{
	const struct repl_source *source = group_source(g, f->site);
	struct repl_source_status ss;

	if (source == NULL)
		return;
	repl_source_status(source, &ss);
	f->source_ready = ss.state == REPL_STREAMING && !snapshot_sync_holds_back(g, f->site);
	f->source_durable = ss.durable;
	f->source_short =
		ss.state == REPL_STAGING ||
		(ss.state == REPL_CATCHING_UP && ss.durable.v != 0 && ss.durable.v < all->commit.v);
	f->source_asked = ss.asked;
	f->behind_ns = lag_age_ns(&g->meter.lag, ss.durable, all->now);
}

static struct mono_ns oldest_unacknowledged(const struct group *g, struct lsn durable)
{
	LIST_FOR_EACH(n, &g->io.flights) {
		const struct flight *f = container_of(n, struct flight, link);

		if (f->record == g->io.stuck)
			break; /* not appended here yet, not offered to the peer */
		/* Dropping the peer gains nothing while the local journal is as late. */
		if (f->end.v > durable.v)
			return g->eff.from_memory ? f->at : f->durable_at;
	}
	return (struct mono_ns){0};
}

/* J12: what a member has received must become durable there within the time that a write has. */
static void track_unstable(const struct group *g, struct sync_peer *p, struct lsn visible,
			   struct rules_peer_facts *f)
{
	if (g->view.config.ack != VG_ACK_RECEIVED || f->source_durable.v >= visible.v ||
	    !vg_in_isr(&g->view, p->site))
		p->unstable_since.v = 0;
	else if (p->unstable_since.v == 0 || f->source_durable.v > p->unstable_at.v)
		p->unstable_since = clock_now(g->c->env->clock);
	p->unstable_at = f->source_durable;
	if (p->unstable_since.v != 0 &&
	    (f->unacked_since.v == 0 || p->unstable_since.v < f->unacked_since.v))
		f->unacked_since = p->unstable_since;
}

void sync_peers_facts(struct group *g, struct lsn visible, struct rules_facts *all)
{
	FOR_EACH_SYNC_PEER(p, g) {
		struct rules_peer_facts *f = &all->peers[p - g->peers];

		f->site = p->site;
		link_facts(g, p, f);
		source_facts(g, all, f);
		tail_query_facts(g, p, all);
		if (site_set_has(&g->eff.ack_sites, p->site))
			f->unacked_since = oldest_unacknowledged(g, f->source_durable);
		if (g->open_phase == OPEN_DONE)
			track_unstable(g, p, visible, f);
		f->unacked_since = flow_waiting_since(g, p, f->unacked_since);
		f->slow = slow_peer_look(g, p, all->now.v);
	}
}

struct mono_ns sync_peers_waiting_since(const struct group *g, const struct flight *f)
{
	struct mono_ns since = {0};

	FOR_EACH_SYNC_PEER(p, g) {
		struct mono_ns own = flow_waiting_since(g, p, f->at);

		if (site_set_has(&g->eff.ack_sites, p->site) && !f->timed_at[p - g->peers] &&
		    (since.v == 0 || own.v < since.v))
			since = own;
	}
	return since.v != 0 ? since : flow_waiting_since(g, &g->peers[0], f->at);
}
