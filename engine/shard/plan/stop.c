/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What stopping a site would do to a group.
 *
 * A group survives if the other reachable members satisfy its policy.  That also takes a decision of
 * the quorum, whichever of them is the primary.  A group without an in-sync copy at that site is
 * affected only if it needs the quorum now: for its lease, or to replace or drop a lost member.
 */
#include "engine/shard/plan/plan.h"

static uint32_t remaining_members(const struct vg_view *v, const struct plan_stop_facts *f)
{
	uint32_t count = 0;

	for (uint32_t i = 0; i < f->available.count; i++)
		count += f->available.ids[i] != f->site && vg_in_isr(v, f->available.ids[i]);
	return count;
}

static bool needs_quorum_now(const struct vg_view *v, const struct plan_stop_facts *f)
{
	uint32_t remaining = remaining_members(v, f);

	if (vg_isr_count(v) == 1)
		return v->config.solo == VG_SOLO_LEASE; /* R11 */
	return remaining != 0 && (remaining < vg_isr_count(v) || f->members_disconnected);
}

enum plan_stop plan_stop(const struct vg_view *v, const struct plan_stop_facts *f)
{
	enum plan_stop quorum = !f->keeps_majority	 ? PLAN_STOP_NO_MAJORITY
				: f->member_loses_quorum ? PLAN_STOP_MEMBER_CUT_OFF
							 : PLAN_STOP_UNAFFECTED;

	if (f->loses_store && vg_site_index(v, f->site) >= 0)
		return PLAN_STOP_LOSES_COPY;
	if (!vg_in_isr(v, f->site))
		return needs_quorum_now(v, f) ? quorum : PLAN_STOP_UNAFFECTED;
	if (vg_isr_count(v) == 1)
		return PLAN_STOP_ONLY_COPY;
	if (vg_requires_peer(v))
		return PLAN_STOP_REQUIRES_PEER;
	if (remaining_members(v, f) < (v->config.min_isr > 1 ? 2 : 1))
		return PLAN_STOP_PEER_UNREACHABLE;
	if (quorum != PLAN_STOP_UNAFFECTED)
		return quorum;
	if (f->members_disconnected)
		return PLAN_STOP_MEMBERS_DISCONNECTED;
	if (f->peers_lose_stores)
		return PLAN_STOP_LEAVES_DELETED_STORE;
	if (f->peers_lack_data)
		return PLAN_STOP_LEAVES_LOST_DATA;
	if (f->peer_lacks_snapshots)
		return PLAN_STOP_ONLY_SNAPSHOTS;
	return v->primary == f->site ? PLAN_STOP_FAILS_OVER : PLAN_STOP_UNAFFECTED;
}
