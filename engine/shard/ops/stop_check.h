/* SPDX-License-Identifier: Apache-2.0 */
/* The facts behind `site safe-to-stop`; see stop_check.c. */
#ifndef TS_OPS_STOP_CHECK_H
#define TS_OPS_STOP_CHECK_H

#include "engine/shard/ops/command.h"
#include "engine/shard/plan/plan.h"

struct stop_check {
	uint32_t site;
	struct mono_ns asked; /* 0: the sites have not been asked yet */
	/* The rest is set when stop_check_await succeeds. */
	bool keeps_majority, loses_store;
};

/* -ERR_AGAIN while sites have yet to answer.  Any other error is described in the request. */
MUST_CHECK int stop_check_await(struct conductor_request *r, struct stop_check *check);
enum plan_stop stop_check_group(struct conductor *c, const struct stop_check *check,
				const struct vg_view *v);

#endif
