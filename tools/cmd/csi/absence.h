/* SPDX-License-Identifier: Apache-2.0 */
/* Deciding that a group is gone while a site is down. */
#ifndef TS_CSI_ABSENCE_H
#define TS_CSI_ABSENCE_H

#include "tools/cmd/csi/pool.h"

/* Whether no site of the pool, reachable or not, has the group.  Leaves call->error as it is. */
bool absence_is_proven(struct call *call, const struct pool *pool, char *group);

#endif
