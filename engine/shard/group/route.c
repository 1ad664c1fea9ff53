/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which shard of another site has a group.
 *
 * Sites place groups independently, so a shard asks all shards of a sharded peer about the groups for which
 * it has no working route.  A question, a ping or an attach also shows that its sender has the group.  A
 * route holds for one process at the other end, because shard numbers can change with a restart.
 *
 * For the rules of a group, the shard at the end of its route is the peer.  Without a route the peer is
 * unreachable, and a new route is a restart of the peer, perhaps with another disk.  A route never changes
 * while its shard is connected and still has the group, so a copy of the peer cannot displace the original.
 */

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/shard/group/features.h"
#include "engine/shard/group/store_choice.h"
#include "engine/shard/state/move_record.h"
#include "engine/store/admission.h"

#define FULL_ROUND_NS SEC_NS
#define DORMANT_ROUND_NS (10 * SEC_NS)
#define OFFERS_NS (3 * SEC_NS) /* after a start, for all shards of a peer to connect */
#define WITHDRAWN UINT64_MAX   /* in place of an incarnation */

enum { ANSWER, QUESTION }; /* link_group.role */

static struct route route_to(const struct peer_site *s, uint32_t shard)
{
	return (struct route){.site = s->site,
			      .shard = shard,
			      .incarnation = s->links[shard].incarnation,
			      .lineage = s->links[shard].lineage};
}

/* The view names the store of that shard, and not the one at the end of the route. */
static bool has_moved_to(const struct group *g, const struct peer_site *s, uint32_t shard)
{
	const struct vg_view *v = authority_view(g->c->site.authority, &g->uuid);
	struct repl_peer_status now, offered;

	return v != NULL && group_link_status(g, s->site, &now) == 0 &&
	       repl_peer_status(g->c->repl, s->links[shard].link, &offered) == 0 &&
	       vg_is_replaced(v, s->site, &now.store) &&
	       !vg_is_replaced(v, s->site, &offered.store);
}

bool route_offer(struct group *g, uint32_t site, uint32_t shard)
{
	const struct peer_site *s = conductor_peer(g->c, site);
	struct route *r;
	struct repl_peer_status ps;
	struct tenure_restart restart;
	bool restarted;

	if (s == NULL || !s->links[shard].up)
		return false;
	r = PEER_TABLE_TAKE(g->routes, &g->view, site);
	if (r->shard == shard && r->incarnation == s->links[shard].incarnation)
		return true;
	if (r->shard != shard && group_peer(g, site)->up && !has_moved_to(g, s, shard)) {
		r->contested = true;
		return false;
	}
	if (SEEDED_BUG(g->c->o.mutant, RULES_MUTANT_ROUTE_STICKS) && r->incarnation != 0 &&
	    r->shard != shard)
		return false;
	restarted = r->incarnation != 0;
	restart = (struct tenure_restart){
		.closed = repl_peer_status(g->c->repl, s->links[r->shard].link, &ps) == 0 &&
			  ps.closed_by == r->incarnation,
		.old_lineage = r->lineage,
		.new_lineage = s->links[shard].lineage};
	*r = route_to(s, shard);
	if (restarted && group_sync_peer(g, site) != NULL)
		tenure_peer_restarted(g, group_sync_peer(g, site), &restart);
	g->follow.follow_next.v = 0;
	op_wake(&g->op);
	return true;
}

struct group *route_group(struct conductor *c, const struct link_msg *m, const struct uuid *group)
{
	struct group *g = conductor_group(c, group);

	return g != NULL && route_offer(g, m->site, m->shard) ? g : NULL;
}

/* A site with one store needs no question, but its process must be noted to recognize a restart. */
void routes_follow_view(struct group *g)
{
	for (uint32_t i = 0; i < g->view.site_count; i++) {
		const struct peer_site *s = conductor_peer(g->c, g->view.site[i].id);

		if (s != NULL && !peer_is_sharded(s) && group_route(g, s->site)->incarnation == 0)
			*PEER_TABLE_TAKE(g->routes, &g->view, s->site) = route_to(s, 0);
	}
}

/* Every message also describes its sender: writable space, groups, and the shards of its site. */
static void message_begin(const struct conductor *c, struct link_msg *m)
{
	*m = (struct link_msg){.kind = LINK_ROUTES};
	m->room.free = c->store_failed || c->stopping ? 0 : store_writable_bytes(c->store);
	if (store_is_draining(c->store))
		m->room.free = 0;
	m->room.used = c->group_count;
	m->room.reserve = c->o.map != NULL ? c->o.map->shard_count : 1;
}

/* No quorum vouches for the view, so its list of sites may be out of date. */
static bool may_be_anywhere(const struct group *g)
{
	const struct authority *a = g->c->site.authority;

	return !g->known.view_seen || authority_status(a)->alone || authority_status(a)->told ||
	       authority_is_held(a, &g->uuid);
}

static bool lacks_route(const struct group *g, uint32_t site)
{
	const struct conductor_peer *p = group_peer(g, site);

	return p != NULL && (!p->up || group_route(g, site)->contested);
}

/* The sites to which a question is due, as a site_filter. */
static uint64_t sites_to_ask(const struct conductor *c, bool full)
{
	uint64_t sites = 0;

	LIST_FOR_EACH(n, &c->groups) {
		const struct group *g = container_of(n, struct group, link);

		if (full && may_be_anywhere(g))
			return UINT64_MAX;
		for (uint32_t i = 0; i < g->view.site_count; i++)
			if (lacks_route(g, g->view.site[i].id))
				sites |= site_filter(g->view.site[i].id);
	}
	return sites;
}

/* Leaves the last questions in c->msg. */
static void ask(struct conductor *c, const struct conductor_peer *p, bool full)
{
	struct link_msg *m = &c->msg;

	LIST_FOR_EACH(n, &c->groups) {
		const struct group *g = container_of(n, struct group, link);

		if ((vg_site_index(&g->view, p->site) < 0 && !(full && may_be_anywhere(g))) ||
		    !lacks_route(g, p->site))
			continue;
		if (g->known.departed)
			continue;
		if (m->group_count == LINK_GROUPS_MAX) {
			(void)repl_link_send(c->repl, p->link, m);
			m->group_count = 0;
		}
		m->groups[m->group_count++] =
			(struct link_group){.group = g->uuid, .role = QUESTION, .granted = 1};
	}
}

static bool needs_routes(const struct conductor *c, const struct peer_site *s)
{
	return c->o.map != NULL || peer_is_sharded(s);
}

static void send_round(struct conductor *c, bool full, bool with_dormant)
{
	uint64_t sites = sites_to_ask(c, full);

	FOR_EACH_LINK(p, c) {
		bool asks = (sites & site_filter(p->site)) != 0;
		bool offers = full && (with_dormant || p->offer_due ||
				       !(link_is_dormant(c, p) || link_is_quiet(c, p)));

		if (!p->up || (!asks && !offers) || !needs_routes(c, conductor_peer(c, p->site)))
			continue;
		p->offer_due = false;
		message_begin(c, &c->msg);
		if (asks)
			ask(c, p, full);
		if (offers || c->msg.group_count > 0)
			(void)repl_link_send(c->repl, p->link, &c->msg);
	}
}

void routes_progress(struct conductor *c)
{
	struct routing *r = &c->routing;
	uint64_t now = clock_now(c->env->clock).v;
	bool full = r->due || now >= r->next_full.v;
	bool with_dormant = full && now >= r->next_dormant.v, needed = false;

	if (!full && now < r->next.v)
		return;
	r->due = false;
	r->next.v = now + c->o.timers.ping_ms * MS_NS / 2;
	if (full)
		r->next_full.v = now + FULL_ROUND_NS;
	if (with_dormant)
		r->next_dormant.v = now + DORMANT_ROUND_NS;
	for (uint32_t i = 0; i < c->peer_count && !needed; i++)
		needed = needs_routes(c, &c->peers[i]);
	if (needed)
		send_round(c, full, with_dormant);
}

/* The shard at the end of the group's route has answered. */
static void route_confirm(struct group *g, uint32_t site, bool has_group)
{
	struct route *r = PEER_TABLE_TAKE(g->routes, &g->view, site);

	r->contested = false;
	if (has_group)
		return;
	r->incarnation = WITHDRAWN;
	group_source_end(g, site);
	op_wake(&g->op);
}

void routes_told(struct conductor *c, const struct link_msg *m)
{
	struct conductor_peer *p = link_of(c, m->site, m->shard);
	struct link_msg *answer = &c->msg;

	if (p == NULL)
		return;
	p->offered_bytes = m->room.free;
	p->group_count = (uint32_t)m->room.used;
	p->offer_session = m->session;
	if (m->room.reserve <= SHARDS_MAX)
		conductor_peer(c, m->site)->shard_count = (uint32_t)m->room.reserve;
	repl_set_shards(c->repl, m->site, (uint32_t)m->room.reserve);
	message_begin(c, answer);
	for (const struct link_group *lg = m->groups; lg < m->groups + m->group_count; lg++) {
		struct group *g = conductor_group(c, &lg->group);

		if (g != NULL && g->known.departed)
			g = NULL;
		if (g != NULL && lg->granted != 0)
			(void)route_offer(g, m->site, m->shard);
		if (lg->role == QUESTION)
			answer->groups[answer->group_count++] = (struct link_group){
				.group = lg->group, .role = ANSWER, .granted = g != NULL};
		else if (g != NULL && group_peer(g, m->site) == p)
			route_confirm(g, m->site, lg->granted != 0);
	}
	if (answer->group_count > 0)
		(void)link_reply(c, m, answer);
}

bool route_awaits_offers(struct conductor *c, uint32_t site)
{
	const struct peer_site *s = conductor_peer(c, site);

	if (s == NULL || clock_now(c->env->clock).v >= s->nowhere.lost_at.v + OFFERS_NS)
		return false;
	if (!peer_is_sharded(s)) /* until it connects, assume that it is set up like this site */
		return !s->seen && c->o.map != NULL;
	for (const struct conductor_peer *p = s->links; p < s->links + s->shard_count; p++)
		if (!p->up || p->offer_session != p->session)
			return true;
	return s->shard_count == 0;
}

/* Nil if the link is down. */
static struct uuid store_of(const struct conductor *c, const struct conductor_peer *p)
{
	struct repl_peer_status ps;

	if (!p->up || p->gone || repl_peer_status(c->repl, p->link, &ps) < 0)
		return (struct uuid){{0}};
	return ps.store;
}

static struct store_candidate candidate_of(const struct conductor *c,
					   const struct conductor_peer *p,
					   const struct proposed_stores *proposed)
{
	struct uuid store = store_of(c, p);
	struct store_candidate candidate = {.writable_bytes = p->offered_bytes,
					    .reported = p->group_count};

	if (uuid_is_nil(&store))
		return (struct store_candidate){0};
	candidate.named = conductor_groups_at(c, p->site, &store);
	for (uint32_t i = 0; proposed != NULL && i < proposed->count; i++) {
		if (!uuid_equal(&proposed->stores[i].store, &store))
			continue;
		candidate.proposed++;
		candidate.expected =
			(uint32_t)max_u64(candidate.expected, proposed->stores[i].groups);
	}
	return candidate;
}

uint32_t route_store_groups(struct conductor *c, uint32_t site, const struct uuid *store,
			    const struct proposed_stores *proposed)
{
	const struct peer_site *s = conductor_peer(c, site);

	for (uint32_t i = 0; s != NULL && c->repl != NULL && i < s->link_count; i++) {
		struct uuid linked = store_of(c, &s->links[i]);

		if (uuid_equal(&linked, store)) {
			struct store_candidate candidate = candidate_of(c, &s->links[i], proposed);

			return store_candidate_groups(&candidate);
		}
	}
	return 0;
}

static uint32_t emptiest_link(const struct conductor *c, const struct peer_site *s,
			      const struct proposed_stores *proposed)
{
	struct store_candidate candidates[SHARDS_MAX];
	int chosen;

	for (uint32_t i = 0; i < s->link_count; i++)
		candidates[i] = candidate_of(c, &s->links[i], proposed);
	chosen = store_candidate_choose(candidates, s->link_count, conductor_group_limit(c),
					c->o.shard);
	return chosen >= 0 ? s->links[chosen].link : repl_link(s->site, SHARD_NONE);
}

struct uuid route_choose_store(struct conductor *c, uint32_t site, const struct group *near,
			       const struct proposed_stores *proposed)
{
	const struct peer_site *s = conductor_peer(c, site);
	struct repl_peer_status ps;
	uint32_t link;

	if (s == NULL || c->repl == NULL)
		return (struct uuid){{0}};
	if (!peer_is_sharded(s))
		link = site;
	else if (near != NULL && group_peer(near, site)->up)
		link = group_link(near, site);
	else
		link = emptiest_link(c, s, proposed);
	return repl_peer_status(c->repl, link, &ps) == 0 ? ps.store : (struct uuid){{0}};
}
