/* SPDX-License-Identifier: Apache-2.0 */
/* Inheriting a peer's record of deleted snapshots; see tombstone_sync.c. */
#ifndef TS_GROUP_TOMBSTONE_SYNC_H
#define TS_GROUP_TOMBSTONE_SYNC_H

#include "engine/repl/repl.h"

struct group;

/* For one session with one peer.  It starts zeroed. */
struct tombstone_fetch {
	uint32_t index; /* in the peer's table */
	struct mono_ns ask_at;
	bool done;
};

void tombstone_fetch_progress(struct group *g, uint32_t site, struct tombstone_fetch *f);

#endif
