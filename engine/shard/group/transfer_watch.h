/* SPDX-License-Identifier: Apache-2.0 */
/* The transfers of a primary to its replicas; see transfer_watch.c. */
#ifndef TS_GROUP_TRANSFER_WATCH_H
#define TS_GROUP_TRANSFER_WATCH_H

#include "engine/sched/policy/transfer.h"

struct group;
struct group_peer_status;

/* One for each site of the view, by its index. */
struct transfer_watch {
	uint32_t site;
	struct transfer transfer;
};

void transfer_watch_sample(struct group *g);
void transfer_watch_status(struct group *g,
			   struct group_peer_status *p); /* after all else in `p` */

#endif
