/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What stopping a site would do to a group.
 *
 * A group survives if the other reachable members satisfy its policy.  That also takes a decision of
 * the quorum, whichever of them is the primary.
 */
#include "engine/plan/plan.h"

static uint32_t remaining_members(const struct vg_view *v, const struct plan_stop_facts *f)
{
	uint32_t count = 0;

	for (uint32_t i = 0; i < f->available.count; i++)
		count += f->available.ids[i] != f->site && vg_in_isr(v, f->available.ids[i]);
	return count;
}

enum plan_stop plan_stop(const struct vg_view *v, const struct plan_stop_facts *f)
{
	if (!vg_in_isr(v, f->site))
		return !f->keeps_majority && v->config.solo == VG_SOLO_LEASE && vg_isr_count(v) == 1
			       ? PLAN_STOP_NO_MAJORITY /* R11 */
			       : PLAN_STOP_UNAFFECTED;
	if (vg_isr_count(v) == 1)
		return PLAN_STOP_ONLY_COPY;
	if (vg_requires_peer(v))
		return PLAN_STOP_REQUIRES_PEER;
	if (remaining_members(v, f) < (v->config.min_isr > 1 ? 2 : 1))
		return PLAN_STOP_PEER_UNREACHABLE;
	if (!f->keeps_majority)
		return PLAN_STOP_NO_MAJORITY;
	if (f->peer_lacks_snapshots)
		return PLAN_STOP_ONLY_SNAPSHOTS;
	return v->primary == f->site ? PLAN_STOP_FAILS_OVER : PLAN_STOP_UNAFFECTED;
}
