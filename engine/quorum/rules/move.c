/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A site's mode describes its distance from the primary.  When the role crosses an asynchronous
 * link, the sites that it leaves are now at the far end of that link, so they inherit its mode.  The
 * view remembers that they were a synchronous pair until the role returns to one of them.
 */
#include "engine/quorum/rules/move.h"

#include "engine/base/assert.h"
#include "engine/quorum/fsm/roster.h"

static bool was_paired(const struct vg_view *v, const struct vg_site *s)
{
	return (v->flags & VG_FLAG_PAIRED(s->id)) != 0 && (s->id < VG_PAIRED_IDS || s->paired);
}

static void forget_pair(struct vg_view *v)
{
	v->flags &= ~VG_FLAGS_PAIRED;
	for (uint32_t i = 0; i < v->site_count; i++)
		v->site[i].paired = false;
}

void vg_reverse(struct vg_view *v)
{
	struct vg_site *primary = &v->site[vg_site_index(v, v->primary)];
	bool pair = vg_sync_count(v) > 1;

	if (primary->mode == VG_SITE_SYNC)
		return;
	if (pair)
		forget_pair(v);
	for (struct vg_site *s = v->site; s < v->site + v->site_count; s++) {
		if (s->mode != VG_SITE_SYNC)
			continue;
		s->mode = primary->mode;
		/* A distant site, whose id lies in between, is never one of a pair. */
		s->paired |= pair && s->id >= ROSTER_FIRST_ID;
		if (pair && (s->id < VG_PAIRED_IDS || s->paired))
			v->flags |= VG_FLAG_PAIRED(s->id);
	}
	primary->mode = VG_SITE_SYNC;
	v->config.min_isr = 1;
}

void vg_restore_pair(struct vg_view *v)
{
	if (!was_paired(v, &v->site[vg_site_index(v, v->primary)]))
		return;
	for (struct vg_site *s = v->site; s < v->site + v->site_count; s++)
		if (was_paired(v, s) && vg_sync_count(v) < vg_copies_max(v))
			s->mode = VG_SITE_SYNC;
	forget_pair(v);
}

void vg_move(struct vg_view *v, uint32_t site, uint64_t incarnation, const struct uuid *store)
{
	int index = vg_site_index(v, site);

	assert(index >= 0);
	v->cfg++;
	v->epoch++;
	for (uint32_t i = 0; i < v->site_count; i++)
		if ((v->isr >> i & 1u) != 0)
			v->site[i].joined = v->cfg;
	v->primary = site;
	v->primary_incarnation = incarnation;
	v->isr = 1u << index;
	v->site[index].replica = *store;
	v->site[index].joined = 0;
	v->flags &= ~(VG_FLAG_GIVEN | VG_FLAG_PLANNED | VG_FLAGS_DEMOTION);
	vg_reverse(v);
	if ((v->flags & VG_FLAG_TAKEN) == 0) /* a pair is useful only under a quorum */
		vg_restore_pair(v);
}
