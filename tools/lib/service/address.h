/* SPDX-License-Identifier: Apache-2.0 */
/* The IP addresses of a service; see address.c. */
#ifndef TS_SERVICE_ADDRESS_H
#define TS_SERVICE_ADDRESS_H

#include <netinet/in.h>

#include "tools/lib/common/util.h"

struct service_address {
	int family;
	uint8_t bytes[sizeof(struct in6_addr)];
	uint32_t prefix; /* 0: that of the local network */
	char text[INET6_ADDRSTRLEN];
};

/* ADDRESS[/PREFIX].  The error is "usage". */
MUST_CHECK int service_address_parse(const char *text, struct service_address *ret,
				     struct ts_error *error);
/* Whether the address lies in a local network, and this machine does not have it yet. */
MUST_CHECK int service_address_check(const struct service_address *a, struct ts_error *error);
/* Whether its interface has a carrier.  `is_own`: it is an address of the machine, or the wildcard. */
MUST_CHECK int service_address_check_link(const struct service_address *a, bool is_own,
					  struct ts_error *error);
/* Whether no neighbor answers for it within a moment.  Only IPv4 is probed. */
MUST_CHECK int service_address_check_unused(const struct service_address *a,
					    struct ts_error *error);

/* Adds the address, or renews it.  The kernel removes it after `lifetime_s`. */
MUST_CHECK int service_address_renew(const struct service_address *a, uint32_t lifetime_s,
				     struct ts_error *error);
/* Tells the neighbors where it is now.  Nothing shows whether they have heard it. */
void service_address_announce(const struct service_address *a);
/* Succeeds also if this machine does not have it. */
MUST_CHECK int service_address_remove(const struct service_address *a, struct ts_error *error);

/* Whether an address such as tcp:HOST:PORT is one of this machine's.  It may ask a name server. */
bool endpoint_is_local(const char *endpoint);

#endif
