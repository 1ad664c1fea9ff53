/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lookups in the pools.  The driver caches nothing, so any number of restarts or controllers see
 * the same state.
 *
 * An id is resolved at the primary of its group.  The tag at the end of the group's name selects
 * the pool; a group without a known tag, such as one created by hand, is searched for in all pools.
 * Lookups by CSI name and listings start with a survey, which asks every site for its groups and
 * notes the best source for each.
 */
#include "tools/cmd/csi/catalog.h"

#include <stdlib.h>

#define PAGE_OBJECTS 128u

bool group_is_released(const Adm__Object *group)
{
	return label_of(group, LABEL_RELEASED)[0] != '\0';
}

enum ts_ownership group_ownership(const struct call *call, const Adm__Object *group)
{
	return ts_ownership_of(label_of(group, LABEL_OWNER), label_of(group, LABEL_RELEASED),
			       call->config->cluster);
}

bool group_is_ours(const struct call *call, const Adm__Object *group)
{
	return group_ownership(call, group) == TS_OWNED_BY_US ||
	       group_ownership(call, group) == TS_RELEASED_BY_US;
}

bool group_is_foreign(const struct call *call, const Adm__Object *group)
{
	return group_ownership(call, group) != TS_OWNED_BY_US &&
	       group_ownership(call, group) != TS_OWNED_BY_NOBODY;
}

int catalog_check_ours(struct call *call, const Adm__Object *group, const char *what)
{
	if (!group_is_foreign(call, group))
		return 0;
	return call_fail(call, GRPC_FAILED_PRECONDITION, "cannot use %s: cluster %s %s", what,
			 label_of(group, LABEL_OWNER),
			 group_is_released(group) ? "has demoted its group; promote it first"
						  : "owns its group");
}

bool catalog_may_delete(const struct call *call, const struct found *found)
{
	if (!group_is_foreign(call, found->group) &&
	    label_of(found->object, LABEL_REQUEST)[0] != '\0')
		return true;
	csi_log("keeping %s of group %s, which this cluster does not own", found->object->name,
		found->id.group);
	return false;
}

int catalog_get(struct call *call, const struct pool *pool, Adm__ObjectKind kind, char *group,
		char *name, Adm__Object **ret)
{
	return pool_object(call, pool,
			   REQUEST_OF(OBJECT_LIST, object_list, .kind = kind, .group = group,
				      .name = name, .authoritative = true),
			   ret);
}

int catalog_label(struct call *call, const struct pool *pool, Adm__Object **object, char *key,
		  const char *value)
{
	Adm__LabelChange change = ADM__LABEL_CHANGE__INIT;

	if (streq(label_of(*object, key), value))
		return 0;
	change.group = (*object)->group;
	if ((*object)->kind == ADM__OBJECT_KIND__VOLUME)
		change.volume = (*object)->name;
	if (value[0] != '\0')
		PUT(call, &change, set, key, value);
	else
		APPEND(call, &change, remove, key);
	return pool_object(call, pool, REQUEST(LABEL_CHANGE, label_change, &change), object);
}

const struct pool *catalog_tagged_pool(const struct csi_config *config, const char *group)
{
	const char *dash = strrchr(group, '-');

	for (size_t i = 0; dash != NULL && i < config->n_pools; i++)
		if (streq(config->pools[i]->tag, dash + 1))
			return config->pools[i];
	return NULL;
}

static int find_group(struct call *call, struct found *found)
{
	const struct csi_config *config = call->config;
	const struct pool *tagged = catalog_tagged_pool(config, found->id.group);
	const char *failure = NULL;
	int status = GRPC_NOT_FOUND;

	for (size_t i = 0; i < config->n_pools; i++) {
		const struct pool *pool = config->pools[i];
		int rc;

		if (tagged != NULL && pool != tagged)
			continue;
		rc = catalog_get(call, pool, ADM__OBJECT_KIND__GROUP, found->id.group, "",
				 &found->group);
		if (rc == 0 && found->pool != NULL)
			return call_fail(call, GRPC_FAILED_PRECONDITION,
					 "group %s exists in pools %s and %s", found->id.group,
					 found->pool->name, pool->name);
		if (rc == 0) {
			found->pool = pool;
		} else if (rc != GRPC_NOT_FOUND) {
			failure = call_printf(call, "%s", call->error);
			status = rc;
		}
	}
	if (failure != NULL)
		return call_fail(call, status, "%s", failure);
	return found->pool != NULL ? 0 : status;
}

int catalog_find(struct call *call, const char *id, enum id_kind kind, struct found *ret)
{
	int rc;

	*ret = (struct found){0};
	rc = id_parse(call, id, kind, &ret->id);
	if (rc == 0)
		rc = find_group(call, ret);
	if (rc != 0)
		return rc;
	if (kind == ID_VOLUME)
		rc = catalog_get(call, ret->pool, ADM__OBJECT_KIND__VOLUME, ret->id.group,
				 ret->id.volume, &ret->object);
	else
		rc = catalog_get(call, ret->pool, ADM__OBJECT_KIND__SNAPSHOT, ret->id.group,
				 ret->id.snapshot, &ret->object);
	if (rc == 0) {
		ret->volume = ret->object->volume;
		for (size_t i = 0; i < ret->object->n_members; i++)
			if (streq(ret->object->members[i]->name, ret->id.volume))
				ret->volume = ret->object->members[i];
		if (ret->volume == NULL && kind != ID_GROUP_SNAPSHOT)
			rc = GRPC_NOT_FOUND;
	}
	return rc == GRPC_NOT_FOUND ? call_fail(call, rc, "%s does not exist", id) : rc;
}

int catalog_find_ours(struct call *call, const char *id, enum id_kind kind, struct found *ret)
{
	int rc = catalog_find(call, id, kind, ret);

	return rc != 0 ? rc : catalog_check_ours(call, ret->group, id);
}

/* Holds one page at a time in memory. */
int catalog_list_at(struct call *call, const struct pool *pool, const struct site *site,
		    Adm__ObjectList query, catalog_visitor *visit, void *arg)
{
	query.limit = PAGE_OBJECTS;
	do {
		struct call page = {.config = call->config};
		Adm__Response *response;
		int rc = pool_call(&page, pool, site, REQUEST(OBJECT_LIST, object_list, &query),
				   ADM__RESPONSE__BODY_OBJECTS, &response);

		if (rc == 0) {
			for (size_t i = 0; i < response->objects->n_objects; i++)
				visit(call, response->objects->objects[i], arg);
			query.after = call_printf(call, "%s", response->objects->next);
		}
		call_end(&page);
		if (rc != 0)
			return call_fail(call, rc, "%s", page.error);
	} while (query.after[0] != '\0');
	return 0;
}

struct scan {
	struct survey *survey;
	const struct pool *pool;
	const struct site *site;
	catalog_visitor *visit;
	void *arg;
};

const struct surveyed_group *survey_group(const struct survey *survey, const struct pool *pool,
					  const char *name)
{
	for (size_t i = 0; i < survey->n_groups; i++)
		if (survey->groups[i]->pool == pool && streq(survey->groups[i]->object->name, name))
			return survey->groups[i];
	return NULL;
}

/* Two sites claim the group, so one of them is deposed. */
static bool is_successor(struct call *call, const struct scan *scan, const char *group)
{
	Adm__StatusReply *newest = NULL;

	return pool_locate(call, scan->pool, group, &newest) == 0 &&
	       streq(newest->site, scan->site->name);
}

static void note_group(struct call *call, const Adm__Object *object, void *arg)
{
	const struct scan *scan = arg;
	struct surveyed_group *group =
		(struct surveyed_group *)survey_group(scan->survey, scan->pool, object->name);

	if (group == NULL) {
		group = call_alloc(call, sizeof(*group));
		APPEND(call, scan->survey, groups, group);
	} else if (!streq(object->primary, scan->site->name) ||
		   (group->object->current && !is_successor(call, scan, object->name))) {
		return;
	}
	*group = (struct surveyed_group){scan->pool, scan->site, call_copy(call, &object->base)};
}

static int by_name(const void *a, const void *b)
{
	const struct surveyed_group *const *x = a, *const *y = b;

	return strcmp((*x)->object->name, (*y)->object->name);
}

/* Returns false if no site has answered. */
static bool survey_pool(struct call *call, const struct pool *pool, struct survey *survey)
{
	const Adm__ObjectList groups = ADM__OBJECT_LIST__INIT;
	const struct site *answered[POOL_SITES_MAX];
	size_t count = 0, first = survey->n_groups;

	for (size_t i = 0; i < pool->n_sites; i++) {
		struct scan scan = {survey, pool, pool->sites[i]};

		if (catalog_list_at(call, pool, scan.site, groups, note_group, &scan) == 0)
			answered[count++] = scan.site;
	}
	for (size_t g = first; g < survey->n_groups; g++) {
		struct surveyed_group *group = survey->groups[g];

		for (size_t i = 0; i < count; i++)
			group->disowned |= answered[i] != group->site &&
					   streq(answered[i]->name, group->object->primary);
	}
	survey->has_silent_site |= count < pool->n_sites;
	return count > 0;
}

void catalog_survey(struct call *call, struct survey *ret)
{
	*ret = (struct survey){0};
	for (size_t i = 0; i < call->config->n_pools; i++)
		if (!survey_pool(call, call->config->pools[i], ret))
			ret->outage = call_printf(call, "%s", call->error);
	if (ret->n_groups > 0)
		qsort(ret->groups, ret->n_groups, sizeof(*ret->groups), by_name);
}

static void visit_if_best_source(struct call *call, const Adm__Object *object, void *arg)
{
	const struct scan *scan = arg;
	const struct surveyed_group *group = survey_group(scan->survey, scan->pool, object->group);

	if (group != NULL && group->site == scan->site && !group_is_foreign(call, group->object))
		scan->visit(call, object, scan->arg);
}

int catalog_search(struct call *call, const struct survey *survey, Adm__ObjectKind kind, char *name,
		   catalog_visitor *visit, void *arg)
{
	Adm__ObjectList query = *OBJECT_QUERY(.kind = kind, .name = name);
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < survey->n_groups; i++) {
		const struct surveyed_group *group = survey->groups[i];
		struct scan scan = {(struct survey *)survey, group->pool, group->site, visit, arg};
		size_t first = 0;

		while (survey->groups[first]->site != group->site)
			first++;
		if (first == i) /* each site is asked once */
			rc = catalog_list_at(call, group->pool, group->site, query,
					     visit_if_best_source, &scan);
	}
	return rc;
}

static void note_location(struct call *call, const Adm__Object *object, void *arg)
{
	if (label_of(object, LABEL_REQUEST)[0] != '\0')
		*(char **)arg = call_printf(call, "%s", object->group);
}

int catalog_locate(struct call *call, const struct survey *survey, Adm__ObjectKind kind, char *name,
		   char **ret_group)
{
	*ret_group = NULL;
	return catalog_search(call, survey, kind, name, note_location, ret_group);
}

int catalog_list(struct call *call, const struct surveyed_group *group, Adm__ObjectKind kind,
		 catalog_visitor *visit, void *arg)
{
	Adm__ObjectList query = *OBJECT_QUERY(.kind = kind, .group = group->object->name);
	int rc = catalog_list_at(call, group->pool, group->disowned ? NULL : group->site, query,
				 visit, arg);

	return rc == GRPC_NOT_FOUND ? 0 : rc; /* it was deleted after the survey */
}
