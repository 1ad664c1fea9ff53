/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The queue depth of background I/O.
 *
 * A cloud disk needs a hundred requests in flight to deliver its rate, but if it is capped at 3,000
 * operations a second, those delay a client by 30 ms.  So destaging, checkpoints and deletions share a
 * congestion window of engine/sched, which grows while the latency is within three times the lowest.
 *
 * If small requests queue up in the disk, the time between their completions is what one costs.  When that
 * is much longer than the transfer of a block, the disk counts as limited in operations.
 */
#include "engine/store/common/disk_depth.h"

#define SAMPLE_REQUESTS 128u
#define QUEUE_MIN 6u	      /* with fewer in flight, it may be we who limit the rate */
#define LIMITED_GAP_NS 80000u /* 12,500 operations a second */

void disk_depth_init(struct disk_depth *d, struct clock *clock)
{
	*d = (struct disk_depth){.clock = clock};
	sched_budget_init(&d->budget, SCHED_DISK_BACKGROUND, NULL);
}

bool disk_depth_admits(struct disk_depth *d, uint32_t own, uint32_t least)
{
	if (sched_window_is_probing(&d->budget.window))
		sched_window_expire_probe(&d->budget.window, clock_now(d->clock));
	if (sched_window_is_probing(&d->budget.window))
		return own == 0;
	if (own < least ||
	    sched_in_flight_bytes(&d->budget) < sched_window_limit_bytes(&d->budget.window, true))
		return true;
	sched_window_saturated(&d->budget.window, clock_now(d->clock));
	return false;
}

struct sched_charge disk_depth_begin(struct disk_depth *d, uint64_t bytes)
{
	uint32_t cost = sched_operation_cost_bytes(bytes);

	sched_destage_charge(&d->rate, cost, clock_now(d->clock));
	return sched_charge(&d->budget, SCHED_COPY, cost, clock_now(d->clock));
}

void disk_depth_end(struct disk_depth *d, const struct sched_charge *charge)
{
	sched_complete(&d->budget, charge, clock_now(d->clock));
}

void disk_depth_sample(struct disk_depth *d, uint64_t gap_ns, uint64_t latency_ns)
{
	uint64_t part = d->limited ? 2 : 1; /* for hysteresis */
	bool slow, queued;

	d->sample.gaps_ns += gap_ns;
	d->sample.latencies_ns += latency_ns;
	if (++d->sample.count < SAMPLE_REQUESTS * (d->limited ? 16 : 1))
		return;
	slow = d->sample.gaps_ns / d->sample.count > LIMITED_GAP_NS / part;
	queued = d->sample.latencies_ns / d->sample.count > 2 * d->budget.window.base_ns &&
		 d->sample.latencies_ns > QUEUE_MIN * d->sample.gaps_ns;
	d->limited = slow && (queued || d->limited);
	d->sample.count = 0;
	d->sample.gaps_ns = d->sample.latencies_ns = 0;
}
