/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The pods of the sites: getting them onto their nodes, and replacing those of an earlier template.
 *
 * Karpenter ignores the budget of a pod that tolerates its taint, and a toleration cannot make an exception.  A
 * pod that waits for its node is therefore given a toleration for each of the node's other taints.
 *
 * An outdated pod that cannot start is replaced at once.  With sites.rollingUpdate, the running ones are too: one
 * at a time, while all sites are ready and no node is being drained, after the updated ones have audited and
 * repaired their stores, and only if the engine finds it safe to stop.
 */
#include "tools/cmd/operator/nodes.h"

static const json_t *container_of_site(const json_t *pod)
{
	FOR_ITEMS(container, at(pod, "status.containerStatuses"))
	if (equal(text_at(container, "name"), "site"))
		return container;
	return NULL;
}

bool pod_is_failing(const json_t *pod)
{
	const char *reason = text_at(container_of_site(pod), "state.waiting.reason");

	return is_set(reason) &&
	       is_among(reason, "CrashLoopBackOff ImagePullBackOff InvalidImageName");
}

int pod_exit_status(const json_t *pod)
{
	return (int)number_at(container_of_site(pod), pod_is_failing(pod)
							      ? "lastState.terminated.exitCode"
							      : "state.terminated.exitCode");
}

int pod_delete(struct pass *p, const json_t *pod)
{
	if (is_terminating(pod) ||
	    kube_request(p->kube, "DELETE", object_path(p, "pods", text_at(pod, "metadata.name")),
			 PACK("{s{sO}}", "preconditions", "uid", at(pod, "metadata.uid"))) != NULL)
		return 0;
	return failed_with("not_found") ? 0 : -1;
}

static int tolerate_taints(struct pass *p, const json_t *pod, const json_t *node)
{
	json_t *tolerations = copy_of(at(pod, "spec.tolerations"));

	FOR_ITEMS(taint, at(node, "spec.taints"))
	{
		json_t *toleration = PACK("{sO ss}", "key", at(taint, "key"), "operator", "Exists");

		if (!taint_announces_removal(taint) && !has_item(tolerations, toleration))
			json_array_append(tolerations, toleration);
	}
	if (json_equal(tolerations, at(pod, "spec.tolerations")))
		return 0;
	return kube_request(p->kube, "PATCH", object_path(p, "pods", text_at(pod, "metadata.name")),
			    PACK("{s{sO}}", "spec", "tolerations", tolerations)) != NULL
		       ? 0
		       : -1;
}

static bool is_outdated(const json_t *pod, const json_t *sets)
{
	const char *owner = text_at(json_array_get(at(pod, "metadata.ownerReferences"), 0), "uid");

	FOR_ITEMS(set, at(sets, "items"))
	if (equal(text_at(set, "metadata.uid"), owner))
		return number_at(set, "status.observedGeneration") ==
			       number_at(set, "metadata.generation") &&
		       !equal(text_at(set, "status.updateRevision"),
			      label_at(pod, "controller-revision-hash"));
	return false;
}

/* An outdated site may have the only good copy of what an updated one has lost. */
static bool stores_are_sound(struct pass *p, const json_t *outdated)
{
	FOR_ITEMS(site, p->sites)
	{
		const char *name = text_at(site, "name");
		const Adm__Response *answer;
		const Adm__Store *store;

		if (has_item(outdated, site))
			continue;
		answer = admin_ask(p, site, REQUEST_OF(STATUS, status), ADM__RESPONSE__BODY_STATUS);
		store = answer != NULL ? answer->status->store : NULL;
		if (store == NULL)
			event_record(p, "ConfigMap", p->owner, false, "UpdateWaiting",
				     format("the update continues when site %s answers", name));
		else if (store->audit_percent != 0)
			event_record(p, "ConfigMap", p->owner, false, "UpdateWaiting",
				     format("site %s is auditing its store: %u%%", name,
					    store->audit_percent / 10 * 10));
		else if (is_set(store->repair_obstacle))
			event_warn(
				p, "UpdateBlocked",
				format("at site %s, %s. To go on with the loss, delete the outdated "
				       "pods one at a time",
				       name, store->repair_obstacle));
		else if (store->repairs != 0)
			event_record(p, "ConfigMap", p->owner, false, "UpdateWaiting",
				     format("site %s is repairing %u of its groups", name,
					    store->repairs));
		else
			continue;
		return false;
	}
	return true;
}

static int roll(struct pass *p, const json_t *outdated)
{
	const char *obstacle;
	json_t *node;

	FOR_ITEMS(site, p->sites)
	{
		const json_t *pod = pod_of(p, site);

		if (node_get(p, text_at(pod, "spec.nodeName"), &node) < 0)
			return -1;
		if (is_ready(pod) && !is_terminating(pod) && !node_is_cordoned(node))
			continue;
		event_record(
			p, "ConfigMap", p->owner, false, "UpdateWaiting",
			format("the update continues when site %s is ready on an uncordoned node",
			       text_at(site, "name")));
		return 0;
	}
	if (!stores_are_sound(p, outdated))
		return 0;
	FOR_ITEMS(site, outdated)
	{
		if (budget_prepare_restart(p, site, &obstacle)) {
			event_record(
				p, "Pod", pod_of(p, site), false, "SiteUpdating",
				format("restarting site %s to update it", text_at(site, "name")));
			return pod_delete(p, pod_of(p, site));
		}
		if (obstacle == NULL)
			break;
		event_warn(p, "UpdateBlocked",
			   format("cannot restart site %s: %s", text_at(site, "name"), obstacle));
	}
	return 0;
}

int pods_reconcile(struct pass *p)
{
	json_t *outdated = PACK("[]"),
	       *sets = kube_request(
		       p->kube, "GET",
		       format("%s?labelSelector=%s", object_path(p, "statefulsets", ""),
			      url_escape(format("app.kubernetes.io/instance=%s", p->release))),
		       NULL);
	int rc = sets != NULL ? 0 : -1;

	FOR_ITEMS(site, p->sites)
	{
		const json_t *pod = pod_of(p, site);
		bool unscheduled = pod != NULL && !is_set(text_at(pod, "spec.nodeName"));

		if (is_outdated(pod, sets) && (unscheduled || pod_is_failing(pod)))
			rc |= pod_delete(p, pod);
		else if (is_outdated(pod, sets))
			json_array_append(outdated, site);
		else if (unscheduled && flag(p->settings, "tolerateTaints"))
			rc |= tolerate_taints(p, pod, node_of(p, site));
	}
	return rc == 0 && json_array_size(outdated) > 0 && flag(p->settings, "rollingUpdate")
		       ? roll(p, outdated)
		       : rc;
}
