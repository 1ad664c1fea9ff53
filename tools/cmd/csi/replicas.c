/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lookups during a disaster.
 *
 * The catalog waits for a group's primary.  Here the newest report of any replica will do.
 * The result can be stale; the engine checks each change that is based on it.
 */
#include "tools/cmd/csi/replicas.h"

#include "tools/cmd/csi/absence.h"

#define LOCK_WAIT_MS 30000u

int replicas_lock(struct call *call, const char *group)
{
	return call_lock(call, "group", group, LOCK_WAIT_MS);
}

int replicas_ask(struct call *call, const struct pool *pool, const struct site *site, char *group,
		 struct report *ret)
{
	const Adm__StatusReply *reply;
	Adm__Response *response;
	int rc;

	rc = pool_call(call, pool, site, REQUEST_OF(STATUS, status, .group = group),
		       ADM__RESPONSE__BODY_STATUS, &response);
	if (rc != 0)
		return rc;
	reply = response->status;
	if (reply->n_groups == 0)
		return call_fail(call, GRPC_NOT_FOUND, "group %s does not exist", group);
	*ret = (struct report){site, reply->groups[0],
			       ts_quorum_state(reply->quorum) == TS_QUORUM_OK};
	return 0;
}

static void choose_local(struct call *call, char *group, struct replicas *replicas)
{
	struct report *best = &replicas->local, report;

	if (replicas->newest.site->local) {
		*best = replicas->newest;
		return;
	}
	for (size_t i = 0; i < replicas->pool->n_sites; i++) {
		const struct site *site = replicas->pool->sites[i];

		if (site->local && replicas_ask(call, replicas->pool, site, group, &report) == 0 &&
		    report.status->mode[0] != '\0' &&
		    (best->site == NULL ||
		     ts_group_is_newer(report.status, site->name, best->status, best->site->name)))
			*best = report;
	}
}

static void note_group(struct call *call, const Adm__Object *object, void *arg)
{
	((struct replicas *)arg)->group = call_copy(call, &object->base);
}

static void note_volume(struct call *call, const Adm__Object *object, void *arg)
{
	APPEND(call, (struct replicas *)arg, volumes, call_copy(call, &object->base));
}

static int load_objects(struct call *call, char *name, struct replicas *replicas)
{
	struct surveyed_group source = {replicas->pool, replicas->newest.site,
					&(Adm__Object){.name = name}};
	int rc = catalog_list(call, &source, ADM__OBJECT_KIND__GROUP, note_group, replicas);

	if (rc == 0 && replicas->group == NULL)
		return call_fail(call, GRPC_ABORTED, "group %s is being deleted", name);
	return rc != 0 ? rc
		       : catalog_list(call, &source, ADM__OBJECT_KIND__VOLUME, note_volume,
				      replicas);
}

int replicas_load(struct call *call, char *group, struct replicas *ret)
{
	const struct pool *tagged = catalog_tagged_pool(call->config, group);
	const char *outage = NULL;

	*ret = (struct replicas){0};
	for (size_t p = 0; p < call->config->n_pools; p++) {
		const struct pool *pool = call->config->pools[p];
		Adm__StatusReply *reply = NULL;
		int rc = tagged == NULL || pool == tagged ? pool_locate(call, pool, group, &reply)
							  : GRPC_NOT_FOUND;

		if (rc != 0 && rc != GRPC_NOT_FOUND)
			outage = call_printf(call, "%s", call->error);
		if (reply == NULL)
			continue;
		if (ret->pool != NULL)
			return call_fail(call, GRPC_INVALID_ARGUMENT,
					 "group %s exists in pools %s and %s", group,
					 ret->pool->name, pool->name);
		ret->pool = pool;
		ret->newest = (struct report){site_named(pool, reply->site), reply->groups[0],
					      ts_quorum_state(reply->quorum) == TS_QUORUM_OK};
		if (ret->newest.site == NULL)
			return call_fail(call, GRPC_UNAVAILABLE,
					 "cannot use group %s: its site %s is not in pool %s yet",
					 group, reply->site, pool->name);
	}
	if (ret->pool != NULL) {
		choose_local(call, group, ret);
		return load_objects(call, group, ret);
	}
	if (outage != NULL && (tagged == NULL || !absence_is_proven(call, tagged, group)))
		return call_fail(call, GRPC_UNAVAILABLE, "cannot find group %s: %s", group, outage);
	return call_fail(call, GRPC_NOT_FOUND, "group %s does not exist", group);
}

int replicas_volume(struct call *call, const struct replicas *replicas, const char *name,
		    Adm__Object **ret)
{
	const Adm__Object *group = replicas->group;

	for (size_t i = 0; i < replicas->n_volumes; i++) {
		*ret = replicas->volumes[i];
		if (streq((*ret)->name, name))
			return 0;
	}
	if (group->current)
		return call_fail(call, GRPC_NOT_FOUND, "%s/%s does not exist", group->name, name);
	return call_fail(call, GRPC_UNAVAILABLE,
			 "cannot find %s/%s: %s has no copy of it, and no primary is reachable",
			 group->name, name, replicas->newest.site->name);
}
