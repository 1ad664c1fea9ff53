/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Detection of unequal neighbors.
 *
 * Short queues cost some throughput, and help only a client that waits for each reply.  So volumes
 * are classed by the bytes that they keep outstanding, and a store counts as contended while a volume
 * is active beside another of a lower class.  One volume alone, or several equal ones, are not.
 *
 * Not everyone can go first: after sparse volumes have filled a window, only the lightest stay sparse.
 */
#include "engine/sched/contention.h"

#include <stddef.h>

#include "engine/base/assert.h"
#include "engine/base/saturate.h"

#define CROWDED_SPARSE_BYTES (16u << 10)
#define MEDIUM_BYTES (512u << 10)
#define DEPTH_MEMORY_NS (50 * MS_NS)	/* a deep queue is briefly empty after each batch */
#define NEIGHBOR_MEMORY_NS (6 * SEC_NS) /* longer than the commit interval of ext4 */
#define CONTENTION_NS (3 * SEC_NS)
#define NOTICEABLE_NS (MS_NS / 5)
#define DELAY_MEMORY_NS (10 * MS_NS)

enum sched_depth sched_demand_add(struct sched_demand *d, uint64_t bytes, const void *volume,
				  struct sched_contention *c, struct mono_ns now)
{
	const uint64_t bounds[SCHED_DEPTH_BULK] = {now.v < c->crowded_until.v ? CROWDED_SPARSE_BYTES
									      : SCHED_SPARSE_BYTES,
						   MEDIUM_BYTES};

	d->bytes += bytes;
	for (enum sched_depth depth = SCHED_DEPTH_SPARSE; depth < SCHED_DEPTH_BULK; depth++) {
		if (d->bytes > bounds[depth])
			d->exceeds_until[depth].v = now.v + DEPTH_MEMORY_NS;
		if (now.v >= d->exceeds_until[depth].v) {
			c->seen[depth].volume = volume;
			c->seen[depth].until.v = now.v + NEIGHBOR_MEMORY_NS;
			return depth;
		}
		if (c->seen[depth].volume == volume)
			c->seen[depth].until.v = 0;
		else if (now.v < c->seen[depth].until.v)
			c->until.v = now.v + CONTENTION_NS;
	}
	return SCHED_DEPTH_BULK;
}

void sched_demand_remove(struct sched_demand *d, uint64_t bytes)
{
	assert(d->bytes >= bytes);
	d->bytes -= bytes;
}

/* A delay matters only to a client that spends much of its time waiting for the disk. */
void sched_sparse_completed(struct sched_contention *c, struct mono_ns sent, uint64_t base_ns,
			    struct mono_ns now)
{
	uint64_t latency_ns = now.v - sent.v,
		 elsewhere_ns = sub_or_zero(sent.v, c->sparse_done_at.v);

	c->sparse_done_at = now;
	if (latency_ns > 3 * base_ns + NOTICEABLE_NS && 2 * latency_ns > elsewhere_ns &&
	    sched_volumes_contend(c, now))
		c->sparse_delayed_until.v = now.v + DELAY_MEMORY_NS;
}

void sched_sparse_crowded(struct sched_contention *c, struct mono_ns now)
{
	/* The first requests of deep queues are sparse too, but only for a moment. */
	if (now.v > c->filled_at.v + DEPTH_MEMORY_NS)
		c->filled_since = now;
	c->filled_at = now;
	if (now.v > c->filled_since.v + DEPTH_MEMORY_NS)
		c->crowded_until.v = now.v + NEIGHBOR_MEMORY_NS;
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
