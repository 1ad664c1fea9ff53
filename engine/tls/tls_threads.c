/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Large transfers on I/O threads.
 *
 * Encryption and the kernel's copies are most of what a store's thread does for a stream.  A connection
 * therefore lends its TLS session and its buffers to a thread for one "burst", in which the thread works
 * on the owner's requests until they are done or the socket would block.  A thread never waits.
 *
 * Everything else stays in the loop: small requests, waiting, timers, revocation and the state of the
 * connection.  Only the loop completes a request, after it has checked that state, so data that a thread
 * has decrypted is dropped if the connection was shut down or revoked in the meantime.
 */
#include "engine/tls/tls_threads.h"

#include <openssl/err.h>

#include "engine/base/err.h"
#include "engine/tls/tls_conn.h"
#include "engine/tls/tls_words.h"

#define SEND_BYTES_MIN (96U << 10) /* less work does not pay for two wake-ups */
#define RECV_BYTES_MIN (96U << 10)
#define LOOP_RECV_BYTES (2 * TLS_RECORD_ROOM)
#define BURST_BYTES_MAX (2U << 20) /* in each direction, so that the other does not wait long */

void tls_use_threads(struct tls *t, struct offload *threads)
{
	t->threads = threads;
}

static bool is_large(const struct tls_conn *c, const struct net_io_req *r, size_t least_bytes)
{
	size_t bytes = 0;

	if (c->tls->threads == NULL || c->state != TLS_OPEN || r == NULL)
		return false;
	for (uint32_t i = 0; i < r->iov_count && bytes < least_bytes; i++)
		bytes += r->iov[i].iov_len;
	return bytes >= least_bytes;
}

bool tls_burst_takes_recv(const struct tls_conn *c)
{
	bool has_more = c->burst.is_backlogged || c->in_end >= LOOP_RECV_BYTES;

	return has_more && !c->burst.found_nothing && !c->receiving && !c->end_of_stream &&
	       is_large(c, c->recv, RECV_BYTES_MIN);
}

bool tls_burst_takes_send(const struct tls_conn *c)
{
	return is_large(c, c->send, SEND_BYTES_MIN);
}

uint32_t tls_burst_recv_limit(const struct tls_conn *c)
{
	return is_large(c, c->recv, RECV_BYTES_MIN) ? LOOP_RECV_BYTES : c->in_bytes;
}

uint32_t tls_burst_refill(struct tls_conn *c)
{
	if (c->burst.recv == NULL || c->burst.refilled_bytes >= BURST_BYTES_MAX)
		return 0;
	c->in_at = 0;
	c->in_end = net_transfer_now(c->below, false, (struct iovec){c->in, c->in_bytes});
	c->burst.refilled_bytes += c->in_end;
	return c->in_end;
}

static int burst_send(struct tls_conn *c)
{
	struct tls_burst *b = &c->burst;
	uint8_t gather[TLS_RECORD_BYTES];

	for (uint32_t sent = 0; b->send->iov_count > 0 && sent < BURST_BYTES_MAX;) {
		if (tls_conn_encrypt(c, b->send, gather) <= 0)
			return tls_words(false, b->fault, sizeof(b->fault));
		c->out_at = net_transfer_now(c->below, true, (struct iovec){c->out, c->out_end});
		if (c->out_at < c->out_end)
			break; /* the loop sends the rest */
		sent += c->out_end;
		c->out_at = c->out_end = 0;
	}
	return 0;
}

/* The loop's next read finds a lack of input or a close_notify again, but errors are per thread. */
static int burst_recv(struct tls_conn *c)
{
	struct tls_burst *b = &c->burst;
	int result = tls_conn_decrypt(c, b->recv, &b->received_bytes);
	int error = SSL_get_error(c->ssl, result);

	if (error == SSL_ERROR_SSL || error == SSL_ERROR_SYSCALL)
		return tls_words(false, b->fault, sizeof(b->fault));
	return result > 0;
}

/* Returns a negative code, or 1 if the owner's receive buffers are full. */
static int burst_run(struct offload_req *request)
{
	struct tls_conn *c = container_of(request, struct tls_conn, burst.request);
	int rc = c->burst.send != NULL ? burst_send(c) : 0;

	return rc == 0 && c->burst.recv != NULL ? burst_recv(c) : rc;
}

void tls_burst_begin(struct tls_conn *c)
{
	struct tls_burst *b = &c->burst;

	assert(!b->active);
	b->recv = tls_burst_takes_recv(c) ? c->recv : NULL;
	b->send = c->out_end == 0 && tls_burst_takes_send(c) ? c->send : NULL;
	b->found_nothing = false;
	if (b->recv == NULL && b->send == NULL)
		return;
	if (b->recv != NULL)
		tls_conn_grow_buffer(c, &c->in, &c->in_bytes);
	if (b->send != NULL)
		tls_conn_grow_buffer(c, &c->out, &c->out_bytes);
	b->active = true;
	b->received_bytes = 0;
	b->refilled_bytes = 0;
	b->request.work = burst_run;
	completion_arm(&b->request.done, &c->op, TLS_WAIT_BURST);
	offload_submit(c->tls->threads, &b->request);
}

void tls_burst_end(struct tls_conn *c)
{
	struct tls_burst *b = &c->burst;
	struct net_io_req *recv = b->recv;
	int rc = b->request.done.rc;

	if (!b->active)
		return;
	b->active = false;
	b->recv = b->send = NULL;
	if (recv != NULL) {
		b->is_backlogged = rc > 0;
		b->found_nothing = b->received_bytes == 0;
	}
	if (recv != NULL && b->received_bytes > 0 && c->state == TLS_OPEN) {
		c->recv = NULL;
		completion_fire(&recv->done, b->received_bytes);
	}
	if (rc < 0) {
		tls_conn_break(c, rc, b->fault);
	} else if (b->owes_close_notify) {
		ERR_clear_error();
		(void)SSL_shutdown(c->ssl);
	}
}
