/* SPDX-License-Identifier: Apache-2.0 */
/* The space that replicas need and that a store offers them, for the site. */
#ifndef TS_CONTROLLER_CAPACITY_H
#define TS_CONTROLLER_CAPACITY_H

#include "engine/base/uuid.h"

struct conductor;
struct vg_view;

/* An estimate of what another copy of the group needs; 0 if it is not here. */
uint64_t capacity_of_group(struct conductor *c, const struct uuid *group);
/* The space that the store has for new replicas; 0 if it takes none. */
uint64_t capacity_for_replicas(const struct conductor *c);
/* The same, but 0 unless the group may be rebuilt at this site and its primary is connected. */
uint64_t capacity_for_rebuild(struct conductor *c, const struct vg_view *v);

#endif
