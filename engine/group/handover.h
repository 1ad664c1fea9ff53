/* SPDX-License-Identifier: Apache-2.0 */
/* Demotion, and the planned move of the primary role to an asynchronous replica. */
#ifndef TS_VOLUME_HANDOVER_H
#define TS_VOLUME_HANDOVER_H

#include <stddef.h>

#include "engine/base/attr.h"
#include "engine/quorum/move.h"

struct group;

/* Of one epoch; all zero is the initial state. */
struct handover {
	uint32_t target; /* of a switchover; 0: none */
	struct mono_ns deadline;
	bool undo;	       /* the switchover demoted the group, and reverts that if it fails */
	struct lsn quiesced;   /* demoted: the end of the last change; 0: not known yet */
	struct lsn ship_until; /* a snapshot-mode replica that lacks this gets a snapshot now */
	uint64_t sealed_cfg;   /* the move is proposed and may win while cfg is at most this */
	uint64_t incarnation;  /* of the target when it had every write */
	struct uuid store;
	uint64_t stored_cfg[SITES_MAX]; /* demoted: the view that each replica has on disk */
	uint64_t proposed_cfg;
	struct mono_ns propose_at;
};

void handover_progress(struct group *g); /* in each step of the group */

#endif
