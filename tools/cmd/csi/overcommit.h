/* SPDX-License-Identifier: Apache-2.0 */
/* The default overcommit limit; see overcommit.c. */
#ifndef TS_CSI_OVERCOMMIT_H
#define TS_CSI_OVERCOMMIT_H

#include "tools/cmd/csi/catalog.h"
#include "tools/cmd/csi/placement.h"

/* Add the sites to `crowded` at which overcommit_check would refuse its `limited_bytes`. */
void overcommit_find_crowded(struct call *call, const struct pool *pool,
			     struct preference *preference);

/* GRPC_RESOURCE_EXHAUSTED if the group's volumes may not grow by so much.  Other calls then wait until this one ends. */
MUST_CHECK int overcommit_check(struct call *call, const struct pool *pool, const char *group,
				uint64_t more_bytes);

#endif
