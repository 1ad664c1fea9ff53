/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The responses to GET /metrics, GET /healthz[/GROUP] and the requests of the web page.
 *
 * This code runs in the thread of an HTTP connection and calls into the engine's loop for data.  A
 * scrape alternates between a short collection step in the engine and formatting here.  A small
 * result is sent with its length.  A large one is streamed as the client reads it, so memory does
 * not grow with the number of volumes; if it fails midway, the chunked encoding is left unfinished.
 */
#include "engine/daemon/web/http_routes.h"

#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/daemon/admin/metrics.h"
#include "engine/daemon/web/dashboard.h"
#include "engine/daemon/web/dashboard_history.h"
#include "engine/os/uring/call.h"

#define ENGINE_TIMEOUT_S 5u
#define SCRAPES_MAX 32u
#define PAGES_MAX 8u
#define HEAD_BYTES_MAX 8192u
#define PATH_BYTES_MAX 255u
#define SEND_BYTES (64u << 10)
#define REFILL_BYTES (1u << 20)

struct stream {
	struct http_routes *routes;
	struct MHD_Connection *connection;
	struct metrics_scrape *scrape;
	struct text text;
	size_t sent_bytes;
	bool complete; /* text holds the end of the response */
};

struct health {
	const struct admin_server *admin;
	struct text text;
	const char *group; /* NULL: the site */
	int rc;
};

/*
 * libmicrohttpd counts the time in our callbacks as the client's idleness, and would cut off the response of a busy
 * engine.  It starts counting anew when a timeout replaces none.
 */
static void restart_idle_timeout(struct MHD_Connection *c)
{
	MHD_set_connection_option(c, MHD_CONNECTION_OPTION_TIMEOUT, 0U);
	MHD_set_connection_option(c, MHD_CONNECTION_OPTION_TIMEOUT, HTTP_IDLE_TIMEOUT_S);
}

/* Takes the response, which may be NULL. */
static enum MHD_Result respond(struct MHD_Connection *c, unsigned status, const char *type,
			       struct MHD_Response *response)
{
	enum MHD_Result result;

	if (response == NULL)
		return MHD_NO;
	MHD_add_response_header(response, "Content-Type", type);
	MHD_add_response_header(response, "Cache-Control", "no-store");
	MHD_add_response_header(response, "Connection", "close");
	MHD_add_response_header(response, "X-Content-Type-Options", "nosniff");
	MHD_add_response_header(
		response, "Content-Security-Policy",
		"default-src 'self'; img-src data:; style-src 'self' 'unsafe-inline'");
	if (status == MHD_HTTP_METHOD_NOT_ALLOWED)
		MHD_add_response_header(response, "Allow", "GET, HEAD");
	restart_idle_timeout(c);
	result = MHD_queue_response(c, status, response);
	MHD_destroy_response(response);
	return result;
}

static enum MHD_Result respond_text(struct MHD_Connection *c, unsigned status, const char *text)
{
	return respond(c, status, "text/plain; charset=utf-8",
		       MHD_create_response_from_buffer(strlen(text), (void *)(uintptr_t)text,
						       MHD_RESPMEM_MUST_COPY));
}

static void health_collect(void *arg)
{
	struct health *h = arg;

	if (h->group != NULL)
		h->rc = health_write_group(h->admin, h->group, &h->text);
	else
		h->rc = health_write(h->admin, &h->text) ? 0 : -ERR_FAILED;
	text_add(&h->text, "%c", '\0');
}

static enum MHD_Result answer_health(struct http_routes *r, struct MHD_Connection *c,
				     const char *group)
{
	struct health h = {.admin = r->admin, .group = group};
	enum MHD_Result result;

	text_init(&h.text, SEND_BYTES);
	if (call_queue_run(r->engine, health_collect, &h, ENGINE_TIMEOUT_S) < 0 || h.text.failed)
		result = respond_text(c, MHD_HTTP_SERVICE_UNAVAILABLE,
				      "the engine is not responding\n");
	else if (h.rc == -ERR_NOT_FOUND)
		result = respond_text(c, MHD_HTTP_NOT_FOUND, h.text.data);
	else
		result = respond_text(c, h.rc == 0 ? MHD_HTTP_OK : MHD_HTTP_SERVICE_UNAVAILABLE,
				      h.text.data);
	text_fini(&h.text);
	return result;
}

static void stream_collect(void *arg)
{
	struct stream *s = arg;

	metrics_scrape_collect(s->scrape, s->routes->admin);
}

static bool stream_refill(struct stream *s)
{
	s->text.bytes = 0;
	s->sent_bytes = 0;
	while (!s->complete && !s->text.failed && s->text.bytes < REFILL_BYTES) {
		if (call_queue_run(s->routes->engine, stream_collect, s, ENGINE_TIMEOUT_S) < 0)
			return false;
		s->complete = metrics_scrape_format(s->scrape, &s->text);
	}
	restart_idle_timeout(s->connection);
	return !s->text.failed;
}

static ssize_t stream_read(void *arg, uint64_t offset, char *out, size_t bytes)
{
	struct stream *s = arg;

	if (s->sent_bytes == s->text.bytes && !stream_refill(s))
		return MHD_CONTENT_READER_END_WITH_ERROR;
	if (s->text.bytes == 0)
		return MHD_CONTENT_READER_END_OF_STREAM;
	if (bytes > s->text.bytes - s->sent_bytes)
		bytes = s->text.bytes - s->sent_bytes;
	memcpy(out, s->text.data + s->sent_bytes, bytes);
	s->sent_bytes += bytes;
	return (ssize_t)bytes;
}

static void stream_free(void *arg)
{
	struct stream *s = arg;

	atomic_fetch_sub(&s->routes->scrapes, 1);
	metrics_scrape_free(s->scrape);
	text_fini(&s->text);
	free(s);
}

static enum MHD_Result answer_metrics(struct http_routes *r, struct MHD_Connection *c)
{
	struct stream *s = calloc(1, sizeof(*s));
	struct MHD_Response *response = NULL;

	if (s == NULL)
		return MHD_NO;
	s->routes = r;
	s->connection = c;
	text_init(&s->text, METRICS_TEXT_BYTES_MAX);
	if (atomic_fetch_add(&r->scrapes, 1) >= SCRAPES_MAX) {
		stream_free(s);
		return respond_text(c, MHD_HTTP_SERVICE_UNAVAILABLE,
				    "too many concurrent scrapes\n");
	}
	s->scrape = metrics_scrape_new();
	if (s->scrape != NULL && stream_refill(s))
		response = MHD_create_response_from_callback(
			s->complete ? s->text.bytes : MHD_SIZE_UNKNOWN, SEND_BYTES, stream_read, s,
			stream_free);
	if (response != NULL)
		return respond(c, MHD_HTTP_OK, "text/plain; version=0.0.4; charset=utf-8",
			       response);
	stream_free(s);
	return respond_text(c, MHD_HTTP_SERVICE_UNAVAILABLE,
			    "the engine is not responding or is out of memory\n");
}

static char *page_data(struct http_routes *r, struct MHD_Connection *c, const char *path)
{
	const char *filter = MHD_lookup_connection_value(c, MHD_GET_ARGUMENT_KIND, "filter");

	if (strcmp(path, "/history.json") == 0)
		return dashboard_history_json(r->history);
	if (strcmp(path, "/objects.json") == 0)
		return dashboard_objects_json(r->admin, r->engine, ENGINE_TIMEOUT_S,
					      filter != NULL ? filter : "");
	if (strcmp(path, "/cluster.json") == 0)
		return dashboard_cluster_json(r->admin, r->engine, ENGINE_TIMEOUT_S,
					      filter != NULL ? filter : "");
	return dashboard_json(r->admin, r->engine, ENGINE_TIMEOUT_S, &r->links);
}

/* Browsers have a limit of their own, so that they cannot lock out Prometheus. */
static enum MHD_Result answer_dashboard(struct http_routes *r, struct MHD_Connection *c,
					const char *path)
{
	bool admitted = atomic_fetch_add(&r->pages, 1) < PAGES_MAX;
	char *json = admitted ? page_data(r, c, path) : NULL;
	struct MHD_Response *response;

	atomic_fetch_sub(&r->pages, 1);
	if (json == NULL)
		return respond_text(c, MHD_HTTP_SERVICE_UNAVAILABLE,
				    admitted ? "the engine is not responding or is out of memory\n"
					     : "too many concurrent requests\n");
	response = MHD_create_response_from_buffer(strlen(json), json, MHD_RESPMEM_MUST_COPY);
	free(json);
	return respond(c, MHD_HTTP_OK, "application/json", response);
}

static enum MHD_Result answer_file(struct MHD_Connection *c, const char *path)
{
	const struct dashboard_file *f = dashboard_files;

	while (f->path != NULL && strcmp(f->path, path) != 0)
		f++;
	if (f->path == NULL)
		return respond_text(c, MHD_HTTP_NOT_FOUND,
				    "not found; use /, /metrics or /healthz\n");
	return respond(c, MHD_HTTP_OK, f->type,
		       MHD_create_response_from_buffer(f->bytes, (void *)(uintptr_t)f->data,
						       MHD_RESPMEM_PERSISTENT));
}

/* libmicrohttpd accepts empty names and control characters. */
static enum MHD_Result check_header(void *arg, enum MHD_ValueKind kind, const char *name,
				    const char *value)
{
	bool *malformed = arg;

	*malformed |= name[0] == '\0';
	for (; value != NULL && *value != '\0'; value++)
		*malformed |= (unsigned char)*value < ' ' && *value != '\t';
	return MHD_YES;
}

enum MHD_Result http_routes_answer(void *arg, struct MHD_Connection *c, const char *path,
				   const char *method, const char *version, const char *upload,
				   size_t *upload_bytes, void **state)
{
	const union MHD_ConnectionInfo *head =
		MHD_get_connection_info(c, MHD_CONNECTION_INFO_REQUEST_HEADER_SIZE);
	bool malformed = false;

	if (head != NULL && head->header_size > HEAD_BYTES_MAX)
		return respond_text(c, MHD_HTTP_REQUEST_HEADER_FIELDS_TOO_LARGE,
				    "the request header is too large\n");
	MHD_get_connection_values(c, MHD_HEADER_KIND, check_header, &malformed);
	if (malformed)
		return respond_text(c, MHD_HTTP_BAD_REQUEST, "the request header is malformed\n");
	if (strcmp(method, "GET") != 0 && strcmp(method, "HEAD") != 0)
		return respond_text(c, MHD_HTTP_METHOD_NOT_ALLOWED, "use GET or HEAD\n");
	if (path[0] != '/')
		return respond_text(c, MHD_HTTP_BAD_REQUEST, "the path must begin with /\n");
	if (strlen(path) > PATH_BYTES_MAX)
		return respond_text(c, MHD_HTTP_URI_TOO_LONG, "the path is too long\n");
	if (strcmp(path, "/metrics") == 0)
		return answer_metrics(arg, c);
	if (strcmp(path, "/healthz") == 0)
		return answer_health(arg, c, NULL);
	if (strncmp(path, "/healthz/", strlen("/healthz/")) == 0)
		return answer_health(arg, c, path + strlen("/healthz/"));
	if (((const struct http_routes *)arg)->hides_page)
		return respond_text(c, MHD_HTTP_NOT_FOUND, "not found; use /metrics or /healthz\n");
	if (strcmp(path, "/dashboard.json") == 0 || strcmp(path, "/objects.json") == 0 ||
	    strcmp(path, "/history.json") == 0 || strcmp(path, "/cluster.json") == 0)
		return answer_dashboard(arg, c, path);
	return answer_file(c, strcmp(path, "/") == 0 ? "/index.html" : path);
}
