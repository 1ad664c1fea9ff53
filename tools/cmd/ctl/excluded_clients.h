/* SPDX-License-Identifier: Apache-2.0 */
/* Clients that an allow list has excluded since they connected; see excluded_clients.c. */
#ifndef TS_CTL_EXCLUDED_CLIENTS_H
#define TS_CTL_EXCLUDED_CLIENTS_H

#include "tools/lib/cli/ctl.h"
#include "tools/lib/cli/name_list.h"

struct excluded_clients {
	struct name_list clients; /* connected, but the allow list would now refuse them */
	struct name_list unasked; /* sites that could not list their clients */
};

/* `only_site` NULL: at all sites.  `group` "": of all groups.  Prints nothing. */
void excluded_clients_find(const struct ctl *ctl, const char *only_site, const char *group,
			   struct excluded_clients *ret);
/* Name the connected clients that could not connect again. */
void warn_of_excluded_clients(const struct ctl *ctl, const char *group);
/* Name the groups to which the cluster's list does not apply. */
void warn_of_own_allow_lists(const struct ctl *ctl);

#endif
