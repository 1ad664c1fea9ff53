/* SPDX-License-Identifier: Apache-2.0 */
/* Groups that this site remembers and the quorum does not know; see unregistered.c. */
#ifndef TS_OPS_UNREGISTERED_H
#define TS_OPS_UNREGISTERED_H

struct group;
struct group_status;

/* R18.  The site's own file must have a view of the group.  Call it repeatedly. */
bool unregistered_may_register(struct group *g);
/* If R18 holds the group back, say why. */
void unregistered_status(struct group *g, struct group_status *s);

#endif
