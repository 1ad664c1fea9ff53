/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finding the shard of a group.
 *
 * A registered name leads through the quorum's view to the map.  Unregistered copies are known only to the
 * shards, which are asked in turn.  A group of this site that no running shard owns is "stranded": it is
 * reported as failed and never as missing, so that nobody takes it for deleted.
 */
#include "engine/daemon/site/directory.h"

#include <stdio.h>
#include <string.h>

#include "engine/daemon/site/shard_state.h"
#include "proto/deleted.h"

static struct shard_set *set_of(struct shard_directory *d)
{
	return container_of(d, struct shard_set, directory);
}

static const char *site_name(struct shard_directory *d, uint32_t site)
{
	const struct site_opts *o = set_of(d)->opts;

	for (uint32_t i = 0; i < o->site_count; i++)
		if (o->sites[i].id == site)
			return o->sites[i].name;
	return "?";
}

static bool describe(struct shard_directory *d, uint32_t shard, struct shard_summary *ret)
{
	const struct shard *s = &set_of(d)->shards[shard];

	if (s->phase == SHARD_UNUSED)
		return false;
	*ret = (struct shard_summary){.path = s->path,
				      .state = "unavailable",
				      .problem = s->problem,
				      .answers = shard_answers(s),
				      .draining = s->draining,
				      .group_count = placement_count(s),
				      .shadowed = s->shadowed,
				      .shadowed_names = s->shadowed_names};
	if (s->stalled) {
		ret->problem = "its thread is not responding";
	} else if (s->phase < SHARD_RUNNING) {
		ret->state = "opening";
		ret->problem = "it has not been read yet";
	} else if (s->failed || s->phase == SHARD_RUNNING) {
		ret->state = s->failed ? "failed" : "ok";
	}
	return true;
}

static int call(struct shard_directory *d, uint32_t shard, shard_function *f, void *arg)
{
	return shard_call(&set_of(d)->shards[shard], f, arg);
}

struct search {
	const char *name;
	bool found;
};

static void search_name(struct shard_view *v, void *arg)
{
	struct search *s = arg;

	s->found = v->conductor != NULL && conductor_has_name(v->conductor, s->name);
}

static int running_owner(const struct shard_set *set, const struct uuid *group)
{
	uint32_t owner = shard_map_owner(&set->map, group);

	return owner != SHARD_NONE && shard_answers(&set->shards[owner]) ? (int)owner
									 : -ERR_SUSPENDED;
}

static struct uuid resolve(struct shard_directory *d, const char *name)
{
	const struct shard_set *set = set_of(d);
	const struct vg_view *v = authority_resolve_name(set->authority, name);

	return v != NULL && vg_site_index(v, set->opts->id) >= 0 ? v->vg : (struct uuid){{0}};
}

static int find(struct shard_directory *d, const struct uuid *group, const char *name)
{
	struct shard_set *set = set_of(d);
	struct search search = {.name = name};
	struct uuid named;

	placement_update(set);
	if (group != NULL && shard_map_find(&set->map, group) != NULL)
		return running_owner(set, group);
	named = resolve(d, name);
	if (!uuid_is_nil(&named))
		return running_owner(set, &named);
	for (struct shard *s = set->shards; s < set->shards + set->map.shard_count; s++)
		if (shard_answers(s) && shard_call(s, search_name, &search) == 0 && search.found)
			return (int)s->number;
	return -ERR_NOT_FOUND;
}

static void check_starting(struct shard_view *v, void *starting)
{
	*(bool *)starting = v->conductor != NULL && conductor_is_starting(v->conductor);
}

static bool is_starting(struct shard_directory *d)
{
	struct shard_set *set = set_of(d);
	bool starting = false;

	if (set->has_started)
		return false;
	for (struct shard *s = set->shards; !starting && s < set->shards + set->map.shard_count;
	     s++) {
		starting = s->phase == SHARD_READY && !s->stalled;
		if (shard_answers(s))
			(void)shard_call(s, check_starting, &starting);
	}
	set->has_started = !starting;
	return starting;
}

static bool is_registered(struct shard_directory *d, const char *group)
{
	return authority_view_by_name(set_of(d)->authority, group) != NULL;
}

static int choose(struct shard_directory *d, const uint32_t *creating)
{
	const struct shard *s;

	placement_update(set_of(d));
	s = placement_choose(set_of(d), creating);
	if (s == NULL)
		s = shard_set_first(set_of(d));
	return s != NULL ? (int)s->number : -ERR_SUSPENDED;
}

static bool all_shards_answer(const struct shard_set *set)
{
	for (const struct shard *s = set->shards; s < set->shards + set->map.shard_count; s++)
		if (s->phase != SHARD_UNUSED && !shard_answers(s))
			return false;
	return true;
}

/* A store that could not be read may hold any group. */
static void name_store_error(struct shard_directory *d, struct group_status *g)
{
	uint32_t owner = shard_map_owner(&set_of(d)->map, &g->uuid);
	struct shard_summary store;

	for (uint32_t i = 0; i < SHARDS_MAX; i++)
		if (describe(d, i, &store) && (owner == SHARD_NONE ? !store.answers : i == owner))
			snprintf(g->outlook.store_error, sizeof(g->outlook.store_error), "%s: %s",
				 store.path, store.problem);
}

static bool stranded(struct shard_directory *d, uint32_t *cursor, struct group_status *ret)
{
	struct shard_set *set = set_of(d);
	const struct vg_view *v;

	placement_update(set);
	if (!set->has_unplaced && all_shards_answer(set))
		return false;
	while ((v = authority_view_at(set->authority, (*cursor)++)) != NULL) {
		if (vg_site_index(v, set->opts->id) < 0 || running_owner(set, &v->vg) >= 0 ||
		    authority_view(set->authority, &v->vg) == NULL)
			continue;
		*ret = (struct group_status){.uuid = v->vg,
					     .state = GROUP_FAILED,
					     .primary = v->primary,
					     .epoch = v->epoch,
					     .cfg = v->cfg,
					     .deleted = is_deleted_group_name(v->name, &v->vg),
					     .outlook.store_unavailable = true,
					     .guarantee = "unknown at this site"};
		memcpy(ret->name, v->name, sizeof(ret->name));
		ret->in_sync = vg_sites(v, v->isr);
		name_store_error(d, ret);
		return true;
	}
	return false;
}

struct endpoints_query {
	const char *group;
	struct site_endpoints *entries;
	uint32_t capacity, count;
};

static void endpoints_here(struct shard_view *v, void *arg)
{
	struct endpoints_query *q = arg;

	if (v->conductor != NULL)
		q->count = conductor_endpoints(v->conductor, q->group, q->entries, q->capacity);
}

static uint32_t endpoints(struct shard_directory *d, const char *group, struct site_endpoints *ret,
			  uint32_t capacity)
{
	struct shard *s = shard_set_first(set_of(d));
	struct endpoints_query q = {group, ret, capacity};

	return s != NULL && shard_call(s, endpoints_here, &q) == 0 ? q.count : 0;
}

void directory_init(struct shard_set *set)
{
	set->directory = (struct shard_directory){.events = &set->events,
						  .moves = &site_store_move_ops,
						  .site_name = site_name,
						  .describe = describe,
						  .call = call,
						  .resolve = resolve,
						  .find = find,
						  .is_starting = is_starting,
						  .is_registered = is_registered,
						  .choose = choose,
						  .endpoints = endpoints,
						  .stranded = stranded};
}
