/* SPDX-License-Identifier: Apache-2.0 */
/* Trying the new addresses of a reload before the old listeners are closed. */
#ifndef TS_NODE_LISTEN_CHECK_H
#define TS_NODE_LISTEN_CHECK_H

#include "engine/daemon/node/reload.h"

/* 0, or -ERR_CONFIG with step->cause if the reload adds an address that cannot be listened on. */
MUST_CHECK int listen_check(struct reload_step *step);

#define LISTEN_WARNING_BYTES 256U

/* NULL unless this machine lacks an address on which it listens for sites, clients or administrators. */
const char *listen_warning(const struct config *c, char text[LISTEN_WARNING_BYTES]);

#endif
