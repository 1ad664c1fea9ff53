/* SPDX-License-Identifier: Apache-2.0 */
/* What commands need from the shard beyond conductor.h. */
#ifndef TS_SHARD_SHARD_H
#define TS_SHARD_SHARD_H

#include "engine/shard/core/conductor.h"
#include "engine/shard/group/group.h"

/* currency.c */
/* This site has just started, and neither the quorum nor the primary has confirmed the group yet. */
bool currency_awaits_primary(const struct group *g);

/* forgotten.c: groups that a quorum which was formed anew does not know */
bool group_is_forgotten(const struct group *g);
bool forgotten_is_said(const struct group *g, uint32_t site); /* by that site, in this session */
void forgotten_status(const struct group *g, struct group_outlook *o);

/* orphan.c: groups that are here and that nobody serves */
bool group_is_orphan(const struct group *g);

/* ownership.c */
/* Any shard may act on news of a group, unless another one owns it. */
bool shard_may_act(const struct conductor *c, const struct uuid *group);
/* This site has a copy of the group, but on none of the stores that it could read. */
bool site_store_is_missing(const struct conductor *c, const struct vg_view *v);

/* taken.c: groups taken without the quorum */
/* Raise the epoch and cfg of v above anything that the group's other sites may still decide. */
void taken_outrank(const struct group *g, struct vg_view *v);
/* What the view `from`, which includes this site, becomes when this site takes the group now. */
void taken_view(const struct group *g, const struct vg_view *from, struct vg_view *ret);

/* tombstone.c */
/* Free the name of a group from which this site was removed without a quorum.  0, or try again. */
int tombstone_for_removed_site(struct group *g);

/* group_name.c */
bool group_name_is_taken(struct conductor *c, const char *name,
			 const struct uuid *group);			  /* by another */
bool group_name_is_qualified(const char *name, const struct uuid *group); /* as NAME-XXXXXXXX */

#endif
