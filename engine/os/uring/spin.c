/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Adaptive polling before a sleep.
 *
 * A synchronous write makes a loop wait several times, each for some tens of microseconds, and
 * waking a sleeping processor takes about as long.  While most waits are that short, the loop polls
 * for a bounded time first.  A few long waits end that, so an idle or lightly loaded site never polls.
 *
 * Between those loads, each request brings a few short waits and one long one, in which the loop polls in vain.
 * Such polling is limited to a twentieth of the time, by a leaky bucket.
 *
 * The loop yields the processor between polls.  If another thread then keeps it for long, a sleeper
 * would have been served sooner, so polling pauses for a time that doubles while this goes on.
 */
#include "engine/os/uring/spin.h"

#include "engine/base/saturate.h"
#include "engine/base/types.h"

#define SCORE_MAX 32U
#define SCORE_TO_POLL 16U
#define LONG_WAIT_COST 4U
#define DISPLACED_NS MS_NS
#define BACKOFF_MIN_NS (10 * MS_NS)
#define BACKOFF_MAX_NS (2 * SEC_NS)
#define VAIN_SHARE 20U
#define VAIN_BURST_NS (5 * MS_NS) /* so that a few slow requests do not interrupt polling */

uint64_t spin_budget_ns(const struct spin *s, uint64_t now_ns)
{
	if (s->repaid_ns > now_ns + VAIN_SHARE * VAIN_BURST_NS)
		return 0;
	return s->score >= SCORE_TO_POLL && now_ns >= s->resume_ns ? s->limit_ns : 0;
}

void spin_polled(struct spin *s, uint64_t now_ns, uint64_t polled_ns, bool in_vain)
{
	if (in_vain)
		s->repaid_ns = max_u64(s->repaid_ns, now_ns) +
			       VAIN_SHARE * min_u64(polled_ns, s->limit_ns);
	if (polled_ns < s->limit_ns + DISPLACED_NS)
		return;
	if (now_ns > s->resume_ns + 10 * BACKOFF_MIN_NS)
		s->backoff_ns = 0;
	s->backoff_ns = min_u64(max_u64(2 * s->backoff_ns, BACKOFF_MIN_NS), BACKOFF_MAX_NS);
	s->resume_ns = now_ns + s->backoff_ns;
}

void spin_waited(struct spin *s, uint64_t waited_ns)
{
	if (waited_ns <= s->limit_ns)
		s->score += s->score < SCORE_MAX;
	else
		s->score = (uint32_t)sub_or_zero(s->score, LONG_WAIT_COST);
}
