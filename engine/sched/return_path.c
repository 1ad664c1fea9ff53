/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The queue on the way back from a peer.
 *
 * When both sites are primaries, acknowledgements wait behind the peer's records.  A window that took
 * this delay for its own queue would shrink to nothing.  So the peer stamps its frames with its clock, as in
 * LEDBAT (RFC 6817).  The smallest difference between the two clocks is the offset, and any excess is a queue.
 * The peer's probes drain that queue regularly, and between them the offset creeps up to follow any drift.
 */
#include "engine/sched/return_path.h"

#include "engine/sched/constants.h"

/* The unit and range of a timestamp are part of the protocol. */
#define TICK_NS 65536ull
#define TICK_MASK 0x7fffu

uint32_t sched_timestamp(struct mono_ns now)
{
	uint32_t ticks = (uint32_t)(now.v / TICK_NS) & TICK_MASK;

	return ticks != 0 ? ticks : 1;
}

void sched_return_path_sample(struct sched_return_path *p, uint32_t timestamp, struct mono_ns now)
{
	uint64_t creep = (now.v - p->adjusted_at.v) / (TICK_NS * SCHED_DRIFT_PART);
	uint32_t difference = sched_timestamp(now) - timestamp;
	uint32_t excess = (difference - p->offset) & TICK_MASK;

	p->queued_ns = 0;
	if (timestamp == 0)
		return;
	if (p->adjusted_at.v == 0 || excess > TICK_MASK / 2 || excess <= creep) {
		p->offset = difference;
		p->adjusted_at = now;
		return;
	}
	p->offset += (uint32_t)creep;
	p->adjusted_at.v += creep * TICK_NS * SCHED_DRIFT_PART;
	p->queued_ns = (excess - creep) * TICK_NS;
}

uint64_t sched_return_path_queued_ns(struct sched_return_path *p, uint64_t latency_ns)
{
	if (p->queued_ns > latency_ns) { /* a clock has jumped */
		p->offset += (uint32_t)((p->queued_ns - latency_ns) / TICK_NS);
		p->queued_ns = latency_ns;
	}
	return p->queued_ns;
}
