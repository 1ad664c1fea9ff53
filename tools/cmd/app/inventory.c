/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Discovery and listing.
 *
 * All kinds are listed concurrently, one page of each per round.  A scan asks for every kind at the
 * same etcd revision, so that it is a state that really existed.  A kind that refuses this, such as
 * one from an aggregated API server, is listed as it is now.  If the revision is compacted
 * meanwhile, the scan starts again.
 */
#include "tools/cmd/app/inventory.h"

#define PAGE_OBJECTS 250
#define SCAN_ATTEMPTS 3

static void note_resource(struct kube *k, const json_t *call, const json_t *resource)
{
	const char *version = text_at(call, "reply.groupVersion");
	const char *kind = kind_name(version, text_at(resource, "kind"));
	const json_t *verbs = at(resource, "verbs");

	if (strchr(text_at(resource, "name"), '/') != NULL)
		return;
	if (!has_key(k->kinds, kind))
		json_object_set(k->kinds, kind,
				PACK("{sO* ss ss ss ss sb sb s[]}", "shortNames",
				     at(resource, "shortNames"), "apiVersion", version, "kind",
				     text_at(resource, "kind"), "resource",
				     text_at(resource, "name"), "group", text_at(call, "group"),
				     "namespaced", json_is_true(at(resource, "namespaced")),
				     "restorable",
				     has_item(verbs, PACK("s", "list")) &&
					     has_item(verbs, PACK("s", "create")),
				     "versions"));
	append_text(at(json_object_get(k->kinds, kind), "versions"), version);
}

int kube_discover(struct kube *k)
{
	SCOPE;
	json_t *groups = kube_request(k, "GET", "/apis", NULL),
	       *core = kube_call("GET", "/api/v1", NULL);
	json_t *calls = PACK("[O]", core);

	/* The server lists a group's preferred version first. */
	FOR_ITEMS(group, at(groups, "groups")) {
		FOR_ITEMS(version, at(group, "versions")) {
			json_t *call = kube_call(
				"GET", format("/apis/%s", text_at(version, "groupVersion")), NULL);

			set_text(call, "group", text_at(group, "name"));
			if (!kind_is_transient(format(".%s", text_at(group, "name"))))
				json_array_append(calls, call);
		}
	}
	if (groups == NULL || kube_run(k, calls) < 0)
		return -1;
	if (!kube_succeeded(core))
		return kube_fail(core);
	json_object_clear(k->kinds);
	json_object_clear(k->unserved);
	FOR_ITEMS(call, calls) {
		if (!kube_succeeded(call) && number_at(call, "status") != HTTP_NOT_FOUND)
			json_object_set_new(k->unserved, text_at(call, "group"),
					    json_string(kube_message(call)));
		FOR_ITEMS(resource, at(call, "reply.resources"))
			note_resource(k, call, resource);
	}
	return 0;
}

const char *kube_path(const struct kube *k, const char *namespace, const char *key)
{
	const json_t *kind = json_object_get(k->kinds, key_kind(key));
	bool inside = namespace != NULL && json_is_true(at(kind, "namespaced"));

	return format("/%s/%s%s/%s%s%s", is_set(text_at(kind, "group")) ? "apis" : "api",
		      text_at(kind, "apiVersion"),
		      inside ? format("/namespaces/%s", namespace) : "", text_at(kind, "resource"),
		      is_set(key_name(key)) ? "/" : "", url_escape(key_name(key)));
}

const char *kube_scanned_kinds(const struct kube *k)
{
	size_t bytes = 0, used = 0;
	char *list;

	FOR_KEYS(name, k->kinds)
		bytes += strlen(name) + 2;
	list = scope_allocate(bytes);
	FOR_KEYS(name, k->kinds) {
		const json_t *kind = json_object_get(k->kinds, name);

		if (is_among(name, VOLUME " " CLUSTER_BINDING) ||
		    (json_is_true(at(kind, "namespaced")) && json_is_true(at(kind, "restorable")) &&
		     !kind_is_transient(name)))
			used += (size_t)snprintf(list + used, bytes - used, "%s ", name);
	}
	return list;
}

struct inventory inventory_new(struct kube *k, const char *namespace)
{
	return (struct inventory){k, namespace, PACK("{}"), PACK("{}"), .forbidden = PACK("{}")};
}

json_t *inventory_get(const struct inventory *v, const char *key)
{
	return json_object_get(v->objects, key);
}

void inventory_put(struct inventory *v, json_t *object)
{
	const char *key = key_of(object);

	/* These are often half of an object, and only the rule for node ports reads them. */
	if (!key_is(key, "Service"))
		drop_at(object, "metadata", "managedFields");
	json_object_set(v->objects, key, object);
}

static json_t *page_call(const struct inventory *v, const char *kind, const char *selector,
			 const char *position)
{
	json_t *call = kube_call("GET",
				 format("%s?limit=%d&labelSelector=%s%s",
					kube_path(v->kube, v->namespace, kind), PAGE_OBJECTS,
					url_escape(selector), position),
				 NULL);

	set_text(call, "kind", kind);
	set_at(call, "exact", json_boolean(starts_with(position, "&resourceVersion")));
	return call;
}

/* Store a page, and add the call that follows it to `next`. */
static int take_page(struct inventory *v, const json_t *call, const char *selector, json_t *next)
{
	const char *name = text_at(call, "kind"), *token = text_at(call, "reply.metadata.continue");
	const json_t *kind = json_object_get(v->kube->kinds, name);
	int64_t status = number_at(call, "status");

	if (status == HTTP_GONE)
		return fail("stale", "cannot list %s: %s", name, kube_message(call));
	if (status == HTTP_NOT_FOUND) /* its definition was just deleted */
		return 0;
	if (!kube_succeeded(call) && status != HTTP_FORBIDDEN && json_is_true(at(call, "exact"))) {
		v->consistent = false;
		return json_array_append(next, page_call(v, name, selector, ""));
	}
	if (status == HTTP_FORBIDDEN)
		json_object_set(v->forbidden, name, json_true());
	if (!kube_succeeded(call))
		return json_object_set_new(v->unreadable, name, json_string(kube_message(call)));
	FOR_ITEMS(item, at(call, "reply.items")) {
		json_object_set(item, "apiVersion", at(kind, "apiVersion"));
		json_object_set(item, "kind", at(kind, "kind"));
		inventory_put(v, item);
	}
	if (is_set(token))
		json_array_append(next, page_call(v, name, selector,
						  format("&continue=%s", url_escape(token))));
	return 0;
}

static int list_kinds(struct inventory *v, const char *kinds, const char *selector,
		      const char *position)
{
	json_t *next = PACK("[]");

	drop_at(v->unreadable, "", kinds);
	FOR_KEYS(kind, v->kube->kinds)
		if (is_among(kind, kinds))
			json_array_append(next, page_call(v, kind, selector, position));
	while (json_array_size(next) > 0) {
		SCOPE;
		json_t *calls = copy_of(next);

		json_array_clear(next);
		if (kube_run(v->kube, calls) < 0)
			return -1;
		FOR_ITEMS(call, calls)
			if (take_page(v, call, selector, next) < 0)
				return -1;
	}
	return 0;
}

int inventory_scan(struct inventory *v, const char *selector)
{
	for (int attempt = 1;; attempt++) {
		SCOPE;
		json_t *first = kube_request(v->kube, "GET",
					     format("%s?limit=1&labelSelector=%s",
						    kube_path(v->kube, v->namespace, CLAIM),
						    url_escape(selector)),
					     NULL);
		const char *exact = format("&resourceVersionMatch=Exact&resourceVersion=%s",
					   text_at(first, "metadata.resourceVersion"));

		if (first == NULL)
			return -1;
		json_object_clear(v->objects);
		v->consistent = attempt < SCAN_ATTEMPTS;
		if (list_kinds(v, kube_scanned_kinds(v->kube), selector,
			       v->consistent ? exact : "") == 0)
			break;
		if (!failed_with("stale") || attempt == SCAN_ATTEMPTS)
			return -1;
	}
	/* Read last, so that a deletion that has begun to remove objects is noticed. */
	return inventory_fetch(v, PACK("[s+]", "Namespace/", v->namespace));
}

int inventory_list(struct inventory *v, const char *kinds)
{
	SCOPE;
	const char *key;
	json_t *object;
	void *next;

	json_object_foreach_safe(v->objects, next, key, object) {
		if (key_is(key, kinds))
			json_object_del(v->objects, key);
	}
	if (list_kinds(v, kinds, "", "") < 0)
		return -1;
	FOR_KEYS(kind, v->unreadable)
		if (is_among(kind, kinds))
			return fail("failed", "cannot list %s: %s", kind,
				    member_text(v->unreadable, kind));
	return 0;
}

int inventory_fetch(struct inventory *v, const json_t *keys)
{
	SCOPE;
	json_t *calls = PACK("[]");

	FOR_ITEMS(key, keys)
		json_array_append(
			calls,
			kube_call("GET", kube_path(v->kube, v->namespace, text_of(key)), NULL));
	if (kube_run(v->kube, calls) < 0)
		return -1;
	for (size_t i = 0; i < json_array_size(calls); i++) {
		const json_t *call = json_array_get(calls, i);

		if (kube_succeeded(call))
			inventory_put(v, at(call, "reply"));
		else if (number_at(call, "status") == HTTP_NOT_FOUND)
			json_object_del(v->objects, text_of(json_array_get(keys, i)));
		else
			return kube_fail(call);
	}
	return 0;
}
