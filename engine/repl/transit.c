/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How long a peer's pings take to arrive.
 *
 * A ping states the primary's position when it was sent, which on a stalled link is long before it
 * arrives.  The two clocks are unrelated, so we measure how much slower a ping was than the fastest
 * recent one.  For that one we allow the round trip from our handshake to the peer's first message,
 * plus any later growth of the delay that a longer route could explain.
 */
#include "engine/repl/transit.h"

#include "engine/base/saturate.h"

#define PERIOD_NS (60 * SEC_NS)	 /* clocks drift, and that of a paused machine stands still */
#define PATH_NS_MAX (SEC_NS / 2) /* one way by satellite; a longer handshake has met a queue */

static void start_period(struct transit *t, int64_t offset_ns, struct mono_ns now)
{
	int64_t *least = t->least_ns;
	uint64_t growth_ns = (uint64_t)least[0] - (uint64_t)least[1];

	if (growth_ns < PATH_NS_MAX)
		t->detour_ns = min_u64(t->detour_ns + growth_ns, PATH_NS_MAX - t->round_trip_ns);
	else if (least[0] < least[1])
		t->detour_ns = sub_or_zero(t->detour_ns, -growth_ns);
	if (t->period_ends.v == 0) /* the first ping may have waited behind data already */
		t->detour_ns = min_u64(now.v - t->greeted.v + 1, PATH_NS_MAX) - t->round_trip_ns;
	least[1] = t->period_ends.v != 0 ? least[0] : offset_ns;
	least[0] = offset_ns;
	t->period_ends.v = now.v + PERIOD_NS;
}

void transit_note(struct transit *t, const struct link_msg *received, struct mono_ns now)
{
	int64_t offset_ns, *least = t->least_ns;

	if (t->round_trip_ns == 0)
		t->round_trip_ns = min_u64(now.v - t->greeted.v + 1, PATH_NS_MAX);
	if (received->kind != LINK_PING)
		return;
	offset_ns = (int64_t)(now.v - received->sent.v);
	if (now.v >= t->period_ends.v)
		start_period(t, offset_ns, now);
	if (offset_ns < least[0])
		least[0] = offset_ns;
	t->ping_ns = (uint64_t)offset_ns - (uint64_t)least[least[1] < least[0]] + t->round_trip_ns +
		     t->detour_ns;
}
