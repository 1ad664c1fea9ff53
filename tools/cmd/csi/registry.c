/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Registries.
 *
 * The engine stores labels and deny lists only in groups, but a network fence must also cover
 * future groups, and a volume group can be empty.  Both are recorded in a group without volumes,
 * which exists only while it is needed.  Each cluster has its own, placed like its other groups, so
 * that it can be created and changed when the other cluster's site is lost.
 */
#include "tools/cmd/csi/registry.h"

#include "tools/cmd/csi/groups.h"

#define PREFIX "csi.state-" /* a namespace cannot contain a dot */
#define HASH_CHARS 12u
#define LOCK_WAIT_MS 30000u

int registry_lock(struct call *call)
{
	return call_lock(call, "cluster", call->config->cluster, LOCK_WAIT_MS);
}

char *registry_name(struct call *call, const struct pool *pool)
{
	return call_printf(call, PREFIX "%s-%s", id_hash(call, call->config->cluster, HASH_CHARS),
			   pool->tag);
}

bool group_is_registry(const Adm__Object *group)
{
	return strncmp(group->name, PREFIX, strlen(PREFIX)) == 0;
}

int registry_provide(struct call *call, const struct survey *survey, const struct pool *pool)
{
	char *name = registry_name(call, pool);
	struct storage_class class;
	struct placement placement;
	Adm__Object *group;
	int rc = GRPC_NOT_FOUND;

	if (survey_group(survey, pool, name) != NULL)
		rc = catalog_get(call, pool, ADM__OBJECT_KIND__GROUP, name, "", &group);
	if (rc != GRPC_NOT_FOUND)
		return rc;
	rc = storage_class_parse(call, (struct pairs){0}, (struct pairs){0}, &class);
	if (rc == 0)
		rc = placement_choose(call, &class, pool, &(struct preference){0}, &placement);
	return rc != 0 ? rc : groups_create(call, &class, &placement, name);
}

int registry_prune(struct call *call, const struct survey *survey)
{
	for (size_t i = 0; i < call->config->n_pools; i++) {
		const struct pool *pool = call->config->pools[i];
		char *name = registry_name(call, pool);
		Adm__Object *group;
		int rc;

		if (survey_group(survey, pool, name) == NULL)
			continue;
		rc = catalog_get(call, pool, ADM__OBJECT_KIND__GROUP, name, "", &group);
		if (rc == 0 && group->n_labels == 0 && group->n_denied == 0)
			rc = groups_delete(call, pool, name, group->uuid, false);
		if (rc != 0 && rc != GRPC_NOT_FOUND)
			return rc;
	}
	return 0;
}
