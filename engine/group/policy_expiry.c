/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Retention of a policy's snapshots at a site in snapshot mode.
 *
 * Such a site receives no deletions, but each shipment brings the primary's labels.  A snapshot that
 * has lost its owner label was deleted at the primary.  The primary cannot delete the snapshots that
 * this site took while it held the role, because it does not have them.  It publishes the oldest epoch
 * that the policy still retains instead.
 *
 * A primary at a distant site ships home the snapshots that it backs up, so that backups continue from
 * one of them after the failback.
 */
#include "engine/group/policy_expiry.h"

#include <stdio.h>
#include <stdlib.h>

#include "engine/group/features.h"
#include "engine/group/ship.h"
#include "proto/protect.h"
#include "proto/record_snap.h"

static const char *policy_label(const struct replica *r, const char *prefix, const char *policy)
{
	char key[LABEL_KEY_BYTES_MAX + 1];

	(void)snprintf(key, sizeof(key), "%s%s", prefix, policy);
	return replica_label(r, NULL, key);
}

static bool is_before_horizon(const struct replica *r, const struct snapshot_info *s,
			      const char *policy)
{
	const char *horizon = policy_label(r, PROTECT_HORIZON, policy);
	const char *epoch = replica_label(r, &s->uuid, PROTECT_EPOCH);

	return horizon != NULL && epoch != NULL &&
	       strtoull(epoch, NULL, 10) < strtoull(horizon, NULL, 10);
}

/* While the role is at a distant site, the others keep the base for their next backup. */
static bool is_backup_base(const struct group *g, uint32_t index, const char *policy)
{
	const struct replica *r = group_replica(g);
	struct snapshot_info later;

	if (conductor_site_is_distant(g->c, g->c->o.site) || vg_sync_count(&g->view) > 1 ||
	    policy_label(r, PROTECT_UPLOAD, policy) == NULL)
		return false;
	while (replica_snapshot_at(r, ++index, &later)) {
		const char *owner = replica_label(r, &later.uuid, PROTECT_OWNER);

		if (owner != NULL && strcmp(owner, policy) == 0)
			return false;
	}
	return true;
}

bool policy_wants_shipped(const struct group *g, const struct snapshot_info *s, uint32_t site)
{
	const struct replica *r = group_replica(g);
	const char *named = replica_label(r, &s->uuid, PROTECT_SHIP);
	const char *policy = replica_label(r, &s->uuid, PROTECT_OWNER);

	if (named != NULL && strcmp(named, conductor_site_name(g->c, site)) == 0)
		return true;
	return policy != NULL && policy_label(r, PROTECT_UPLOAD, policy) != NULL &&
	       conductor_site_is_distant(g->c, g->c->o.site) &&
	       !conductor_site_is_distant(g->c, site);
}

bool policy_expiry_find(const struct group *g, struct snapshot_info *ret)
{
	const struct replica *r = group_replica(g);
	uint32_t count = replica_labels(r)->count > 0 ? replica_snapshots(r, NULL, 0) : 0;

	for (uint32_t i = 0; i + 1 < count && replica_snapshot_at(r, i, ret); i++) {
		const char *policy;

		if (ret->flags != RECORD_SNAP_SCHEDULED || ship_is_made(ret->flags, ret->name) ||
		    snapshot_is_needed(ret))
			continue;
		policy = replica_label(r, &ret->uuid, PROTECT_OWNER);
		if (policy == NULL ||
		    (is_before_horizon(r, ret, policy) && !is_backup_base(g, i, policy)))
			return true;
	}
	return false;
}
