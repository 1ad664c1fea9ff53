/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/nbd/nbd_access.c
 * Purpose.     A group's allow list, applied to what is known of a client.
 * Invariants.  A1  A name counts only from a certificate that TLS has accepted.
 */
#include "engine/nbd/nbd_access.h"

#include <stdio.h>
#include <string.h>

#include "engine/base/allow.h"
#include "engine/base/err.h"

bool nbd_access_allows(struct net_conn *net, const char *allow)
{
	char entry[ALLOW_ENTRY_BYTES], peer[128];
	bool local, names_users = false;

	if (allow[0] == '\0')
		return true;
	net_peer_name(net, peer, sizeof(peer));
	local = strncmp(peer, "unix", 4) == 0;
	while (allow_next(&allow, entry)) {
		names_users |= allow_kind(entry) == ALLOW_UID;
		if (allow_fits_peer(entry, peer))
			return true;
		if (allow_kind(entry) == ALLOW_NAME && net_peer_named(net, entry) == NET_NAMED_SO)
			return true; /* A1 */
	}
	return local && !names_users;
}

int nbd_access_check(struct net_conn *net, const char *allow, char *message, uint32_t bytes)
{
	char peer[128];

	if (nbd_access_allows(net, allow))
		return 0;
	net_peer_name(net, peer, sizeof(peer));
	snprintf(message, bytes,
		 "access denied: neither %.80s nor the client's certificate is in the allow "
		 "list (group set --allow)",
		 peer);
	return -ERR_PERMISSION;
}
