/* SPDX-License-Identifier: Apache-2.0 */
/* Groups that no site will serve again; see lost_group.c. */
#ifndef TS_OPS_LOST_GROUP_H
#define TS_OPS_LOST_GROUP_H

#include "engine/shard/diagnosis/cluster.h"
#include "engine/shard/ops/request.h"

/* No primary can be asked to delete the group. */
bool lost_group_is_unserved(const struct group *g);
/* Whether this site has only its own record of the group, and no part in the decisions about it. */
bool lost_group_is_local(const struct group *g);
/* Drops that record.  The replica goes with it, as after any deletion.  Try again after an error. */
MUST_CHECK int lost_group_forget(struct group *g);
/* `group delete` for such a group. */
MUST_CHECK int lost_group_delete(struct conductor_request *r, struct group *g);
/* True, with the cause and the way out, if this shard reaches no in-sync copy of the group. */
bool lost_group_is_unreachable(struct conductor *c, const struct vg_view *v, char *text,
			       size_t bytes);
/* Several sites are in sync, and each is connected with a replaced store. */
bool lost_group_has_empty_sites(const struct group *g);
/* Name the loss in an otherwise complete status. */
void lost_group_status(struct group *g, struct group_status *s);
/* -ERR_AGAIN while lost_group_is_unreachable does not know yet which other sites have a copy. */
MUST_CHECK int lost_group_await_search(struct conductor_request *r, const struct vg_view *v);
/* False if an in-sync site is available. */
bool lost_group_facts(struct conductor *c, const struct vg_view *v, struct loss_facts *ret);

#endif
