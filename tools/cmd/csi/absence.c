/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Deciding that a group is gone while a site is down.
 *
 * A deletion must succeed when it is repeated, but "no reachable site has the group" does not show that
 * it was deleted: its only copy may be at the site that is down.  So we note which sites do not answer,
 * and ask the others to confirm with their quorum that none of those has it (engine/shard/ops/request_absence.c).
 */
#include "tools/cmd/csi/absence.h"

#include "tools/cmd/csi/catalog.h"

#define CONFIRM_TIMEOUT_MS 2000u

bool absence_is_proven(struct call *call, const struct pool *pool, char *group)
{
	Adm__GroupAbsent absent = ADM__GROUP_ABSENT__INIT;
	Adm__Request *request = REQUEST(GROUP_ABSENT, group_absent, &absent);
	struct call quiet = {.config = call->config}; /* the caller's error stays */
	const struct site *answering[POOL_SITES_MAX];
	bool proven = false, exists = false;
	size_t count = 0;

	for (size_t i = 0; i < pool->n_sites && !exists; i++) {
		int rc = pool_call(
			&quiet, pool, pool->sites[i],
			REQUEST_OF(OBJECT_LIST, object_list, .group = group, .authoritative = true),
			ADM__RESPONSE__BODY_OBJECTS, NULL);

		exists = rc == 0;
		if (rc == GRPC_NOT_FOUND)
			answering[count++] = pool->sites[i];
		else
			APPEND(&quiet, &absent, sites, pool->sites[i]->name);
	}
	absent.group = group;
	absent.registered = catalog_tagged_pool(call->config, group) == pool; /* we created it */
	request->timeout_ms = CONFIRM_TIMEOUT_MS;
	for (size_t i = 0; i < count && !proven && !exists; i++) {
		int rc = pool_call(&quiet, pool, answering[i], request, ADM__RESPONSE__BODY_DONE,
				   NULL);

		proven = rc == 0;
		exists = rc == GRPC_ALREADY_EXISTS;
	}
	call_end(&quiet);
	return proven;
}
