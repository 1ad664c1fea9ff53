/* SPDX-License-Identifier: Apache-2.0 */
/* The state of a cluster handle.  Private to the library. */
#ifndef TS_CLIENT_CLUSTER_H
#define TS_CLIENT_CLUSTER_H

#include "tools/lib/client/router.h"

struct ts_cluster {
	struct tsi_sites table;
	bool entry_is_arbitrary; /* the caller has given several addresses, or its site is gone */
	bool keep_entry;
	bool surveyed;				     /* patiently, since the last refresh */
	struct tsi_site *members[CLUSTER_SITES_MAX]; /* each site once, beginning with the entry */
	size_t count;
	struct tsi_group_list {
		struct tsi_group_list *next;
		struct ts_cluster_group items[];
	} * lists;
};

#endif
