/* SPDX-License-Identifier: Apache-2.0 */
/*
 * libnbd's blocking calls wait forever, so we use its asynchronous ones and poll with a timeout.  A
 * timeout or a broken connection closes the link, and later requests fail.
 */
#include "tools/lib/backup/nbd_link.h"

#include <errno.h>
#include <libnbd.h>
#include <sys/param.h>

#include "engine/os/posix/address.h"

#define SILENCE_MS 120000
#define IN_FLIGHT_MAX 64

static int broken(struct nbd_link *l, const char *cause, struct ts_error *error)
{
	const char *detail = cause != NULL ? strstr(cause, ": ") : NULL;

	/* libnbd's messages begin with the name of its function. */
	error_set(error,
		  nbd_get_errno() == ENOENT && nbd_aio_is_dead(l->handle) ? "not_found" : "io", "",
		  "%s",
		  detail != NULL  ? detail + 2
		  : cause != NULL ? cause
				  : "the connection was closed");
	nbd_close(l->handle);
	l->handle = NULL;
	return -1;
}

static int poll_once(struct nbd_link *l, struct ts_error *error)
{
	int rc = nbd_poll(l->handle, l->silence_ms);

	l->timed_out = rc == 0;
	if (rc > 0)
		return 0;
	return broken(l, rc == 0 ? "the NBD server does not answer" : nbd_get_error(), error);
}

static int start_connecting(struct nbd_handle *h, const char *address, const char *certs)
{
	struct address a;
	char port[8];

	if (address_parse(address, &a) < 0)
		return -1;
	if (a.is_unix)
		return nbd_aio_connect_unix(h, a.host);
	if (certs != NULL &&
	    (nbd_set_tls(h, LIBNBD_TLS_REQUIRE) < 0 || nbd_set_tls_certificates(h, certs) < 0))
		return -1;
	FORMAT(port, "%u", a.port);
	return nbd_aio_connect_tcp(h, a.host, port);
}

int nbd_link_open(struct nbd_link *l, const char *address, const char *export, const char *certs,
		  struct ts_error *error)
{
	*l = (struct nbd_link){nbd_create(),
			       .silence_ms = l->silence_ms != 0 ? l->silence_ms : SILENCE_MS};
	if (l->handle == NULL)
		return FAIL(error, "no_memory", "out of memory");
	if (nbd_set_export_name(l->handle, export) < 0 ||
	    start_connecting(l->handle, address, certs) < 0)
		return broken(l, nbd_get_error(), error);
	while (nbd_aio_is_connecting(l->handle))
		if (poll_once(l, error) < 0)
			return -1;
	if (!nbd_aio_is_ready(l->handle))
		return broken(l, NULL, error);
	l->bytes = (uint64_t)nbd_get_size(l->handle);
	l->block_bytes = (uint32_t)MAX(512, nbd_get_block_size(l->handle, LIBNBD_SIZE_MINIMUM));
	return 0;
}

void nbd_link_close(struct nbd_link *l)
{
	if (l->handle != NULL)
		nbd_aio_disconnect(l->handle, 0);
	nbd_close(l->handle);
	l->handle = NULL;
}

static int completed(void *arg, int *failure) /* NOLINT(readability-non-const-parameter) */
{
	struct nbd_link *l = arg;

	if (*failure != 0)
		l->failure = *failure;
	return 1; /* retire the command */
}

static nbd_completion_callback on_completion(struct nbd_link *l)
{
	return (nbd_completion_callback){.callback = completed, .user_data = l};
}

/* `cookie` is the result of starting the last request. */
static int wait_below(struct nbd_link *l, int64_t cookie, int in_flight, struct ts_error *error)
{
	if (l->handle == NULL)
		return FAIL(error, "io", "the NBD connection was lost");
	if (cookie < 0)
		return broken(l, nbd_get_error(), error);
	while (nbd_aio_in_flight(l->handle) >= (l->failure != 0 ? 1 : in_flight))
		if (poll_once(l, error) < 0)
			return -1;
	errno = l->failure;
	l->failure = 0;
	return errno == 0 ? 0 : FAIL_ERRNO(error, "complete", "an NBD request");
}

int nbd_link_read(struct nbd_link *l, uint64_t offset, size_t bytes, void *ret,
		  struct ts_error *error)
{
	return wait_below(l,
			  l->handle != NULL ? nbd_aio_pread(l->handle, ret, bytes, offset,
							    on_completion(l), 0)
					    : -1,
			  1, error);
}

int nbd_link_write(struct nbd_link *l, uint64_t offset, const void *data, size_t bytes,
		   struct ts_error *error)
{
	return wait_below(l,
			  l->handle != NULL ? nbd_aio_pwrite(l->handle, data, bytes, offset,
							     on_completion(l), 0)
					    : -1,
			  IN_FLIGHT_MAX, error);
}

int nbd_link_trim(struct nbd_link *l, uint64_t offset, uint64_t bytes, struct ts_error *error)
{
	return wait_below(l,
			  l->handle != NULL
				  ? nbd_aio_trim(l->handle, bytes, offset, on_completion(l), 0)
				  : -1,
			  IN_FLIGHT_MAX, error);
}

int nbd_link_wait(struct nbd_link *l, struct ts_error *error)
{
	return wait_below(l, 0, 1, error);
}

int nbd_link_flush(struct nbd_link *l, struct ts_error *error)
{
	if (nbd_link_wait(l, error) < 0)
		return -1;
	return wait_below(l, nbd_aio_flush(l->handle, on_completion(l), 0), 1, error);
}
