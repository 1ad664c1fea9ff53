/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/common/breath.h: long work of the store in short steps.  Between two of them the loop turns: others run, and
 * what they submitted reaches the kernel; being woken at once would run on before that.
 */
#ifndef TS_STORE_BREATH_H
#define TS_STORE_BREATH_H

#include "engine/port/clock.h"
#include "engine/port/env.h"

/* op goes on with its next step in the next turn, when `bit` is cleared.  Free the timer's owner only after
 * breath_end, or when the world is dead. */
static inline void breath_take(const struct env *env, struct timer *t, struct op *op, uint32_t bit)
{
	if ((op->waits & bit) != 0)
		return;
	t->deadline = clock_now(env->clock);
	completion_arm(&t->done, op, bit);
	clock_timer_arm(env->clock, t);
}

static inline void breath_end(const struct env *env, struct timer *t)
{
	if (timer_armed(t))
		clock_timer_disarm(env->clock, t);
}

#endif
