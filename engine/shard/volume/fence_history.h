/* SPDX-License-Identifier: Apache-2.0 */
/* Keeping a fenced attachment out after its fence has been lifted; see fence_history.c. */
#ifndef TS_VOLUME_FENCE_HISTORY_H
#define TS_VOLUME_FENCE_HISTORY_H

#include "engine/port/bdev.h"

struct group;

void fence_history_start(struct group *g); /* the primary begins to serve */
/* Every client that the committed labels fence has just been revoked. */
void fence_history_enforced(struct group *g);
/* For an attached client that may write: 0, -ERR_AGAIN until its session is recorded, or a refusal. */
MUST_CHECK int fence_history_admit(struct volume_client *client, char *message,
				   uint32_t message_bytes);
void fence_history_admitted(const struct volume_client *client); /* by all other checks too */
/* Whether the client's next write must wait for fence_history_progress before it gets an LSN. */
bool fence_history_delays_write(const struct volume_client *client);

#endif
