/* SPDX-License-Identifier: Apache-2.0 */
/* Telling a restarted peer from a running copy of it; see duplicate.c. */
#ifndef TS_BASE_DUPLICATE_H
#define TS_BASE_DUPLICATE_H

#include <stdint.h>

#include "engine/base/types.h"

#define DUPLICATE_CALLERS_MAX 4u

enum duplicate_verdict { DUPLICATE_NO, DUPLICATE_UNDECIDED, DUPLICATE_YES };

/* One per peer identity; starts zeroed. */
struct duplicate_guard {
	struct duplicate_caller {
		uint64_t process;
		struct mono_ns first; /* its first refused attempt; 0: free slot */
		bool proven;
	} callers[DUPLICATE_CALLERS_MAX];
	uint32_t next;
	uint64_t holder, previous; /* the last two processes that were admitted */
	struct mono_ns reported_until;
};

struct duplicate_attempt {
	uint64_t process;  /* differs with every start of the peer */
	bool session_open; /* with the process that was admitted last */
	struct mono_ns now, session_heard;
	uint64_t timeout_ns; /* silence that ends a session */
};

enum duplicate_verdict duplicate_judge(struct duplicate_guard *d,
				       const struct duplicate_attempt *a);
void duplicate_admit(struct duplicate_guard *d, uint64_t process);
/* A duplicate tried to connect within the last few seconds. */
bool duplicate_is_present(const struct duplicate_guard *d, struct mono_ns now);

#endif
