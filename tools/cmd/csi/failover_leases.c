/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finding lost nodes by their Leases.
 *
 * We list the Leases once a round and time their changes by our own clock.  All of them change between two
 * rounds, so a watch would transfer no less.  They also all stand still while the API server is in trouble, so
 * a failed or slow round restarts their clocks.  Kubelet's Lease and our pods are read only for a node whose
 * Lease has expired, and failover_rules.c weighs them.
 */
#include "tools/cmd/csi/failover_leases.h"

#include <ctype.h>

#include "tools/cmd/csi/failover_pods.h"
#include "tools/cmd/csi/failover_rules.h"

#define SLOW_ROUND_MS 2000
#define RELEVANT_MS 60000 /* by then, Kubernetes has judged the node */
#define DIGEST_DIGITS 16U

static int64_t now_ms(void)
{
	return (int64_t)(monotonic_ns() / MS_NS);
}

json_t *leases_observe(const struct leases *l, json_t *seen)
{
	int64_t began_ms = now_ms(), read_ms;
	json_t *before = scoped(json_copy(seen)), *expired = PACK("[]"), *list = NULL;

	json_object_clear(seen);
	if (controller_lease_renew(l) == 0)
		list = kube_request(l->kube, "GET", node_leases_path(l->driver, l->namespace),
				    NULL);
	read_ms = now_ms();
	FOR_ITEMS(lease, at(list, "items"))
	{
		const char *node = text_at(lease, "spec.holderIdentity");
		const char *renewed = text_at(lease, "spec.renewTime");
		json_t *entry = json_object_get(before, node);
		int64_t age_ms;

		if (entry == NULL || !equal(text_at(entry, "renewed"), renewed) ||
		    read_ms - began_ms >= SLOW_ROUND_MS)
			entry = PACK("{ss sI}", "renewed", renewed, "changed_ms",
				     (json_int_t)read_ms);
		age_ms = read_ms - number_at(entry, "changed_ms");
		set_at(entry, "age_ms", json_integer(age_ms));
		json_object_set(seen, node, entry);
		if (is_set(node) && age_ms >= LEASE_EXPIRY_MS && age_ms < RELEVANT_MS)
			append_text(expired, node);
	}
	return list != NULL ? expired : NULL;
}

bool leases_expiry_is_new(json_t *seen, const char *node)
{
	json_t *entry = json_object_get(seen, node);

	return !has_key(entry, "noticed") && json_object_set(entry, "noticed", json_true()) == 0;
}

/* Returns their digest. */
static const char *read_both(const struct leases *l, const char *node, json_t **ret_own,
			     json_t **ret_kubelet)
{
	if (get_optional(l->kube, node_lease_path(l, node), ret_own) < 0 ||
	    get_optional(l->kube, format(LEASES_FORMAT "/%s", "kube-node-lease", url_escape(node)),
			 ret_kubelet) < 0)
		return NULL;
	return digest_of(format("%s %s", text_at(*ret_own, "spec.renewTime"),
				text_at(*ret_kubelet, "spec.renewTime")),
			 DIGEST_DIGITS);
}

const char *leases_digest(const struct leases *l, const char *node)
{
	json_t *own, *kubelet;

	return read_both(l, node, &own, &kubelet);
}

static json_t *own_pods(const struct leases *l, const char *node)
{
	return at(
		kube_request(
			l->kube, "GET",
			format("/api/v1/namespaces/%s/pods?labelSelector=%s&fieldSelector=spec.nodeName%%3D%s",
			       l->namespace, url_escape("app.kubernetes.io/name=twinshore"),
			       url_escape(node)),
			NULL),
		"items");
}

static bool is_component(const json_t *pod, const char *component)
{
	return equal(member_text(at(pod, "metadata.labels"), "app.kubernetes.io/component"),
		     component);
}

static bool runs(const json_t *pods, const char *component)
{
	FOR_ITEMS(pod, pods)
	if (is_component(pod, component) && is_ready(pod) && !is_terminating(pod))
		return true;
	return false;
}

const char *leases_objection(const struct leases *l, json_t *seen, const json_t *attached,
			     const char *node, const char **ret_digest)
{
	const json_t *entry = json_object_get(seen, node);
	json_t *pods = own_pods(l, node), *own = NULL, *kubelet = NULL;
	struct lease_facts f = {.others = 1, .others_renewed = 1}; /* this controller */

	*ret_digest = pods != NULL ? read_both(l, node, &own, &kubelet) : NULL;
	if (*ret_digest == NULL)
		return NULL;
	if (equal(text_at(own, "spec.renewTime"), text_at(entry, "renewed")))
		f.age_ms = number_at(entry, "age_ms");
	f.has_kubelet_lease = kubelet != NULL;
	f.kubelet_later_ms = lease_renewed_ms(kubelet) - lease_renewed_ms(own);
	f.pods_run = runs(pods, "node") && runs(pods, "supervisor");
	FOR_KEYS(other, seen)
	{
		int64_t age_ms = number_at(json_object_get(seen, other), "age_ms");

		if (equal(other, node) || !has_key(attached, other) || age_ms >= RELEVANT_MS)
			continue;
		f.others++;
		f.others_renewed += age_ms < LEASE_EXPIRY_MS / 2;
	}
	return failover_lease_objection(&f);
}

/* As the sidecars spell the names of their Leases and of themselves. */
static const char *sanitized(const char *name)
{
	char *text = format("%s", name);

	for (char *c = text; *c != '\0'; c++)
		*c = isalnum((unsigned char)*c) ? *c : '-';
	return text;
}

/* A sidecar's identity is its host name, which is the node's if it uses the host's network. */
static bool has_identity(const json_t *pod, const json_t *node, const char *identity)
{
	const char *host = member_text(at(node, "metadata.labels"), "kubernetes.io/hostname");

	if (!json_is_true(at(pod, "spec.hostNetwork")))
		return equal(identity, sanitized(text_at(pod, "metadata.name")));
	return equal(identity, sanitized(host)) ||
	       equal(identity, format("%.*s", (int)strcspn(host, "."), host));
}

int leases_depose_attacher(const struct leases *l, const json_t *node)
{
	const char *path = format(LEASES_FORMAT "/external-attacher-leader-%s", l->namespace,
				  sanitized(l->driver));
	json_t *pods = own_pods(l, text_at(node, "metadata.name")), *lease, *call = NULL;

	if (pods == NULL || get_optional(l->kube, path, &lease) < 0)
		return -1;
	FOR_ITEMS(pod, pods)
	if (is_component(pod, "controller") && is_set(text_at(lease, "spec.holderIdentity")) &&
	    has_identity(pod, node, text_at(lease, "spec.holderIdentity")))
		call = kube_call("PATCH", path,
				 PACK("{s{sO} s{ss}}", "metadata", "resourceVersion",
				      at(lease, "metadata.resourceVersion"), "spec",
				      "holderIdentity", ""));
	return call != NULL && run_conditional(l->kube, call) < 0 ? -1 : 0;
}
