/* SPDX-License-Identifier: Apache-2.0 */
/* Demotion, and the planned move of the primary role to an asynchronous replica. */
#ifndef TS_VOLUME_HANDOVER_H
#define TS_VOLUME_HANDOVER_H

#include <stddef.h>

#include "engine/base/attr.h"
#include "engine/quorum/move.h"

struct conductor_request;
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
void handover_start(struct group *g, uint32_t target, struct mono_ns deadline);
bool handover_is_running(const struct group *g);
bool handover_is_sealed(const struct group *g); /* the journal must not grow */
/* Replace the group's view, derived from the current one.  Repeat until cfg moves. */
void handover_propose(struct group *g, const struct vg_view *v);
/* How much of this site's history is known to be durable at a connected site; 0: nothing. */
struct lsn handover_durable_at(struct group *g, const struct vg_site *site);
/* `site` would act as primary without asking the group's quorum. */
bool handover_bypasses_quorum(const struct group *g, uint32_t site);

/* request_promote.c */
MUST_CHECK int request_demote(struct conductor_request *r);
MUST_CHECK int request_promote(struct conductor_request *r);
/* 0, or the refusal that names a site of an older version. */
MUST_CHECK int request_needs_handover(struct conductor_request *r, const struct group *g);
/* The refusal of any other change to a demoted group. */
MUST_CHECK int request_refuse_demoted(struct conductor_request *r, const struct group *g);

#endif
