/* SPDX-License-Identifier: Apache-2.0 */
/* Demotion, and the planned move of the primary role to an asynchronous replica. */
#ifndef TS_VOLUME_HANDOVER_H
#define TS_VOLUME_HANDOVER_H

#include <stddef.h>

#include "engine/base/attr.h"
#include "engine/quorum/rules/move.h"

struct group;

/* Of one epoch; all zero is the initial state. */
struct handover {
	uint32_t target; /* of a switchover; 0: none */
	struct mono_ns deadline;
	bool undo;	       /* the switchover demoted the group, and reverts that if it fails */
	struct lsn quiesced;   /* demoted: the end of the last change; 0: not known yet */
	struct lsn ship_until; /* a snapshot-mode replica that lacks this gets a snapshot now */
	uint64_t
		ready_cfg; /* under which the last step found every write at the target; 0: it did not */
	bool irrevocable; /* the move bypasses the quorum, so an advance of cfg does not cancel it */
	uint64_t incarnation; /* of the target when it had every write */
	struct uuid store;
	uint64_t stored_cfg[SITES_MAX]; /* demoted: the view that each replica has on disk */
	uint64_t proposed_cfg;
	struct mono_ns propose_at;
};

struct rules_facts;
struct vg_view;

void handover_facts(struct group *g, struct rules_facts *f);
/* Send a whole view to whoever decides about it. */
void handover_submit(struct group *g, const struct vg_view *v);
void handover_progress(struct group *g); /* in each step of the group */

#endif
