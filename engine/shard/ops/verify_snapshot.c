/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The temporary snapshots of a comparison.
 *
 * A deep comparison can take days, and its snapshot would keep every block that clients overwrite
 * meanwhile.  It therefore replaces the snapshot whenever the writes since then amount to a fraction of the
 * free space at any site, and continues at the same position.  Blocks behind that position have either been
 * compared or been written since.
 */
#include <stdio.h>
#include <string.h>

#include "engine/base/saturate.h"
#include "engine/shard/ops/request.h"
#include "engine/shard/ops/request_snap.h"
#include "engine/shard/ops/verify_state.h"
#include "engine/store/admission.h"

#define PREFIX "verify-"
#define DEEP_PREFIX PREFIX "deep-"
#define FREE_PART 8u
#define OUTGROWN_BYTES_MIN (1u << 20)
#define FUTILE_RENEWALS_MAX 32u /* in a row, each before a site had received the snapshot */

void verify_submit(struct verifies *x, const struct request_kind *kind, const char *name)
{
	const struct group *g = conductor_group(x->c, &x->group);

	memset(&x->sub, 0, sizeof(x->sub));
	x->sub.kind = kind;
	memcpy(x->sub.group, g->name, sizeof(x->sub.group));
	snprintf(x->sub.name, sizeof(x->sub.name), "%s", name);
	snapshot_args(&x->sub)->flags = RECORD_SNAP_SCHEDULED;
	x->asked_sub = true;
	completion_arm(&x->sub.done, &x->op, VERIFY_WAIT_REQUEST);
	conductor_submit(x->c, &x->sub);
}

void verify_create_snapshot(struct verifies *x)
{
	char name[NAME_BYTES_MAX + 1];

	(void)snprintf(name, sizeof(name), "%s%llu", x->deep ? DEEP_PREFIX : PREFIX,
		       (unsigned long long)(clock_wall(x->c->env->clock).v / MS_NS));
	verify_submit(x, REQUEST_SNAPSHOT_CREATE, name);
}

/* A comparison's snapshot, unless the other lane may be using it. */
static bool is_leftover(const struct verifies *x, const struct snapshot_info *info)
{
	bool deep = strncmp(info->name, DEEP_PREFIX, sizeof(DEEP_PREFIX) - 1) == 0;
	const struct verifies *owner = &x->c->verifies[deep];

	return (info->flags & RECORD_SNAP_SCHEDULED) != 0 &&
	       strncmp(info->name, PREFIX, sizeof(PREFIX) - 1) == 0 &&
	       (owner == x || owner->phase == VERIFY_IDLE || !uuid_equal(&owner->group, &x->group));
}

bool verify_delete_leftover(struct verifies *x, const struct replica *r)
{
	struct snapshot_info info;

	if (x->sub.kind == REQUEST_SNAPSHOT_DELETE && x->asked_sub && x->sub.done.rc < 0)
		return false; /* the next run does it */
	for (uint32_t i = 0; replica_snapshot_at(r, i, &info); i++) {
		if (!is_leftover(x, &info))
			continue;
		verify_submit(x, REQUEST_SNAPSHOT_DELETE, info.name);
		return true;
	}
	return false;
}

bool verify_snapshot_is_outgrown(const struct verifies *x)
{
	const struct group *g = conductor_group(x->c, &x->group);
	uint64_t written, writable;

	if (!x->deep || !x->result.current || g == NULL || x->c->store_failed)
		return false;
	written = sub_or_zero(group_local_status(g).commit.v, x->result.lsn.v);
	if (written < OUTGROWN_BYTES_MIN)
		return false;
	writable = store_writable_bytes(x->c->store);
	for (uint32_t i = 1; i < x->result.site_count; i++) {
		const struct peer_space *peer = peer_space_of(g, x->ids[i], true);

		if (peer != NULL)
			writable = min_u64(writable, peer->writable_bytes);
	}
	return written > writable / FREE_PART;
}

bool verify_renew_snapshot(struct verifies *x, const struct replica *r)
{
	const struct uuid old = x->snapshots[0];

	if (!x->asked_sub || x->sub.kind == REQUEST_SNAPSHOT_DELETE) {
		if (!verify_delete_leftover(x, r))
			verify_create_snapshot(x);
		return true;
	}
	if (x->sub.done.rc < 0 || ++x->renewals > FUTILE_RENEWALS_MAX) {
		x->canceled = true;
		return false;
	}
	x->result.lsn = snapshot_args(&x->sub)->lsn;
	memcpy(x->result.snapshot, x->sub.name, sizeof(x->result.snapshot));
	for (uint32_t i = 0; i < x->result.site_count; i++) {
		if (!uuid_equal(&x->snapshots[i], &old))
			continue;
		x->snapshots[i] = snapshot_args(&x->sub)->uuid;
		x->result.sites[i].lsn = x->result.lsn;
		memcpy(x->result.sites[i].snapshot, x->sub.name, sizeof(x->result.snapshot));
	}
	return false;
}
