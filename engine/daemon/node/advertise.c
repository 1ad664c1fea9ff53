/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Choosing the addresses that a site announces to clients.
 *
 * nbd.advertise and admin_advertise state them.  Otherwise we take the first TCP listener that another
 * machine could reach.  A wildcard stands for the site's host in `sites`, which its certificate also
 * names.  A loopback listener counts only if the sites themselves meet on loopback.
 */
#include "engine/daemon/node/advertise.h"

#include <stdio.h>
#include <string.h>

#include "engine/os/posix/address.h"

static bool is_wildcard(const struct address *a)
{
	return a->host[strspn(a->host, ":.0")] == '\0';
}

/* Leaves `ret` empty if the listener is of no use to other machines. */
static void from_listener(const struct config *c, const char *listener, char ret[ENDPOINT_BYTES])
{
	struct address own, a;
	const char *host;
	bool ipv6;

	if (c->site_count == 0 || address_parse(c->sites[c->site_self].address, &own) < 0 ||
	    address_parse(listener, &a) < 0 || a.is_unix || own.is_unix || a.port == 0 ||
	    (address_is_loopback(&a) && !address_is_loopback(&own)))
		return;
	host = is_wildcard(&a) ? own.host : a.host;
	ipv6 = strchr(host, ':') != NULL;
	if (snprintf(ret, ENDPOINT_BYTES, "%s%s%s:%u", ipv6 ? "[" : "", host, ipv6 ? "]" : "",
		     a.port) >= (int)ENDPOINT_BYTES)
		ret[0] = '\0';
}

void advertised_endpoints(const struct config *c, struct site_endpoints *ret)
{
	memset(ret, 0, sizeof(*ret));
	snprintf(ret->nbd, sizeof(ret->nbd), "%s", c->nbd_advertise);
	snprintf(ret->admin, sizeof(ret->admin), "%s", c->admin_advertise);
	for (uint32_t i = 0; i < c->nbd_listen_count && ret->nbd[0] == '\0'; i++)
		from_listener(c, c->nbd_listen[i], ret->nbd);
	if (ret->admin[0] == '\0')
		from_listener(c, c->admin_listen, ret->admin);
}
