/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Addressing the shards of other sites.
 *
 * These functions only read the links, which engine/shard/core/links.c maintains, and the routes, which
 * engine/shard/group/route.c maintains.
 */

#include "engine/base/err.h"
#include "engine/shard/state/group.h"

bool peer_is_sharded(const struct peer_site *s)
{
	return s->sharded;
}

bool peer_is_connected(const struct peer_site *s)
{
	for (uint32_t shard = 0; shard < s->link_count; shard++)
		if (s->links[shard].up)
			return true;
	return false;
}

struct conductor_peer *link_next(const struct conductor *c, const struct conductor_peer *p)
{
	const struct peer_site *s = c->peers;

	if (p != NULL) {
		s += ((const char *)p - (const char *)s) / (ptrdiff_t)sizeof(*s);
		if (p + 1 < s->links + s->link_count)
			return (struct conductor_peer *)(uintptr_t)(p + 1);
		s++;
	}
	return s < c->peers + c->peer_count ? (struct conductor_peer *)(uintptr_t)s->links : NULL;
}

struct conductor_peer *link_of(struct conductor *c, uint32_t site, uint32_t shard)
{
	struct peer_site *s = conductor_peer(c, site);

	return s != NULL ? &s->links[shard] : NULL;
}

bool link_is_quiet(const struct conductor *c, const struct conductor_peer *p)
{
	return p != NULL && p->up && c->repl != NULL && repl_link_is_quiet(c->repl, p->link);
}

bool link_is_dormant(const struct conductor *c, const struct conductor_peer *p)
{
	return p->up && repl_link_is_dormant(c->repl, p->link);
}

int link_reply(struct conductor *c, const struct link_msg *to, const struct link_msg *m)
{
	return repl_link_send(c->repl, repl_link(to->site, to->shard), m);
}

const struct route *group_route(const struct group *g, uint32_t site)
{
	static const struct route unknown;
	const struct route *r = PEER_TABLE_FIND(g->routes, site);

	return r != NULL ? r : &unknown;
}

struct conductor_peer *group_peer(const struct group *g, uint32_t site)
{
	struct peer_site *s = conductor_peer(g->c, site);
	const struct route *r;
	uint64_t process;

	if (s == NULL)
		return NULL;
	r = group_route(g, site);
	process = g->c->repl != NULL ? repl_shard_incarnation(g->c->repl, s->links[r->shard].link)
				     : 0;
	if (process != 0 ? process != r->incarnation : peer_is_sharded(s))
		return &s->nowhere;
	return &s->links[r->shard];
}

uint32_t group_link(const struct group *g, uint32_t site)
{
	const struct conductor_peer *p = g != NULL ? group_peer(g, site) : NULL;

	return p != NULL ? p->link : site;
}

struct conductor_peer *group_contact(const struct group *g, uint32_t site)
{
	struct conductor_peer *routed = group_peer(g, site);
	struct peer_site *s;

	if (routed == NULL || routed->up)
		return routed;
	s = conductor_peer(g->c, site);
	for (struct conductor_peer *p = s->links; p < s->links + s->link_count; p++)
		if (p->up)
			return p;
	return routed;
}

int group_send(const struct group *g, uint32_t site, const struct link_msg *m)
{
	return repl_link_send(g->c->repl, group_link(g, site), m);
}

int group_link_status(const struct group *g, uint32_t site, struct repl_peer_status *ret)
{
	const struct peer_site *s = conductor_peer(g->c, site);

	if (s == NULL || g->c->repl == NULL)
		return -ERR_NOT_FOUND;
	if (repl_peer_status(g->c->repl, group_link(g, site), ret) < 0)
		*ret = (struct repl_peer_status){.sharded = s->sharded, .level = s->level};
	return 0;
}
