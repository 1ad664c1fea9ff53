/* SPDX-License-Identifier: Apache-2.0 */
/* Which requests a standby group accepts; see standby_admit.c. */
#ifndef TS_OPS_STANDBY_ADMIT_H
#define TS_OPS_STANDBY_ADMIT_H

#include "engine/shard/ops/request.h"

/* 0, or the refusal. */
MUST_CHECK int standby_admit(struct conductor_request *r, const struct group *g);

#endif
