/* SPDX-License-Identifier: Apache-2.0 */
/* Spreading the deletion of a group that no quorum controls. */
#ifndef TS_VOLUME_TOMBSTONE_H
#define TS_VOLUME_TOMBSTONE_H

#include "engine/quorum/move.h"

struct conductor;

void tombstones_progress(struct conductor *c); /* periodically */
void tombstone_told(struct conductor *c, uint32_t site, const struct vg_view *tombstone);
void tombstone_confirmed(struct conductor *c, uint32_t site, const struct uuid *group);

#endif
