/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Frames to and from one site, over a Unix socket or TLS.
 *
 * The socket is non-blocking, and every wait is a poll that ends at the connection's deadline.
 * OpenSSL works on memory buffers, because its socket BIO would raise SIGPIPE in the caller.
 */
#include "tools/lib/client/connection.h"

#include <errno.h>
#include <limits.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/base/version.h"
#include "engine/config/certs.h"
#include "engine/os/posix/address_input.h"
#include "engine/tls/names.h"
#include "engine/tls/tls_words.h"
#include "engine/tls/trust.h"
#include "proto/admin/frame.h"
#include "tools/lib/client/host_names.h"

#define TLS_CHUNK_BYTES 16384
#define BACKLOG_RETRY_MS 10
#define CUTOFF_POLL_MS 50U
#define KEEPALIVE_S 5
#define SEND_BUFFER_BYTES (2 << 20) /* unlike TCP, a Unix socket does not grow its buffer */

uint64_t tsi_now_ms(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return (uint64_t)now.tv_sec * 1000u + (uint64_t)now.tv_nsec / 1000000u;
}

int tsi_parse(struct tsi_connection *c, const char *text, size_t bytes, struct ts_error *error)
{
	char complete[ADDRESS_BYTES_MAX + 1];
	const char *path = c->text;

	c->fd = -1;
	snprintf(c->text, sizeof(c->text), "%.*s", (int)bytes, text);
	if (strncmp(path, "unix:", 5) == 0)
		path += 5;
	else if (strncmp(path, "tcp:", 4) == 0 ||
		 (strchr(path, ':') != NULL && strchr(path, '/') == NULL))
		path = NULL;
	if (path != NULL && strlen(path) > ADDRESS_UNIX_BYTES_MAX)
		return tsi_fail(error, "usage", "", "the socket path is too long: %.*s", (int)bytes,
				text);
	if (path != NULL && path[0] != '\0') {
		c->address.is_unix = true;
		memcpy(c->address.host, path, strlen(path) + 1);
		return 0;
	}
	if (path != NULL || bytes > ADDRESS_BYTES_MAX ||
	    address_complete(c->text, PORT_ADMIN, false, complete) < 0 ||
	    address_parse(complete, &c->address) < 0)
		return tsi_fail(error, "usage", "",
				"invalid admin address '%s': expected a socket path or HOST:PORT",
				c->text);
	return 0;
}

int tsi_identity(const struct ts_options *options, struct identity **ret, struct ts_error *error)
{
	const char *paths[IDENTITY_PARTS] = {options->tls_ca, options->tls_cert, options->tls_key};
	struct identity_fault fault;

	if (options->tls_ca == NULL || options->tls_cert == NULL || options->tls_key == NULL)
		return tsi_fail(error, "usage", "Issue a certificate with 'twinshore pki admin'.",
				"a TCP admin address requires a CA, a certificate and a key");
	if (certs_read(paths, options->tls_crl, IDENTITY_USER, NULL, ret, &fault) < 0)
		return tsi_fail(error, "config", "", "cannot load the TLS files: %s", fault.text);
	return 0;
}

static bool wait_for(int fd, short events, uint64_t until_ms)
{
	for (;;) {
		struct pollfd p = {.fd = fd, .events = events};
		uint64_t now = tsi_now_ms(), left = until_ms > now ? until_ms - now : 0;

		if (poll(&p, 1, left > INT_MAX ? INT_MAX : (int)left) > 0)
			return true;
		if (left == 0)
			return false;
	}
}

static uint64_t limit_ms(const struct tsi_connection *c, uint64_t until_ms)
{
	uint64_t cutoff_ms = *c->cutoff_ms;

	return cutoff_ms == TSI_NEVER
		       ? until_ms
		       : min_u64(until_ms, cutoff_ms + (c->heard ? TSI_PATIENCE_MS : 0));
}

/* Like wait_for, but notices a cutoff that is set meanwhile. */
static bool wait_for_site(const struct tsi_connection *c, short events, uint64_t until_ms)
{
	if (until_ms == TSI_NEVER)
		return wait_for(c->fd, events, until_ms);
	while (!wait_for(c->fd, events,
			 min_u64(limit_ms(c, until_ms), tsi_now_ms() + CUTOFF_POLL_MS)))
		if (tsi_now_ms() >= limit_ms(c, until_ms))
			return false;
	return true;
}

bool tsi_readable(const struct tsi_connection *c, uint64_t until_ms)
{
	if (c->ssl != NULL && (SSL_pending(c->ssl) > 0 || BIO_pending(SSL_get_rbio(c->ssl)) > 0))
		return true;
	return wait_for(c->fd, POLLIN, until_ms);
}

static int fail_closed(const struct tsi_connection *c, struct ts_error *error)
{
	return tsi_fail(error, "closed", "Check the daemon's log.",
			"the daemon at %s closed the connection", c->text);
}

/* Handles a send or recv that moved nothing.  Returns 0 if it should be repeated. */
static int socket_wait(const struct tsi_connection *c, ssize_t result, short events,
		       struct ts_error *error)
{
	if (result == 0 || (errno != EAGAIN && errno != EINTR))
		return fail_closed(c, error);
	if (wait_for_site(c, events, c->deadline_ms))
		return 0;
	return tsi_fail(
		error, "timeout",
		"The operation may still complete. Check 'twinshore status' before you retry.",
		"timed out waiting for the daemon at %s", c->text);
}

static int socket_write(const struct tsi_connection *c, const uint8_t *data, size_t bytes,
			struct ts_error *error)
{
	for (size_t at = 0; at < bytes;) {
		ssize_t n = send(c->fd, data + at, bytes - at, MSG_NOSIGNAL);

		if (n > 0)
			at += (size_t)n;
		else if (socket_wait(c, n, POLLOUT, error) < 0)
			return -1;
	}
	return 0;
}

/* Returns the number of bytes read, at least one, or -1. */
static int socket_read(struct tsi_connection *c, uint8_t *data, size_t bytes,
		       struct ts_error *error)
{
	ssize_t n;

	while ((n = recv(c->fd, data, bytes, 0)) <= 0)
		if (socket_wait(c, n, POLLIN, error) < 0)
			return -1;
	c->heard = true;
	return (int)n;
}

static int tls_flush(const struct tsi_connection *c, struct ts_error *error)
{
	uint8_t chunk[TLS_CHUNK_BYTES];
	int n;

	while ((n = BIO_read(SSL_get_wbio(c->ssl), chunk, sizeof(chunk))) > 0)
		if (socket_write(c, chunk, (size_t)n, error) < 0)
			return -1;
	return 0;
}

static int tls_fail(const struct tsi_connection *c, struct ts_error *error)
{
	long verdict = SSL_get_verify_result(c->ssl);
	char why[192];
	int rc = tls_words(!SSL_is_init_finished(c->ssl), why, sizeof(why));

	ERR_clear_error();
	if (verdict != X509_V_OK)
		return tsi_fail(error, "permission", "", "cannot verify the certificate of %s: %s",
				c->text, X509_verify_cert_error_string(verdict));
	return tsi_fail(error, err_admin_code(rc), "", "cannot use TLS with the daemon at %s: %s",
			c->text, why);
}

/* Handles an OpenSSL call that did not finish.  Returns 0 if it should be repeated. */
static int tls_wait(struct tsi_connection *c, int result, struct ts_error *error)
{
	uint8_t chunk[TLS_CHUNK_BYTES];
	int why = SSL_get_error(c->ssl, result), n;

	if (why == SSL_ERROR_ZERO_RETURN)
		return fail_closed(c, error);
	if (why != SSL_ERROR_WANT_READ)
		return tls_fail(c, error);
	n = tls_flush(c, error) < 0 ? -1 : socket_read(c, chunk, sizeof(chunk), error);
	if (n < 0)
		return -1;
	return BIO_write(SSL_get_rbio(c->ssl), chunk, n) == n ? 0 : tls_fail(c, error);
}

static int tls_verify(int good, X509_STORE_CTX *store)
{
	return trust_verify(good, store) == 1 &&
	       (X509_STORE_CTX_get_error_depth(store) != 0 || trust_verify_site(store) == 1);
}

bool tsi_is_revoked_by(const struct tsi_connection *c, struct pem_text list)
{
	SSL_CTX *context = c->ssl != NULL ? SSL_get_SSL_CTX(c->ssl) : NULL; /* it is not shared */

	return context != NULL && trust_add_lists(context, list.data, (uint32_t)list.bytes) &&
	       trust_recheck(context, c->ssl) != X509_V_OK;
}

int tsi_fail_revoked(const struct tsi_connection *c, const struct ts_options *options,
		     struct ts_error *error)
{
	char hint[sizeof(error->hint)];

	snprintf(
		hint, sizeof(hint),
		"Use another site. The cluster's revocation lists are saved in %.160s" TS_REVOCATIONS_SUFFIX
		".",
		options->tls_ca);
	return tsi_fail(error, "permission", hint,
			"cannot verify the certificate of %s: certificate revoked", c->text);
}

/* The last flight stays buffered and is sent with the Hello. */
static int tls_start(struct tsi_connection *c, const struct ts_options *options,
		     struct ts_error *error)
{
	struct identity *identity = NULL;
	char names[NAMES_TEXT_BYTES];
	int result;

	if (tsi_identity(options, &identity, error) < 0)
		return -1;
	c->ssl = SSL_new(identity_context(identity));
	identity_close(&identity);
	if (c->ssl != NULL)
		SSL_set_bio(c->ssl, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
	if (c->ssl == NULL || SSL_get_rbio(c->ssl) == NULL || SSL_get_wbio(c->ssl) == NULL)
		return tsi_fail(error, "no_memory", "", "cannot start TLS: out of memory");
	SSL_set_verify(c->ssl, SSL_VERIFY_PEER, tls_verify);
	while ((result = SSL_connect(c->ssl)) != 1)
		if (tls_wait(c, result, error) < 0)
			return -1;
	for (size_t i = 0; i < c->revocations->count; i++)
		if (tsi_is_revoked_by(c, c->revocations->lists[i].text))
			return tsi_fail_revoked(c, options, error);
	if (names_serve(SSL_get0_peer_certificate(c->ssl), c->address.host))
		return 0;
	names_text(SSL_get0_peer_certificate(c->ssl), true, names);
	return tsi_fail(
		error, "permission",
		"Connect to one of those names, or add this address with 'twinshore pki site'.",
		"cannot verify the certificate of %s: it is issued to %s", c->text, names);
}

int tsi_write(struct tsi_connection *c, const uint8_t *data, size_t bytes, struct ts_error *error)
{
	if (c->ssl == NULL)
		return socket_write(c, data, bytes, error);
	ERR_clear_error();
	return SSL_write(c->ssl, data, (int)bytes) > 0 ? tls_flush(c, error) : tls_fail(c, error);
}

static int read_all(struct tsi_connection *c, uint8_t *data, size_t bytes, struct ts_error *error)
{
	if (c->ssl != NULL)
		ERR_clear_error();
	for (size_t at = 0; at < bytes;) {
		int n = c->ssl != NULL ? SSL_read(c->ssl, data + at, (int)(bytes - at))
				       : socket_read(c, data + at, bytes - at, error);

		if (n > 0)
			at += (size_t)n;
		else if (c->ssl == NULL || tls_wait(c, n, error) < 0)
			return -1;
	}
	return 0;
}

int tsi_read(struct tsi_connection *c, const ProtobufCMessageDescriptor *type,
	     ProtobufCAllocator *allocator, ProtobufCMessage **ret, struct ts_error *error)
{
	uint8_t head[FRAME_HEAD_BYTES], *data;
	uint32_t bytes = 0;
	int rc;

	if (read_all(c, head, sizeof(head), error) < 0)
		return -1;
	for (uint32_t i = 0; i < FRAME_HEAD_BYTES; i++)
		bytes |= (uint32_t)head[i] << (8 * i);
	if (bytes == 0 || bytes > FRAME_BYTES_MAX)
		return tsi_fail(error, "protocol",
				"Check that the address names the admin socket of twinshored.",
				"%s is not a Twinshore admin socket", c->text);
	data = malloc(bytes);
	if (data == NULL)
		return tsi_fail(error, "no_memory", "", "cannot read a response: out of memory");
	rc = read_all(c, data, bytes, error);
	*ret = rc == 0 ? protobuf_c_message_unpack(type, allocator, bytes, data) : NULL;
	if (rc == 0 && *ret == NULL)
		rc = tsi_fail(error, "protocol", "", "invalid response from the daemon at %s",
			      c->text);
	free(data);
	return rc;
}

/* Returns 0 or an errno value. */
static int socket_connect(struct tsi_connection *c, const struct address_socket *to,
			  uint64_t until_ms)
{
	const struct sockaddr *sa = (const void *)to->storage;
	const int on = 1, keepalive_s = KEEPALIVE_S;
	int result;
	socklen_t bytes = sizeof(result);

	tsi_disconnect(c);
	c->fd = socket(sa->sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (c->fd < 0)
		return errno;
	if (c->address.is_unix) {
		setsockopt(c->fd, SOL_SOCKET, SO_SNDBUF, &(int){SEND_BUFFER_BYTES}, sizeof(int));
	} else {
		setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
		setsockopt(c->fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
		setsockopt(c->fd, IPPROTO_TCP, TCP_KEEPIDLE, &keepalive_s, sizeof(keepalive_s));
		setsockopt(c->fd, IPPROTO_TCP, TCP_KEEPINTVL, &keepalive_s, sizeof(keepalive_s));
	}
	/* A Unix socket reports a full backlog at once and cannot be polled for it. */
	while ((result = connect(c->fd, sa, to->bytes) == 0 ? 0 : errno) == EAGAIN &&
	       tsi_now_ms() < limit_ms(c, until_ms))
		poll(NULL, 0, BACKLOG_RETRY_MS);
	if (result != EINPROGRESS)
		return result;
	if (!wait_for_site(c, POLLOUT, until_ms))
		return ETIMEDOUT;
	return getsockopt(c->fd, SOL_SOCKET, SO_ERROR, &result, &bytes) < 0 ? errno : result;
}

/* A first lookup can take longer than a connection may, so its time is added to the deadline. */
static void resolve(struct tsi_connection *c, struct resolver_answer *ret)
{
	struct resolver *resolver = tsi_resolver();
	uint64_t began_ms = tsi_now_ms();

	*ret = (struct resolver_answer){.count = -ERR_UNRESOLVED};
	while (resolver != NULL) {
		resolver_lookup(resolver, &c->address, RESOLVER_GRACE_NS, ret);
		if (ret->count > 0 || tsi_now_ms() >= *c->cutoff_ms ||
		    resolver_refresh(resolver, &c->address, NULL) == 0)
			break;
	}
	if (c->deadline_ms != TSI_NEVER)
		c->deadline_ms += tsi_now_ms() - began_ms;
}

static int socket_open(struct tsi_connection *c, struct ts_error *error)
{
	struct resolver_answer found;
	int result = 0;
	char text[128];

	resolve(c, &found);
	for (int i = 0; i < found.count; i++) {
		uint64_t now = tsi_now_ms(), left = sub_or_zero(limit_ms(c, c->deadline_ms), now);

		result = socket_connect(c, &found.sockets[i],
					now + left / (uint64_t)(found.count - i));
		if (result == 0)
			return 0;
	}
	tsi_fail(error, result == EACCES ? "permission" : "unreachable",
		 c->address.is_unix ? ""
				    : "Check that twinshored is running with 'admin_listen' set.",
		 "cannot connect to the daemon at %s: %s", c->text,
		 result != 0 ? strerror_r(result, text, sizeof(text)) : err_text(-ERR_UNRESOLVED));
	error->sys_errno = result;
	return -1;
}

static int hello_check(struct tsi_connection *c, const Adm__Hello *hello, struct ts_error *error)
{
	const char *version = strchr(hello->program, ' ');

	if (hello->refusal != NULL)
		return tsi_fail_remote(error, hello->refusal);
	if (version != NULL && strverscmp(version + 1, TWINSHORE_PREVIOUS_VERSION) < 0)
		return tsi_fail(error, "version", VERSION_UPGRADE_HINT,
				"%s runs %s, and version " TWINSHORE_VERSION
				" needs " TWINSHORE_PREVIOUS_VERSION " or later",
				hello->site, hello->program);
	if (frame_version(hello->version_min, hello->version_max) == 0)
		return tsi_fail(error, "version",
				"Install the same version of twinshore as the daemon.",
				"%s speaks versions %u to %u of the admin protocol, but this "
				"command speaks %u to %u",
				hello->program, hello->version_min, hello->version_max,
				ADMIN_VERSION_MIN, ADMIN_VERSION_MAX);
	snprintf(c->site, sizeof(c->site), "%s", hello->site);
	return 0;
}

int tsi_connect(struct tsi_connection *c, const struct ts_options *options, struct ts_error *error)
{
	Adm__Hello hello = ADM__HELLO__INIT;
	ProtobufCMessage *answer = NULL;
	uint8_t *data;
	size_t bytes;
	int rc;

	if (socket_open(c, error) < 0 || (!c->address.is_unix && tls_start(c, options, error) < 0))
		return -1;
	hello.version_min = ADMIN_VERSION_MIN;
	hello.version_max = ADMIN_VERSION_MAX;
	if (c->wants_sites)
		hello.features = ADMIN_FEATURE_SITES;
	hello.program = (char *)(options->program != NULL ? options->program : "libtwinshore");
	rc = frame_encode(&hello.base, &data, &bytes);
	if (rc < 0)
		return tsi_fail(error, err_admin_code(rc), "", "cannot connect: %s", err_text(rc));
	rc = tsi_write(c, data, bytes, error);
	free(data);
	if (rc < 0 || tsi_read(c, &adm__hello__descriptor, NULL, &answer, error) < 0 ||
	    answer == NULL)
		return -1;
	rc = hello_check(c, (const Adm__Hello *)answer, error);
	if (rc == 0 && c->wants_sites)
		c->hello = (Adm__Hello *)answer;
	else
		protobuf_c_message_free_unpacked(answer, NULL);
	return rc;
}

void tsi_disconnect(struct tsi_connection *c)
{
	struct ts_error ignored;
	uint64_t deadline_ms = c->deadline_ms;

	if (c->ssl != NULL) {
		c->deadline_ms = 0; /* close_notify is not worth a wait */
		if (SSL_is_init_finished(c->ssl))
			SSL_shutdown(c->ssl);
		tls_flush(c, &ignored);
		SSL_free(c->ssl);
		ERR_clear_error();
		c->ssl = NULL;
		c->deadline_ms = deadline_ms;
	}
	if (c->fd >= 0)
		close(c->fd);
	c->fd = -1;
	adm__hello__free_unpacked(c->hello, NULL);
	c->hello = NULL;
	c->hello_is_learned = false;
}
