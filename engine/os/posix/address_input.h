/* SPDX-License-Identifier: Apache-2.0 */
/* Addresses as people type them, converted to the form that address_parse() reads. */
#ifndef TS_URING_ADDRESS_INPUT_H
#define TS_URING_ADDRESS_INPUT_H

#include "engine/os/posix/address.h"

enum default_port {
	PORT_ETCD = 2379,
	PORT_REPLICATION = 7780,
	PORT_QUORUM = 7781,
	PORT_ADMIN = 7782,
	PORT_METRICS = 9780,
	PORT_NBD = 10809,
};

/*
 * Add `port` if the text has none, and accept tcp://HOST, nbd://HOST, unix:///PATH, /PATH and IPv6
 * addresses without brackets.  A listener may also be PORT, :PORT or *:PORT, for all IPv4
 * interfaces.  Returns 0 or -ERR_INVALID.
 */
MUST_CHECK int address_complete(const char *text, uint16_t port, bool listener,
				char ret[ADDRESS_BYTES_MAX + 1]);
/* The same for a TCP address at which other machines connect: false for a wildcard or a typing error. */
bool address_of_peer(const char *text, uint16_t port, char ret_text[ADDRESS_BYTES_MAX + 1],
		     struct address *ret);

#endif
