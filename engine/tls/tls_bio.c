/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/tls/tls_bio.c
 * Purpose.     What OpenSSL takes for its socket: two fixed buffers of a connection.
 * Invariants.  B1  Nothing is allocated and nothing waits: an empty or full buffer says "retry".
 *              B2  Bytes of `out` that are being sent stay where they are: new ones go behind them.
 */
#include <string.h>

#include "engine/base/err.h"
#include "engine/tls/tls_conn.h"

static int bio_read(BIO *b, char *to, int bytes)
{
	struct tls_conn *c = BIO_get_data(b);
	uint32_t n = c->in_end - c->in_at;

	BIO_clear_retry_flags(b);
	if (n == 0)
		n = tls_burst_refill(c);
	if (n == 0) {
		BIO_set_retry_read(b);
		return -1; /* B1 */
	}
	n = n < (uint32_t)bytes ? n : (uint32_t)bytes;
	memcpy(to, c->in + c->in_at, n);
	c->in_at += n;
	return (int)n;
}

static int bio_write(BIO *b, const char *from, int bytes)
{
	struct tls_conn *c = BIO_get_data(b);
	uint32_t n = c->out_bytes - c->out_end;

	BIO_clear_retry_flags(b);
	if (n == 0) {
		BIO_set_retry_write(b);
		return -1; /* B1 */
	}
	n = n < (uint32_t)bytes ? n : (uint32_t)bytes;
	memcpy(c->out + c->out_end, from, n); /* B2 */
	c->out_end += n;
	return (int)n;
}

static long bio_ctrl(BIO *b, int command, long number, void *arg)
{
	return command == BIO_CTRL_FLUSH || command == BIO_CTRL_DUP;
}

static int bio_create(BIO *b)
{
	BIO_set_init(b, 1);
	return 1;
}

int tls_bio_open(struct tls *t)
{
	t->method = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "twinshore connection");
	if (t->method == NULL)
		return -ERR_NOMEM;
	BIO_meth_set_read(t->method, bio_read);
	BIO_meth_set_write(t->method, bio_write);
	BIO_meth_set_ctrl(t->method, bio_ctrl);
	BIO_meth_set_create(t->method, bio_create);
	return 0;
}

BIO *tls_bio_new(struct tls_conn *c)
{
	BIO *b = BIO_new(c->tls->method);

	if (b != NULL)
		BIO_set_data(b, c);
	return b;
}
