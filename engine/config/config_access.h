/* SPDX-License-Identifier: Apache-2.0 */
/* The configuration keys that control client access. */
#ifndef TS_CONFIG_CONFIG_ACCESS_H
#define TS_CONFIG_CONFIG_ACCESS_H

#include "engine/config/config.h"

#define CONFIG_ALLOW_LIST_BYTES (CONFIG_ALLOW_MAX * ALLOW_ENTRY_BYTES)
#define CONFIG_ACCESS_WARNING_BYTES 256u

enum config_cluster_allow { CONFIG_CLUSTER_ALLOW_OPTIONAL, CONFIG_CLUSTER_ALLOW_REQUIRED };

struct config_notes;

MUST_CHECK int config_access_check(const struct config *c, const struct config_notes *notes);
bool config_access_entry_is_valid(const char *entry);
bool config_access_has_tcp(const struct config *c); /* a listener for NBD clients */
/* nbd.allow as one list (base/allow.h). */
void config_access_list(const struct config *c, char ret[CONFIG_ALLOW_LIST_BYTES]);
/* It listens on a network, and nothing in the file says whom to admit. */
bool config_access_needs_list(const struct config *c);
/* The warning for a TCP listener without such a rule, in `ret` or constant; otherwise NULL. */
const char *config_access_warning(const struct config *c, char ret[CONFIG_ACCESS_WARNING_BYTES]);

#endif
