/* SPDX-License-Identifier: Apache-2.0 */
/* What a staging replica remembers of its search for blocks to share (replica/donors.c). */
#ifndef TS_STORE_DONOR_STATE_H
#define TS_STORE_DONOR_STATE_H

#include "engine/base/types.h"
#include "engine/base/uuid.h"

#define DONORS_RECENT 8u

/* A map of the store, by a name that outlives it. */
struct donor_id {
	struct uuid group, volume;
	struct uuid snapshot; /* nil: the live volume */
};

struct donor_memory {
	struct donor_id recent[DONORS_RECENT]; /* the most recently useful one first */
	uint32_t recent_count;
	uint64_t begun[VOLUMES_MAX / 64]; /* a bit for each slot that has had an import */
	uint32_t credit_blocks;		  /* pays for the sweep */
	struct uuid sweep_group;
	uint32_t sweep_position;
};

#endif
