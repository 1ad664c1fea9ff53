/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The configuration keys that control client access.
 *
 * nbd.client_certs authenticates TCP clients, and nbd.allow authorizes them for groups that have no
 * allow list of their own.  A combination that would not enforce what it states is an error.  A TCP
 * listener with neither key is valid, but serves only loopback clients until the cluster has a list.
 */
#include "engine/config/config_access.h"

#include <stdio.h>
#include <string.h>

#include "engine/config/config_check.h"
#include "engine/os/posix/address.h"

static uint32_t line_of(const struct config_notes *notes, const char *path, uint32_t index)
{
	return notes->lines[config_row_index(config_row_find(path, notes->kind))][index];
}

/* An address that only a listener can use. */
static bool is_not_reachable(const char *text)
{
	struct address a;

	return text[0] != '\0' &&
	       (address_parse(text, &a) < 0 || a.is_unix || a.host[strspn(a.host, ":.0")] == '\0');
}

bool config_access_entry_is_valid(const char *entry)
{
	return allow_kind(entry) != ALLOW_BAD && !allow_is_mistyped_address(entry) &&
	       strchr(entry, ',') == NULL;
}

int config_access_check(const struct config *c, const struct config_notes *notes)
{
	if (c->admin_listen[0] != '\0' && c->tls_ca[0] == '\0')
		return config_fail(
			notes, line_of(notes, "admin_listen", 0), "admin_listen",
			"requires a certificate; add a 'tls' section (see 'twinshore pki')");
	if (strncmp(c->admin_listen, "unix:", 5) == 0)
		return config_fail(notes, line_of(notes, "admin_listen", 0), "admin_listen",
				   "must be a TCP address; the Unix socket is set with 'admin'");
	if (is_not_reachable(c->nbd_advertise) || is_not_reachable(c->admin_advertise)) {
		const char *key =
			is_not_reachable(c->nbd_advertise) ? "nbd.advertise" : "admin_advertise";

		return config_fail(notes, line_of(notes, key, 0), key,
				   "must be the host name or IP address that clients connect to");
	}
	if (c->tls_crl[0] != '\0' && c->tls_ca[0] == '\0')
		return config_fail(notes, line_of(notes, "tls.crl", 0), "tls.crl",
				   "requires tls.ca, tls.cert and tls.key");
	if (c->nbd_client_certs == CONFIG_CLIENT_CERTS_REQUIRED &&
	    c->nbd_tls != CONFIG_TLS_REQUIRED)
		return config_fail(
			notes, line_of(notes, "nbd.client_certs", 0), "nbd.client_certs",
			"cannot be enforced for clients without TLS; set nbd.tls to 'required'");
	if (c->nbd_cluster_allow == CONFIG_CLUSTER_ALLOW_REQUIRED && c->site_count != 0 &&
	    c->insecure)
		return config_fail(
			notes, line_of(notes, "nbd.cluster_allow", 0), "nbd.cluster_allow",
			"cannot be required with 'insecure: true', because settings travel only over TLS");
	for (uint32_t i = 0; i < c->nbd_allow_count; i++) {
		const char *entry = c->nbd_allow[i];

		if (!config_access_entry_is_valid(entry))
			return config_fail(
				notes, line_of(notes, "nbd.allow[]", i), "nbd.allow[]",
				"'%s' is not a certificate name, address, network or uid:N, optionally followed by :ro",
				entry);
	}
	return 0;
}

void config_access_list(const struct config *c, char ret[CONFIG_ALLOW_LIST_BYTES])
{
	size_t at = 0;

	ret[0] = '\0';
	for (uint32_t i = 0; i < c->nbd_allow_count; i++)
		at += (size_t)snprintf(ret + at, CONFIG_ALLOW_LIST_BYTES - at, "%s%s",
				       i > 0 ? "," : "", c->nbd_allow[i]);
}

bool config_access_has_tcp(const struct config *c)
{
	for (uint32_t i = 0; i < c->nbd_listen_count; i++)
		if (strncmp(c->nbd_listen[i], "unix:", 5) != 0)
			return true;
	return false;
}

static bool has_no_rule(const struct config *c)
{
	return c->nbd_allow_count == 0 && c->nbd_client_certs != CONFIG_CLIENT_CERTS_REQUIRED &&
	       c->nbd_cluster_allow != CONFIG_CLUSTER_ALLOW_REQUIRED && config_access_has_tcp(c);
}

static bool find_network_listener(const struct config *c, struct address *ret)
{
	for (uint32_t i = 0; i < c->nbd_listen_count; i++)
		if (address_parse(c->nbd_listen[i], ret) == 0 && !address_is_loopback(ret))
			return true;
	return false;
}

bool config_access_needs_list(const struct config *c)
{
	return has_no_rule(c) && find_network_listener(c, &(struct address){0});
}

const char *config_access_warning(const struct config *c, char ret[CONFIG_ACCESS_WARNING_BYTES])
{
	char network[ADDRESS_NETWORK_BYTES];
	struct address listener;

	if (!has_no_rule(c))
		return NULL;
	if (!find_network_listener(c, &listener))
		return "any user of this machine can use the NBD port to read and write every group that has no "
		       "allow list; name every client in 'twinshore allow add CLIENT...' and set "
		       "'nbd.cluster_allow: required', or set 'nbd.client_certs: required'";
	snprintf(
		ret, CONFIG_ACCESS_WARNING_BYTES,
		"no remote NBD client is admitted unless the cluster or its group has an allow list; "
		"to admit this network, add nbd.allow, as in nbd: {allow: [\"%s\"]}, and reload",
		address_network(&listener, network) ? network : "NETWORK");
	return ret;
}
