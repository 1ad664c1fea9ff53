/* SPDX-License-Identifier: Apache-2.0 */
/* Deciding on an automatic failover. */
#ifndef TS_APP_HEARTBEAT_H
#define TS_APP_HEARTBEAT_H

#include "tools/cmd/app/slots.h"

/* At the owner: show that this cluster is alive. */
MUST_CHECK int heartbeat_send(struct app_group *g);
/* At the standby: whether the state of the group permits an automatic failover to `site`. */
bool heartbeat_permits_failover(const char *heartbeat, const Adm__Group *status, const char *site);
/* Note an observation in the object `memory`, and return for how long the owner has been silent. */
int64_t heartbeat_silence_ms(json_t *memory, const char *heartbeat, bool permitted, int64_t now_ms);

#endif
