/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The taint that keeps new pods off a node that is fenced but still Ready.
 *
 * The driver's controllers set and remove it, and a hook of the chart removes it when they go away.  A merge
 * patch replaces the whole list of taints, so each change is conditional on the Node's resourceVersion.
 */
#include "tools/lib/kube/node_taint.h"

#define CLEAR_MS 60000u

/* Two releases in one cluster must not remove each other's taints. */
static const char *key_for(const char *driver)
{
	return equal(driver, "csi.twinshore") ? "twinshore/fenced"
					      : format("twinshore/fenced-%s", digest_of(driver, 8));
}

const char *node_leases_path(const char *driver, const char *namespace)
{
	return format(LEASES_FORMAT "?labelSelector=%s", url_escape(namespace),
		      url_escape(format(NODE_LEASE_LABEL "=%s", driver)));
}

const json_t *node_taint_of(const json_t *node, const char *driver)
{
	FOR_ITEMS(taint, at(node, "spec.taints"))
		if (equal(text_at(taint, "key"), key_for(driver)))
			return taint;
	return NULL;
}

json_t *node_taint_call(const json_t *node, const char *driver, const char *value)
{
	json_t *taints = PACK("[]");

	FOR_ITEMS(taint, at(node, "spec.taints"))
		if (!equal(text_at(taint, "key"), key_for(driver)))
			json_array_append(taints, taint);
	if (value != NULL)
		json_array_append(taints, PACK("{ss ss ss}", "key", key_for(driver), "value", value,
					       "effect", "NoSchedule"));
	return kube_call("PATCH",
			 format("/api/v1/nodes/%s", url_escape(text_at(node, "metadata.name"))),
			 PACK("{s{sO} s{sO}}", "metadata", "resourceVersion",
			      at(node, "metadata.resourceVersion"), "spec", "taints", taints));
}

int node_taints_clear(struct kube *k, const char *driver, const char *namespace)
{
	struct backoff backoff = {deadline_after(CLEAR_MS)};

	if (kube_request(k, "DELETE", node_leases_path(driver, namespace), NULL) == NULL)
		return -1;
	do {
		SCOPE;
		json_t *nodes = kube_request(k, "GET", "/api/v1/nodes", NULL), *calls = PACK("[]");

		FOR_ITEMS(node, at(nodes, "items"))
			if (node_taint_of(node, driver) != NULL)
				json_array_append(calls, node_taint_call(node, driver, NULL));
		if (nodes == NULL || kube_run(k, calls) < 0)
			return -1;
		if (json_array_size(calls) == 0)
			return 0;
		FOR_ITEMS(call, calls)
			if (!kube_succeeded(call) && number_at(call, "status") != HTTP_CONFLICT &&
			    number_at(call, "status") != HTTP_NOT_FOUND)
				return kube_fail(call);
	} while (backoff_wait(&backoff));
	return fail("timeout", "cannot remove the taint %s: the nodes keep changing",
		    key_for(driver));
}
