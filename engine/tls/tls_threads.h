/* SPDX-License-Identifier: Apache-2.0 */
/* Large transfers on I/O threads; see tls_threads.c.  Private to engine/tls. */
#ifndef TS_TLS_THREADS_H
#define TS_TLS_THREADS_H

#include "engine/port/offload.h"
#include "engine/tls/tls.h"

struct tls_conn;

struct tls_burst {
	struct offload_req request;
	bool active; /* from tls_burst_begin until tls_burst_end */
	bool owes_close_notify;
	bool is_backlogged; /* the last burst filled the owner's buffers */
	bool found_nothing; /* so the loop does the next read */
	/* The thread has these while it runs. */
	struct net_io_req *recv, *send;
	int received_bytes;
	uint32_t refilled_bytes;
	char fault[TLS_FAULT_BYTES];
};

/* Whether the owner's request is left to a thread. */
bool tls_burst_takes_recv(const struct tls_conn *c);
bool tls_burst_takes_send(const struct tls_conn *c);
/* How much the loop itself receives at once. */
uint32_t tls_burst_recv_limit(const struct tls_conn *c);
/* Last in a step: start a burst if there is work for one. */
void tls_burst_begin(struct tls_conn *c);
/* Take the result of a burst that has returned, if any. */
void tls_burst_end(struct tls_conn *c);
/* When the input buffer is empty.  Returns the bytes received, which is 0 outside a burst. */
uint32_t tls_burst_refill(struct tls_conn *c);

#endif
