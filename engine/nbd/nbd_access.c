/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/nbd/nbd_access.c
 * Purpose.     A group's allow list, applied to what is known of a client.
 * Invariants.  A1  A name counts only from a certificate that TLS has accepted.
 *              A2  The most specific matching entry decides; of equals, a read-only one.
 */
#include "engine/nbd/nbd_access.h"

#include <stdio.h>
#include <string.h>

#include "engine/base/allow.h"
#include "engine/base/err.h"
#include "engine/port/bdev.h"

const char *nbd_access_list(const struct volume_info *info, const char *site_allow)
{
	return info->allow[0] != '\0' || site_allow == NULL ? info->allow : site_allow;
}

enum nbd_access nbd_access_of(struct net_conn *net, const struct volume_info *info,
			      const char *site_allow)
{
	const char *allow = nbd_access_list(info, site_allow);
	enum nbd_access access = NBD_ACCESS_NONE;
	uint32_t best = 0;
	char entry[ALLOW_ENTRY_BYTES], peer[128];
	bool local, names_users = false;

	if (allow[0] == '\0')
		return NBD_ACCESS_WRITE;
	net_peer_name(net, peer, sizeof(peer));
	local = strncmp(peer, "unix", 4) == 0;
	while (allow_next(&allow, entry)) {
		bool read_only = allow_strip_read_only(entry);
		uint32_t rank = allow_specificity(entry);
		bool matches = allow_kind(entry) == ALLOW_NAME
				       ? net_peer_named(net, entry) == NET_NAMED_SO /* A1 */
				       : allow_fits_peer(entry, peer);

		names_users |= allow_kind(entry) == ALLOW_UID;
		if (matches &&
		    (access == NBD_ACCESS_NONE || rank > best || (rank == best && read_only))) {
			access = read_only ? NBD_ACCESS_READ : NBD_ACCESS_WRITE; /* A2 */
			best = rank;
		}
	}
	return access == NBD_ACCESS_NONE && local && !names_users ? NBD_ACCESS_WRITE : access;
}

int nbd_access_check(struct net_conn *net, struct volume_info *info, const char *site_allow,
		     char *message, uint32_t bytes)
{
	enum nbd_access access = nbd_access_of(net, info, site_allow);
	char peer[128];

	info->restricted |= access == NBD_ACCESS_READ && !info->read_only;
	info->read_only |= info->restricted;
	if (access != NBD_ACCESS_NONE)
		return 0;
	net_peer_name(net, peer, sizeof(peer));
	snprintf(message, bytes,
		 "access denied: neither %.80s nor the client's certificate is in the allow "
		 "list (%s)",
		 peer, info->allow[0] != '\0' ? "group set --allow" : "nbd.allow or twinshore allow");
	return -ERR_PERMISSION;
}
