/* SPDX-License-Identifier: Apache-2.0 */
/* Replacing a socket to the helper that the kernel's driver has lost; see reconnect.c. */
#ifndef TS_ATTACH_RECONNECT_H
#define TS_ATTACH_RECONNECT_H

#include <sys/types.h>

#include "tools/lib/attach/attachment.h"

struct nbd_server;

/* Set `fd`, and zero the rest. */
struct reconnect {
	int fd; /* the driver's end of the socket, which may not be connected yet */
	enum { RECONNECT_IDLE, RECONNECT_LOST, RECONNECT_RUNNING, RECONNECT_ENDED } state;
	pid_t child;
	int last_error;
};

/* Call it at intervals.  It never blocks.  `server` is the one at a->socket. */
void reconnect_tick(struct reconnect *r, const struct attachment *a, struct nbd_server *server,
		    struct log *log);
/* Whether the driver's requests reach the helper now. */
bool reconnect_is_connected(const struct reconnect *r);
/* Corrects the remote's view while they do not. */
void reconnect_amend_view(const struct reconnect *r, struct remote_view *view);
/* Abandons an attempt that is in progress. */
void reconnect_stop(struct reconnect *r);

#endif
