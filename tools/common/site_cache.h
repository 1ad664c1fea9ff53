/* SPDX-License-Identifier: Apache-2.0 */
/* The sites that earlier commands have learned of; see site_cache.c. */
#ifndef TS_COMMON_SITE_CACHE_H
#define TS_COMMON_SITE_CACHE_H

#include "tools/client/twinshore_cluster.h"

/* Like ts_cluster_open, with addresses from `config_path` unless that is NULL.
 *  Returns 1 if the entry is a remembered site. */
int site_cache_open_cluster(const char *config_path, const struct ts_options *options,
			    struct ts_cluster **ret, struct ts_error *error);

#endif
