/* SPDX-License-Identifier: Apache-2.0 */
/* When to destage a replica whose journal, index and cache all have room; see idle.c. */
#ifndef TS_STORE_IDLE_H
#define TS_STORE_IDLE_H

#include "engine/base/types.h"

struct replica;

struct replica_idle {
	struct mono_ns last_write; /* 0: none */
	uint32_t doublings;	   /* of the pause that counts as idle */
};

void idle_note_write(struct replica *r);
bool idle_destage_is_due(const struct replica *r);

#endif
