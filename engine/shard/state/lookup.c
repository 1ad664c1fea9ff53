/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finding a shard's groups and peers, and recording its events.
 *
 * Groups are in a list and an array that are sorted by name, and in a hash table by UUID.
 * engine/shard/core maintains all three.
 */

#include "engine/shard/state/group.h"
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

struct group *conductor_group(struct conductor *c, const struct uuid *uuid)
{
	LIST_FOR_EACH(n, &c->buckets[uuid_bucket(uuid)]) {
		struct group *g = container_of(n, struct group, bucket);

		if (uuid_equal(&g->uuid, uuid))
			return g;
	}
	return NULL;
}

/* Any group also answers to NAME-XXXXXXXX, which tells it from a namesake. */
static bool has_qualified_name(const struct group *g, const char *name, uint32_t bytes)
{
	char qualified[NAME_BYTES_MAX + 1];

	uuid_qualify_name(&g->uuid, g->name, qualified, sizeof(qualified));
	return strlen(qualified) == bytes && memcmp(qualified, name, bytes) == 0;
}

/* As strcmp, for a name that is not terminated. */
static int compare_name(const struct group *g, const char *name, uint32_t bytes)
{
	size_t length = strlen(g->name);
	int order = memcmp(g->name, name, length < bytes ? length : bytes);

	return order != 0 ? order : (length > bytes) - (length < bytes);
}

uint32_t conductor_name_index(const struct conductor *c, const char *name, uint32_t bytes)
{
	uint32_t begin = 0, end = c->group_count;

	while (begin < end) {
		uint32_t middle = (begin + end) / 2;

		if (compare_name(c->by_name[middle], name, bytes) < 0)
			begin = middle + 1;
		else
			end = middle;
	}
	return begin;
}

struct group *conductor_group_named(struct conductor *c, const char *name, uint32_t bytes)
{
	struct group *found = NULL;

	/* An orphan, or one that is being deleted, may have the name of a newer one. */
	for (uint32_t i = conductor_name_index(c, name, bytes);
	     i < c->group_count && compare_name(c->by_name[i], name, bytes) == 0; i++) {
		found = c->by_name[i];
		if (found->known.view_seen && !found->known.dropped)
			break;
	}
	if (found != NULL || bytes < 10 || name[bytes - 9] != '-')
		return found;
	for (uint32_t i = conductor_name_index(c, name, bytes - 9);
	     i < c->group_count && strncmp(c->by_name[i]->name, name, bytes - 9) == 0; i++)
		if (has_qualified_name(c->by_name[i], name, bytes))
			return c->by_name[i];
	return NULL;
}

struct peer_site *conductor_peer(struct conductor *c, uint32_t site)
{
	struct peer_site *hinted = &c->peers[c->peer_hints[site % PEER_HINTS]];

	if (hinted->site == site && site != 0)
		return hinted;
	if (site == c->o.site)
		return NULL;
	for (uint32_t i = 0; i < c->peer_count; i++)
		if (c->peers[i].site == site)
			return &c->peers[i];
	return NULL;
}

bool conductor_site_is_distant(const struct conductor *c, uint32_t site)
{
	for (uint32_t i = 0; i < c->o.site_count; i++)
		if (c->site.sites[i].id == site)
			return c->site.sites[i].is_distant;
	return false;
}

const char *conductor_site_name(const struct conductor *c, uint32_t site)
{
	for (uint32_t i = 0; i < c->o.site_count; i++)
		if (c->site.sites[i].id == site)
			return c->site.sites[i].name;
	return "?";
}

void conductor_event(struct conductor *c, enum event_kind kind, const struct group *g,
		     const char *from, const char *to, uint64_t bytes, double seconds,
		     const char *fmt, ...)
{
	struct event e = {.kind = kind, .bytes = bytes, .seconds = seconds};
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(e.reason, sizeof(e.reason), fmt, ap);
	va_end(ap);
	event_log_publish(&c->site.events, &e, g != NULL ? g->name : "", from, to);
}

struct sync_peer *group_sync_peer(const struct group *g, uint32_t site)
{
	return site != 0 ? peer_table_find(g->peers, PEER_TABLE_SHAPE(g->peers), site) : NULL;
}

/* A member that holds up writes comes before a site that has been dropped. */
static uint32_t trouble_of(const struct group *g, const struct sync_peer *p)
{
	const struct conductor_peer *link = group_peer(g, p->site);
	bool down = link == NULL || !link->up || link->gone;

	if (!vg_in_isr(&g->view, p->site))
		return down ? 3 : 2;
	if (down || p->flow.progress.stalled_ns > g->c->o.timers.drop_ms * MS_NS ||
	    (g->rules.proposed && g->rules.proposal.kind == VG_DROP &&
	     g->rules.proposal.site == p->site))
		return 4;
	return p->slow.told;
}

uint32_t group_critical_peer(const struct group *g)
{
	const struct sync_peer *worst = NULL;

	if (g->view.primary != g->c->o.site && !g->eff.waits_memory)
		return g->view.primary;
	FOR_EACH_SYNC_PEER(p, g) {
		if (worst == NULL || trouble_of(g, p) > trouble_of(g, worst))
			worst = p;
	}
	return worst != NULL ? worst->site : 0;
}

bool group_is_imported(const struct group *g)
{
	return g->c->importing && uuid_equal(&g->c->imported, &g->uuid);
}

struct replica_status group_local_status(const struct group *g)
{
	const struct replica *r = replica_find(g->c->store, &g->uuid);
	struct replica_status st = {0};

	if (r != NULL)
		replica_status(r, &st);
	return st;
}
