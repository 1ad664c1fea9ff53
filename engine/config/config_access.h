/* SPDX-License-Identifier: Apache-2.0 */
/* The configuration keys that control client access. */
#ifndef TS_CONFIG_CONFIG_ACCESS_H
#define TS_CONFIG_CONFIG_ACCESS_H

#include "engine/config/config.h"

#define CONFIG_ALLOW_LIST_BYTES (CONFIG_ALLOW_MAX * ALLOW_ENTRY_BYTES)

struct config_notes;

MUST_CHECK int config_access_check(const struct config *c, const struct config_notes *notes);
/* nbd.allow as one list (base/allow.h). */
void config_access_list(const struct config *c, char ret[CONFIG_ALLOW_LIST_BYTES]);
/* A constant warning if unauthenticated TCP clients can open volumes by default; otherwise NULL. */
const char *config_access_warning(const struct config *c);

#endif
