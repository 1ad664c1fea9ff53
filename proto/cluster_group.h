/* SPDX-License-Identifier: Apache-2.0 */
/* Questions about the copies of a group, for the daemon and its clients. */
#ifndef TS_PROTO_CLUSTER_GROUP_H
#define TS_PROTO_CLUSTER_GROUP_H

#include <string.h>

#include "proto/admin.pb-c.h"

static inline bool cluster_group_has_peer(const Adm__ClusterGroup *g, const char *site)
{
	return site[0] != '\0' && (strcmp(g->peer, site) == 0 || strcmp(g->second_peer, site) == 0);
}

/* The copies that should be in sync. */
static inline uint32_t cluster_group_copies(const Adm__ClusterGroup *g)
{
	uint32_t sites = 1u + (g->peer[0] != '\0') + (g->second_peer[0] != '\0');

	return g->copies > sites ? g->copies : sites;
}

/* The group's store is out of service, so its site knows neither its volumes nor its labels. */
static inline bool group_lacks_store(const Adm__Group *g)
{
	return strcmp(g->state, "failed") == 0 && g->n_volumes == 0;
}

#endif
