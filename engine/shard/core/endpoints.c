/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Announcing this site's client addresses, and collecting those of its peers.
 *
 * Each link gets the addresses once per session, and again when they change.  A peer's addresses are
 * kept while it is down, because clients will need them when it returns.  They are not stored: after
 * a restart, a site knows only the addresses of the peers that it has met since.
 *
 * An NBD client gets a short list: the sites of its group, and a few others to ask if those fail.
 */
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/version.h"
#include "engine/shard/core/private.h"

static_assert(2 * ENDPOINT_BYTES <= LINK_VIEW_BYTES_MAX, "both addresses fit in one message");

void conductor_set_endpoints(struct conductor *c, const struct site_endpoints *own)
{
	if (memcmp(&c->endpoints.own, own, sizeof(*own)) == 0)
		return;
	c->endpoints.own = *own;
	FOR_EACH_LINK(p, c)
		p->endpoints_session = 0;
	c->endpoints.due = true;
	op_wake(&c->op);
}

void endpoints_progress(struct conductor *c)
{
	struct link_msg *m = &c->msg;

	if (!c->endpoints.due)
		return;
	c->endpoints.due = false;
	FOR_EACH_LINK(p, c) {
		struct cursor out;

		if (!p->up || p->endpoints_session == p->session || c->repl == NULL)
			continue;
		*m = (struct link_msg){.kind = LINK_ENDPOINTS};
		cursor_init(&out, m->view, LINK_VIEW_BYTES_MAX);
		endpoint_put_text(&out, c->endpoints.own.nbd);
		endpoint_put_text(&out, c->endpoints.own.admin);
		endpoint_put_text(&out, TWINSHORE_VERSION);
		m->view_bytes = (uint32_t)(LINK_VIEW_BYTES_MAX - cursor_left(&out));
		if (repl_link_send(c->repl, p->link, m) != -ERR_BUSY)
			p->endpoints_session = p->session;
		else
			c->endpoints.due = true;
	}
}

void endpoints_told(struct conductor *c, const struct link_msg *m)
{
	struct site_endpoints told = {0};
	struct cursor in;

	cursor_init_read(&in, m->view, m->view_bytes);
	if (!endpoint_get_text(&in, told.nbd, sizeof(told.nbd)) ||
	    !endpoint_get_text(&in, told.admin, sizeof(told.admin)))
		return;
	if (!endpoint_get_text(&in, told.version, sizeof(told.version)))
		told.version[0] = '\0';
	for (uint32_t i = 0; i < c->o.site_count; i++)
		if (c->site.sites[i].id == m->site)
			memcpy(told.name, c->site.sites[i].name, sizeof(told.name));
	for (uint32_t i = 0; i < c->peer_count; i++)
		if (c->peers[i].site == m->site)
			c->endpoints.peers[i] = told;
}

struct listing {
	const struct conductor *c;
	struct site_endpoints *entries;
	uint32_t count, capacity;
	bool listed[CLUSTER_SITES_MAX]; /* by index into site_copy.sites */
};

static const struct peer_site *peer_of(const struct conductor *c, uint32_t site)
{
	return conductor_peer((struct conductor *)(uintptr_t)c, site);
}

static void list_site(struct listing *l, uint32_t site)
{
	const struct conductor *c = l->c;
	const struct peer_site *peer = peer_of(c, site);

	for (uint32_t i = 0; i < c->o.site_count && l->count < l->capacity; i++) {
		struct site_endpoints *to = &l->entries[l->count];

		if (c->site.sites[i].id != site || l->listed[i])
			continue;
		*to = peer != NULL ? c->endpoints.peers[peer - c->peers] : c->endpoints.own;
		memcpy(to->name, c->site.sites[i].name, sizeof(to->name));
		l->listed[i] = true;
		l->count++;
	}
}

/* Every site begins at the same place for one group, so that a client's list does not keep changing. */
static void list_others(struct listing *l, uint32_t first, bool only_connected)
{
	const struct conductor *c = l->c;

	for (uint32_t i = 0; i < c->o.site_count; i++) {
		uint32_t site = c->site.sites[(first + i) % c->o.site_count].id;
		const struct peer_site *peer = peer_of(c, site);

		if (peer != NULL && (!only_connected || peer_is_connected(peer)))
			list_site(l, site);
	}
}

uint32_t conductor_endpoints(const struct conductor *c, const char *group,
			     struct site_endpoints *ret, uint32_t capacity)
{
	const struct vg_view *v = authority_resolve_name(c->site.authority, group);
	struct listing l = {.c = c, .entries = ret, .capacity = capacity};
	uint32_t first = v != NULL ? uuid_bucket(&v->vg) : 0;

	list_site(&l, c->o.site);
	if (v != NULL) {
		list_site(&l, v->primary);
		for (uint32_t i = 0; i < VG_PEERS_MAX; i++)
			list_site(&l, vg_peers(v, v->primary).ids[i]);
		for (uint32_t i = 0; i < v->site_count; i++)
			list_site(&l, v->site[i].id);
	}
	list_others(&l, first, true);
	list_others(&l, first, false);
	return l.count;
}
