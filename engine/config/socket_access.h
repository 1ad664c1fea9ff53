/* SPDX-License-Identifier: Apache-2.0 */
/* The group and mode of the admin socket and the NBD Unix sockets. */
#ifndef TS_CONFIG_SOCKET_ACCESS_H
#define TS_CONFIG_SOCKET_ACCESS_H

#include "engine/base/attr.h"

/* Sockets are created with this mode and opened up by socket_access_apply. */
#define SOCKET_ACCESS_INITIAL_MODE 0600

struct config;
struct log;

/* The permission bits of "660", "0660" or "0o660", or -ERR_INVALID. */
MUST_CHECK int socket_access_mode(const char *text);

/* Whether `group` is empty, a numeric group ID or the name of an existing group. */
bool socket_access_group_exists(const char *group);

/* Set the configured groups and modes.  False after a failure, which is logged and leaves that socket as it was. */
bool socket_access_apply(const struct config *c, struct log *log);

#endif
