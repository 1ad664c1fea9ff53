/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Unique group names at one site.
 *
 * The quorum keeps the names of its groups unique, but a store can also hold copies that the quorum
 * does not know: imports, and groups deleted while this site was down.  A later group may reuse
 * such a name.  The unserved copy is then addressed as NAME-XXXXXXXX, with the start of its UUID,
 * so that no command meant for it can reach the live group.  The name in the store is unchanged.
 *
 * Two groups that both have a view can also share a name; engine/shard/group/namesake.c decides which one keeps it.
 */
#include "engine/shard/core/private.h"

#include <stdio.h>
#include <string.h>

#include "engine/quorum/authority/authority.h"
#include "engine/store/snapshot_catalog.h"
#include "proto/deleted.h"

static uint32_t name_index(const struct conductor *c, const char *name)
{
	return conductor_name_index(c, name, (uint32_t)strlen(name));
}

void group_name_insert(struct group *g)
{
	struct conductor *c = g->c;
	uint32_t i = name_index(c, g->name);
	struct list_link *next;

	while (i < c->group_count && strcmp(c->by_name[i]->name, g->name) == 0)
		i++;
	next = i < c->group_count ? &c->by_name[i]->link : &c->groups.head;
	list_insert_between_(&g->link, next->prev, next);
	memmove(c->by_name + i + 1, c->by_name + i,
		(c->group_count++ - i) * sizeof(struct group *));
	c->by_name[i] = g;
}

void group_name_remove(struct group *g)
{
	struct conductor *c = g->c;
	uint32_t i = name_index(c, g->name);

	while (c->by_name[i] != g)
		i++;
	memmove(c->by_name + i, c->by_name + i + 1,
		(--c->group_count - i) * sizeof(struct group *));
	list_remove(&g->link);
}

static bool is_taken_here(struct conductor *c, const char *name, const struct uuid *group)
{
	for (uint32_t i = name_index(c, name);
	     i < c->group_count && strcmp(c->by_name[i]->name, name) == 0; i++)
		if (!c->by_name[i]->known.dropped && !uuid_equal(&c->by_name[i]->uuid, group))
			return true;
	return false;
}

bool group_name_is_taken(struct conductor *c, const char *name, const struct uuid *group)
{
	const struct vg_view *v = authority_view_by_name(c->site.authority, name);

	return (v != NULL && !uuid_equal(&v->vg, group)) || is_taken_here(c, name, group);
}

static bool is_taken_at_site(const struct group *g)
{
	const struct vg_view *v = authority_view_by_name(g->c->site.authority, g->name);

	return is_taken_here(g->c, g->name, &g->uuid) ||
	       (v != NULL && !shard_may_act(g->c, &v->vg));
}

static void rename_to(struct group *g, const char *name)
{
	group_name_remove(g);
	snprintf(g->name, sizeof(g->name), "%s", name);
	group_name_insert(g);
}

bool group_name_is_qualified(const char *name, const struct uuid *group)
{
	size_t length = strlen(name);
	char id[UUID_TEXT_BYTES];

	uuid_format(group, id);
	return length > 9 && name[length - 9] == '-' && memcmp(name + length - 8, id, 8) == 0;
}

/* After `group rename`, the store learns the name too, for archives and for `group adopt`. */
void group_name_store(struct group *g)
{
	struct conductor *c = g->c;
	const struct vg_view *v = authority_view(c->site.authority, &g->uuid);
	struct replica *r = group_replica(g);

	if (!currency_is_established(c) || c->stopping || c->store_failed || r == NULL ||
	    v == NULL || strcmp(g->name, v->name) != 0 ||
	    strcmp(group_local_status(g).name, v->name) == 0 ||
	    (group_name_is_qualified(v->name, &g->uuid) &&
	     !is_deleted_group_name(v->name, &g->uuid)))
		return;
	replica_set_name(r, v->name);
	snapshot_sync_mark_dirty(g);
	op_wake(&g->op);
}

void group_name_resolve(struct group *g)
{
	struct conductor *c = g->c;
	const struct vg_view *v = authority_view(c->site.authority, &g->uuid);
	char name[NAME_BYTES_MAX + 1];
	bool yields = v != NULL && namesake_contest(c, v);

	if (v != NULL && !yields && strcmp(v->name, g->name) != 0)
		rename_to(g, v->name);
	if (g->known.dropped || (!yields && (v != NULL || !is_taken_at_site(g))))
		return;
	uuid_qualify_name(&g->uuid, yields ? v->name : g->name, name, sizeof(name));
	if (strcmp(name, g->name) == 0)
		return;
	conductor_event(c, EVENT_STORE, g, g->name, name, 0, 0,
			"another group has this name; the unserved copy is now listed as %s", name);
	rename_to(g, name);
}
