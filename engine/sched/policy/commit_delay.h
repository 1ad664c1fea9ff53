/* SPDX-License-Identifier: Apache-2.0 */
/* Adaptive delay before a group commit; see commit_delay.c. */
#ifndef TS_POLICY_COMMIT_DELAY_H
#define TS_POLICY_COMMIT_DELAY_H

#include "engine/base/types.h"

/* Starts zeroed. */
struct commit_delay {
	struct mono_ns until;	/* 0: no delay is running */
	uint32_t queued_blocks; /* when it began */
	uint32_t expected_blocks;
	uint32_t skips; /* commits that get no delay, because the last one was in vain */
};

struct commit_sample {
	struct mono_ns now;
	uint64_t latency_ns;
	bool is_paced;		   /* destaging limits the group, so waiting costs no throughput */
	uint32_t requests, blocks; /* that were acknowledged */
	uint32_t queued_blocks;
};

void commit_delay_committed(struct commit_delay *d, const struct commit_sample *s);
/* Should the queued writes wait for more?  If so, ask again at each arrival and at d->until. */
bool commit_delay_holds(struct commit_delay *d, struct mono_ns now, uint32_t queued_blocks);

#endif
