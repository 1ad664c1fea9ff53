/* SPDX-License-Identifier: Apache-2.0 */
/* A Kubernetes cluster, with the sites that its CSI driver uses. */
#ifndef TS_APP_CLUSTER_H
#define TS_APP_CLUSTER_H

#include "tools/cmd/app/inventory.h"
#include "tools/lib/backup/site.h"
#include "tools/lib/cli/ctl.h"
#include "tools/lib/common/csi_config.h"

/* All of these may be NULL. */
struct cluster_options {
	const char *kubeconfig, *context, *config, *driver_namespace, *key_file, *site;
};

struct storage_site {
	char name[NAME_BYTES], nbd[PATH_BYTES];
	const char *pool, *tag, *nbd_certs;
	const struct pool *config; /* of its pool */
	bool local;
	struct ts_client *client;
	struct ts_client *bulk; /* for the backup library, with the default timeout */
	uint64_t skip_until_ns; /* after a failed connection */
	struct ts_error outage;
};

/* The sites that the driver's configuration lists together. */
struct storage_pool {
	struct ts_client *router; /* NULL if its certificates are unusable */
	struct ts_options options;
	struct storage_site template; /* for the sites that it learns of */
};

struct cluster {
	const struct ctl *ctl;
	struct cluster_options options;
	const char *name, *driver;
	const char *hosted_pool; /* all of whose sites are pods of this cluster, or "" */
	struct kube *kube;
	struct storage_site *sites;
	size_t site_count, site_capacity;
	struct storage_pool *pools;
	size_t pool_count;
	uint32_t wait_ms; /* the limit of each wait */
};

struct cluster *cluster_open(const struct ctl *ctl, const struct cluster_options *options);
json_t *cluster_keys(const struct cluster *c);
/* An empty object if the namespace does not exist. */
json_t *cluster_namespace(const struct cluster *c, const char *name);
/* Why no site of some pool has answered its last request, or NULL. */
const char *cluster_outage(const struct cluster *c);
/* Announce a step, if progress is wanted. */
void cluster_progress(const struct cluster *c, const char *step);

/* A site by its name.  It is added if the configuration lacks it and another site has listed it. */
struct storage_site *cluster_site(struct cluster *c, const struct storage_pool *pool,
				  const char *wanted);
/* The site with the group's newest epoch, which is added if the configuration lacks it.  After
 * "not_found", `failure.incomplete` tells that a site which may have the group has not answered. */
struct storage_site *cluster_locate(struct cluster *c, const char *group);

/* The first response.  ASK takes the arguments of REQUEST_OF. */
Adm__Response *site_ask(struct storage_site *site, Adm__Request *request);
#define ASK(site, ...) site_ask(site, REQUEST_OF(__VA_ARGS__))

#endif
