/* SPDX-License-Identifier: Apache-2.0 */
/* The driver's settings, which are constant after startup. */
#ifndef TS_CSI_CONFIG_H
#define TS_CSI_CONFIG_H

#include "tools/csi/call.h"

#define POOL_SITES_MAX 8u

struct site {
	char *name, *admin, *nbd;
	bool async; /* never a synchronous replica, and a primary only if it is local */
	bool local; /* in this cluster's data center; a pool has at least one, and lists them first */
	struct route *route;
};

/* An independent set of sites. */
struct pool {
	char *name;
	char *tag; /* a hash of the name, with which the names of its groups end */
	char *admin_certs, *nbd_certs; /* directories, or NULL */
	size_t n_sites;
	struct site **sites;
	struct route *route; /* to whichever site is a group's primary */
};

struct csi_config {
	/* From the file. */
	char *driver, *cluster;
	uint64_t max_volumes_per_node;
	size_t n_pools;
	struct pool **pools;
	/* From the command line. */
	char *path, *node_id, *state_dir, *endpoint;
	bool is_controller, is_node, snapshot_metadata, get_snapshot;
};

/* Read the file into `config`.  The result lives in the memory of `call`. */
MUST_CHECK int csi_config_load(struct call *call, const char *path, struct csi_config *config);

/* Both return NULL for an unknown name. */
const struct pool *pool_named(const struct csi_config *config, const char *name);
const struct site *site_named(const struct pool *pool, const char *name);

#endif
