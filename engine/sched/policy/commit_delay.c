/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Adaptive delay before a group commit.
 *
 * A client with a deep queue answers a batch of acknowledgements with as many new writes, which
 * arrive one by one.  Committing the first at once would spend a flush at each site on one write,
 * and make the others wait for it.  So after a batch we wait until as much has arrived as was
 * acknowledged, but only for a fraction of the time that a commit takes, unless the group is paced.
 * Small batches start no delay, and a client that does not respond this way turns it off for a while.
 */
#include "engine/sched/policy/commit_delay.h"

#include "engine/base/saturate.h"

#define REQUESTS_MIN 4u
#define BLOCKS_MAX 64u /* a larger batch gains little from growing */
#define LATENCY_PART 4u
#define DELAY_NS_MAX (MS_NS / 2)
#define PACED_DELAY_NS (2 * MS_NS) /* DELAY_NS_MAX splits a queue of 32 in two */
#define SKIPS_FREE 16u /* a single miss is forgiven: the client may just have been preempted */

void commit_delay_committed(struct commit_delay *d, const struct commit_sample *s)
{
	d->skips -= d->skips > 0;
	if (s->now.v < d->until.v) {
		d->expected_blocks += s->blocks;
		return;
	}
	if (s->requests < REQUESTS_MIN || d->skips > SKIPS_FREE)
		return;
	d->until.v = s->now.v + (s->is_paced ? PACED_DELAY_NS
					     : min_u64(s->latency_ns / LATENCY_PART, DELAY_NS_MAX));
	d->queued_blocks = s->queued_blocks;
	d->expected_blocks = s->blocks;
}

bool commit_delay_holds(struct commit_delay *d, struct mono_ns now, uint32_t queued_blocks)
{
	if (d->until.v == 0)
		return false;
	if (queued_blocks < min_u64(d->queued_blocks + d->expected_blocks, BLOCKS_MAX)) {
		if (now.v < d->until.v)
			return true;
		if (queued_blocks <= d->queued_blocks + d->expected_blocks / 4)
			d->skips += SKIPS_FREE;
	}
	d->until.v = 0;
	return false;
}
