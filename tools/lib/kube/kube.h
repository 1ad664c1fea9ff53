/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A client of the Kubernetes API.
 *
 * A call is a JSON object with "method", "path" and "body".  Running it adds "status" and "reply".
 * Callers may add members of their own.  PATCH sends a JSON merge patch.
 */
#ifndef TS_KUBE_KUBE_H
#define TS_KUBE_KUBE_H

#include <curl/curl.h>

#include "tools/lib/kube/kubeconfig.h"

enum http_status {
	HTTP_BAD_REQUEST = 400,
	HTTP_UNAUTHORIZED = 401,
	HTTP_FORBIDDEN = 403,
	HTTP_NOT_FOUND = 404,
	HTTP_CONFLICT = 409,
	HTTP_GONE = 410,
	HTTP_INVALID = 422,
	HTTP_THROTTLED = 429,
	HTTP_SERVER_ERROR = 500,
};

struct kube {
	json_t *access;
	const char *url, *host, *prefix; /* the base URL, and its authority and path */
	struct curl_slist *connect_to;
	CURLM *multi;
	uint32_t patience_ms; /* for a silent server; at least 1000 */
	int ca_fd;	      /* the CA as a file in memory, for an old libcurl; or -1 */
	struct resolver *resolver;
	struct resolver_curl *addresses; /* of the server, for all transfers */
	/* From kube_discover.  A kind is named as in "Secret" or "Deployment.apps". */
	json_t *kinds; /* kind: {apiVersion, kind, resource, group, namespaced, restorable, versions} */
	json_t *unserved; /* API group: why its kinds are unknown */
};

struct kube *kube_open(const char *kubeconfig, const char *context); /* does not connect */

json_t *kube_call(const char *method, const char *path, json_t *body);
/* Run an array of calls concurrently.  Fails only if the server is unreachable or rejects the user. */
MUST_CHECK int kube_run(struct kube *k, json_t *calls);
bool kube_succeeded(const json_t *call);
const char *kube_message(const json_t *call);
int kube_fail(const json_t *call); /* sets `failure` */
/* One call, and its reply if it succeeds. */
json_t *kube_request(struct kube *k, const char *method, const char *path, json_t *body);
const char *url_escape(const char *text);

/* For other kinds of transfer: a handle with the URL and TLS settings, or NULL; and the headers. */
CURL *kube_handle(struct kube *k, const json_t *credentials, const char *path);
struct curl_slist *kube_headers(const struct kube *k, const json_t *credentials);

#endif
