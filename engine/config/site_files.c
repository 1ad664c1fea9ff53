/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Where a site keeps its files outside the store.
 *
 * They are beside the first store, unless that is a device, because /dev is created anew at each boot.
 * One of them has the cluster's revocation lists, which are loaded with the site's certificates.
 */
#include "engine/config/site_files.h"

#include <stdio.h>
#include <unistd.h>

#include "engine/config/certs.h"
#include "engine/config/config_stores.h"

void site_file_path(const struct config *c, const char *kind, char *ret, size_t bytes)
{
	if (config_store_is_device(c->store))
		snprintf(ret, bytes, SITE_FILES_DIRECTORY "/%s.%s", c->name, kind);
	else
		snprintf(ret, bytes, "%s.%s", c->store, kind);
}

void site_protect_path(const struct config *c, char *ret, size_t bytes)
{
	if (c->protect_state[0] != '\0')
		snprintf(ret, bytes, "%s", c->protect_state);
	else
		site_file_path(c, "protect", ret, bytes);
}

int certs_load(const struct config *config, enum identity_use use, struct identity **ret_identity,
	       struct identity_fault *ret_fault)
{
	const char *paths[IDENTITY_PARTS] = {config->tls_ca, config->tls_cert, config->tls_key};
	const char *crls[IDENTITY_CRLS] = {config->tls_crl[0] != '\0' ? config->tls_crl : NULL};
	char published[SITE_PATH_BYTES];

	site_file_path(config, "crl", published, sizeof(published));
	if (config->kind == CONFIG_SITE && access(published, R_OK) == 0)
		crls[IDENTITY_CRL_CLUSTER] = published;
	return certs_read_lists(paths, crls, use, use == IDENTITY_LINK ? config->name : NULL,
				ret_identity, ret_fault);
}
