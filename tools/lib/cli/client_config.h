/* SPDX-License-Identifier: Apache-2.0 */
/* The client configuration file; see client_config.c. */
#ifndef TS_CTL_CLIENT_CONFIG_H
#define TS_CTL_CLIENT_CONFIG_H

#include <limits.h>

#include "tools/lib/client/twinshore.h"

#define SITE_CONFIG "/etc/twinshore/twinshored.yaml"
#define CLIENT_CONFIG_SYSTEM "/etc/twinshore/client.yaml"

/* A text is NULL if the file does not set it. */
struct client_config {
	const char *path;
	const char *addresses; /* separated by commas */
	const char *ca, *cert, *key, *crl;
	const char *nbd_sites, *nbd_certs; /* for `attach`; the sites are separated by commas */
	bool cluster;
	bool has_nbd_keys; /* also if they are invalid */
	bool is_named;	   /* by an option or a variable */
	bool is_borrowed;  /* from the user who has run sudo */
	bool invalid;	   /* `error` says why */
	struct ts_error error;
};

/* Reads `path`, or with NULL the first default file.  The result lives as long as the process. */
const struct client_config *client_config_load(const char *path);
/* The one for `attach`: the machine's, if `loaded` is the user's and has no keys for it.  It replaces `loaded`. */
const struct client_config *client_config_for_attach(const struct client_config *loaded);
/* For a process that leaves its directory.  Symbolic links stay, because what we remember is kept beside them. */
void path_make_absolute(const char *path, char ret[PATH_MAX]);

#endif
