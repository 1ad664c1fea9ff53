/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One cluster-wide watch for each kind, of metadata only, multiplexed over HTTP/2.
 *
 * Events are hints.  They only make the agent capture sooner, so none is cached or replayed, and a
 * kind that cannot be watched is still captured at each interval.
 */
#include "tools/cmd/app/watch.h"

#define EVENT_BYTES_MAX (4u << 20)

struct stream {
	struct watch *watch;
	const char *kind;
	CURL *curl;
	char *line;
	size_t bytes;
};

static void take_event(const struct stream *s)
{
	SCOPE;
	const json_t *object = at(scoped(parse_reply(s->line, s->bytes)), "object");
	bool is_namespace = equal(s->kind, "Namespace");

	if (!is_set(text_at(object, "metadata.name")) ||
	    (is_among(s->kind, "Pod ReplicaSet.apps EndpointSlice.discovery.k8s.io") &&
	     is_set(controller_of(object))))
		return;
	s->watch->outdated |= equal(s->kind, DEFINITION);
	s->watch->namespaces_changed |= is_namespace;
	json_object_set(s->watch->changed,
			text_at(object, is_namespace ? "metadata.name" : "metadata.namespace"),
			json_true());
}

static size_t receive(char *data, size_t size, size_t count, void *arg)
{
	struct stream *s = arg;

	for (size_t i = 0; i < count; i++) {
		if (data[i] == '\n') {
			take_event(s);
			s->bytes = 0;
		} else if (s->bytes < EVENT_BYTES_MAX) {
			*APPEND(s->line, s->bytes) = data[i];
		}
	}
	return count;
}

static void stream_close(void *item)
{
	struct stream *s = item;

	curl_multi_remove_handle(s->watch->multi, s->curl);
	curl_easy_cleanup(s->curl);
	free(s->line);
}

static void free_multi(void *multi)
{
	curl_multi_cleanup(multi);
}

static void free_headers(void *headers)
{
	curl_slist_free_all(headers);
}

struct watch *watch_start(struct kube *k)
{
	json_t *now = kube_discover(k) == 0
			      ? kube_request(k, "GET", "/api/v1/namespaces?limit=1", NULL)
			      : NULL;
	json_t *credentials = now != NULL ? kubeconfig_credentials(k->access) : NULL;
	char *kinds = format("Namespace " DEFINITION " %s", kube_scanned_kinds(k));
	struct watch *w = scope_allocate(sizeof(*w));
	struct curl_slist *headers;

	if (credentials == NULL)
		return NULL;
	headers = scope_own(kube_headers(k, credentials), free_headers);
	curl_slist_append(
		headers,
		"Accept: application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1,application/json");
	*w = (struct watch){scope_own(curl_multi_init(), free_multi), PACK("{}"), true};
	for (const char *kind; is_set(kind = strsep(&kinds, " "));) {
		const char *path =
			format("%s?watch=true&resourceVersion=%s", kube_path(k, NULL, kind),
			       text_at(now, "metadata.resourceVersion"));
		struct stream *s = scope_allocate(sizeof(*s));

		*s = (struct stream){w, kind, kube_handle(k, credentials, path)};
		if (s->curl == NULL)
			return NULL;
		curl_easy_setopt(s->curl, CURLOPT_HTTPHEADER, headers);
		curl_easy_setopt(s->curl, CURLOPT_WRITEFUNCTION, receive);
		curl_easy_setopt(s->curl, CURLOPT_WRITEDATA, s);
		curl_multi_add_handle(w->multi, s->curl);
		scope_own(s, stream_close);
	}
	return w;
}

void watch_wait(struct watch *w, uint32_t wait_ms)
{
	uint64_t deadline_ns = deadline_after(wait_ms);
	int running, unused;

	for (uint64_t now_ns; (now_ns = monotonic_ns()) < deadline_ns;) {
		curl_multi_poll(w->multi, NULL, 0, (int)((deadline_ns - now_ns) / MS_NS) + 1, NULL);
		curl_multi_perform(w->multi, &running);
		for (const CURLMsg *m; (m = curl_multi_info_read(w->multi, &unused)) != NULL;)
			w->outdated |= m->data.result != CURLE_OK;
	}
}
