/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/daemon/etcd/http.h: requests to the endpoints of an etcd cluster, many at a time (libcurl).
 *
 * Whoever decides (keeper.c) sees only struct http_port, so a test can stand in for the cluster.  All of it belongs to one
 * thread, but http_wake.
 */
#ifndef TS_ETCD_HTTP_H
#define TS_ETCD_HTTP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "engine/base/attr.h"
#include "engine/base/list.h"

#define HTTP_ENDPOINTS_MAX 7u
#define HTTP_ANSWER_BYTES_MAX (16u << 20)
#define HTTP_WHY_BYTES 160

/* One POST.  Whoever made it gets it back once, by http_take. */
struct http_call {
	struct list_link link; /* private, until it is back */
	const char *path;      /* "/v3/kv/range" */
	uint32_t endpoint;     /* its index */
	uint32_t timeout_ms;
	const char *token; /* borrowed until start returns; "": none */
	char *body;	   /* of the caller, until the call is back */
	bool stream;	   /* what comes is not kept, only noted: */
	bool news;	   /* something came; the caller clears it */
	/* How it ended. */
	int rc; /* 0: there is a status; -ERR_UNREACHABLE: it never left; else (-ERR_TIMEOUT, -ERR_CLOSED, -ERR_TOO_BIG,
		 * -ERR_CANCELED, -ERR_NOMEM) nobody knows what became of it */
	long status;
	char *answer; /* of the caller now; may be NULL */
	size_t answer_bytes;
	char why[HTTP_WHY_BYTES]; /* rc < 0: a sentence */
};

struct http_port {
	void (*start)(struct http_port *port, struct http_call *call);
};

struct http_opts {
	const char *endpoint[HTTP_ENDPOINTS_MAX]; /* "https://HOST:PORT"; copied */
	uint32_t endpoint_count;
	const char *ca, *cert, *key; /* paths or ""; read at each new connection */
	uint32_t connect_ms;
};

struct http;

MUST_CHECK int http_open(const struct http_opts *opts, struct http **ret_http); /* -ERR_NOMEM */
struct http_port *http_port(struct http *h);
/* Move bytes; returns when a call ended, a stream has news, at http_wake, or after wait_ms. */
void http_run(struct http *h, uint32_t wait_ms);
struct http_call *http_take(struct http *h); /* one that ended; NULL: none */
void http_wake(struct http *h);		     /* from any thread */
void http_cancel(struct http *h);	     /* every call ends, with -ERR_CANCELED */
void http_close(struct http **h);	     /* no call may be under way */

#endif
