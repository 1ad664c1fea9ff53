/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The links of the other sites.
 *
 * Whether a site can be stopped depends on what the remaining sites can reach, which only they know.
 * The command therefore asks each site of the quorum for its replication peers, and for the sites through
 * which it reaches a majority.  An answer repeats the time of its question, so a late one is never taken
 * for the present state.  No decision of the controller depends on the answers.
 */
#include "engine/shard/controller/site_links.h"

#include <stdlib.h>

#define ASK_NS (200 * MS_NS)

struct site_links_table {
	struct mono_ns asked;
	struct links_answer {
		struct mono_ns asked;
		struct site_links links;
	} answers[CLUSTER_SITES_MAX]; /* by index of conductor.peers */
};

static void describe_self(const struct conductor *c, struct site_links *ret)
{
	const struct authority_status *q = authority_status(c->site.authority);

	*ret = (struct site_links){c->o.site, q->dependence};
	if (q->foreign)
		ret->quorum = (struct quorum_dependence){.has_majority = !q->read_only};
	ret->quorum.has_majority &= authority_has_quorum(c->site.authority);
	for (const struct peer_site *s = c->peers; s < c->peers + c->peer_count; s++)
		if (peer_is_connected(s))
			ret->peers[ret->peer_count++] = (uint16_t)s->site;
}

static const struct site_links *find(const struct conductor *c, uint32_t site, struct mono_ns since)
{
	const struct site_links_table *t = c->cluster->links;

	for (uint32_t i = 0; t != NULL && i < c->peer_count; i++)
		if (c->peers[i].site == site && t->answers[i].links.site == site &&
		    t->answers[i].asked.v >= since.v)
			return &t->answers[i].links;
	return NULL;
}

bool site_links_of(const struct conductor *c, uint32_t site, struct mono_ns since,
		   struct site_links *ret)
{
	const struct site_links *answer = find(c, site, since);

	if (site == c->o.site)
		describe_self(c, ret);
	else if (answer != NULL)
		*ret = *answer;
	return site == c->o.site || answer != NULL;
}

bool site_links_include(const struct site_links *links, uint32_t site)
{
	for (uint32_t i = 0; i < links->peer_count; i++)
		if (links->peers[i] == site)
			return true;
	return false;
}

bool site_links_refresh(struct conductor *c, struct mono_ns since)
{
	struct mono_ns now = clock_now(c->env->clock);
	struct site_links_table *t = c->cluster->links;
	bool complete = true, due;

	if (t == NULL && (t = c->cluster->links = calloc(1, sizeof(*t))) == NULL)
		return false;
	due = t->asked.v < since.v || now.v >= t->asked.v + ASK_NS;
	if (due)
		t->asked = now;
	for (const struct peer_site *s = c->peers; s < c->peers + c->peer_count; s++) {
		struct cursor out;

		if (!peer_is_connected(s) || conductor_site_is_distant(c, s->site) ||
		    find(c, s->site, since) != NULL)
			continue;
		complete = false;
		for (uint32_t shard = 0; due && shard < s->link_count; shard++) {
			cluster_message_begin(c, CLUSTER_LINKS_ASK, &out);
			put_u64(&out, now.v);
			cluster_message_send(c, &out, s->links[shard].link);
		}
	}
	return complete;
}

static void put_sites(struct cursor *out, const uint16_t *sites, uint32_t count)
{
	put_u8(out, (uint8_t)count);
	for (uint32_t i = 0; i < count; i++)
		put_u16(out, sites[i]);
}

void site_links_asked(struct conductor *c, const struct link_msg *m, struct cursor *in)
{
	uint64_t asked = get_u64(in);
	struct site_links links;
	struct cursor out;

	if (!cursor_ok(in))
		return;
	describe_self(c, &links);
	cluster_message_begin(c, CLUSTER_LINKS_ANSWER, &out);
	put_u64(&out, asked);
	put_u8(&out, links.quorum.has_majority);
	put_sites(&out, links.quorum.needs.ids, links.quorum.needs.count);
	put_sites(&out, links.peers, links.peer_count);
	cluster_message_send(c, &out, repl_link(m->site, m->shard));
}

void site_links_answered(struct conductor *c, const struct link_msg *m, struct cursor *in)
{
	const struct peer_site *s = conductor_peer(c, m->site);
	struct links_answer a = {.asked = {get_u64(in)}, .links.site = m->site};
	struct site_links_table *t = c->cluster->links;

	a.links.quorum.has_majority = get_u8(in) != 0;
	for (uint32_t count = get_u8(in); count > 0; count--)
		a.links.quorum.has_majority &= site_set_add(&a.links.quorum.needs, get_u16(in));
	a.links.peer_count = get_u8(in);
	if (a.links.peer_count > CLUSTER_SITES_MAX)
		return;
	for (uint32_t i = 0; i < a.links.peer_count; i++)
		a.links.peers[i] = get_u16(in);
	if (s == NULL || t == NULL || !cursor_ok(in) || a.asked.v > t->asked.v ||
	    a.asked.v < t->answers[s - c->peers].asked.v)
		return;
	t->answers[s - c->peers] = a;
	c->o.ops->wake_requests(c);
}

void site_links_free(struct conductor *c)
{
	if (c->cluster == NULL)
		return;
	free(c->cluster->links);
	c->cluster->links = NULL;
}
