/* SPDX-License-Identifier: Apache-2.0 */
/* A bound on the replies that wait in the queue of the network card; see nbd_egress.c. */
#ifndef TS_NBD_EGRESS_H
#define TS_NBD_EGRESS_H

#include "engine/port/clock.h"
#include "engine/port/env.h"
#include "engine/port/net.h"

/* One per server. */
struct nbd_egress {
	struct op op;
	struct clock *clock;
	struct timer timer;
	struct list flows; /* that wait or have bytes queued, in the order of their last grants */
	struct mono_ns queued_at, sampled_at;
	uint64_t sample_bytes, window_bytes;
};

/* One per connection.  Starts zeroed, except for `op`. */
struct nbd_egress_flow {
	struct op *op; /* woken when the wait ends */
	struct net_conn *net;
	struct list_link link;
	struct net_backlog backlog;
	uint64_t grant_bytes, credit_bytes;
	struct mono_ns granted_at, measure_at, overtook_at;
	struct mono_ns flushed_at; /* when all of the last grant had left the socket */
	struct mono_ns queued_at;  /* when it was last seen in a card's queue */
	struct mono_ns delayed_at; /* when it last had to wait for that queue */
	struct mono_ns drained_at, backlogged_at; /* of the socket's unsent bytes */
	bool waiting, unlimited;
};

void nbd_egress_init(struct nbd_egress *e, const struct env *env);
void nbd_egress_fini(struct nbd_egress *e); /* after every flow has left */

/*
 * How many of `bytes` may be sent now.  After 0, call it again when the flow's operation is woken.
 * `net` is borrowed until nbd_egress_leave.
 */
uint64_t nbd_egress_take(struct nbd_egress *e, struct nbd_egress_flow *f, struct net_conn *net,
			 uint64_t bytes);
void nbd_egress_leave(struct nbd_egress_flow *f);

#endif
