/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Retention of a policy's snapshots at a site in snapshot mode.
 *
 * Such a site receives no deletions, but each shipment brings the primary's labels.  A snapshot that
 * has lost its owner label was deleted at the primary.  The primary cannot delete the snapshots that
 * this site took while it held the role, because it does not have them.  It publishes the oldest epoch
 * that the policy still retains instead, and the date until which the last copy of a deleted volume stays
 * nevertheless.  Only this site can tell which of its snapshots that is.
 *
 * A primary that is away from home ships there the snapshots that it backs up.  The home site keeps the
 * last one that was backed up, so that backups continue from it after the failback.  A base is given
 * up when the site lacks the space to follow.  Last copies yield like all kept data (ops/reclaim.c).
 */
#include "engine/shard/group/policy_expiry.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/saturate.h"
#include "engine/shard/group/features.h"
#include "engine/shard/group/ship.h"
#include "proto/protect.h"
#include "proto/record_snap.h"

static const char *policy_label(const struct replica *r, const char *prefix, const char *policy)
{
	char key[LABEL_KEY_BYTES_MAX + 1];

	(void)snprintf(key, sizeof(key), "%s%s", prefix, policy);
	return replica_label(r, NULL, key);
}

/* The second of a label's two numbers, or 0. */
static uint64_t second_number(const char *label)
{
	const char *space = label != NULL ? strchr(label, ' ') : NULL;

	return space != NULL ? strtoull(space, NULL, 10) : 0;
}

/* The labels go when the primary deletes a snapshot, but its name is POLICY-TIME.  False for any other. */
static bool policy_of(const struct snapshot_info *s, char ret[NAME_BYTES_MAX + 1])
{
	const char *dash = strrchr(s->name, '-');

	(void)snprintf(ret, NAME_BYTES_MAX + 1, "%.*s", dash != NULL ? (int)(dash - s->name) : 0,
		       s->name);
	return s->flags == RECORD_SNAP_SCHEDULED && !ship_is_made(s->flags, s->name);
}

/* Advance to the policy's next snapshot. */
static bool next_of_policy(const struct replica *r, const char *policy, uint32_t *index,
			   struct snapshot_info *ret)
{
	char name[NAME_BYTES_MAX + 1];

	while (replica_snapshot_at(r, ++*index, ret))
		if (policy_of(ret, name) && strcmp(name, policy) == 0)
			return true;
	return false;
}

static bool has_expired(const struct replica *r, const struct snapshot_info *s)
{
	const char *policy = replica_label(r, &s->uuid, PROTECT_OWNER);
	const char *horizon = policy != NULL ? policy_label(r, PROTECT_HORIZON, policy) : NULL;
	const char *epoch = replica_label(r, &s->uuid, PROTECT_EPOCH);

	return policy == NULL || (horizon != NULL && epoch != NULL &&
				  strtoull(epoch, NULL, 10) < strtoull(horizon, NULL, 10));
}

/* The site of the oldest epoch that the replica remembers, or 0. */
static uint32_t first_primary(const struct replica *r)
{
	struct epoch_entry epochs[EPOCHS_MAX];

	return replica_epochs(r, epochs, EPOCHS_MAX) > 0 ? epochs[0].epoch.site : 0;
}

/* A snapshot counts as backed up if the policy's last upload names it, or if it has expired since. */
static bool is_backup_base(const struct group *g, uint32_t index, const struct snapshot_info *s,
			   const char *policy)
{
	const struct replica *r = group_replica(g);
	const char *upload = policy_label(r, PROTECT_UPLOAD, policy);
	struct snapshot_info later;

	if (conductor_site_is_distant(g->c, g->c->o.site) || vg_sync_count(&g->view) > 1 ||
	    upload == NULL)
		return false;
	if (strstr(upload, s->name) != NULL)
		return true;
	while (next_of_policy(r, policy, &index, &later))
		if (strstr(upload, later.name) != NULL || has_expired(r, &later))
			return false;
	return true;
}

static bool has_volume(const struct replica_volume *list, uint32_t count, const struct uuid *uuid)
{
	for (uint32_t i = 0; i < count; i++)
		if (!list[i].deleted && uuid_equal(&list[i].uuid, uuid))
			return true;
	return false;
}

/* Whether it has a volume that the policy's next snapshot here lacks, or without one, the group. */
static bool has_deleted_volume(const struct replica *r, uint32_t index,
			       const struct snapshot_info *s, const char *policy)
{
	struct replica_volume *own = calloc(2 * (size_t)VOLUMES_MAX, sizeof(*own)), *later;
	struct snapshot_info next;
	uint32_t own_count, later_count;
	bool found = false;

	if (own == NULL)
		return true;
	later = own + VOLUMES_MAX;
	own_count = replica_snapshot_volumes(r, &s->uuid, own, VOLUMES_MAX);
	later_count = next_of_policy(r, policy, &index, &next)
			      ? replica_snapshot_volumes(r, &next.uuid, later, VOLUMES_MAX)
			      : replica_volumes(r, later, VOLUMES_MAX);
	for (uint32_t i = 0; i < own_count; i++)
		found |= !own[i].deleted && !has_volume(later, later_count, &own[i].uuid);
	free(own);
	return found;
}

/* As at the primary, the newest snapshot stands for the present, so a clock that jumps ends nothing. */
static uint64_t present_s(const struct group *g)
{
	const struct replica *r = group_replica(g);
	struct snapshot_info newest;

	for (uint32_t i = replica_snapshots(r, NULL, 0); i-- > 0;)
		if (replica_snapshot_at(r, i, &newest) && (newest.flags & RECORD_SNAP_BRANCH) == 0)
			return min_u64(newest.time.v, clock_wall(g->c->env->clock).v) / SEC_NS;
	return 0;
}

/* The primary's own deletion stands.  A snapshot that was no last copy before the move has no date. */
static bool is_last_copy(const struct group *g, uint32_t index, const struct snapshot_info *s,
			 const char *policy)
{
	const struct replica *r = group_replica(g);
	const char *dates = replica_label(r, &s->uuid, PROTECT_LAST_COPY);

	if (replica_label(r, &s->uuid, PROTECT_OWNER) == NULL)
		return false;
	if (dates != NULL)
		return present_s(g) < strtoull(dates, NULL, 10);
	return present_s(g) < second_number(policy_label(r, PROTECT_HORIZON, policy)) &&
	       has_deleted_volume(r, index, s, policy);
}

bool policy_keeps_last_copy(const struct group *g, const struct uuid *snapshot)
{
	const struct replica *r = group_replica(g);
	char policy[NAME_BYTES_MAX + 1];
	struct snapshot_info s;
	uint32_t count;

	if (!group_receives_snapshots(g) || replica_snapshot_by_uuid(r, snapshot, &s) < 0 ||
	    !policy_of(&s, policy) || !has_expired(r, &s))
		return false;
	count = replica_snapshots(r, NULL, 0);
	for (uint32_t i = 0; i + 1 < count && replica_snapshot_at(r, i, &s); i++)
		if (uuid_equal(&s.uuid, snapshot))
			return is_last_copy(g, i, &s, policy);
	return false;
}

bool policy_wants_shipped(const struct group *g, const struct snapshot_info *s, uint32_t site)
{
	const struct replica *r = group_replica(g);
	const char *named = replica_label(r, &s->uuid, PROTECT_SHIP);
	const char *policy = replica_label(r, &s->uuid, PROTECT_OWNER);

	if (named != NULL && strcmp(named, conductor_site_name(g->c, site)) == 0)
		return true;
	if (policy == NULL || policy_label(r, PROTECT_UPLOAD, policy) == NULL ||
	    conductor_site_is_distant(g->c, site))
		return false;
	return conductor_site_is_distant(g->c, g->c->o.site) ||
	       (vg_sync_count(&g->view) <= 1 && site == first_primary(r));
}

bool policy_expiry_find(const struct group *g, struct snapshot_info *ret)
{
	const struct replica *r = group_replica(g);
	uint32_t count = replica_labels(r)->count > 0 ? replica_snapshots(r, NULL, 0) : 0;
	bool is_short = g->features->space.shortage.is;

	for (uint32_t i = 0; i + 1 < count && replica_snapshot_at(r, i, ret); i++) {
		char policy[NAME_BYTES_MAX + 1];

		if (!policy_of(ret, policy) || snapshot_is_needed(ret) || !has_expired(r, ret))
			continue;
		if (!is_last_copy(g, i, ret, policy) &&
		    (is_short || !is_backup_base(g, i, ret, policy)))
			return true;
	}
	return false;
}
