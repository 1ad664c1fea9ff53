/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Detection of unequal neighbors.
 *
 * Short queues cost some throughput, and help only a client that waits for each reply.  So volumes
 * are classed by the bytes that they keep outstanding, and a store counts as contended while a volume
 * is active beside another of a lower class.  One volume alone, or several equal ones, are not.
 * The volumes that a peer replicates to the store count too, because they share its disk and its link.
 *
 * Not everyone can go first: after sparse volumes have filled a window, only the lightest stay sparse.
 */
#include "engine/sched/contention.h"

#include <stddef.h>

#include "engine/base/assert.h"
#include "engine/base/saturate.h"

static void note_depth(struct sched_demand *d, const struct sched_contention *c, struct mono_ns now)
{
	if (d->bytes > (now.v < c->crowded_until.v ? SCHED_PIECE_BYTES_MIN : SCHED_SPARSE_BYTES))
		d->exceeds_until[SCHED_DEPTH_SPARSE].v = now.v + SCHED_INTERVAL_NS;
	if (d->bytes > SCHED_MEDIUM_BYTES)
		d->exceeds_until[SCHED_DEPTH_MEDIUM].v = now.v + SCHED_INTERVAL_NS;
}

enum sched_depth sched_demand_add(struct sched_demand *d, uint64_t bytes, const void *volume,
				  struct sched_contention *c, struct mono_ns now)
{
	d->bytes += bytes;
	note_depth(d, c, now);
	for (enum sched_depth depth = SCHED_DEPTH_SPARSE; depth < SCHED_DEPTH_BULK; depth++) {
		if (now.v >= d->exceeds_until[depth].v) {
			c->seen[depth].volume = volume;
			c->seen[depth].until.v = now.v + SCHED_NEIGHBOR_NS;
			return depth;
		}
		if (c->seen[depth].volume == volume)
			c->seen[depth].until.v = 0;
		if (now.v < max_u64(c->seen[depth].until.v, c->seen[depth].remote_until.v))
			c->until.v = now.v + SCHED_NEIGHBOR_NS / 2;
	}
	return SCHED_DEPTH_BULK;
}

void sched_demand_remove(struct sched_demand *d, uint64_t bytes, const struct sched_contention *c,
			 struct mono_ns now)
{
	assert(d->bytes >= bytes);
	note_depth(d, c, now); /* or a volume whose requests take long would seem sparse */
	d->bytes -= bytes;
}

/* A delay matters only to a client that spends much of its time waiting for the disk. */
void sched_sparse_completed(struct sched_contention *c, struct mono_ns sent, uint64_t base_ns,
			    struct mono_ns now)
{
	uint64_t latency_ns = now.v - sent.v,
		 elsewhere_ns = sub_or_zero(sent.v, c->sparse_done_at.v);

	c->sparse_done_at = now;
	if (latency_ns > 3 * base_ns + SCHED_NOTICEABLE_NS && 2 * latency_ns > elsewhere_ns &&
	    sched_volumes_contend(c, now))
		c->sparse_delayed_until.v = now.v + 5 * SCHED_READ_PAUSE_NS_MAX;
}

void sched_sparse_crowded(struct sched_contention *c, struct mono_ns now)
{
	/* The first requests of deep queues are sparse too, but only for a moment. */
	if (now.v > c->filled_at.v + SCHED_INTERVAL_NS)
		c->filled_since = now;
	c->filled_at = now;
	if (now.v > c->filled_since.v + SCHED_INTERVAL_NS)
		c->crowded_until.v = now.v + SCHED_NEIGHBOR_NS;
}

bool sched_volumes_contend(const struct sched_contention *c, struct mono_ns now)
{
	return c != NULL && now.v < c->until.v;
}

bool sched_has_interactive_volume(const struct sched_contention *c, struct mono_ns now)
{
	return c != NULL && (now.v < c->seen[SCHED_DEPTH_SPARSE].until.v ||
			     now.v < c->seen[SCHED_DEPTH_MEDIUM].until.v);
}
