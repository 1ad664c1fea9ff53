/* SPDX-License-Identifier: Apache-2.0 */
/* The commands that run on a site's node, without access to the Kubernetes API. */
#ifndef TS_OPERATOR_SITE_POD_H
#define TS_OPERATOR_SITE_POD_H

#include "tools/cmd/operator/nodes.h"

#define CONFIG_FILE CONFIG_DIRECTORY "/config.yaml"
#define ADMIN_SOCKET "/run/twinshore/admin.sock"
#define IDENTITY_NAME "site.json" /* in a site's directory */

bool path_exists(const char *path);
MUST_CHECK int startup_command(const char *const *argv);
/* Fails if the data directory, which is `host_path` on the node, is on the root filesystem. */
MUST_CHECK int startup_check_disk(const char *host_path);
bool startup_holds_store(const char *device);

/* The site's entry of the roster as "site", and "founders".  NULL for a listed member. */
json_t *companion_identity(const char *site);
/* Fork the companion of the daemon, which this process is about to become. */
MUST_CHECK int companion_start(const json_t *config);

MUST_CHECK int inspection_run(const char *size, const char *disk, char **devices);
MUST_CHECK int liveness_check(void);

#endif
