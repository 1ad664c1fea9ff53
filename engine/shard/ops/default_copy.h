/* SPDX-License-Identifier: Apache-2.0 */
/* The second copy that a new group gets unless its creator says otherwise; see default_copy.c. */
#ifndef TS_OPS_DEFAULT_COPY_H
#define TS_OPS_DEFAULT_COPY_H

#include "engine/shard/ops/command.h"

struct group;

/* For `group create`: name the peer in the request, if there is one.  `existing` may be NULL.  0 or -ERR_AGAIN. */
MUST_CHECK int default_copy_choose(struct conductor_request *r, const struct vg_view *existing);
/* The last step of `clone`.  0, -ERR_AGAIN after it has appended a record, or a refusal. */
MUST_CHECK int default_copy_note_clone(struct conductor_request *r, const struct group *origin,
				       struct group *clone, bool local);
/* At a primary without a control record in flight.  True if it appended one. */
bool default_copy_progress(struct group *g);
void default_copy_status(const struct group *g, struct group_status *s);

#endif
