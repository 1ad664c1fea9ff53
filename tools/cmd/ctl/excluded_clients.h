/* SPDX-License-Identifier: Apache-2.0 */
/* Clients that an allow list has excluded since they connected; see excluded_clients.c. */
#ifndef TS_CTL_EXCLUDED_CLIENTS_H
#define TS_CTL_EXCLUDED_CLIENTS_H

#include "tools/lib/cli/ctl.h"
#include "tools/lib/cli/name_list.h"
#include "tools/lib/client/twinshore_cluster.h"

struct excluded_clients {
	struct name_list clients; /* connected, but the allow list would now refuse them */
	struct name_list unasked; /* sites that could not list their clients */
};

/* `only_site` NULL: at all sites.  `group` "": of all groups.  Prints nothing. */
void excluded_clients_find(const struct ctl *ctl, const char *only_site, const char *group,
			   struct excluded_clients *ret);
/* The same for the sites of `cluster` that have failed, from what they report to the others. */
void excluded_clients_reported(const struct ctl *ctl, struct ts_cluster *cluster,
			       const char *only_site, const char *group, struct name_list *ret);
void excluded_client_add(struct name_list *list, const Adm__Activity *client);

#endif
