/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stopping an application, and waiting for it to be ready.
 *
 * The volumes' reclaim policy becomes Retain first, so nothing that follows can delete data.  An
 * operator may scale its workloads up again until it has itself stopped, so each poll repeats the
 * step, unowned workloads first.  The application has stopped when its pods and the attachments of
 * its volumes are gone.  An attachment that remained would keep a revoked token after a failback.
 */
#include "tools/cmd/app/plan.h"

#define ATTACHMENT "VolumeAttachment.storage.k8s.io"
#define OWNER_DEPTH_MAX 8

static bool is_part(const struct plan *p, const char *key)
{
	for (int depth = 0; is_set(key) && depth < OWNER_DEPTH_MAX; depth++) {
		if (plan_owns(p, key) || (p->overwrite && has_key(p->wanted, key)))
			return true;
		key = controller_of(inventory_get(&p->existing, key));
	}
	return false;
}

static json_t *stop_object(struct plan *p, const char *key)
{
	json_t *o = inventory_get(&p->existing, key), *stopped = copy_of(o), *patch;
	const char *controller = controller_of(o);

	if (o == NULL || is_finished(o) ||
	    !(key_is(key, VOLUME) ? plan_has_volume(p, o) : is_part(p, key)))
		return NULL;
	if (key_is(controller, "CronJob.batch"))
		return plan_delete(p, key);
	/* A StatefulSet does not scale down past a pod that is not ready. */
	if (key_is(key, "Pod") &&
	    (!key_is(controller, WORKLOAD_KINDS) ||
	     (key_is(controller, "StatefulSet.apps") && !has_condition(o, "Ready"))))
		return plan_delete(p, key);
	if (key_is(controller, WORKLOAD_KINDS))
		return NULL;
	object_stop(stopped);
	patch = merge_patch(o, stopped);
	return json_object_size(patch) > 0 ? plan_patch(p, key, patch) : NULL;
}

static json_t *stop_unowned(struct plan *p, const char *key)
{
	return is_set(controller_of(inventory_get(&p->existing, key))) ? NULL : stop_object(p, key);
}

static bool uses_group(const struct plan *p, const json_t *pod)
{
	FOR_ITEMS(volume, at(pod, "spec.volumes")) {
		const json_t *claim = inventory_get(
			&p->existing,
			format(CLAIM "/%s", text_at(volume, "persistentVolumeClaim.claimName")));

		if (plan_has_volume(p, claim_volume(p->existing.objects, claim)))
			return true;
	}
	return false;
}

static int pending_stop(struct plan *p, json_t *texts)
{
	json_t *workloads;

	if (inventory_list(&p->existing, WORKLOAD_KINDS " Pod " ATTACHMENT) < 0 ||
	    group_confirm(p->group) < 0)
		return -1;
	FOR_KEYS(key, p->existing.objects) {
		const json_t *o = inventory_get(&p->existing, key);

		if (key_is(key, "Pod") && !is_finished(o) && (is_part(p, key) || uses_group(p, o)))
			append_text(
				texts,
				format(is_part(p, key)
					       ? "%s has not ended"
					       : "%s uses a volume but is not part of the application",
				       key));
		if (key_is(key, WORKLOAD_KINDS) && stop_object(p, key) != NULL)
			append_text(texts, format("%s is not scaled down", key));
		if (key_is(key, ATTACHMENT) &&
		    plan_has_volume(
			    p,
			    inventory_get(&p->existing,
					  format(VOLUME "/%s",
						 text_at(o, "spec.source.persistentVolumeName")))))
			append_text(texts, format("a volume is attached to node %s",
						  text_at(o, "spec.nodeName")));
	}
	workloads = keys_of(p->existing.objects, WORKLOAD_KINDS);
	if (plan_run(p, workloads, stop_unowned) < 0 || plan_run(p, workloads, stop_object) < 0)
		return -1;
	return plan_run(p, keys_of(p->existing.objects, "Pod"), stop_object);
}

static json_t *set_state(struct plan *p, const char *key, const char *state)
{
	json_t *patch = PACK("{}");

	if (!plan_owns(p, key) ||
	    is_among(annotation(plan_namespace(p), STATE), format(PHASE_STOPPED " %s", state)))
		return NULL;
	annotate(patch, STATE, state);
	return plan_patch(p, key, patch);
}

static json_t *mark_stopping(struct plan *p, const char *key)
{
	return set_state(p, key, PHASE_STOPPING);
}

static json_t *mark_stopped(struct plan *p, const char *key)
{
	return set_state(p, key, PHASE_STOPPED);
}

int workloads_stop(struct plan *p)
{
	json_t *namespace = keys_of(p->existing.objects, "Namespace");

	if (plan_run(p, namespace, mark_stopping) < 0 || inventory_list(&p->existing, VOLUME) < 0 ||
	    plan_run(p, keys_of(p->existing.objects, VOLUME), stop_object) < 0 ||
	    plan_await(
		    p, "the application to stop",
		    "Pause any operator or GitOps tool that restarts it, taint dead nodes as out-of-service, and repeat the command.",
		    pending_stop) < 0)
		return -1;
	return plan_run(p, namespace, mark_stopped);
}

static int pending_ready(struct plan *p, json_t *texts)
{
	if (inventory_list(&p->existing, SCALED_KINDS " DaemonSet.apps Pod") < 0)
		return -1;
	FOR_KEYS(key, p->wanted)
		if (!object_is_ready(inventory_get(&p->existing, key)))
			append_text(texts, format("%s is not ready", key));
	return 0;
}

int workloads_await_ready(struct plan *p)
{
	return plan_await(
		p, "the application to be ready",
		"All objects and volumes are in place. Inspect the pods with 'kubectl describe'.",
		pending_ready);
}
