/* SPDX-License-Identifier: Apache-2.0 */
/*
 * HTTP requests to the API server.
 *
 * A batch keeps a fixed number of transfers in flight on one libcurl multi handle, which multiplexes
 * them over HTTP/2 and keeps the connection between batches.  Throttled and interrupted calls are
 * repeated.  That is safe because every change names its object and sets absolute values.
 *
 * A server that has lost power closes nothing, and libcurl keeps an HTTP/2 connection whose transfers
 * have timed out.  So we give up on a batch that receives nothing for `patience_ms`, and repeat it on a
 * new connection, which may lead to another server.  Each repetition waits longer, in case it was only slow.
 */
#include "tools/lib/kube/kube.h"

#include <errno.h>
#include <sys/mman.h>
#include <unistd.h>

#include "engine/base/size.h"
#include "engine/os/posix/resolver_curl.h"
#include "tools/lib/common/http.h"

#define TRANSFERS_MAX 16u
#define REPLY_BYTES_MAX (512u << 20)
#define PATIENCE_DEFAULT_MS 20000u
#define PATIENCE_GROWTH 4u
#define REQUEST_TIMEOUT_S 90L
#define THROTTLED_MS 120000u
#define BROKEN_ATTEMPTS 3

struct transfer {
	CURL *curl; /* NULL: unused */
	json_t *call;
	struct curl_slist *headers;
	FILE *sink;
	char *data;
	size_t bytes;
	char error[CURL_ERROR_SIZE];
};

static void kube_close(void *item)
{
	struct kube *k = item;

	curl_multi_cleanup(k->multi);
	curl_slist_free_all(k->connect_to);
	resolver_close(&k->resolver);
	if (k->ca_fd >= 0)
		close(k->ca_fd);
	free(k->addresses);
	free(k);
}

static char *url_part(CURLU *url, CURLUPart part)
{
	char *text = NULL;

	curl_url_get(url, part, &text, CURLU_DEFAULT_PORT);
	return format("%s", or_else(scope_own(text, curl_free), ""));
}

static int parse_server(struct kube *k, CURLU *url)
{
	const char *server = text_at(k->access, "cluster.server");
	const char *tls_name = text_at(k->access, "cluster.tls-server-name"), *host;
	char *prefix;

	if (curl_url_set(url, CURLUPART_URL, server, CURLU_DEFAULT_SCHEME) != CURLUE_OK ||
	    !is_among(url_part(url, CURLUPART_SCHEME), "http https"))
		return fail("config",
			    "cannot use server '%s' of the kubeconfig: expected https://HOST:PORT",
			    server);
	host = url_part(url, CURLUPART_HOST);
	k->prefix = prefix = url_part(url, CURLUPART_PATH);
	while (is_set(prefix) && prefix[strlen(prefix) - 1] == '/')
		prefix[strlen(prefix) - 1] = '\0';
	if (is_set(tls_name))
		k->connect_to = curl_slist_append(NULL, format("::%s:", host));
	k->host = format("%s:%s", or_else(tls_name, host), url_part(url, CURLUPART_PORT));
	k->url = format("%s://%s%s", url_part(url, CURLUPART_SCHEME), k->host, prefix);
	return 0;
}

struct kube *kube_open(const char *kubeconfig, const char *context)
{
	struct kube *k = scope_own(allocate(sizeof(*k)), kube_close);
	CURLU *url = curl_url();
	int rc;

	k->ca_fd = -1;
	k->patience_ms = PATIENCE_DEFAULT_MS;
	k->access = kubeconfig_load(kubeconfig, context);
	k->kinds = PACK("{}");
	k->unserved = PACK("{}");
	k->multi = curl_multi_init();
	k->addresses = allocate(sizeof(*k->addresses));
	(void)!resolver_open(&k->resolver); /* without one, libcurl resolves the name */
	rc = k->access != NULL ? parse_server(k, url) : -1;
	curl_url_cleanup(url);
	return rc == 0 ? k : NULL;
}

const char *url_escape(const char *text)
{
	return or_else(scope_own(curl_easy_escape(NULL, text, 0), curl_free), "");
}

static struct curl_blob blob_of(const char *pem)
{
	return (struct curl_blob){(char *)pem, strlen(pem), CURL_BLOB_COPY};
}

/* Trust these certificates and no others.  Before 7.77, libcurl reads them only from a file. */
static int set_authority(struct kube *k, struct http_setup *s, const char *pem)
{
	struct curl_blob blob = blob_of(pem);

	HTTP_SET(s, CURLOPT_CAINFO, NULL);
	HTTP_SET(s, CURLOPT_CAPATH, NULL);
	if (!is_set(pem))
		return 0;
#if LIBCURL_VERSION_NUM >= 0x074d00
	if (curl_easy_setopt(s->curl, CURLOPT_CAINFO_BLOB, &blob) == CURLE_OK)
		return 0;
#endif
	if (k->ca_fd < 0)
		k->ca_fd = memfd_create("kube-ca", MFD_CLOEXEC);
	if (k->ca_fd < 0 || pwrite(k->ca_fd, blob.data, blob.len, 0) != (ssize_t)blob.len ||
	    ftruncate(k->ca_fd, (off_t)blob.len) < 0)
		return fail("failed", "cannot pass the CA of the Kubernetes API to libcurl: %s",
			    strerror(errno));
	HTTP_SET(s, CURLOPT_CAINFO, format("/proc/self/fd/%d", k->ca_fd));
	return 0;
}

static int set_tls(struct kube *k, struct http_setup *s, const json_t *credentials)
{
	struct curl_blob cert = blob_of(text_at(credentials, "cert"));
	struct curl_blob key = blob_of(text_at(credentials, "key"));
	bool insecure = false;

	if (cert.len > 0)
		HTTP_SET(s, CURLOPT_SSLCERT_BLOB, &cert);
	if (key.len > 0)
		HTTP_SET(s, CURLOPT_SSLKEY_BLOB, &key);
	if (bool_parse(text_at(k->access, "cluster.insecure-skip-tls-verify"), &insecure) == 0 &&
	    insecure) {
		HTTP_SET(s, CURLOPT_SSL_VERIFYPEER, 0L);
		HTTP_SET(s, CURLOPT_SSL_VERIFYHOST, 0L);
	}
	return has_key(credentials, "ca") ? set_authority(k, s, text_at(credentials, "ca")) : 0;
}

CURL *kube_handle(struct kube *k, const json_t *credentials, const char *path)
{
	const char *proxy = text_at(k->access, "cluster.proxy-url");
	struct http_setup s = http_prepare(curl_easy_init(), k->patience_ms / 1000);
	char cause[CURL_ERROR_SIZE];
	int rc;

	HTTP_SET(&s, CURLOPT_URL, format("%s%s", k->url, path));
	HTTP_SET(&s, CURLOPT_CONNECT_TO, k->connect_to);
	(void)curl_easy_setopt(s.curl, CURLOPT_PIPEWAIT, 1L); /* only saves connections */
	if (k->connect_to == NULL && !is_set(proxy))
		resolver_curl_supply(k->resolver, s.curl, k->url, RESOLVER_GRACE_NS, k->addresses);
	if (starts_with(proxy, "socks5://")) /* as for kubectl, the proxy resolves the name */
		proxy = format("socks5h%s", strchr(proxy, ':'));
	if (is_set(proxy))
		HTTP_SET(&s, CURLOPT_PROXY, proxy);
	else if (starts_with(k->host, "127.") || starts_with(k->host, "localhost:"))
		HTTP_SET(&s, CURLOPT_PROXY, "");
	rc = set_tls(k, &s, credentials);
	if (http_setup_failed(&s, cause, sizeof(cause)))
		rc = fail("config", "cannot connect to the Kubernetes API at %s: %s",
			  text_at(k->access, "cluster.server"), cause);
	if (rc == 0)
		return s.curl;
	curl_easy_cleanup(s.curl);
	return NULL;
}

struct curl_slist *kube_headers(const struct kube *k, const json_t *credentials)
{
	struct curl_slist *headers = curl_slist_append(NULL, "User-Agent: twinshore");
	const char *token = text_at(credentials, "token"), *user = text_at(k->access, "user.as");

	if (is_set(token) && starts_with(k->url, "https:"))
		curl_slist_append(headers, format("Authorization: Bearer %s", token));
	if (is_set(user))
		curl_slist_append(headers, format("Impersonate-User: %s", user));
	FOR_ITEMS(group, at(k->access, "user.as-groups"))
		curl_slist_append(headers, format("Impersonate-Group: %s", text_of(group)));
	return headers;
}

json_t *kube_call(const char *method, const char *path, json_t *body)
{
	return PACK("{ss ss sO*}", "method", method, "path", path, "body", body);
}

static size_t receive(char *data, size_t size, size_t count, void *arg)
{
	FILE *sink = arg;

	return sink != NULL && ftell(sink) < REPLY_BYTES_MAX ? fwrite(data, size, count, sink) : 0;
}

static int transfer_start(struct kube *k, struct transfer *t, const json_t *credentials,
			  json_t *call, uint32_t patience_ms)
{
	SCOPE;
	const char *method = text_at(call, "method");

	*t = (struct transfer){kube_handle(k, credentials, text_at(call, "path")), call};
	if (t->curl == NULL)
		return -1;
	t->headers = kube_headers(k, credentials);
	t->sink = open_memstream(&t->data, &t->bytes);
	curl_slist_append(t->headers, "Accept: application/json");
	curl_slist_append(t->headers, equal(method, "PATCH")
					      ? "Content-Type: application/merge-patch+json"
					      : "Content-Type: application/json");
	if (has_key(call, "body"))
		curl_easy_setopt(t->curl, CURLOPT_COPYPOSTFIELDS, serialize(at(call, "body")));
	curl_easy_setopt(t->curl, CURLOPT_CUSTOMREQUEST, method);
	curl_easy_setopt(t->curl, CURLOPT_HTTPHEADER, t->headers);
	/* A load balancer may choose the dead server again, so this limit grows one attempt later. */
	curl_easy_setopt(t->curl, CURLOPT_CONNECTTIMEOUT_MS,
			 (long)MAX(k->patience_ms, patience_ms / PATIENCE_GROWTH));
	curl_easy_setopt(t->curl, CURLOPT_TIMEOUT, REQUEST_TIMEOUT_S);
	curl_easy_setopt(t->curl, CURLOPT_WRITEFUNCTION, receive);
	curl_easy_setopt(t->curl, CURLOPT_WRITEDATA, t->sink);
	curl_easy_setopt(t->curl, CURLOPT_ERRORBUFFER, t->error);
	curl_easy_setopt(t->curl, CURLOPT_PRIVATE, t);
	curl_multi_add_handle(k->multi, t->curl);
	return 0;
}

/* A call that fails here keeps the status 0. */
static int transfer_finish(struct kube *k, struct transfer *t, CURLcode result)
{
	const char *server = text_at(k->access, "cluster.server");
	json_t *reply;
	long status = 0;

	curl_easy_getinfo(t->curl, CURLINFO_RESPONSE_CODE, &status);
	curl_multi_remove_handle(k->multi, t->curl);
	curl_easy_cleanup(t->curl);
	curl_slist_free_all(t->headers);
	t->curl = NULL;
	if (t->sink != NULL)
		fclose(t->sink);
	reply = parse_reply(t->data, t->bytes);
	free(t->data);
	set_at(t->call, "reply", reply != NULL ? reply : json_null());
	if (result != CURLE_OK)
		return fail("unreachable", "cannot reach the Kubernetes API at %s: %s", server,
			    or_else(t->error, curl_easy_strerror(result)));
	if (status == HTTP_UNAUTHORIZED) {
		json_object_del(k->access, "issued");
		return fail("permission",
			    "cannot log in to the Kubernetes API at %s: it rejects the credentials",
			    server);
	}
	if (status < HTTP_BAD_REQUEST && reply == NULL)
		return fail("protocol", "cannot read %s%s: the reply is not JSON", server,
			    text_at(t->call, "path"));
	set_at(t->call, "status", json_integer(status));
	return 0;
}

static uint64_t received_bytes(const struct transfer *transfers)
{
	uint64_t bytes = 0;

	for (const struct transfer *t = transfers; t < transfers + TRANSFERS_MAX; t++)
		if (t->curl != NULL && t->sink != NULL)
			bytes += (uint64_t)ftell(t->sink);
	return bytes;
}

static int abandon(struct kube *k, struct transfer *transfers)
{
	for (struct transfer *t = transfers; t < transfers + TRANSFERS_MAX; t++)
		if (t->curl != NULL)
			transfer_finish(k, t, CURLE_OPERATION_TIMEDOUT);
	return -1;
}

static int run_once(struct kube *k, json_t *calls, const json_t *credentials, uint32_t patience_ms)
{
	uint64_t deadline_ns = deadline_after(patience_ms);
	struct transfer transfers[TRANSFERS_MAX] = {0};
	size_t started = 0, finished = 0;
	int rc = 0, unused;

	while (finished < (rc == 0 ? json_array_size(calls) : started)) {
		uint64_t bytes_before = received_bytes(transfers);
		size_t before = finished;

		for (size_t i = 0; rc == 0 && i < TRANSFERS_MAX && started < json_array_size(calls);
		     i++) {
			if (transfers[i].curl != NULL)
				continue;
			rc = transfer_start(k, &transfers[i], credentials,
					    json_array_get(calls, started), patience_ms);
			started += rc == 0;
		}
		curl_multi_perform(k->multi, &unused);
		for (CURLMsg *m; (m = curl_multi_info_read(k->multi, &unused)) != NULL;
		     finished++) {
			struct transfer *t;

			curl_easy_getinfo(m->easy_handle, CURLINFO_PRIVATE, &t);
			rc |= transfer_finish(k, t, m->data.result);
		}
		if (finished != before || received_bytes(transfers) != bytes_before)
			deadline_ns = deadline_after(patience_ms);
		else if (monotonic_ns() > deadline_ns)
			return abandon(k, transfers);
		if (finished == before)
			curl_multi_poll(k->multi, NULL, 0, 100, NULL);
	}
	return rc;
}

int kube_run(struct kube *k, json_t *calls)
{
	struct backoff backoff = {deadline_after(THROTTLED_MS)};
	uint32_t patience_ms = k->patience_ms;

	for (int round = 0, broken = 0; broken < BROKEN_ATTEMPTS; round++) {
		SCOPE;
		json_t *open = PACK("[]"), *credentials;

		FOR_ITEMS(call, calls)
			if (!has_key(call, "status") || number_at(call, "status") == HTTP_THROTTLED)
				json_array_append(open, call);
		if (json_array_size(open) == 0)
			return 0;
		if (round > 0 && !backoff_wait(&backoff))
			return broken > 0 ? -1 : 0;
		credentials = kubeconfig_credentials(k->access);
		if (credentials == NULL)
			return -1;
		broken = run_once(k, open, credentials, patience_ms) < 0 ? broken + 1 : 0;
		if (broken > 0) {
			curl_multi_cleanup(k->multi);
			k->multi = curl_multi_init();
			patience_ms = MIN(PATIENCE_GROWTH * patience_ms, THROTTLED_MS);
		}
	}
	return -1;
}

bool kube_succeeded(const json_t *call)
{
	return number_at(call, "status") / 100 == 2;
}

const char *kube_message(const json_t *call)
{
	return or_else(text_at(call, "reply.message"),
		       format("HTTP status %d", (int)number_at(call, "status")));
}

int kube_fail(const json_t *call)
{
	const char *path = text_at(call, "path");
	int64_t status = number_at(call, "status");

	return fail(status == HTTP_NOT_FOUND   ? "not_found"
		    : status == HTTP_FORBIDDEN ? "permission"
					       : "failed",
		    "cannot %s %.*s: %s", equal(text_at(call, "method"), "GET") ? "read" : "change",
		    (int)strcspn(path, "?"), path, kube_message(call));
}

json_t *kube_request(struct kube *k, const char *method, const char *path, json_t *body)
{
	json_t *call = kube_call(method, path, body);

	if (kube_run(k, PACK("[O]", call)) < 0 || (!kube_succeeded(call) && kube_fail(call) < 0))
		return NULL;
	return at(call, "reply");
}
