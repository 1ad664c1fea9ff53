/* SPDX-License-Identifier: Apache-2.0 */
/* The state of a cluster handle.  Private to the library. */
#ifndef TS_CLIENT_CLUSTER_H
#define TS_CLIENT_CLUSTER_H

#include <pthread.h>

#include "tools/client/redirect.h"
#include "tools/client/twinshore_cluster.h"

struct tsi_member {
	struct ts_site site; /* first, so that the two pointers convert */
	struct ts_cluster *cluster;
	struct site_endpoints listed;
	struct ts_client *client;	  /* NULL until the site has answered */
	char primary[TSI_SELECTED_BYTES]; /* as named by its last refusal */
	Adm__Response **all;		  /* since ts_cluster_forget */
	size_t count;
	pthread_t thread;
	bool has_thread;
};

struct ts_cluster {
	struct ts_options options;
	uint32_t patience_ms;
	bool several_addresses; /* so the entry is arbitrary */
	struct tsi_member members[CLUSTER_SITES_MAX];
	size_t count;
	struct tsi_group_list {
		struct tsi_group_list *next;
		struct ts_cluster_group items[];
	} * lists;
};

/* Both return false, and mark the site as failed, if it does not answer. */
bool tsi_member_connect(struct tsi_member *m);
bool tsi_member_ask(struct tsi_member *m, const Adm__Request *request);

#endif
