/* SPDX-License-Identifier: Apache-2.0 */
/* Whether a connection is faster without compression; see bypass.c. */
#ifndef TS_POLICY_BYPASS_H
#define TS_POLICY_BYPASS_H

#include <stdint.h>

#include "engine/base/types.h"

struct bypass {
	/* The owner adds to these, and bypass_decide clears them. */
	uint64_t data_bytes, link_bytes; /* sent, before and after compression */
	uint64_t busy_ns;		 /* of the compressor */
	/* fields below are private */
	struct mono_ns since, next_trial;
	double rate_to_beat; /* bytes per ns; 0 while compressing */
	uint32_t failed_trials;
};

/* True if the next frame should be sent as it is. */
bool bypass_decide(struct bypass *b, struct mono_ns now);

#endif
