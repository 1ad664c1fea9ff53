/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Whether the history of a retired replica may be deleted (PL8).
 *
 * The primary decides this from the end of that replica's journal.  The comparison is the one that a
 * returning follower makes (J6, J7): whatever a follower would keep as a branch, or stop for, keeps the
 * whole replica here.  Snapshots, clones and readers are checked by the callers.
 */
#include "engine/base/seeded_bug.h"
#include "engine/quorum/rules/move.h"
#include "engine/shard/plan/plan.h"

static bool has_all_copies(const struct plan_retired *r)
{
	const struct vg_view *v = r->view;

	return v->config.relocation.kind == VG_RELOCATION_NONE && r->peer_complete &&
	       vg_isr_count(v) == vg_sync_count(v) && vg_isr_count(v) >= v->config.copies;
}

static bool has_unique_writes(const struct plan_retired *r)
{
	if (r->tail.v == 0)
		return false;
	if (!r->epoch_known || r->commit.v > r->epoch_end.v)
		return true;
	return r->tail.v > r->epoch_end.v &&
	       (r->last_forced_epoch > r->epoch || r->succeeded_itself);
}

enum plan_release plan_release(const struct plan_retired *r)
{
	const struct vg_view *v = r->view;

	if (!r->confirmed || (v->flags & (VG_FLAG_TAKEN | VG_FLAG_GIVEN)) != 0 ||
	    vg_site_index(v, r->site) >= 0 || !site_set_has(&v->config.retired, r->site))
		return PLAN_RELEASE_UNCONFIRMED;
	if (has_unique_writes(r) && !SEEDED_BUG(r->mutant, PLAN_MUTANT_RELEASE_FORK))
		return PLAN_RELEASE_FORKED;
	if (!has_all_copies(r) && !SEEDED_BUG(r->mutant, PLAN_MUTANT_RELEASE_EARLY))
		return PLAN_RELEASE_LACKS_COPIES;
	return PLAN_RELEASE_OK;
}
