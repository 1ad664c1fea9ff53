/* SPDX-License-Identifier: Apache-2.0 */
/* engine/os/posix/address.h: addresses as text: "unix:/path", "tcp:HOST:PORT", "HOST:PORT". */
#ifndef TS_URING_ADDRESS_H
#define TS_URING_ADDRESS_H

#include <stdbool.h>
#include <stdint.h>

#include "engine/base/attr.h"

#define ADDRESS_BYTES_MAX 127u /* of the text */
#define ADDRESS_UNIX_BYTES_MAX 107u
#define ADDRESS_RESOLVED_MAX 8u

struct address {
	bool is_unix;
	bool numeric;	/* host needs no name service */
	char host[128]; /* or the path of the unix socket */
	uint16_t port;
};

/* One socket address; `storage` holds a struct sockaddr of `bytes`. */
struct address_socket {
	uint32_t bytes;
	uint64_t storage[16];
};

/* -ERR_INVALID.  Port 0 is for tests: any free one. */
MUST_CHECK int address_parse(const char *text, struct address *ret_address);

/* The same, but it also accepts "unix:@NAME", an abstract socket, as the net port does. */
MUST_CHECK int address_parse_for_port(const char *text, struct address *ret_address);

/* It stays within this machine: unix, 127.0.0.0/8, ::1 or "localhost". */
bool address_is_loopback(const struct address *address);
#define ADDRESS_NETWORK_BYTES 64u
/* The network of the interface that has this address, or of the first one for a wildcard or a name. */
bool address_network(const struct address *address, char ret[ADDRESS_NETWORK_BYTES]);

/* A public IPv4 address, which a cloud or a router often translates to a private one. */
bool address_may_be_translated(const struct address *address);

/* A numeric address that none of this machine's interfaces has. */
bool address_is_missing(const struct address *address);

/*
 * Socket addresses of it, at most ADDRESS_RESOLVED_MAX: a count, or -ERR_UNRESOLVED (no such
 * name).  IPv6 and IPv4 alternate, so that a filtered family never hides the other.
 * Blocks for the name service unless it is unix or numeric.
 */
MUST_CHECK int address_resolve(const struct address *address, bool to_listen,
			       struct address_socket ret_sockets[ADDRESS_RESOLVED_MAX]);

/* "10.0.0.1:80", "[::1]:80" or "unix:/path". */
void address_format(const struct address_socket *socket, char *text, uint32_t bytes);

#endif
