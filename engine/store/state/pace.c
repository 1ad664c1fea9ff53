/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Pacing of a random writer that stays ahead of destaging.
 *
 * The journal takes many writes in one request, so an unpaced writer leaves the write cache behind for
 * good.  Each of its blocks is then spilled or read back, which costs the very operations that limit
 * destaging.  A burst is not delayed.  After ten seconds we delay the writer until it adds three blocks
 * for every four that are destaged, and once its backlog fits the cache, we keep it there.  Pacing
 * ends after ten seconds without a delay.
 *
 * The delay changes only after a batch, and by a bounded step.  A checkpoint, during which no batch
 * runs, therefore lets the cache overflow instead of stalling the writer.
 */
#include "engine/store/state/pace.h"

#include "engine/base/saturate.h"
#include "engine/port/clock.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

constexpr int64_t FILL_IDLE = 500; /* paced, but without a delay */
constexpr uint64_t BURST_NS = 10 * SEC_NS;

static int64_t clamp_i64(int64_t value, int64_t low, int64_t high)
{
	return value < low ? low : value > high ? high : value;
}

/* The delays of several such groups would differ, and so would their rates. */
static bool has_rival(const struct replica *r)
{
	uint64_t blocks = 0;

	FOR_EACH_ACTIVE(e, r->s)
		if (!e->leaving && e->r != r && write_cache_is_scattered(&e->r->cached))
			blocks += index_count(e->r->index);
	return blocks > write_cache_target_blocks(r->s->write_cache) / 2;
}

/* A backlog that can cover much of the volumes pays for itself, because adjacent blocks share a request. */
static bool can_be_dense(const struct replica *r)
{
	uint64_t blocks = 0;

	for (const struct rvolume *v = r->volumes; v < r->volumes + r->volume_count; v++)
		blocks += v->map != nullptr ? v->v.bytes / BLOCK_BYTES : 0;
	return blocks < 2ULL * r->s->index_max;
}

bool replica_is_paced(const struct replica *r)
{
	return r->pace.fill != 0 && clock_now(r->env->clock).v <= r->pace.delayed_at.v + BURST_NS;
}

/* A delay changes only with destaging.  Without one, tiny windows would each cost a superblock write. */
bool pace_wants_destage(const struct replica *r)
{
	return r->pace.fill > FILL_IDLE ||
	       (r->pace.fill != 0 &&
		index_count(r->index) >= write_cache_target_blocks(r->s->write_cache) / 4);
}

void pace_update(struct replica *r, uint32_t done)
{
	constexpr int64_t full = 1000;
	struct replica_pace *p = &r->pace;
	const struct mono_ns now = clock_now(r->env->clock);
	const int64_t cache = write_cache_target_blocks(r->s->write_cache);
	const int64_t backlog = (int64_t)sub_or_zero(index_count(r->index), done);
	const int64_t destaged = (int64_t)sub_or_zero(done, p->done);
	int64_t error = backlog - p->backlog, fill;

	p->backlog = (uint32_t)backlog;
	p->done = done;
	/* Pacing itself empties the backlog now and then, which must not earn another burst. */
	if ((p->fill == 0 ? backlog < cache / 8 : !replica_is_paced(r)) || has_rival(r) ||
	    can_be_dense(r) || !sweep_maps_fit(r->s)) {
		p->behind_since.v = p->fill = 0;
		return;
	}
	if (p->behind_since.v == 0 && !write_cache_is_scattered(&r->cached))
		return; /* blocks in order are read back with large requests */
	if (p->behind_since.v == 0)
		p->behind_since = now;
	if (now.v < p->behind_since.v + BURST_NS)
		return;
	error += clamp_i64((backlog - cache / 2) * destaged / cache, -destaged / 4, destaged / 4);
	fill = clamp_i64(p->fill, FILL_IDLE, full) +
	       clamp_i64(error, -destaged, destaged) * (full - FILL_IDLE) / cache;
	if (p->fill == 0 || p->fill > FILL_IDLE)
		p->delayed_at = now;
	p->fill = (uint32_t)(backlog == 0 ? FILL_IDLE : clamp_i64(fill, FILL_IDLE, full));
}
