/* SPDX-License-Identifier: Apache-2.0 */
/* The configuration keys that control client access. */
#ifndef TS_CONFIG_CONFIG_ACCESS_H
#define TS_CONFIG_CONFIG_ACCESS_H

#include "engine/config/config.h"

#define CONFIG_ALLOW_LIST_BYTES (CONFIG_ALLOW_MAX * ALLOW_ENTRY_BYTES)

enum config_cluster_allow { CONFIG_CLUSTER_ALLOW_OPTIONAL, CONFIG_CLUSTER_ALLOW_REQUIRED };

struct config_notes;

MUST_CHECK int config_access_check(const struct config *c, const struct config_notes *notes);
bool config_access_entry_is_valid(const char *entry);
bool config_access_has_tcp(const struct config *c); /* a listener for NBD clients */
/* nbd.allow as one list (base/allow.h). */
void config_access_list(const struct config *c, char ret[CONFIG_ALLOW_LIST_BYTES]);
/* A constant warning if unauthenticated TCP clients can open volumes by default; otherwise NULL. */
const char *config_access_warning(const struct config *c);

#endif
