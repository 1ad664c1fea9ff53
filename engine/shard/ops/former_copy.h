/* SPDX-License-Identifier: Apache-2.0 */
/* Copies of a group at sites that are not part of it; see former_copy.c. */
#ifndef TS_OPS_FORMER_COPY_H
#define TS_OPS_FORMER_COPY_H

#include "engine/shard/controller/cluster.h"
#include "engine/shard/ops/command.h"

#define FORMER_COPY_TEXT_BYTES FACT_TEXT_BYTES

/* This site has a complete copy of a registered group, and is not one of its sites. */
bool former_copy_exists(const struct group *g);
bool former_copy_may_be_last(const struct group *g); /* and no in-sync site is available */
/* What this site has of the group and no other site may have, as a clause.  False: nothing. */
bool former_copy_describe_unique(const struct group *g, char ret[FORMER_COPY_TEXT_BYTES]);
void former_copy_status(const struct group *g, struct group_status *s);

/*
 * The running site with the best copy, if that or this site is outside the group and has one; or 0.
 * -ERR_AGAIN until a search that began at `since` or later has ended.
 */
MUST_CHECK int former_copy_find(struct conductor *c, const struct vg_view *v, struct mono_ns since,
				uint32_t *ret_site);
/* The latest retired site that cannot be asked, or 0. */
uint32_t former_copy_absent_site(struct conductor *c, const struct vg_view *v);

/* Before a forced promotion: 0, -ERR_AGAIN, or the refusal if another site serves the group. */
MUST_CHECK int former_copy_check_others(struct conductor_request *r, const struct group *g);
/* Add this site to `v`, outside the in-sync set.  The caller then makes it the primary. */
void former_copy_admit(const struct group *g, bool with_quorum, struct vg_view *v);

#endif
