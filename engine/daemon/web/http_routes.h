/* SPDX-License-Identifier: Apache-2.0 */
/* The responses to GET /metrics, GET /healthz and the requests of the web page. */
#ifndef TS_WEB_HTTP_ROUTES_H
#define TS_WEB_HTTP_ROUTES_H

#include <microhttpd.h>
#include <stdatomic.h>

#include "engine/daemon/web/page_links.h"

struct admin_server;
struct call_queue;

constexpr unsigned HTTP_IDLE_TIMEOUT_S = 10;

struct http_routes {
	const struct admin_server *admin; /* read only through `engine` */
	struct call_queue *engine;
	struct page_links links;	   /* like `admin` */
	struct dashboard_history *history; /* NULL at a witness */
	bool hides_page;
	atomic_uint scrapes, pages; /* in progress */
};

/* The access handler for libmicrohttpd; arg is a struct http_routes. */
enum MHD_Result http_routes_answer(void *arg, struct MHD_Connection *c, const char *path,
				   const char *method, const char *version, const char *upload,
				   size_t *upload_bytes, void **state);

#endif
