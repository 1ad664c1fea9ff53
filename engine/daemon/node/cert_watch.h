/* SPDX-License-Identifier: Apache-2.0 */
/* Picking up renewed certificate files; see cert_watch.c.  For the main thread. */
#ifndef TS_NODE_CERT_WATCH_H
#define TS_NODE_CERT_WATCH_H

#include "engine/daemon/node/reload.h"

struct cert_watch;
struct uring_loop;

/* Call this before the files are first read, and after each reload.  *watch is NULL at first. */
void cert_watch_update(struct cert_watch **watch, struct uring_loop *loop, struct reload *reload);
void cert_watch_close(struct cert_watch **watch);

#endif
