/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/sched/policy/slow.c
 * Purpose.     A peer that is alive and slow makes every write slow: when that lasts, the group goes on without it.
 * Invariants.  SL1 A peer within the absolute bound is never slow, however fast the own journal is.
 *              SL2 One window within the bounds, and the time begins anew.
 */
#include "engine/sched/policy/slow.h"

#include "engine/base/assert.h"
#include "engine/base/saturate.h"

uint64_t slow_since(const struct slow_facts *f)
{
	assert(f->begin != 0);
	if (f->bound_ns == 0 || f->remote_p99_ns <= f->bound_ns)
		return 0; /* SL1 */
	if (f->remote_p99_ns / SLOW_TIMES <= f->local_p99_ns)
		return 0;
	return f->since != 0 ? f->since : f->begin; /* SL2 */
}

bool slow_is_too_long(uint64_t since, uint64_t now)
{
	return since != 0 && now >= since + SLOW_LONG_NS;
}

void slow_wait_add(struct slow_wait *w, uint64_t latency_ns, uint64_t now)
{
	w->total_ns += min_u64(latency_ns, now - w->until);
	w->until = now;
}

uint64_t slow_observed_ns(const struct slow_wait *w, uint64_t window_ns)
{
	return min_u64(window_ns, SLOW_WINDOW_NS + w->total_ns);
}
