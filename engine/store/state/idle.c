/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Destaging without pressure.
 *
 * A replica is destaged when its writers pause, so that its space figures settle.  That takes two
 * checkpoints, or about 100 KiB, which a slow writer must not pay for each write.  So whenever a write
 * follows a pause that counted as idle, the next pause has to be twice as long.  A steady writer then
 * counts as busy, and the figures still settle soon after it stops.
 *
 * The shortest pause remains enough for a backlog that is worth its checkpoints, and for records that
 * can free space.  On a store that is low on space, trims do not wait for a pause at all.
 */
#include "engine/store/state/idle.h"

#include "engine/port/clock.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define PAUSE_MS 200u
#define DOUBLINGS_MAX 6u
#define FORGET_DOUBLINGS 8u	    /* after a pause this long, we start again with the shortest */
#define WORTHWHILE_BYTES (4u << 20) /* of journal */
#define TRIM_INTERVAL_NS SEC_NS

static uint64_t pause_ns(const struct replica *r, uint32_t doublings)
{
	return (r->s->opts.fold_idle_ms != 0 ? r->s->opts.fold_idle_ms : PAUSE_MS) * MS_NS
	       << doublings;
}

void idle_note_write(struct replica *r)
{
	struct replica_idle *idle = &r->idle;
	struct mono_ns now = clock_now(r->env->clock);
	uint64_t paused_ns = now.v - idle->last_write.v;

	if (idle->last_write.v == 0 || paused_ns >= pause_ns(r, FORGET_DOUBLINGS))
		idle->doublings = 0;
	else if (paused_ns >= pause_ns(r, idle->doublings) && idle->doublings < DOUBLINGS_MAX)
		idle->doublings++;
	idle->last_write = now;
}

bool idle_destage_is_due(const struct replica *r)
{
	uint64_t now = clock_now(r->env->clock).v;
	bool trims = r->fold.v < r->ledger.trimmed.v;

	if (trims && now >= r->sweep.ended.v + TRIM_INTERVAL_NS &&
	    store_room(r->s) != STORE_ROOM_OK)
		return true;
	if (now < r->commit_time.v + pause_ns(r, 0))
		return false;
	return trims || r->fold.v < r->ledger.reshaped.v ||
	       r->commit.v - r->fold.v >= WORTHWHILE_BYTES ||
	       now >= r->idle.last_write.v + pause_ns(r, r->idle.doublings);
}
