/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Following changes of the views, the store's replicas and the shard map.
 *
 * Each of the three logs which groups have changed.  We open the groups that are new here, and put
 * the changed ones on a list, so that the work for a change does not grow with the number of groups.
 * views.c and taken.c use the same list.  A group leaves it when nothing about it is pending; one
 * without a view or with a contested name stays, because a change of another group can affect it.
 *
 * All groups are listed while the views are unconfirmed, and when a log has overrun.  A second after
 * a change, a review of all groups repeats whatever failed the first time.
 */
#include <string.h>

#include "engine/base/change_log.h"
#include "engine/shard/core/private.h"

#define REVIEW_NS SEC_NS

static void mark(struct group *g)
{
	if (g == NULL)
		return;
	if (!list_linked(&g->changed))
		list_push_back(&g->c->changes.groups, &g->changed);
	g->c->version_seen = 0;
}

struct group *changes_next(struct conductor *c, bool all, const struct group *g)
{
	struct list *list = all ? &c->groups : &c->changes.groups;
	struct list_link *n =
		g == NULL ? list_first(list) : list_next(list, all ? &g->link : &g->changed);

	if (n == NULL)
		return NULL;
	return all ? container_of(n, struct group, link) : container_of(n, struct group, changed);
}

static void add_by_replica(struct conductor *c, const struct replica *r)
{
	struct replica_status st;

	if (r == NULL)
		return;
	replica_status(r, &st);
	mark(conductor_add_group(c, &st.group, st.name));
}

static void add_by_view(struct conductor *c, const struct uuid *group)
{
	const struct vg_view *v = currency_view(c, group);

	if (v != NULL && vg_site_index(v, c->o.site) >= 0)
		mark(conductor_add_group(c, group, v->name));
	else
		mark(conductor_group(c, group));
	if (v == NULL)
		c->changes.view_removed = true;
}

void changes_group_freed(struct conductor *c, const struct uuid *group)
{
	c->version_seen = 0; /* its name is free */
	if (c->group_count + 1 == c->o.groups_max)
		c->changes.replicas = c->changes.views.base = 0; /* and so is its place */
	add_by_view(c, group);
}

static void follow_replicas(struct conductor *c)
{
	const struct change_log *log = store_replica_changes(c->store);
	struct uuid group;

	if (change_log_overran(log, &c->changes.replicas))
		for (struct replica *r = replica_next(c->store, NULL); r != NULL;
		     r = replica_next(c->store, r))
			add_by_replica(c, r);
	while (change_log_next(log, &c->changes.replicas, &group))
		add_by_replica(c, replica_find(c->store, &group));
}

static void follow_map(struct conductor *c)
{
	struct uuid group;

	if (c->o.map == NULL)
		return;
	if (change_log_overran(&c->o.map->changes, &c->changes.map)) {
		c->changes.replicas = c->changes.views.base = 0;
		c->version_seen = 0;
	}
	while (change_log_next(&c->o.map->changes, &c->changes.map, &group)) {
		add_by_replica(c, replica_find(c->store, &group));
		add_by_view(c, &group);
	}
}

static void follow_views(struct conductor *c, bool all)
{
	const struct authority *a = c->site.authority;
	const struct vg_view *v;
	struct uuid group;

	if (authority_changes_overran(a, &c->changes.views) || all) {
		for (uint32_t i = 0; (v = authority_view_at(a, i)) != NULL; i++)
			if (conductor_group(c, &v->vg) == NULL)
				add_by_view(c, &v->vg);
		LIST_FOR_EACH(n, &c->groups)
			mark(container_of(n, struct group, link));
	}
	while (authority_next_change(a, &c->changes.views, &group))
		add_by_view(c, &group);
}

/* Whether the group needs a step for this view. */
static bool group_view_moved(struct group *g, const struct vg_view *v)
{
	bool own = v == authority_own_view(g->c->site.authority, &g->uuid);

	if (g->gossip->woken.cfg == v->cfg && g->gossip->woken.epoch == v->epoch &&
	    g->gossip->woken.own == own)
		return false;
	g->gossip->woken.own = own;
	g->gossip->woken.cfg = v->cfg;
	g->gossip->woken.epoch = v->epoch;
	return true;
}

static void apply_changes(struct conductor *c)
{
	struct group *g = NULL;

	c->changes.passes++;
	while ((g = changes_next(c, false, g)) != NULL) {
		const struct vg_view *v = authority_view(c->site.authority, &g->uuid);

		if (v == NULL)
			currency_view_missing(g);
		if (v == NULL || group_view_moved(g, v))
			op_wake(&g->op);
	}
	while ((g = changes_next(c, false, g)) != NULL) {
		group_name_resolve(g);
		group_name_store(g); /* a resync keeps the name that it began with */
	}
}

static bool needs_attention(const struct group *g)
{
	const struct authority *a = g->c->site.authority;
	const struct vg_view *v = authority_view(a, &g->uuid);
	const struct vg_view *own = authority_own_view(a, &g->uuid);

	if (v == NULL || !g->known.view_seen || strcmp(v->name, g->name) != 0)
		return true;
	if (own == NULL)
		return authority_has_own(a);
	if (own->cfg != v->cfg || strcmp(own->name, v->name) != 0)
		return true; /* the site's own file is behind */
	/* Unless it is this site's to decide for good, the quorum has yet to get it back. */
	return v == own && !authority_status(a)->told && !authority_status(a)->alone;
}

static void review(struct conductor *c)
{
	const struct vg_view *v;

	c->changes.review_at.v = 0;
	for (struct replica *r = replica_next(c->store, NULL); r != NULL;
	     r = replica_next(c->store, r)) {
		struct replica_status st;

		replica_status(r, &st);
		if (conductor_group(c, &st.group) == NULL)
			add_by_replica(c, r);
	}
	for (uint32_t i = 0; (v = authority_view_at(c->site.authority, i)) != NULL; i++)
		if (vg_site_index(v, c->o.site) >= 0 && conductor_group(c, &v->vg) == NULL)
			add_by_view(c, &v->vg);
	LIST_FOR_EACH(n, &c->groups)
		if (needs_attention(container_of(n, struct group, link)))
			mark(container_of(n, struct group, link));
}

void changes_progress(struct conductor *c)
{
	uint64_t now = clock_now(c->env->clock).v, version = authority_version(c->site.authority);
	bool reviews = c->changes.review_at.v != 0 && now >= c->changes.review_at.v;
	bool was_established = c->currency.established;

	follow_map(c);
	follow_replicas(c);
	if (reviews)
		review(c);
	if (!authority_status(c->site.authority)->ready ||
	    (version == c->version_seen && was_established == currency_is_established(c)))
		return;
	if (!was_established)
		LIST_FOR_EACH(n, &c->groups)
			op_wake(&container_of(n, struct group, link)->op);
	c->currency.established = currency_is_established(c);
	follow_views(c, !was_established || !c->currency.established);
	if (!reviews && c->changes.review_at.v == 0)
		c->changes.review_at.v = now + REVIEW_NS;
	c->version_seen = version;
	apply_changes(c);
}

void changes_prune(struct conductor *c)
{
	if (c->version_seen != authority_version(c->site.authority))
		return; /* wait: changes_progress has not seen them all */
	c->changes.view_removed = false;
	LIST_FOR_EACH_SAFE(n, &c->changes.groups)
		if (!needs_attention(container_of(n, struct group, changed)))
			list_remove(n);
}
