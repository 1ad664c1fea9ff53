/* SPDX-License-Identifier: Apache-2.0 */
/* The effect of network fences on other calls. */
#ifndef TS_CSI_NETWORK_FENCE_H
#define TS_CSI_NETWORK_FENCE_H

#include "tools/cmd/csi/catalog.h"

/* Deny the networks that are fenced in its pool to a group that is new or was not being served. */
MUST_CHECK int fence_inherit(struct call *call, const struct survey *survey,
			     const struct pool *pool, const Adm__Object *group);

/* Whether this cluster has fenced some networks, and the group denies them all. */
bool fence_covers(struct call *call, const struct survey *survey, const struct pool *pool,
		  const Adm__Object *group);

#endif
