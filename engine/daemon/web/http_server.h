/* SPDX-License-Identifier: Apache-2.0 */
/* The HTTP server for monitoring.  All functions are called in the thread of the loop. */
#ifndef TS_WEB_HTTP_SERVER_H
#define TS_WEB_HTTP_SERVER_H

struct admin_server;
struct config;
struct http_server;
struct uring_loop;

/*
 * Start, move or end the server *server, which is NULL at first, as `config` says.  `admin` is borrowed.  False if
 * resources are exhausted, which is logged.  The other functions accept NULL.
 */
bool http_server_configure(struct http_server **server, struct uring_loop *loop,
			   const struct config *config, const struct admin_server *admin);

/* Why the address is not served yet, or NULL.  Valid until the next call. */
const char *http_server_fault(struct http_server *s);

/* Stop reading from the admin server.  Does not block. */
void http_server_stop(struct http_server *s);

/* Stop, and wait for the server's threads. */
void http_server_close(struct http_server **server);

#endif
