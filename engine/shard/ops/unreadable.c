/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Background repair of unreadable blocks, and their status.
 *
 * A pass reads each block of the store's list (engine/store/unreadable.h).  The read asks the peers, and
 * so repairs the block if one of them has it by now.  A block that is readable or gone leaves the list.
 * Passes become rarer while nothing changes, and start again when the list changes or a peer connects.
 *
 * A scrub lists a block only for the oldest snapshot that has it.  When that snapshot has been deleted, the
 * pass therefore reads the block in the others and in the live volume.  The first read that fails lists it again.
 */
#include <stdio.h>
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/shard/ops/private.h"
#include "engine/store/audit.h"
#include "engine/store/snapshot.h"
#include "engine/store/unreadable.h"

#define INTERVAL_MIN_NS (SEC_NS / 2)
#define INTERVAL_MAX_NS (60 * SEC_NS)
#define INTERVAL_SETTLED_NS (8 * SEC_NS)

struct unreadable_repair {
	alignas(BLOCK_BYTES) uint8_t data[BLOCK_BYTES];
	struct op op;
	struct conductor *c;
	bool running;
	struct unreadable_range at;
	struct snapshot *snapshot;
	uint32_t successors; /* that were tried, if the block's snapshot is gone */
	struct replica_read read;
	struct mono_ns ended;
	uint64_t interval_ns;
	uint64_t stimulus; /* at the start of the last pass */
};

static bool is_orphaned(const struct replica *r, const struct unreadable_range *at)
{
	struct snapshot_info info;

	return r != NULL && !uuid_is_nil(&at->snapshot) &&
	       replica_snapshot_by_uuid(r, &at->snapshot, &info) < 0;
}

/* Opens the next snapshot, or leaves none open for the live volume.  -ERR_NOT_FOUND after that. */
static int open_successor(struct unreadable_repair *x, struct replica *r)
{
	struct snapshot_info info;
	int rc = -ERR_NOT_FOUND;

	if (x->successors == UINT32_MAX)
		return -ERR_NOT_FOUND;
	while (rc == -ERR_NOT_FOUND && replica_snapshot_at(r, x->successors++, &info))
		rc = replica_snapshot_peek(r, &info.uuid, &x->snapshot);
	if (rc == -ERR_NOT_FOUND)
		x->successors = UINT32_MAX;
	return rc == -ERR_NOT_FOUND ? 0 : rc;
}

/* Returns false if the block needs no read. */
static bool start_read(struct unreadable_repair *x)
{
	struct store *store = x->c->store;
	struct replica *r = replica_find(store, &x->at.group);
	int rc = r != NULL ? 0 : -ERR_NOT_FOUND;

	if (x->at.staged && replica_staging(store, &x->at.group) != NULL)
		return false;
	if (is_orphaned(r, &x->at))
		rc = open_successor(x, r);
	else if (rc == 0 && !uuid_is_nil(&x->at.snapshot))
		rc = replica_snapshot_peek(r, &x->at.snapshot, &x->snapshot);
	if (rc == -ERR_NOT_FOUND)
		store_unreadable_remove(store, &x->at);
	if (rc < 0)
		return false;
	x->read = (struct replica_read){
		.volume = x->at.volume, .block = x->at.begin, .count = 1, .data = x->data};
	completion_arm(&x->read.done, &x->op, 1);
	if (x->snapshot != NULL)
		snapshot_read(x->snapshot, &x->read);
	else
		replica_read(r, &x->read);
	return true;
}

static void continue_pass(struct unreadable_repair *x)
{
	struct conductor *c = x->c;

	for (; !c->stopping && !c->store_failed && store_unreadable_seek(c->store, &x->at);
	     x->at.begin++, x->successors = 0)
		if (start_read(x))
			return;
	x->running = false;
	x->ended = clock_now(c->env->clock);
	op_wake(&c->op);
}

static void read_done(struct op *op)
{
	struct unreadable_repair *x = container_of(op, struct unreadable_repair, op);
	int rc = x->read.done.rc;

	replica_snapshot_peeked(&x->snapshot);
	if (x->successors != 0 && (rc == 0 || rc == -ERR_NOT_FOUND || rc == -ERR_RANGE) &&
	    !x->c->stopping && start_read(x))
		return;
	/* The store removes a block that came from a peer once it has rewritten it. */
	if (x->successors != 0 ? rc == -ERR_CORRUPT || rc == -ERR_IO
			       : (rc == 0 && x->read.repaired == 0) || rc == -ERR_NOT_FOUND ||
					 rc == -ERR_RANGE)
		store_unreadable_remove(x->c->store, &x->at);
	x->at.begin++;
	x->successors = 0;
	continue_pass(x);
}

/* Changes when another pass may succeed. */
static uint64_t stimulus_of(const struct conductor *c)
{
	uint64_t sum = store_unreadable_version(c->store);

	for (struct unreadable_range at = {0}; store_unreadable_seek(c->store, &at);
	     at.begin = at.end)
		sum += is_orphaned(replica_find(c->store, &at.group), &at);
	FOR_EACH_LINK(p, c)
		sum += p->up ? p->session : 0;
	return sum;
}

bool unreadable_is_settled(const struct group *g)
{
	const struct unreadable_repair *x = g->c->unreadable;

	return !replica_has_unreadable(group_replica(g)) ||
	       (x != NULL && x->interval_ns >= INTERVAL_SETTLED_NS &&
		x->stimulus == stimulus_of(g->c));
}

void unreadable_progress(struct conductor *c)
{
	struct unreadable_repair *x = c->unreadable;
	uint64_t stimulus, now;

	if (c->stopping || c->store_failed ||
	    !store_unreadable_seek(c->store, &(struct unreadable_range){0}))
		return;
	if (x == NULL) {
		x = c->unreadable = aligned_alloc(BLOCK_BYTES, sizeof(*x));
		if (x == NULL)
			return;
		*x = (struct unreadable_repair){.c = c, .ended = clock_now(c->env->clock)};
		op_init(&x->op, c->env->ready, read_done);
	}
	now = clock_now(c->env->clock).v;
	if (x->running || now < x->ended.v + INTERVAL_MIN_NS)
		return;
	stimulus = stimulus_of(c);
	if (stimulus != x->stimulus)
		x->interval_ns = INTERVAL_MIN_NS;
	if (now < x->ended.v + x->interval_ns)
		return;
	x->interval_ns =
		2 * x->interval_ns < INTERVAL_MAX_NS ? 2 * x->interval_ns : INTERVAL_MAX_NS;
	x->stimulus = stimulus;
	x->at = (struct unreadable_range){0};
	x->running = true;
	continue_pass(x);
}

bool unreadable_is_idle(const struct conductor *c)
{
	return c->unreadable == NULL || !c->unreadable->running;
}

void unreadable_free(struct conductor *c)
{
	if (c->unreadable != NULL)
		op_unqueue(&c->unreadable->op);
	free(c->unreadable);
	c->unreadable = NULL;
}

/* Returns false if the volume no longer exists.  Until the pass has followed up a deleted snapshot, the
 * oldest one stands for it. */
static bool describe(const struct replica *r, const struct unreadable_range *range,
		     struct unreadable_status *ret)
{
	struct replica_volume volumes[VOLUMES_MAX];
	struct snapshot_info snapshot = {0};
	uint32_t count = 0;

	if (uuid_is_nil(&range->snapshot))
		count = replica_volumes(r, volumes, VOLUMES_MAX);
	else if (replica_snapshot_by_uuid(r, &range->snapshot, &snapshot) == 0 ||
		 replica_snapshot_at(r, 0, &snapshot))
		count = replica_snapshot_volumes(r, &snapshot.uuid, volumes, VOLUMES_MAX);
	for (uint32_t i = 0; i < count; i++) {
		if (volumes[i].slot != range->volume || volumes[i].deleted)
			continue;
		memcpy(ret->volume, volumes[i].name, sizeof(ret->volume));
		memcpy(ret->snapshot, snapshot.name, sizeof(ret->snapshot));
		ret->offset = range->begin * BLOCK_BYTES;
		ret->bytes = (range->end - range->begin) * BLOCK_BYTES;
		return true;
	}
	return false;
}

static void range_add(const struct replica *r, const struct unreadable_range *at,
		      struct group_integrity *ret)
{
	struct unreadable_status range;

	if (!describe(r, at, &range))
		return;
	ret->unreadable_bytes += range.bytes;
	if (ret->range_count < ARRAY_COUNT(ret->ranges))
		ret->ranges[ret->range_count++] = range;
}

void unreadable_fill(const struct group *g, struct group_integrity *ret)
{
	struct unreadable_range at = {.group = g->uuid};
	const struct replica *r = group_replica(g);

	for (struct lost_range lost = {0}; r != NULL && replica_lost_seek(r, &lost);
	     lost.begin = lost.end)
		range_add(r,
			  &(struct unreadable_range){
				  .volume = lost.volume, .begin = lost.begin, .end = lost.end},
			  ret);
	for (; r != NULL && store_unreadable_seek(g->c->store, &at) &&
	       uuid_equal(&at.group, &g->uuid);
	     at.begin = at.end)
		range_add(r, &at, ret);
}
