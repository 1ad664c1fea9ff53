/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reading and writing Kubernetes objects.
 *
 * An object that the operator creates carries a digest of what was wanted, so that it is written again only
 * when that changes.  Replacements name the version that was read.  A second operator, as on a node that is
 * cut off, therefore fails instead of overwriting newer state.
 */
#include <ctype.h>

#include "tools/cmd/operator/operator.h"

#define ANNOTATION_DIGEST "twinshore/digest"
#define DIGEST_DIGITS 16u
#define SUFFIX_DIGITS 5u

void operator_log(const char *fmt, ...)
{
	char line[1024];
	va_list ap;

	va_start(ap, fmt);
	format_escaped(line, sizeof(line), fmt, ap);
	va_end(ap);
	fprintf(stderr, "twinshore-operator: %s\n", line);
}

const char *object_name(const struct pass *p, const char *suffix)
{
	return format("%s-%s", p->release, suffix);
}

const char *object_path(const struct pass *p, const char *resource, const char *name)
{
	const char *api = equal(resource, "statefulsets")	    ? "apis/apps/v1"
			  : equal(resource, "poddisruptionbudgets") ? "apis/policy/v1"
								    : "api/v1";

	return format("/%s/namespaces/%s/%s%s%s", api, p->namespace, resource,
		      is_set(name) ? "/" : "", or_else(name, ""));
}

json_t *object_cached(const struct pass *p, const char *resource, const char *name)
{
	return json_object_get(p->objects, format("%s/%s", resource, name));
}

int object_get(struct pass *p, const char *path, json_t **ret)
{
	*ret = kube_request(p->kube, "GET", path, NULL);
	return *ret != NULL || failed_with("not_found") ? 0 : -1;
}

const char *label_at(const json_t *object, const char *key)
{
	return member_text(at(object, "metadata.labels"), key);
}

static json_t *list(struct pass *p, const char *path, const json_t *labels)
{
	const char *selector = "";

	FOR_KEYS(key, (json_t *)labels)
	selector = format("%s%s%s=%s", selector, is_set(selector) ? "," : "", key,
			  member_text(labels, key));
	return kube_request(p->kube, "GET",
			    format("%s?labelSelector=%s", path, url_escape(selector)), NULL);
}

static int load_managed(struct pass *p, const char *resource)
{
	json_t *found =
		list(p, object_path(p, resource, ""), PACK("{ss}", LABEL_MANAGED, p->release));

	FOR_ITEMS(item, at(found, "items"))
	json_object_set(p->objects, format("%s/%s", resource, text_at(item, "metadata.name")),
			item);
	return found != NULL ? 0 : -1;
}

int objects_load(struct pass *p)
{
	json_t *pods, *nodes;

	p->objects = PACK("{}");
	p->pods = PACK("{}");
	p->selected = PACK("{}");
	p->nodes = PACK("{}");
	p->owner = kube_request(p->kube, "GET",
				object_path(p, "configmaps", object_name(p, "operator")), NULL);
	if (p->owner == NULL || load_managed(p, "configmaps") < 0 ||
	    load_managed(p, "poddisruptionbudgets") < 0)
		return -1;
	pods = list(p, object_path(p, "pods", ""), at(p->settings, "podLabels"));
	FOR_ITEMS(pod, at(pods, "items"))
	json_object_set(p->pods, label_at(pod, "app.kubernetes.io/component"), pod);
	if (pods == NULL || !p->managed)
		return pods != NULL ? 0 : -1;
	if (load_managed(p, "secrets") < 0 || load_managed(p, "statefulsets") < 0)
		return -1;
	nodes = list(p, "/api/v1/nodes", at(p->settings, "nodeSelector"));
	FOR_ITEMS(node, at(nodes, "items"))
	json_object_set(p->selected, text_at(node, "metadata.name"), node);
	json_object_update(p->nodes, p->selected);
	return nodes != NULL ? 0 : -1;
}

int object_ensure(struct pass *p, const char *resource, const char *name, json_t *body, bool owned)
{
	json_t *old = object_cached(p, resource, name), *written;
	const char *digest;

	set_text(body, "metadata.name", name);
	set_text(body, "metadata.labels." LABEL_MANAGED, p->release);
	if (owned)
		set_at(body, "metadata.ownerReferences",
		       json_pack("[{ss ss sO sO}]", "apiVersion", "v1", "kind", "ConfigMap", "name",
				 at(p->owner, "metadata.name"), "uid",
				 at(p->owner, "metadata.uid")));
	digest = digest_of(serialize(body), DIGEST_DIGITS);
	if (equal(text_at(old, "metadata.annotations." ANNOTATION_DIGEST), digest))
		return 0;
	set_text(body, "metadata.annotations." ANNOTATION_DIGEST, digest);
	if (old != NULL)
		set_text(body, "metadata.resourceVersion",
			 text_at(old, "metadata.resourceVersion"));
	written = kube_request(p->kube, old != NULL ? "PUT" : "POST",
			       object_path(p, resource, old != NULL ? name : ""), body);
	return json_object_set(p->objects, format("%s/%s", resource, name), written);
}

int object_delete(struct pass *p, const char *resource, const char *name)
{
	return kube_request(p->kube, "DELETE", object_path(p, resource, name), NULL) != NULL ||
			       failed_with("not_found")
		       ? 0
		       : -1;
}

int object_label(struct pass *p, const char *path, const json_t *object, const char *key,
		 const char *value, bool unchanged)
{
	json_t *patch = PACK("{s{s{ss?}}}", "metadata", "labels", key, value);

	if (equal(label_at(object, key), or_else(value, "")))
		return 0;
	if (unchanged)
		set_text(patch, "metadata.resourceVersion",
			 text_at(object, "metadata.resourceVersion"));
	return kube_request(p->kube, "PATCH", path, patch) != NULL ? 0 : -1;
}

int node_get(struct pass *p, const char *name, json_t **ret)
{
	*ret = NULL;
	if (is_set(name) && !has_key(p->nodes, name)) {
		if (object_get(p, format("/api/v1/nodes/%s", url_escape(name)), ret) < 0)
			return -1;
		json_object_set(p->nodes, name, *ret != NULL ? *ret : json_null());
	}
	if (json_is_object(json_object_get(p->nodes, name)))
		*ret = json_object_get(p->nodes, name);
	return 0;
}

bool is_ready(const json_t *object)
{
	FOR_ITEMS(condition, at(object, "status.conditions"))
	if (equal(text_at(condition, "type"), "Ready"))
		return equal(text_at(condition, "status"), "True");
	return false;
}

json_t *pod_of(const struct pass *p, const json_t *site)
{
	return json_object_get(p->pods, format("site-%s", text_at(site, "name")));
}

bool pod_is_running(const json_t *pod)
{
	FOR_ITEMS(container, at(pod, "status.containerStatuses"))
	if (equal(text_at(container, "name"), "site"))
		return at(container, "state.running") != NULL;
	return false;
}

const char *plain_name(const char *text, size_t bytes_max)
{
	char *name = format("%.*s", (int)bytes_max, text);

	for (char *c = name; *c != '\0'; c++)
		*c = isalnum((unsigned char)*c) ? (char)tolower((unsigned char)*c) : '-';
	return name;
}

const char *zone_of(const json_t *node, const char *label)
{
	const char *value = label_at(node, label);

	if (equal(value, plain_name(value, SITE_NAME_BYTES_MAX)))
		return value;
	return format("%s-%s", plain_name(value, SITE_NAME_BYTES_MAX - SUFFIX_DIGITS - 1),
		      digest_of(value, SUFFIX_DIGITS));
}
