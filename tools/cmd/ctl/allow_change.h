/* SPDX-License-Identifier: Apache-2.0 */
/* The effect of a changed allow list on connected clients; see allow_change.c. */
#ifndef TS_CTL_ALLOW_CHANGE_H
#define TS_CTL_ALLOW_CHANGE_H

#include "engine/config/config_access.h"
#include "proto/admin.pb-c.h"
#include "tools/lib/cli/ctl.h"

struct allow_change {
	const char *group; /* whose own list changes; "": the cluster's list */
	/* As it will be.  For a group, "" means that its site's or the cluster's list applies again. */
	const char *list;
	const char *const
		*removed; /* the entries that leave the cluster's list, up to NULL; may be NULL */
	bool force;
};

/* These return 0 or an exit code.  The first runs before the change, and the second after it. */
int allow_change_check(const struct ctl *ctl, const struct allow_change *change);
int allow_change_enforce(const struct ctl *ctl, const struct allow_change *change);

/* The cluster's list as it will be with these entries, up to NULL, added or removed. */
void allow_cluster_list(const Adm__Settings *now, const char *const *entries, bool add,
			char ret[CONFIG_ALLOW_LIST_BYTES]);

#endif
