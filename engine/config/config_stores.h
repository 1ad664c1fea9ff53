/* SPDX-License-Identifier: Apache-2.0 */
/* The list of stores, and where the site's own files are; see config_stores.c. */
#ifndef TS_CONFIG_CONFIG_STORES_H
#define TS_CONFIG_CONFIG_STORES_H

#include "engine/config/config_check.h"

#define CONFIG_ADVICE_BYTES 512U

/* Checks `stores` and sets config->store to the prefix of the site's files.  -ERR_CONFIG. */
MUST_CHECK int config_stores_check(struct config *config, const struct config_notes *notes);
/* Whether files that are named after this path are kept in /var/lib/twinshore instead. */
bool config_store_is_device(const char *path);
/* Record next to a store where the site's files are. */
void config_store_mark(const char *store, const char *site_files);
/* What to do about a store that is not at its path.  It looks for the disk under other names, which can block. */
const char *config_missing_store_advice(const struct config *config, const char *path,
					char ret[CONFIG_ADVICE_BYTES]);
/* The host memory for each store.  Only a site with a quorum uses journal watermarks. */
uint32_t config_watermark_bytes(const struct config *config);

#endif
