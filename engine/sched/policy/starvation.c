/* SPDX-License-Identifier: Apache-2.0 */
/*
 * CPU starvation.
 *
 * A thread that waits for a CPU serves its timers late, whether the cause is a low weight, a quota, the
 * hypervisor or its own work.  We keep a moving average of the share of time that is lost so.  A single
 * delay counts only up to a limit, so that one pause of a virtual machine is not starvation.
 *
 * A starved site gains nothing by taking a group from a primary that is as starved, and each failover adds
 * work for both.  It therefore keeps its sessions, and waits longer for a silent primary.  It still waits
 * for a minute after it has recovered, because it may have recovered only by losing its groups.
 */
#include "engine/sched/policy/starvation.h"

#include "engine/base/saturate.h"

#define PPM 1000000U
#define WINDOW_MS 10000U
#define DELAY_MS_MAX 1500U /* it takes three such delays in a row to reach STARVED_PPM */
#define STARVED_PPM (PPM / 3)
#define RECOVERED_PPM (PPM / 10)
#define MEMORY_MS 60000U
#define PATIENCE_MS_MAX 20000U

void starvation_tick(struct starvation *s, uint64_t interval_ms, uint64_t late_ms)
{
	uint64_t lost_ms = min_u64(late_ms, DELAY_MS_MAX);
	uint64_t elapsed_ms = min_u64(interval_ms + lost_ms, WINDOW_MS);

	s->late_ppm = (s->late_ppm * (WINDOW_MS - elapsed_ms) + lost_ms * PPM) / WINDOW_MS;
	s->starved = s->late_ppm >= (s->starved ? RECOVERED_PPM : STARVED_PPM);
	s->remembered_ms = s->starved ? MEMORY_MS : sub_or_zero(s->remembered_ms, elapsed_ms);
	if (s->remembered_ms == 0 && s->late_ppm < RECOVERED_PPM)
		s->longest_ms = 0;
	s->longest_ms = max_u64(s->longest_ms, late_ms);
}

uint32_t starvation_percent(const struct starvation *s)
{
	return s->starved ? (uint32_t)(s->late_ppm * 100 / PPM) : 0;
}

uint64_t starvation_patience_ms(const struct starvation *s, uint64_t minimum_ms)
{
	if (s->remembered_ms == 0)
		return 0;
	/* A round trip can meet a delay at each site, and a new session takes two. */
	return max_u64(minimum_ms, min_u64(4 * s->longest_ms, PATIENCE_MS_MAX));
}
