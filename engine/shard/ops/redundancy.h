/* SPDX-License-Identifier: Apache-2.0 */
/* Commands on groups whose policy requires two copies; see redundancy.c. */
#ifndef TS_OPS_REDUNDANCY_H
#define TS_OPS_REDUNDANCY_H

#include "engine/shard/ops/request.h"

/* 0, or -ERR_AGAIN with a reason if the request would change a group that lacks a required copy. */
MUST_CHECK int redundancy_admit(struct conductor_request *r, const struct group *g);
/* For a change that is written, but not acknowledged: returns -ERR_AGAIN and sets the reason. */
MUST_CHECK int redundancy_await(struct conductor_request *r, const struct group *g);
/*
 * Whether the required peer of `g` can apply a record that starts from `snapshot` of `source`.
 * Returns 0, or an error and its cause; -ERR_AGAIN means that the snapshot may still arrive there.
 */
MUST_CHECK int redundancy_check_base(const struct group *g, const struct group *source,
				     const struct snapshot_info *snapshot,
				     char cause[REQUEST_TEXT_BYTES]);
/* The option that makes the group require its peer, as an operator would type it. */
const char *redundancy_policy(const struct group *g);

#endif
