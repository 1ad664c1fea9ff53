/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Bringing back snapshots that only a retired replica has (PL16).
 *
 * A rebuilt copy joins the in-sync set before it has the snapshots (PL13).  If its source is then lost
 * and replaced, they stay behind.  When that site returns, we put the group back into the last stage of
 * a rebuild: the site is an asynchronous `from`, and the primary is `to`.  The two then reconcile their
 * snapshots as any replicas do, and relocation.c retires the site again.
 */
#include "engine/shard/plan/plan.h"

bool plan_salvage(const struct vg_view *v, uint32_t site, struct vg_view *ret)
{
	if (v->config.relocation.kind != VG_RELOCATION_NONE || plan_is_left_alone(v) ||
	    vg_site_index(v, site) >= 0 || v->site_count >= vg_sites_max(&v->config))
		return false;
	*ret = *v;
	ret->site[ret->site_count++] = (struct vg_site){.id = site, .mode = VG_SITE_ASYNC};
	ret->config.relocation = (struct vg_relocation){
		.kind = VG_RELOCATION_REBUILD, .from = (uint16_t)site, .to = (uint16_t)v->primary};
	return true;
}
