/* SPDX-License-Identifier: Apache-2.0 */
/* Where a site keeps its files outside the store; see site_files.c. */
#ifndef TS_CONFIG_SITE_FILES_H
#define TS_CONFIG_SITE_FILES_H

#include "engine/config/config.h"

#define SITE_FILES_DIRECTORY "/var/lib/twinshore"
#define SITE_PATH_BYTES (CONFIG_PATH_BYTES + 16)

void site_file_path(const struct config *c, const char *kind, char *ret, size_t bytes);
/* The agent's state directory. */
void site_protect_path(const struct config *c, char *ret, size_t bytes);

#endif
