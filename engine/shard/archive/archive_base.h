/* SPDX-License-Identifier: Apache-2.0 */
/* Checking that a group still equals the base of an incremental archive; see archive_base.c. */
#ifndef TS_ARCHIVE_BASE_H
#define TS_ARCHIVE_BASE_H

#include "engine/store/runs.h"

/* Starts zeroed. */
struct base_check {
	struct replica_runs query;
	struct run run;
	uint32_t volume_index;
};

enum base_verdict { BASE_CURRENT, BASE_OUTDATED, BASE_PENDING };

/*
 * Call this once the digests are known to be equal.  Returns a verdict or a negative code.  After
 * BASE_PENDING, call it again when `op` no longer waits for `bit`.
 */
MUST_CHECK int base_check_step(struct base_check *c, struct replica *r, struct snapshot *base,
			       struct op *op, uint32_t bit);

#endif
