/* SPDX-License-Identifier: Apache-2.0 */
/* The I/O of each client and volume; see activity.c. */
#ifndef TS_VOLUME_ACTIVITY_H
#define TS_VOLUME_ACTIVITY_H

#include "engine/shard/state/activity.h"

struct group;
struct volume_client;

/* Add the client's bytes since the last call to its volume and to the metrics. */
void activity_collect(struct volume_client *client);
/* Collects all clients of the group.  `visit` may be NULL. */
void activity_visit(struct group *g, activity_visitor *visit, void *arg);

#endif
