/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Taking and deleting the internal snapshots of rounds.
 *
 * The primary does both with ordinary records, so its synchronous peers have the snapshots too and can continue
 * after a failover.  They only save a comparison, so any site that is short of space drops its copies at once.
 * They leave no tombstones, which would displace those of users' snapshots.  A site that has missed a deletion
 * learns of it from snapshot_sync.c, because the primary no longer lists the snapshot.
 */
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/port/random.h"
#include "engine/repl/round.h"
#include "engine/shard/group/features.h"
#include "engine/store/admission.h"
#include "engine/store/snapshot_catalog.h"
#include "proto/round.h"

static bool must_yield(const struct group *g)
{
	return room_is_tight(g->c) && !SEEDED_BUG(g->c->o.mutant, ROUNDS_MUTANT_KEEP_SPACE);
}

/* A snapshot makes thick volumes reserve space for the blocks that they can no longer overwrite. */
static bool reservation_fits(const struct group *g)
{
	uint64_t margin = store_room_threshold(g->c->store, STORE_ROOM_LOW);
	struct replica_usage usage;

	replica_usage(group_replica(g), &usage);
	if (usage.snapshot_bytes == 0)
		return true;
	FOR_EACH_SYNC_PEER(p, g) {
		const struct peer_space *space = peer_space_of(g, p->site, true);

		if (space != NULL && space->writable_bytes < usage.snapshot_bytes + margin)
			return false;
	}
	return store_writable_bytes(g->c->store) >= usage.snapshot_bytes + margin;
}

/* As much again remains for the other groups of its store. */
bool round_fits_replica(const struct group *g, uint32_t site, uint64_t held_lsn)
{
	const struct peer_space *space = peer_space_of(g, site, false);
	uint64_t backlog = sub_or_zero(group_local_status(g).tail.v, held_lsn);
	struct replica_usage usage;

	replica_usage(group_replica(g), &usage);
	return space == NULL || usage.snapshot_bytes + 2 * min_u64(backlog, usage.live_bytes) <=
					space->writable_bytes;
}

const char *round_obstacle(const struct group *g, bool another)
{
	enum snapshot_limit limit;

	if (must_yield(g))
		return "the primary's store is short of space";
	if (!another)
		return NULL;
	if (!reservation_fits(g))
		return "a synchronous site lacks the space for a snapshot of the thick volumes";
	limit = replica_snapshot_limit(group_replica(g), 0, SNAPSHOT_BY_ENGINE);
	return limit != SNAPSHOT_LIMIT_NONE ? snapshot_limit_text(limit) : NULL;
}

static bool append(struct group *g, const struct record_snap *rec, struct lsn *ret_end)
{
	uint8_t body[RECORD_BODY_BYTES_MAX];

	if (g->catalog.volumes_at.v != UINT64_MAX || group_is_rolling_back(g) ||
	    group_append_control(g, RECORD_SNAP, body, record_snap_encode(rec, body), ret_end) < 0)
		return false;
	op_wake(&g->op);
	return true;
}

struct repl_round *round_snapshot_take(struct group *g, struct uuid *ret_snapshot,
				       struct lsn *ret_end)
{
	const struct snapshot_name_spec name = {.prefix = ROUND_NAME_PREFIX,
						.lsn = group_local_status(g).tail};
	struct record_snap rec = {.op = RECORD_SNAP_CREATE, .flags = RECORD_SNAP_SCHEDULED};
	const struct flight *flight;
	uint8_t random[16];

	request_snapshot_name(g, &name, rec.name);
	if (replica_snapshot_admit(group_replica(g), rec.name, 0, SNAPSHOT_BY_ENGINE) < 0)
		return NULL;
	g->c->env->random->fill(g->c->env->random, random, sizeof(random));
	uuid_from_random(&rec.uuid, random);
	round_uuid_mark(&rec.uuid);
	if (!append(g, &rec, ret_end))
		return NULL;
	flight = container_of(list_last(&g->io.flights), struct flight, link);
	assert(flight->end.v == ret_end->v);
	*ret_snapshot = rec.uuid;
	return repl_round_capture(group_replica(g), flight->record);
}

bool round_snapshot_newest(const struct group *g, struct snapshot_info *ret)
{
	return replica_round_snapshot_at(group_replica(g), 0, ret);
}

static bool may_delete_by_record(const struct group *g)
{
	return g->open_phase == OPEN_DONE && g->eff.admit && !vg_is_demoted(&g->view);
}

void round_snapshots_prune(struct group *g)
{
	struct snapshot_info info;
	struct lsn end;

	if (!may_delete_by_record(g))
		return;
	for (uint32_t i = 0; replica_round_snapshot_at(group_replica(g), i, &info); i++) {
		if (snapshot_is_needed(&info) || (rounds_need(g, &info.uuid) && !must_yield(g)))
			continue;
		(void)append(g, &(struct record_snap){.op = RECORD_SNAP_DELETE, .uuid = info.uuid},
			     &end);
		return;
	}
}

bool round_snapshot_find_surplus(const struct group *g, struct snapshot_info *ret)
{
	const struct replica *r = group_replica(g);
	uint32_t kept;

	if (r == NULL || replica_round_snapshot_count(r) == 0 || may_delete_by_record(g))
		return false;
	if (must_yield(g) || shortage_is_active(g))
		kept = 0;
	else if (rounds_are_received(g) && g->follow.follower_state == REPL_STAGING)
		kept = 1; /* the base of the running round */
	else
		return false;
	for (uint32_t i = kept; replica_round_snapshot_at(r, i, ret); i++)
		if (!snapshot_is_needed(ret))
			return true;
	return false;
}
