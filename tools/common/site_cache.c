/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The sites that earlier commands have learned of.
 *
 * A client configuration outlives the sites that it names.  If its directory is writable, we keep the
 * cluster's addresses in a file beside it, and use them when none of the configured ones is reachable.
 * The file begins with the configured addresses, so editing those discards it.
 */
#include "tools/common/site_cache.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "engine/uring/file.h"
#include "proto/endpoints.h"
#include "tools/common/util.h"

#define CACHE_BYTES (2 * TS_ADDRESSES_MAX * (ENDPOINT_BYTES + 1))

static void remember(struct ts_cluster *cluster, const char *configured, const char *path,
		     const char *old)
{
	const struct ts_site *site;
	char text[CACHE_BYTES];
	struct ts_error ignored;
	size_t count = 0;

	FORMAT(text, "%s\n", configured);
	for (size_t i = 0; count < TS_ADDRESSES_MAX - 1 && (site = ts_cluster_site(cluster, i));
	     i++)
		if (endpoint_text_is_valid(site->admin) && site->admin[0] != '\0')
			format_into(text + strlen(text), sizeof(text) - strlen(text), "%s%s",
				    count++ != 0 ? "," : "", site->admin);
	/* The order changes with the entry, which is no reason to write. */
	for (size_t i = 0; count > 1 && (site = ts_cluster_site(cluster, i)) != NULL; i++)
		if (i < count && strstr(old, site->admin) == NULL) {
			(void)!file_publish(path, text, strlen(text), false, &ignored);
			return;
		}
}

int site_cache_open_cluster(const char *config_path, const struct ts_options *options,
			    struct ts_cluster **ret, struct ts_error *error)
{
	char path[PATH_MAX], text[CACHE_BYTES] = "";
	struct ts_options remembered = *options;
	size_t prefix = strlen(options->addresses);
	struct ts_error ignored;
	int rc = ts_cluster_open(options, ret, error);

	if (config_path == NULL)
		return rc;
	FORMAT(path, "%s.sites", config_path);
	remembered.addresses = "";
	if (file_read(path, text, sizeof(text) - 1) > 0 &&
	    strncmp(text, options->addresses, prefix) == 0 && text[prefix] == '\n')
		remembered.addresses = text + prefix + 1;
	if (rc < 0 && ts_error_is(error, "unreachable") &&
	    strchr(remembered.addresses, ',') != NULL &&
	    ts_cluster_open(&remembered, ret, &ignored) == 0)
		rc = 1;
	if (rc >= 0)
		remember(*ret, options->addresses, path, remembered.addresses);
	return rc;
}
