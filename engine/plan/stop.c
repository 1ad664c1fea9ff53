/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What stopping a site would do to a group.
 *
 * A group survives if another in-sync site can carry on alone.  That takes a decision of the quorum,
 * whichever of the two is the primary, and a policy that accepts one copy.
 */
#include "engine/plan/plan.h"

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
	if (!site_set_has(&f->available, vg_pair_peer(v, f->site)))
		return PLAN_STOP_PEER_UNREACHABLE;
	if (!f->keeps_majority)
		return PLAN_STOP_NO_MAJORITY;
	if (f->peer_lacks_snapshots)
		return PLAN_STOP_ONLY_SNAPSHOTS;
	return v->primary == f->site ? PLAN_STOP_FAILS_OVER : PLAN_STOP_UNAFFECTED;
}
