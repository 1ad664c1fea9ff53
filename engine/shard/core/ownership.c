/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A shard's share of its site.
 *
 * The conductor opens only the groups that its copy of the shard map gives it.  The site asks it which
 * groups it still has before it takes one out of the map, so no group is ever open on two shards.
 */

#include <string.h>

#include "engine/shard/core/private.h"

bool shard_owns(const struct conductor *c, const struct uuid *group)
{
	return c->o.map == NULL || shard_map_owner(c->o.map, group) == c->o.shard;
}

bool shard_may_act(const struct conductor *c, const struct uuid *group)
{
	return shard_owns(c, group) || shard_map_owner(c->o.map, group) == SHARD_NONE;
}

bool site_store_is_replaced(const struct conductor *c, const struct vg_view *v)
{
	const struct shard_map *map = c->o.map;

	if (!vg_is_replaced(v, c->o.site, &c->store_uuid))
		return false;
	return map == NULL ||
	       (!map->incomplete &&
		shard_map_store(map, &v->site[vg_site_index(v, c->o.site)].replica) == SHARD_NONE);
}

bool site_store_is_missing(const struct conductor *c, const struct vg_view *v)
{
	const struct shard_map *map = c->o.map;
	int self = vg_site_index(v, c->o.site);

	return self >= 0 && map != nullptr && map->incomplete &&
	       shard_map_owner(map, &v->vg) == SHARD_NONE &&
	       shard_map_store(map, &v->site[self].replica) == SHARD_NONE;
}

void conductor_map_changed(struct conductor *c)
{
	c->version_seen = 0;
	c->routing.due = true;
	op_wake(&c->op);
}

void conductor_set_map(struct conductor *c, const struct shard_map *map)
{
	c->o.map = map;
	c->changes.map = c->changes.replicas = c->changes.views.base = 0;
	conductor_map_changed(c);
}

bool conductor_has_group(struct conductor *c, const struct uuid *group)
{
	return conductor_group(c, group) != NULL || replica_find(c->store, group) != NULL ||
	       (c->importing && uuid_equal(&c->imported, group));
}

const struct uuid *conductor_import_group(const struct conductor *c)
{
	return c->importing ? &c->imported : NULL;
}

bool conductor_has_name(struct conductor *c, const char *group)
{
	return conductor_group_named(c, group, (uint32_t)strlen(group)) != NULL;
}

void conductor_exchange_rates(struct conductor *c, struct sched_reports *site)
{
	sched_reports_exchange(site, &c->sched.reports, clock_now(c->env->clock));
}

bool conductor_retain(struct conductor *c)
{
	c->attached += !c->stopping;
	return !c->stopping;
}

uint32_t conductor_volume_count(const struct conductor *c)
{
	uint32_t count = 0;

	LIST_FOR_EACH(n, &c->groups)
		count += container_of(n, struct group, link)->catalog.volume_count;
	return count;
}
