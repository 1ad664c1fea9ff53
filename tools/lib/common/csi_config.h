/* SPDX-License-Identifier: Apache-2.0 */
/* The CSI driver's settings, which never change once loaded.  `twinshore app` reads them too. */
#ifndef TS_COMMON_CSI_CONFIG_H
#define TS_COMMON_CSI_CONFIG_H

#include "engine/base/types.h"
#include "tools/lib/common/error.h"
#include "tools/lib/common/region.h"

#define POOL_SITES_MAX CLUSTER_SITES_MAX
#define POOL_TAG_CHARS 5u

struct site {
	char *name, *admin, *nbd;
	bool async; /* never a synchronous replica, and a primary only if it is local */
	bool local; /* in this cluster's data center; a pool has at least one, and lists them first */
	bool learned; /* another site has listed it; it has no `nbd` */
	struct route *route;
};

/* An independent set of sites. */
struct pool {
	char *name;
	char *tag; /* a hash of the name, with which the names of its groups end */
	char *admin_certs, *nbd_certs; /* directories, or NULL */
	bool marks_local;	       /* the file says which sites are local */
	size_t n_sites;
	struct site **sites;
	struct route *route; /* to whichever site is a group's primary */
};

struct csi_config {
	/* From the file. */
	char *driver, *cluster;
	uint64_t max_volumes_per_node;
	bool topology;
	size_t n_pools;
	struct pool **pools;
	/* From the command line. */
	char *path, *node_id, *zone, *state_dir, *endpoint;
	char *unguarded_namespaces; /* separated by commas; may be NULL */
	char *temporary_clones;	    /* namespaces, separated by commas; NULL: the default */
	char *hosted_pool,
		*survey; /* the chart's own pool, and its ConfigMap as NAMESPACE/NAME; may be NULL */
	bool await_survey, default_overcommit;
	bool is_controller, is_node, snapshot_metadata, get_snapshot, guard_claims;
};

/* Read the file into `config`, whose memory is the region's. */
MUST_CHECK int csi_config_load(struct region *memory, const char *path, struct csi_config *config,
			       struct ts_error *error);
/* At most 32 characters, with five bits each.  It is stored in PersistentVolumes: never change it. */
char *csi_hash(struct region *memory, const char *text, size_t chars);

/* Both return NULL for an unknown name. */
const struct pool *pool_named(const struct csi_config *config, const char *name);
const struct site *site_named(const struct pool *pool, const char *name);

#endif
