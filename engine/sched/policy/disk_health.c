/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Telling a sick disk from a busy one.
 *
 * Both make requests wait, but a busy disk completes others meanwhile.  We note how many requests are in
 * flight and wait until as many have completed.  The work that the disk does in that time excuses the wait,
 * at the speed of a very slow disk, and so does data in its cache.  A wait that remains too long is a stall.
 * Time is counted in ticks, so a process that gets no CPU does not blame the disk.
 *
 * A disk is sick once its stalls take a fifth of the window and are spread over more than half of it.
 * It is well again after half a window without a stall, or at once if there was only one.
 */
#include "engine/sched/policy/disk_health.h"

#include "engine/base/saturate.h"

#define SLOWEST_BYTES_PER_MS 4000U
#define SLOWEST_REQUEST_MS 5U
#define SECOND_MS 1000U
#define SICK_PERCENT 20U
#define SICK_SPAN_S 12U
#define STALLING_S 3U

static uint64_t work_ms(const struct disk_queue *q)
{
	return q->completed_bytes / SLOWEST_BYTES_PER_MS + q->completed * SLOWEST_REQUEST_MS;
}

/* Returns the time that has newly turned out to be a stall. */
static uint64_t wait_tick(struct disk_wait *w, const struct disk_queue *q, uint64_t done_ms,
			  uint64_t cached_bytes, uint64_t tick_ms, uint64_t bound_ms)
{
	uint64_t excused_ms = done_ms - w->done_ms + w->cached_bytes / SLOWEST_BYTES_PER_MS;
	uint64_t counted_ms = w->counted_ms;

	if (q->completed >= w->submitted) {
		*w = (struct disk_wait){.submitted = q->submitted,
					.done_ms = done_ms,
					.cached_bytes = cached_bytes};
		return 0;
	}
	w->waited_ms += tick_ms;
	if (w->waited_ms >= excused_ms + bound_ms)
		w->counted_ms = w->waited_ms;
	return w->counted_ms - counted_ms;
}

static void judge(struct disk_health *h, uint64_t second)
{
	uint32_t newest_s = DISK_HEALTH_WINDOW_S, oldest_s = 0, stalls = 0;
	uint64_t total_ms = 0;

	for (uint32_t age_s = 0; age_s < DISK_HEALTH_WINDOW_S && age_s <= second; age_s++) {
		const struct disk_second *s = &h->seconds[(second - age_s) % DISK_HEALTH_WINDOW_S];

		if (s->stalled_ms == 0)
			continue;
		newest_s = total_ms == 0 ? age_s : newest_s;
		oldest_s = age_s;
		total_ms += s->stalled_ms;
		stalls += s->stalls_begun;
	}
	h->stalled_percent =
		(uint8_t)min_u64(total_ms * 100 / DISK_HEALTH_WINDOW_S / SECOND_MS, 100);
	h->stalling = newest_s <= STALLING_S;
	if (stalls < 2 && !h->stalled)
		h->sick = false;
	else if (h->sick)
		h->sick = newest_s <= DISK_HEALTH_WINDOW_S / 2 &&
			  h->stalled_percent >= SICK_PERCENT / 4;
	else
		h->sick = h->stalled_percent >= SICK_PERCENT && oldest_s >= newest_s + SICK_SPAN_S;
}

void disk_health_tick(struct disk_health *h, const struct disk_activity *a, uint64_t tick_ms,
		      uint64_t bound_ms)
{
	uint64_t second = (h->observed_ms + tick_ms) / SECOND_MS;
	struct disk_second *slot = &h->seconds[second % DISK_HEALTH_WINDOW_S];
	/* Reads do not excuse a disk that holds its writes: they may come from a cache. */
	uint64_t read_ms = wait_tick(&h->reads, &a->reads, work_ms(&a->reads) + work_ms(&a->writes),
				     a->cached_bytes, tick_ms, bound_ms);
	uint64_t write_ms = wait_tick(&h->writes, &a->writes, work_ms(&a->writes), a->cached_bytes,
				      tick_ms, bound_ms);

	assert(tick_ms <= SECOND_MS);
	if (second != h->observed_ms / SECOND_MS)
		*slot = (struct disk_second){0};
	h->observed_ms += tick_ms;
	slot->stalled_ms += (uint32_t)max_u64(read_ms, write_ms);
	slot->stalls_begun += !h->stalled && read_ms + write_ms != 0;
	h->stalled = read_ms + write_ms != 0;
	judge(h, second);
}
