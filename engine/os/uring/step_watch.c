/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The longest step of an event loop.
 *
 * We count the thread's CPU time, so that a suspended process or a busy machine is not taken for slow
 * code.  Reading that clock is a system call, so it is read at most every few milliseconds.  Any longer
 * step is followed by a reading, and its length is at most the CPU time since the one before.
 */
#include "engine/os/uring/step_watch.h"

#include <time.h>

#include "engine/base/saturate.h"
#include "engine/base/types.h"

#define SAMPLE_NS (5 * MS_NS)

static void sample(struct step_watch *w, uint64_t now_ns)
{
	struct timespec t;
	uint64_t cpu_ns;

	if (clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t) != 0)
		return;
	cpu_ns = (uint64_t)t.tv_sec * SEC_NS + (uint64_t)t.tv_nsec;
	if (now_ns >= w->period_end_ns) {
		w->previous_ns = w->current_ns;
		w->current_ns = 0;
		w->period_end_ns = now_ns + STEP_WATCH_PERIOD_NS;
	}
	if (w->sampled_at_ns != 0)
		w->current_ns = max_u64(w->current_ns,
					min_u64(cpu_ns - w->sampled_cpu_ns, now_ns - w->began_ns));
	w->sampled_at_ns = now_ns;
	w->sampled_cpu_ns = cpu_ns;
}

uint64_t step_watch_end(struct step_watch *w, uint64_t now_ns)
{
	if (now_ns >= w->sampled_at_ns + SAMPLE_NS)
		sample(w, now_ns);
	return max_u64(w->current_ns, w->previous_ns);
}
