/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The links of a shard to the shards of other sites.
 *
 * engine/repl maintains the sessions.  We notice when one begins or ends and inform the groups that are
 * routed over it.  Events describe the site as a whole: it is up while any of its links is.
 */
#include "engine/shard/core/private.h"

void links_init(struct conductor *c, uint32_t slot, uint32_t site)
{
	struct peer_site *s = &c->peers[slot];
	struct mono_ns now = clock_now(c->env->clock);

	c->peer_hints[site % PEER_HINTS] = (uint8_t)slot;
	c->link_changes = 0;
	*s = (struct peer_site){.site = site, .link_count = 1};
	s->nowhere = (struct conductor_peer){
		.site = site, .link = repl_link(site, SHARD_NONE), .lost_at = now};
	for (uint32_t shard = 0; shard < SHARDS_MAX; shard++) {
		s->links[shard] = s->nowhere;
		s->links[shard].link = repl_link(site, shard);
	}
}

static bool has_other_link(const struct peer_site *s, uint32_t shard)
{
	for (uint32_t i = 0; i < s->link_count; i++)
		if (i != shard && s->links[i].up)
			return true;
	return false;
}

static void session_began(struct conductor *c, struct peer_site *s, struct conductor_peer *p,
			  const struct repl_peer_status *ps)
{
	if (p->incarnation != ps->incarnation) /* its groups get time to be found */
		s->nowhere.lost_at = clock_now(c->env->clock);
	s->seen = true;
	s->sharded = ps->sharded;
	s->level = ps->level;
	p->flapping.returned_ms = clock_now(c->env->clock).v / MS_NS;
	p->wants_views = false;
	p->ask_at.v = 0;
	p->gone = false; /* what it said in an older session is over */
	p->session = ps->session;
	p->incarnation = ps->incarnation;
	p->lineage = ps->lineage;
	c->routing.due = c->endpoints.due = true;
	p->offer_due = true;
}

static bool concerns(const struct group *g, uint32_t site)
{
	return !g->known.view_seen || vg_site_index(&g->view, site) >= 0 ||
	       group_route(g, site)->site != 0;
}

static void link_changed(struct conductor *c, struct peer_site *s, uint32_t shard,
			 const struct repl_peer_status *ps)
{
	struct conductor_peer *p = &s->links[shard];
	bool was_up = p->up, was_gone = p->gone;

	if (was_up) /* silence began before the session was given up for it */
		p->lost_at = ps->last_heard.v != 0 ? ps->last_heard : clock_now(c->env->clock);
	if (was_up && !was_gone)
		flapping_note_loss(&p->flapping, clock_now(c->env->clock).v / MS_NS);
	if (!has_other_link(s, shard))
		conductor_event(c, EVENT_PEER, NULL, was_up ? "up" : "down", ps->up ? "up" : "down",
				0, 0, "%s: %s", conductor_site_name(c, p->site),
				ps->up ? "connected" : ps->error);
	p->up = ps->up;
	if (p->up)
		session_began(c, s, p, ps);
	LIST_FOR_EACH(n, &c->groups) {
		struct group *g = container_of(n, struct group, link);

		if (!concerns(g, s->site))
			continue;
		group_link_changed(g,
				   was_up && group_route(g, s->site)->shard == shard ? p->site : 0,
				   was_gone);
		if (!peer_is_sharded(s))
			(void)route_offer(g, s->site, 0);
		op_wake(&g->op);
	}
}

void links_progress(struct conductor *c)
{
	if (c->link_changes == repl_link_changes(c->repl))
		return;
	c->link_changes = repl_link_changes(c->repl);
	for (struct peer_site *s = c->peers; s < c->peers + c->peer_count; s++) {
		for (uint32_t shard = 0; shard < SHARDS_MAX; shard++) {
			const struct conductor_peer *p = &s->links[shard];
			struct repl_peer_status ps;

			if (repl_peer_status(c->repl, p->link, &ps) < 0) {
				if (!p->up)
					continue;
				ps = (struct repl_peer_status){.error = "it was removed"};
			}
			if (shard >= s->link_count)
				s->link_count = shard + 1;
			if (ps.up != p->up || (ps.up && ps.session != p->session))
				link_changed(c, s, shard, &ps);
		}
	}
}
