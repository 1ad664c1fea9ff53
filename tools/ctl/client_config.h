/* SPDX-License-Identifier: Apache-2.0 */
/* The client configuration file; see client_config.c. */
#ifndef TS_CTL_CLIENT_CONFIG_H
#define TS_CTL_CLIENT_CONFIG_H

#include "tools/client/twinshore.h"

#define CLIENT_CONFIG_SYSTEM "/etc/twinshore/client.yaml"

/* A text is NULL if the file does not set it. */
struct client_config {
	const char *path;
	const char *addresses; /* separated by commas */
	const char *ca, *cert, *key, *crl;
	bool cluster;
	bool invalid; /* `error` says why */
	struct ts_error error;
};

/* Reads `path`, or with NULL the first default file.  The result lives as long as the process. */
const struct client_config *client_config_load(const char *path);

#endif
