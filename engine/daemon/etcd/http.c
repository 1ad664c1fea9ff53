/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/daemon/etcd/http.c
 * Purpose.     The only place that knows libcurl: one multi handle, connections that are kept, a handle per call.
 * Invariants.  H1  A call that may have left never ends as one that did not (-ERR_UNREACHABLE).
 *              H2  Nothing of the environment counts: no proxy, no .netrc, no redirects.
 *              H3  With a CA of one's own no other is trusted: Debian's curl looks into /etc/ssl/certs besides.
 *              H4  A name server that does not answer holds up its own call only, for as long as that may take.
 * Ownership.   Calls are the caller's from http_take on; paths and endpoints are copied.
 * Limits.      HTTP_ANSWER_BYTES_MAX of one answer; how many calls at a time is the caller's matter.
 */
#include "engine/daemon/etcd/http.h"

#include <curl/curl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/os/posix/http_setup.h"
#include "engine/os/posix/resolver_curl.h"

#define CONNECTIONS_MAX 32L
#define KEEPALIVE_S 2L

/* What curl has of a call. */
struct job {
	struct list_link link;
	struct http *http;
	struct http_call *call;
	CURL *easy;
	struct curl_slist *headers;
	struct resolver_curl addresses;
	char error[CURL_ERROR_SIZE];
	size_t capacity;
	bool too_big;
};

struct http {
	struct http_port port;
	CURLM *multi;
	struct resolver *resolver;
	char *endpoint[HTTP_ENDPOINTS_MAX];
	uint32_t endpoint_count;
	char *ca, *cert, *key;
	uint32_t connect_ms;
	struct list jobs, done;
	bool news; /* a stream said something: no more waiting */
};

static void http_start(struct http_port *port, struct http_call *call);
static size_t job_take(char *data, size_t size, size_t count, void *arg);
static void job_end(struct job *job, CURLcode code);

int http_open(const struct http_opts *opts, struct http **ret_http)
{
	struct http *h = calloc(1, sizeof(*h));
	bool ok = h != NULL;

	assert(opts->endpoint_count > 0 && opts->endpoint_count <= HTTP_ENDPOINTS_MAX);
	if (h == NULL || curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) {
		free(h);
		return -ERR_NOMEM;
	}
	h->port.start = http_start;
	list_init(&h->jobs);
	list_init(&h->done);
	h->connect_ms = opts->connect_ms;
	h->endpoint_count = opts->endpoint_count;
	for (uint32_t i = 0; i < opts->endpoint_count; i++)
		ok = (h->endpoint[i] = strdup(opts->endpoint[i])) != NULL && ok;
	h->ca = strdup(opts->ca);
	h->cert = strdup(opts->cert);
	h->key = strdup(opts->key);
	h->multi = curl_multi_init();
	if (!ok || h->ca == NULL || h->cert == NULL || h->key == NULL || h->multi == NULL ||
	    resolver_open(&h->resolver) < 0) {
		http_close(&h);
		return -ERR_NOMEM;
	}
	curl_multi_setopt(h->multi, CURLMOPT_MAXCONNECTS, CONNECTIONS_MAX);
	for (uint32_t i = 0; i < h->endpoint_count; i++) { /* most are first needed in a failure */
		struct address host;

		if (resolver_curl_host(h->endpoint[i], &host))
			(void)resolver_refresh(h->resolver, &host, NULL);
	}
	*ret_http = h;
	return 0;
}

struct http_port *http_port(struct http *h)
{
	return &h->port;
}

void http_close(struct http **http)
{
	struct http *h = *http;

	if (h == NULL)
		return;
	assert(list_empty(&h->jobs) && list_empty(&h->done));
	if (h->multi != NULL)
		curl_multi_cleanup(h->multi);
	for (uint32_t i = 0; i < h->endpoint_count; i++)
		free(h->endpoint[i]);
	resolver_close(&h->resolver);
	free(h->ca);
	free(h->cert);
	free(h->key);
	free(h);
	curl_global_cleanup();
	*http = NULL;
}

/* --- one call --- */

static bool set_headers(struct job *job)
{
	const char *token = job->call->token;
	char *line = malloc(strlen(token) + 32);
	struct curl_slist *more;
	bool ok = line != NULL;

	job->headers = curl_slist_append(NULL, "Content-Type: application/json");
	more = curl_slist_append(job->headers, "Expect:");
	ok = ok && job->headers != NULL && more != NULL;
	if (ok && token[0] != '\0') {
		snprintf(line, strlen(token) + 32, "Authorization: %s", token);
		ok = curl_slist_append(job->headers, line) != NULL;
	}
	free(line);
	return ok;
}

static bool set_security(const struct http *h, CURL *easy)
{
	struct http_setup protocols = {easy};
	bool ok;

	http_restrict_protocols(&protocols);
	ok = protocols.result == CURLE_OK;
	if (h->ca[0] != '\0') /* H3 */
		ok = ok && curl_easy_setopt(easy, CURLOPT_CAINFO, h->ca) == CURLE_OK &&
		     curl_easy_setopt(easy, CURLOPT_CAPATH, NULL) == CURLE_OK;
	if (h->cert[0] != '\0')
		ok = ok && curl_easy_setopt(easy, CURLOPT_SSLCERT, h->cert) == CURLE_OK &&
		     curl_easy_setopt(easy, CURLOPT_SSLKEY, h->key) == CURLE_OK;
#if LIBCURL_VERSION_NUM >= 0x075700
	/* H4: else the end of a call waits for its thread in getaddrinfo, and everything with it. */
	(void)curl_easy_setopt(easy, CURLOPT_QUICK_EXIT, 1L);
	(void)curl_easy_setopt(easy, CURLOPT_CA_CACHE_TIMEOUT, 0L); /* a new file counts at once */
#endif
	return ok && curl_easy_setopt(easy, CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2) ==
			     CURLE_OK;
}

static bool set_request(const struct http *h, struct job *job)
{
	const struct http_call *call = job->call;
	CURL *easy = job->easy;
	char url[512];

	snprintf(url, sizeof(url), "%s%s", h->endpoint[call->endpoint], call->path);
	resolver_curl_supply(h->resolver, easy, url, 0, &job->addresses);
	return curl_easy_setopt(easy, CURLOPT_URL, url) == CURLE_OK &&
	       curl_easy_setopt(easy, CURLOPT_POSTFIELDSIZE, (long)strlen(call->body)) ==
		       CURLE_OK &&
	       curl_easy_setopt(easy, CURLOPT_POSTFIELDS, call->body) == CURLE_OK &&
	       curl_easy_setopt(easy, CURLOPT_HTTPHEADER, job->headers) == CURLE_OK &&
	       curl_easy_setopt(easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1) ==
		       CURLE_OK &&
	       curl_easy_setopt(easy, CURLOPT_PROXY, "") == CURLE_OK && /* H2 */
	       curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L) == CURLE_OK &&
	       curl_easy_setopt(easy, CURLOPT_TIMEOUT_MS, (long)call->timeout_ms) == CURLE_OK &&
	       curl_easy_setopt(easy, CURLOPT_CONNECTTIMEOUT_MS, (long)h->connect_ms) == CURLE_OK &&
	       curl_easy_setopt(easy, CURLOPT_TCP_KEEPALIVE, 1L) == CURLE_OK &&
	       curl_easy_setopt(easy, CURLOPT_TCP_KEEPIDLE, KEEPALIVE_S) == CURLE_OK &&
	       curl_easy_setopt(easy, CURLOPT_TCP_KEEPINTVL, KEEPALIVE_S) == CURLE_OK &&
	       curl_easy_setopt(easy, CURLOPT_ERRORBUFFER, job->error) == CURLE_OK &&
	       curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, job_take) == CURLE_OK &&
	       curl_easy_setopt(easy, CURLOPT_WRITEDATA, job) == CURLE_OK &&
	       curl_easy_setopt(easy, CURLOPT_PRIVATE, job) == CURLE_OK && set_security(h, easy);
}

static void http_start(struct http_port *port, struct http_call *call)
{
	struct http *h = container_of(port, struct http, port);
	struct job *job = calloc(1, sizeof(*job));

	assert(call->endpoint < h->endpoint_count && call->body != NULL);
	list_link_init(&call->link);
	if (job == NULL) {
		call->rc = -ERR_UNREACHABLE;
		snprintf(call->why, sizeof(call->why), "out of memory");
		list_push_back(&h->done, &call->link);
		return;
	}
	job->http = h;
	job->call = call;
	list_link_init(&job->link);
	list_push_back(&h->jobs, &job->link);
	job->easy = curl_easy_init();
	if (job->easy == NULL || !set_headers(job) || !set_request(h, job) ||
	    curl_multi_add_handle(h->multi, job->easy) != CURLM_OK)
		job_end(job, CURLE_FAILED_INIT);
}

/* curl has some of the answer; anything but all of it ends the call. */
static size_t job_take(char *data, size_t size, size_t count, void *arg)
{
	struct job *job = arg;
	struct http_call *call = job->call;
	size_t bytes = size * count;

	if (call->stream) {
		call->news = job->http->news = true;
		return bytes;
	}
	if (bytes > HTTP_ANSWER_BYTES_MAX - call->answer_bytes) {
		job->too_big = true;
		return 0;
	}
	if (call->answer_bytes + bytes > job->capacity) {
		size_t want = (call->answer_bytes + bytes) * 2;
		char *grown = realloc(call->answer, want);

		if (grown == NULL)
			return 0;
		call->answer = grown;
		job->capacity = want;
	}
	memcpy(call->answer + call->answer_bytes, data, bytes);
	call->answer_bytes += bytes;
	return bytes;
}

/* H1: only what curl says before there is a connection means that nothing was sent. */
static int rc_of(const struct job *job, CURLcode code)
{
	if (code == CURLE_OK)
		return 0;
	if (job->too_big)
		return -ERR_TOO_BIG;
	if (code == CURLE_ABORTED_BY_CALLBACK)
		return -ERR_CANCELED;
	if (code == CURLE_COULDNT_RESOLVE_HOST || code == CURLE_COULDNT_CONNECT ||
	    code == CURLE_FAILED_INIT || code == CURLE_SSL_CONNECT_ERROR ||
	    code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE ||
	    code == CURLE_SSL_CERTPROBLEM)
		return -ERR_UNREACHABLE;
	return code == CURLE_OPERATION_TIMEDOUT ? -ERR_TIMEOUT : -ERR_CLOSED;
}

static void job_end(struct job *job, CURLcode code)
{
	struct http_call *call = job->call;

	call->rc = rc_of(job, code);
	if (code == CURLE_OK)
		curl_easy_getinfo(job->easy, CURLINFO_RESPONSE_CODE, &call->status);
	else
		snprintf(call->why, sizeof(call->why), "%.150s",
			 job->error[0] != '\0' ? job->error : curl_easy_strerror(code));
	if (job->easy != NULL) {
		curl_multi_remove_handle(job->http->multi, job->easy);
		curl_easy_cleanup(job->easy);
	}
	curl_slist_free_all(job->headers);
	list_remove(&job->link);
	list_push_back(&job->http->done, &call->link);
	free(job);
}

/* --- all of them --- */

static void move_bytes(struct http *h)
{
	struct job *job;
	int running, left;
	CURLMsg *m;

	curl_multi_perform(h->multi, &running);
	while ((m = curl_multi_info_read(h->multi, &left)) != NULL) {
		CURLcode code = m->data.result;

		if (m->msg != CURLMSG_DONE)
			continue;
		curl_easy_getinfo(m->easy_handle, CURLINFO_PRIVATE, &job);
		job_end(job, code);
	}
}

void http_run(struct http *h, uint32_t wait_ms)
{
	move_bytes(h);
	if (list_empty(&h->done) && !h->news) {
		curl_multi_poll(h->multi, NULL, 0, (int)wait_ms, NULL);
		move_bytes(h);
	}
	h->news = false;
}

struct http_call *http_take(struct http *h)
{
	struct list_link *n = list_pop_front(&h->done);

	return n == NULL ? NULL : container_of(n, struct http_call, link);
}

void http_wake(struct http *h)
{
	curl_multi_wakeup(h->multi);
}

void http_cancel(struct http *h)
{
	LIST_FOR_EACH_SAFE(n, &h->jobs)
		job_end(container_of(n, struct job, link), CURLE_ABORTED_BY_CALLBACK);
}
