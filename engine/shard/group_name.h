/* SPDX-License-Identifier: Apache-2.0 */
/* Unique group names at one site.  Private to engine/volume. */
#ifndef TS_VOLUME_GROUP_NAME_H
#define TS_VOLUME_GROUP_NAME_H

#include "engine/group/group.h"

/* Link the group into the conductor's list, which is sorted by name. */
void group_name_insert(struct group *g);
/* Whether a group other than `group` has this name, here or in the quorum. */
bool group_name_is_taken(struct conductor *c, const char *name, const struct uuid *group);
/* Rename unserved copies whose name is ambiguous.  Call when groups or views have changed. */
void group_names_resolve(struct conductor *c);

#endif
