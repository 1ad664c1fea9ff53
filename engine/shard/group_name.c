/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Unique group names at one site.
 *
 * The quorum keeps the names of its groups unique, but a store can also hold copies that the quorum
 * does not know: imports, and groups deleted while this site was down.  A later group may reuse
 * such a name.  The unserved copy is then addressed as NAME-XXXXXXXX, with the start of its UUID,
 * so that no command meant for it can reach the live group.  The name in the store is unchanged.
 *
 * Two groups that both have a view can also share a name; engine/group/namesake.c decides which one keeps it.
 */
#include "engine/shard/private.h"

#include <stdio.h>
#include <string.h>

#include "engine/quorum/authority.h"
#include "engine/store/snapshot_catalog.h"

void group_name_insert(struct group *g)
{
	g->c->at.link = NULL;
	LIST_FOR_EACH(n, &g->c->groups) {
		if (strcmp(container_of(n, struct group, link)->name, g->name) > 0) {
			list_insert_between_(&g->link, n->prev, n);
			return;
		}
	}
	list_push_back(&g->c->groups, &g->link);
}

static bool is_taken_here(struct conductor *c, const char *name, const struct uuid *group)
{
	LIST_FOR_EACH(n, &c->groups) {
		const struct group *g = container_of(n, struct group, link);

		if (!g->known.dropped && strcmp(g->name, name) == 0 && !uuid_equal(&g->uuid, group))
			return true;
	}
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
	snprintf(g->name, sizeof(g->name), "%s", name);
	list_remove(&g->link);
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
void group_names_store(struct conductor *c)
{
	if (!currency_is_established(c) || c->stopping || c->store_failed)
		return;
	for (struct replica *r = replica_next(c->store, NULL); r != NULL;
	     r = replica_next(c->store, r)) {
		struct replica_status st;
		const struct vg_view *v;
		struct group *g;

		replica_status(r, &st);
		v = authority_view(c->site.authority, &st.group);
		g = v != NULL && strcmp(v->name, st.name) != 0 ? conductor_group(c, &st.group)
							       : NULL;
		if (g == NULL || strcmp(g->name, v->name) != 0 ||
		    group_name_is_qualified(v->name, &st.group))
			continue;
		replica_set_name(r, v->name);
		snapshot_sync_mark_dirty(g);
		op_wake(&g->op);
	}
}

void group_names_resolve(struct conductor *c)
{
	LIST_FOR_EACH_SAFE(n, &c->groups) {
		struct group *g = container_of(n, struct group, link);
		const struct vg_view *v = authority_view(c->site.authority, &g->uuid);
		char name[NAME_BYTES_MAX + 1];
		bool yields = v != NULL && namesake_contest(c, v);

		if (v != NULL && !yields && strcmp(v->name, g->name) != 0)
			rename_to(g, v->name);
		if (g->known.dropped || (!yields && (v != NULL || !is_taken_at_site(g))))
			continue;
		uuid_qualify_name(&g->uuid, yields ? v->name : g->name, name, sizeof(name));
		if (strcmp(name, g->name) == 0)
			continue;
		conductor_event(
			c, EVENT_STORE, g, g->name, name, 0, 0,
			"another group has this name; the unserved copy is now listed as %s", name);
		rename_to(g, name);
	}
	group_names_store(c);
}
