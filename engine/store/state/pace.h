/* SPDX-License-Identifier: Apache-2.0 */
/* Pacing of a random writer that stays ahead of destaging; see pace.c. */
#ifndef TS_STORE_PACE_H
#define TS_STORE_PACE_H

#include "engine/base/types.h"

struct replica;

struct replica_pace {
	struct mono_ns behind_since; /* 0: destaging keeps up */
	struct mono_ns delayed_at;   /* or when pacing began */
	uint32_t backlog, done;	     /* blocks, as of the last batch */
	uint32_t fill;		     /* thousandths; 0: not paced; writers are delayed above 500 */
};

/* A batch has ended, and `done` items of its window are destaged; 0: the window has ended. */
void pace_update(struct replica *r, uint32_t done);
bool pace_wants_destage(const struct replica *r);

#endif
