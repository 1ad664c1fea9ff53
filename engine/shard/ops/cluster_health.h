/* SPDX-License-Identifier: Apache-2.0 */
/* The problems in a ClusterReply; see cluster_health.c. */
#ifndef TS_OPS_CLUSTER_HEALTH_H
#define TS_OPS_CLUSTER_HEALTH_H

#include "engine/shard/controller/cluster.h"
#include "proto/admin.pb-c.h"

/* These complete a row.  They return false without memory, and the caller frees its `problem`. */
bool cluster_health_of_site(Adm__ClusterSite *m);
/* `zone` is that of the primary.  `asked`: the primaries have just been asked for summaries. */
bool cluster_health_of_group(struct conductor *c, const struct vg_view *v, const char *zone,
			     bool asked, bool explain, Adm__ClusterGroup *m);

#endif
