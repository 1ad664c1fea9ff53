/* SPDX-License-Identifier: Apache-2.0 */
/* A session on a shard that runs requests for a client's session; see bridge.c. */
#ifndef TS_ADMIN_BRIDGE_H
#define TS_ADMIN_BRIDGE_H

#include "engine/daemon/admin/session.h"

struct bridge;

/*
 * All functions are for the site's thread.  Start a request, opening *bridge if it is NULL.  Returns 1 for a
 * change, 0 for anything else, or -ERR_SUSPENDED, -ERR_TIMEOUT or -ERR_NOMEM if it was not started.
 */
int bridge_request(struct session *s, uint32_t shard, struct bridge **bridge,
		   const Adm__Request *request);
/*
 * The next response, or -ERR_AGAIN (the session is woken) or -ERR_CLOSED.  *ret_deadline is the time by which
 * the client must take it.  The bridge closes itself after the last response, except during an import.
 */
int bridge_response(struct session *s, struct bridge **bridge, struct arena *arena,
		    Adm__Response **ret_response, struct mono_ns *ret_deadline);
/* *bridge remains if the shard does not respond; the session is woken when it does again. */
void bridge_close(struct session *s, struct bridge **bridge);

#endif
