/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How long a machine on which the service has failed lets others go first.
 *
 * A standby cannot tell whether the units would work now.  After a single failure they probably would, so the backoff
 * is short.  If they never worked here, or kept crashing, it lasts until another machine has shown that the fault is
 * not shared.  If that one has a different fault, this one gets another try after a while; if it has the same, a move
 * would only begin a rotation.
 */
#include "tools/lib/service/backoff.h"

#include "engine/base/saturate.h"
#include "tools/lib/service/decide.h"

#define BACKOFF_NS_MIN (5 * SEC_NS)
#define BACKOFF_NS_MAX (300 * SEC_NS)
#define PERSISTENT_NS (600 * SEC_NS)

static uint64_t length_ns(uint32_t failures)
{
	uint64_t ns = BACKOFF_NS_MIN;

	while (failures-- > 1 && ns < BACKOFF_NS_MAX)
		ns *= 2;
	return min_u64(ns, BACKOFF_NS_MAX);
}

void service_backoff_begin(struct service_backoff *b, bool persists, uint64_t crash_period_ns,
			   uint64_t now_ns)
{
	b->failures++;
	b->persists = persists;
	b->proof_ns = max_u64(SERVICE_PROVEN_NS, 2 * crash_period_ns);
	b->outage_ns = now_ns;
	b->until_ns = now_ns + (persists ? PERSISTENT_NS : length_ns(b->failures));
}

void service_backoff_update(struct service_backoff *b, const struct service_view *view,
			    uint64_t now_ns)
{
	if (!view->is_running)
		b->outage_ns = now_ns;
	else if (now_ns - b->outage_ns >= max_u64(b->proof_ns, length_ns(view->failures)))
		b->until_ns = 0;
	if (b->persists && view->shares_fault && now_ns < b->until_ns)
		b->until_ns = now_ns + PERSISTENT_NS;
}
