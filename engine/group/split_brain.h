/* SPDX-License-Identifier: Apache-2.0 */
/* Reporting that two sites served one group at the same time. */
#ifndef TS_VOLUME_SPLIT_BRAIN_H
#define TS_VOLUME_SPLIT_BRAIN_H

#include <stdbool.h>
#include <stddef.h>

#include "engine/base/types.h"

/* All zero: none was seen since the daemon started. */
struct split_brain {
	uint32_t rival;
	bool lost;	      /* this site had the older epoch */
	struct mono_ns heard; /* when the rival last claimed to be primary */
	uint32_t namesake;    /* the primary of another group with this name */
	struct mono_ns namesake_heard;
};

#endif
