/* SPDX-License-Identifier: Apache-2.0 */
/* At a primary: fetching the snapshots that only a retired replica has; see salvage.c. */
#ifndef TS_CONTROLLER_SALVAGE_H
#define TS_CONTROLLER_SALVAGE_H

#include "engine/shard/state/group.h"

/* The retired site has a snapshot that the primary lacks.  Returns true if it is being fetched. */
bool salvage_request(struct group *g, uint32_t site);
/* Whether the relocation must wait, because the primary does not know that site's snapshots yet. */
bool salvage_awaits_list(struct group *g);

#endif
