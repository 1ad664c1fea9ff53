/* SPDX-License-Identifier: Apache-2.0 */
/* Creation of listening sockets. */
#ifndef TS_URING_BIND_H
#define TS_URING_BIND_H

#include <stdint.h>
#include <sys/types.h>

#include "engine/base/attr.h"
#include "engine/os/posix/address.h"

/* Before [::]:PORT, this leaves the port of IPv4 to another listener. */
#define BIND_V6ONLY "tcp6:"

struct log;

struct bound_socket {
	int fd; /* listening; the caller closes it */
	struct address address;
	dev_t dev; /* with ino, identifies the file of a Unix socket */
	ino_t ino;
};

/* Like address_parse, but returns 1 for an address with that prefix. */
MUST_CHECK int bind_parse(const char *address, struct address *ret);

/*
 * Listen on an address.  Blocks while a host name is resolved.  -ERR_INVALID, -ERR_UNRESOLVED (no
 * such name), -ERR_IN_USE, -ERR_PERMISSION, -ERR_NOT_FOUND (the directory of a Unix socket), -ERR_IO.
 */
MUST_CHECK int bind_listen(const char *address, uint32_t unix_mode, struct log *log,
			   struct bound_socket *ret);

/* Remove the file of a Unix socket, unless another process has replaced it. */
void bind_unlink(const struct bound_socket *b);

#endif
