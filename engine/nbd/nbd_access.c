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

static bool is_named(void *net, const char *name)
{
	return net_peer_named(net, name) == NET_NAMED_SO; /* A1 */
}

enum nbd_access nbd_access_of(struct net_conn *net, const struct volume_info *info,
			      const char *site_allow)
{
	const char *allow = nbd_access_list(info, site_allow);
	enum allow_access access;
	char peer[128];

	if (allow[0] == '\0')
		return NBD_ACCESS_WRITE;
	net_peer_name(net, peer, sizeof(peer));
	access = allow_decide(allow, peer, is_named, net); /* A2 */
	return access == ALLOW_WRITE  ? NBD_ACCESS_WRITE
	       : access == ALLOW_READ ? NBD_ACCESS_READ
				      : NBD_ACCESS_NONE;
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
	if (strcmp(nbd_access_list(info, site_allow), ALLOW_LOOPBACK_ONLY) == 0) {
		const char *host = peer + (peer[0] == '[');

		snprintf(message, bytes,
			 "access denied: the site has no allow list; add nbd.allow there, as in "
			 "nbd: {allow: [\"%.*s\"]}",
			 (int)strcspn(host, peer[0] == '[' ? "]%" : ":"), host);
		return -ERR_PERMISSION;
	}
	snprintf(message, bytes,
		 "access denied: neither %.80s nor the client's certificate is in the allow "
		 "list (%s)",
		 peer, info->allow[0] != '\0' ? "group set --allow" : "nbd.allow or twinshore allow");
	return -ERR_PERMISSION;
}
