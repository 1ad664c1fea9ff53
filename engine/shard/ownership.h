/* SPDX-License-Identifier: Apache-2.0 */
/* What a shard may do about groups that it does not own.  A single store owns all groups. */
#ifndef TS_SHARD_OWNERSHIP_H
#define TS_SHARD_OWNERSHIP_H

#include "engine/quorum/view.h"

struct conductor;

bool shard_owns(const struct conductor *c, const struct uuid *group);
/* Any shard may act on news of a group, unless another one owns it. */
bool shard_may_act(const struct conductor *c, const struct uuid *group);
/* The view expects a store at this site that the site does not have. */
bool site_store_is_replaced(const struct conductor *c, const struct vg_view *v);

#endif
