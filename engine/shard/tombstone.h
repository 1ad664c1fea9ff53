/* SPDX-License-Identifier: Apache-2.0 */
/* Spreading the deletion of a group that no quorum controls. */
#ifndef TS_VOLUME_TOMBSTONE_H
#define TS_VOLUME_TOMBSTONE_H

#include "engine/quorum/move.h"

struct conductor;
struct group;

void tombstones_progress(struct conductor *c); /* periodically */
void tombstone_told(struct conductor *c, uint32_t site, const struct vg_view *tombstone);
void tombstone_confirmed(struct conductor *c, uint32_t site, const struct uuid *group);

/* Free the name of a group from which this site was removed without a quorum.  0, or try again. */
int tombstone_for_removed_site(struct group *g);

/* Another site still reports v, a group that this site held and has deleted since. */
bool tombstone_was_missed(struct conductor *c, const struct vg_view *v);

#endif
