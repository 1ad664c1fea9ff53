/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Views after a change of primary that no single command expresses.  They are committed with
 * VG_ADOPT, which stores flags verbatim, so every released member applies them.
 */
#ifndef TS_QUORUM_MOVE_H
#define TS_QUORUM_MOVE_H

#include "engine/quorum/fsm/view.h"

/* With VG_FLAG_TAKEN: this view's sites, not the quorum's older ones, apply when it is handed back. */
#define VG_FLAG_OWN_SITES 0x8u
#define VG_FLAG_PLANNED 0x10u /* the last move of this kind lost nothing */
#define VG_FLAG_DEMOTED 0x20u /* the primary replicates, but accepts no clients and no changes */
#define VG_FLAG_ENDED 0x40u   /* with VG_FLAG_TAKEN: a tombstone, kept until all sites know */
/* By site index.  DEMOTED: the site has every write.  ENDED: it has deleted its replica. */
#define VG_FLAG_SETTLED(index) (0x100u << (index))
#define VG_FLAGS_SETTLED 0xff00u
/* By site id: the synchronous pair that the role has left.  Ids from VG_PAIRED_IDS upwards share
 * the first bit, and vg_site.paired tells them apart. */
#define VG_PAIRED_IDS 8u
#define VG_FLAG_PAIRED(id) (0x10000u << ((id) < VG_PAIRED_IDS ? (id) : 0))
#define VG_FLAGS_PAIRED 0xff0000u
/* By site index.  DEMOTED: a promotion elsewhere has withdrawn the site's SETTLED mark (promotion.c). */
#define VG_FLAG_RECALLED(index) (0x1000000u << (index))
#define VG_FLAGS_RECALLED 0x7f000000u
#define VG_FLAGS_DEMOTION (VG_FLAG_DEMOTED | VG_FLAGS_SETTLED | VG_FLAGS_RECALLED)
#define VG_FLAGS_LOCAL (VG_FLAG_TAKEN | VG_FLAG_OWN_SITES) /* the primary decides alone */

static_assert(SITES_MAX <= 7, "a bit of VG_FLAGS_SETTLED and VG_FLAGS_RECALLED for each site");

#define VG_HISTORY_WARNING                                                                        \
	"a move shortens the history: the new replica can recover only points in time after its " \
	"copy"

static inline bool vg_keeps_history(const struct vg_view *v)
{
	return v->config.history_s != 0 || v->config.history_bytes != 0;
}

static inline bool vg_is_demoted(const struct vg_view *v)
{
	return (v->flags & VG_FLAG_DEMOTED) != 0;
}

/*
 * Start the next epoch at `site`, alone in the in-sync set.  If that site was asynchronous, the
 * direction of replication reverses and its mode stays.
 */
void vg_move(struct vg_view *v, uint32_t site, uint64_t incarnation, const struct uuid *store);

/* Make the primary synchronous; if it was not, the synchronous sites take its mode. */
void vg_reverse(struct vg_view *v);

/* If the role has returned to the pair that it left, make that pair synchronous again. */
void vg_restore_pair(struct vg_view *v);

#endif
