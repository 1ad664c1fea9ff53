/* SPDX-License-Identifier: Apache-2.0 */
/* The connections of a replication session between two threads of one process. */
#ifndef TS_SHARD_MOVE_PIPE_H
#define TS_SHARD_MOVE_PIPE_H

#include "engine/port/net.h"

#define PIPE_CHANNELS 3u /* link, data and bulk */

struct pipe_buffer {
	uint8_t *data;
	uint32_t begin, end;
};

struct pipe_channel {
	struct net_conn conn;
	struct pipe_end *end;
	struct pipe_buffer in, out;
	struct net_io_req *send, *receive;
	bool shut;
};

/* It belongs to one thread. */
struct pipe_end {
	struct net net;
	struct net_listener listener;
	struct op *wake; /* when there is something to exchange */
	struct net_accept_req *accept;
	uint32_t opened;
	bool broken;
	struct pipe_channel channels[PIPE_CHANNELS];
};

struct pipe {
	uint8_t *memory;
	struct pipe_end ends[2];
	struct pipe_buffer transit[2][PIPE_CHANNELS]; /* by the end that has sent it */
};

/* One end may listen and the other connect, at any address.  -ERR_NOMEM. */
MUST_CHECK int pipe_init(struct pipe *p);
void pipe_fini(struct pipe *p);
/* In the thread of that end, and never for both ends at once.  True: a buffer has changed hands. */
bool pipe_exchange(struct pipe *p, uint32_t end);

#endif
