/* SPDX-License-Identifier: Apache-2.0 */
/* How long acknowledgements wait behind the peer's own traffic; see return_path.c. */
#ifndef TS_SCHED_RETURN_PATH_H
#define TS_SCHED_RETURN_PATH_H

#include "engine/base/types.h"

/* Starts zeroed. */
struct sched_return_path {
	uint32_t offset;	    /* between the clocks, plus the delay without a queue */
	struct mono_ns adjusted_at; /* 0: there is no offset yet */
	uint64_t queued_ns;	    /* of the latest frame */
};

/* The timestamp for a frame: 15 bits, and never 0. */
uint32_t sched_timestamp(struct mono_ns now);
/* A frame has arrived.  `timestamp` is 0 if the peer sends none. */
void sched_return_path_sample(struct sched_return_path *p, uint32_t timestamp, struct mono_ns now);
/* How long that frame was queued, if it ended a round trip of `latency_ns`. */
uint64_t sched_return_path_queued_ns(struct sched_return_path *p, uint64_t latency_ns);

#endif
