/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What `twinshore init --add` takes from the directory of an existing cluster.
 *
 * A new site gets its certificate from the CA there, and its allowed clients, its kind of quorum and
 * its store settings from the first site that has a quorum.  The running cluster is not contacted,
 * so an address counts as used for as long as the directory of its machine exists.
 */
#include <dirent.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "engine/base/size.h"
#include "engine/config/certs.h"
#include "engine/os/posix/file.h"
#include "tools/cmd/ctl/init.h"
#include "tools/lib/cli/ctl.h"

#define INSTALLER_BYTES 65536U
#define HINT_DIRECTORY "Give the directory that 'twinshore init' created for this cluster."

static int read_text(const struct init_plan *plan, const char *machine, const char *name,
		     char *text, uint32_t bytes)
{
	char path[PATH_MAX];
	int rc;

	snprintf(path, sizeof(path), "%s/%s/%s", plan->dir, machine, name);
	rc = file_read(path, text, bytes - 1);
	text[rc > 0 ? rc : 0] = '\0';
	return rc;
}

static int read_ca(const struct ctl *ctl, const struct init_plan *plan, struct pki_pair *ca)
{
	int rc = read_text(plan, "ca", "ca.pem", ca->cert, sizeof(ca->cert));

	if (rc >= 0)
		rc = read_text(plan, "ca", "ca.key", ca->key, sizeof(ca->key));
	if (rc >= 0)
		return 0;
	return ctl_fail(ctl, rc == -ERR_NOT_FOUND ? CTL_NOT_FOUND : CTL_FAILED, err_admin_code(rc),
			HINT_DIRECTORY, "cannot read ca.pem and ca.key in %s/ca: %s", plan->dir,
			err_text(rc));
}

/* A new site must refuse revoked certificates before it has met another site. */
static int read_crl(const struct ctl *ctl, struct init_plan *plan)
{
	char path[INIT_PATH_BYTES];
	struct pem_text text;

	snprintf(path, sizeof(path), "%s/ca/ca-crl.pem", plan->dir);
	if (access(path, F_OK) != 0)
		return 0;
	text = certs_read_text(path);
	plan->crl =
		text.data != NULL && crl_count(text) != 0 ? strndup(text.data, text.bytes) : NULL;
	free(text.data);
	return plan->crl != NULL ? 0
				 : ctl_fail(ctl, CTL_FAILED, "config", "",
					    "cannot read a revocation list from %s", path);
}

static int is_visible(const struct dirent *entry)
{
	return entry->d_name[0] != '.';
}

static bool has_quorum(const struct config *config)
{
	return config->member_count != 0 || config->etcd_endpoint_count != 0;
}

static int read_first_site(const struct ctl *ctl, const struct init_plan *plan, struct config *ret)
{
	struct config_error error = {""};
	struct dirent **entries = NULL;
	int count = scandir(plan->dir, &entries, is_visible, alphasort);
	bool found = false, any = false;

	for (int i = 0; i < count; i++) {
		char path[2 * INIT_PATH_BYTES];

		snprintf(path, sizeof(path), "%s/%s/twinshored.yaml", plan->dir,
			 entries[i]->d_name);
		if (!found && access(path, F_OK) == 0 && config_load_copy(path, ret, &error) == 0) {
			any = true;
			found = has_quorum(ret);
		}
		free(entries[i]);
	}
	free((void *)entries);
	if (found)
		return 0;
	if (error.text[0] != '\0')
		return ctl_fail(ctl, CTL_FAILED, "config", "", "cannot add a site: %s", error.text);
	if (!any)
		return ctl_fail(ctl, CTL_NOT_FOUND, "not_found", HINT_DIRECTORY,
				"cannot add a site: %s has no NAME/twinshored.yaml", plan->dir);
	return ctl_fail(
		ctl, CTL_FAILED, "unsupported",
		"Issue a certificate with 'twinshore pki site', and append the site to 'sites'.",
		"cannot add a site: the cluster in %s has no quorum", plan->dir);
}

static int check_name_is_free(const struct ctl *ctl, const struct init_plan *plan, const char *name)
{
	char path[INIT_PATH_BYTES];

	snprintf(path, sizeof(path), "%s/%s", plan->dir, name);
	if (access(path, F_OK) != 0)
		snprintf(path, sizeof(path), "%s/ca/%s.pem", plan->dir, name);
	if (access(path, F_OK) != 0)
		return 0;
	return ctl_fail(
		ctl, CTL_FAILED, "exists",
		"Choose another name, or delete its directory and certificate if it was never "
		"installed. A machine that was removed can be added again with its old certificate "
		"and 'join: true'.",
		"cannot add %s: %s exists", name, path);
}

/* A machine with a host name listens on a wildcard, so only its certificate has the host. */
static bool uses_address(const struct init_plan *plan, const char *name,
			 const struct init_machine *added)
{
	const struct pki_request request = {PKI_SITE, name, {added->address.host}, 1};
	struct config_error error;
	char path[2 * INIT_PATH_BYTES];
	struct address listener;
	struct config config;
	struct pki_pair pair;
	struct wall_ns end;

	snprintf(path, sizeof(path), "%s.pem", name);
	if (read_text(plan, name, path, pair.cert, sizeof(pair.cert)) < 0 ||
	    !pki_fits(pair.cert, &request, &end))
		return false;
	snprintf(path, sizeof(path), "%s/%s/twinshored.yaml", plan->dir, name);
	if (config_load_copy(path, &config, &error) == 0 &&
	    address_parse(config.replication_listen, &listener) == 0)
		return init_ports_overlap(added->port_offset, listener.port - PORT_REPLICATION);
	for (uint32_t i = 0; i < plan->existing->member_count; i++) /* a witness */
		if (strcmp(plan->existing->members[i].name, name) == 0 &&
		    address_parse(plan->existing->members[i].address, &listener) == 0)
			return init_ports_overlap(added->port_offset, listener.port - PORT_QUORUM);
	return init_ports_overlap(added->port_offset, 0);
}

static int check_address_is_free(const struct ctl *ctl, const struct init_plan *plan,
				 const struct init_machine *added)
{
	struct dirent **entries = NULL;
	int count = scandir(plan->dir, &entries, is_visible, alphasort), rc = 0;

	for (int i = 0; i < count; i++) {
		const char *name = entries[i]->d_name;

		if (rc == 0 && uses_address(plan, name, added))
			rc = ctl_fail(ctl, CTL_FAILED, "exists",
				      "Choose another address or port. If that machine was removed "
				      "from the cluster, delete its directory first.",
				      "cannot add %s: the address is already in use by %s (%s/%s)",
				      added->name, name, plan->dir, name);
		free(entries[i]);
	}
	free((void *)entries);
	return rc;
}

/* The size of a store file is not in the configuration, only in the script that formats it. */
static uint64_t read_store_bytes(const struct init_plan *plan, const char *site)
{
	static const char old_mark[] = "\"$store\" --size "; /* up to release 0.8.0 */
	char script[INSTALLER_BYTES], *size;
	const char *mark = INIT_STORES_VARIABLE;
	uint64_t bytes;

	(void)read_text(plan, site, "install.sh", script, sizeof(script));
	if (strstr(script, mark) == NULL)
		mark = old_mark;
	size = strstr(script, mark);
	if (size == NULL)
		return 0;
	size += strlen(mark);
	size[strcspn(size, " \n")] = '\0';
	return size_parse(size, &bytes) == 0 ? bytes : 0;
}

int init_add_read(const struct ctl *ctl, struct init_plan *plan, struct init_existing *ret)
{
	int rc = read_ca(ctl, plan, &ret->ca);

	if (rc == 0)
		rc = read_first_site(ctl, plan, &ret->config);
	if (rc == 0)
		rc = read_crl(ctl, plan);
	plan->existing = &ret->config;
	for (uint32_t i = 0; rc == 0 && i < plan->count; i++)
		rc = check_name_is_free(ctl, plan, plan->machines[i].name);
	for (uint32_t i = 0; rc == 0 && i < plan->count; i++)
		rc = check_address_is_free(ctl, plan, &plan->machines[i]);
	if (rc != 0)
		return rc;
	plan->store_bytes = read_store_bytes(plan, ret->config.name);
	return 0;
}
