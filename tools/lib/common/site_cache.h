/* SPDX-License-Identifier: Apache-2.0 */
/* The sites that earlier commands and attachments have learned of; see site_cache.c. */
#ifndef TS_COMMON_SITE_CACHE_H
#define TS_COMMON_SITE_CACHE_H

#include "proto/endpoints.h"
#include "tools/lib/client/twinshore_cluster.h"

#define SITE_CACHE_ALIASES_MAX 128U

struct site_cache {
	struct site_endpoints sites[CLUSTER_SITES_MAX]; /* the most recently learned first */
	size_t count;
	char aliases[SITE_CACHE_ALIASES_MAX][ENDPOINT_BYTES];
	size_t alias_count;
};

/*
 * `addresses` are the caller's admin or NBD addresses, separated by commas.  With `configured`, they come
 * from the file at `config_path`.  The result is empty unless the cache is of their cluster.
 */
void site_cache_load(const char *config_path, const char *addresses, bool configured,
		     struct site_cache *ret);
/* Converts the file of release 0.6.0 or earlier, which lacks the names, by asking the sites. */
void site_cache_upgrade(const char *config_path, const struct ts_options *options);
/* `ret` borrows from the cache.  Returns the count. */
size_t site_cache_list(const struct site_cache *cache, struct ts_known_site ret[CLUSTER_SITES_MAX]);

/* Adds a site, or updates its addresses.  Those that are "" or invalid stay as they were. */
void site_cache_add(struct site_cache *cache, const struct ts_known_site *site);
/* Adds the members.  If the entry has a quorum, all other sites are dropped. */
void site_cache_add_cluster(struct site_cache *cache, struct ts_cluster *cluster);
/* Writes the file if it has changed and its directory is writable. */
void site_cache_save(struct site_cache *cache, const char *config_path, const char *addresses);

#endif
