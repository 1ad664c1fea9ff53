/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The order of a restore.
 *
 * Preparing creates everything that the pods need, and the workloads at zero replicas.  All claims
 * are bound before any workload or custom resource exists, so no controller can create an empty
 * volume in their place.  Starting sets the captured replica counts.  Custom resources may depend on
 * a webhook that is part of the application, so their refusals are retried after the start, and do not
 * stop the rest.
 */
#include "tools/cmd/app/plan.h"

#define NUDGE_MS 1500u
#define REPEAT_HINT "Inspect the objects with 'kubectl describe', then repeat the command."

json_t *plan_apply(struct plan *p, const char *key)
{
	const json_t *existing = inventory_get(&p->existing, key);
	const char *conflict = plan_conflict(p, key);
	struct kube *k = p->cluster->kube;
	json_t *change, *call;

	if (conflict != NULL) {
		json_object_set(p->refused, key, PACK("{ss+}", "message", "it ", conflict));
		return NULL;
	}
	if (existing == NULL) {
		json_object_del(p->replaced, key);
		return kube_call("POST", kube_path(k, p->mapping.namespace, key_kind(key)),
				 plan_change(p, key));
	}
	if (is_terminating(existing) || has_key(p->replaced, key)) {
		call = is_terminating(existing)
			       ? kube_call("GET", kube_path(k, p->mapping.namespace, key), NULL)
			       : plan_delete(p, key);
		set_at(call, "again", json_true());
		return call;
	}
	change = plan_change(p, key);
	if (change == NULL)
		return NULL;
	call = plan_patch(p, key, change);
	/* Deleting a custom resource could make its operator destroy something. */
	set_at(call, "replaceable",
	       json_boolean(key_is(key, CLAIM)
				    ? p->stopped
				    : key_stage(key) != STAGE_CUSTOM &&
					      !key_is(key, "Namespace " VOLUME " " DEFINITION)));
	return call;
}

static json_t *apply_if_missing(struct plan *p, const char *key)
{
	return inventory_get(&p->existing, key) == NULL ? plan_apply(p, key) : NULL;
}

/* A claim without a volume would be provisioned, which only the running application may cause. */
static json_t *apply_if_bound(struct plan *p, const char *key)
{
	return is_set(text_at(json_object_get(p->wanted, key), "spec.volumeName"))
		       ? plan_apply(p, key)
		       : NULL;
}

static json_t *stage_keys(const struct plan *p, enum stage first, enum stage last)
{
	json_t *keys = PACK("[]");

	FOR_KEYS(key, p->wanted) {
		enum stage stage = key_stage(key);

		if (stage >= first && stage <= last)
			append_text(keys, key);
	}
	return keys;
}

static int run_stage(struct plan *p, enum stage stage, const char *what, plan_step *step)
{
	json_t *keys = stage_keys(p, stage, stage);

	if (json_array_size(keys) > 0)
		cluster_progress(p->cluster,
				 format("applying %s (%zu)", what, json_array_size(keys)));
	return stage < STAGE_CUSTOM ? plan_run(p, keys, step) : plan_try(p, keys, step);
}

/* Discovery lists a kind once its definition is established. */
static int pending_kinds(struct plan *p, json_t *texts)
{
	FOR_KEYS(key, p->wanted) {
		json_t *kind = json_object_get(p->cluster->kube->kinds, key_kind(key));
		json_t *version = at(json_object_get(p->wanted, key), "apiVersion");

		if (has_item(at(kind, "versions"), version))
			json_object_set(kind, "apiVersion", version);
		else
			append_text(texts,
				    format("%s needs API version %s", key, text_of(version)));
	}
	return json_array_size(texts) > 0 ? kube_discover(p->cluster->kube) : 0;
}

/* A claim that the controller sees before its volume waits for the next periodic pass. */
static int pending_volumes(struct plan *p, json_t *texts)
{
	json_t *keys = keys_of(p->wanted, VOLUME);

	if (inventory_fetch(&p->existing, keys) < 0)
		return -1;
	FOR_ITEMS(key, keys)
		if (equal(text_at(inventory_get(&p->existing, text_of(key)), "status.phase"),
			  "Pending"))
			append_text(texts, format("%s is pending", text_of(key)));
	return 0;
}

/* Kubernetes retries a binding only every 15 s, unless the claim changes. */
static json_t *nudge_claim(struct plan *p, const char *key)
{
	json_t *patch = PACK("{}");

	if (!equal(text_at(inventory_get(&p->existing, key), "status.phase"), "Pending"))
		return NULL;
	annotate(patch, NUDGE, time_of(wall_s()));
	return plan_patch(p, key, patch);
}

static int pending_claims(struct plan *p, json_t *texts)
{
	json_t *claims = keys_of(p->wanted, CLAIM), *volumes = keys_of(p->wanted, VOLUME);

	if (inventory_list(&p->existing, CLAIM) < 0 || inventory_fetch(&p->existing, volumes) < 0)
		return -1;
	FOR_ITEMS(key, claims)
		if (is_set(text_at(json_object_get(p->wanted, text_of(key)), "spec.volumeName")) &&
		    !equal(text_at(inventory_get(&p->existing, text_of(key)), "status.phase"),
			   "Bound"))
			append_text(texts, format("%s is not bound", text_of(key)));
	/* Only when the controller has stopped making progress, because a change can also disturb it. */
	if (json_array_size(texts) != p->unbound) {
		p->unbound = json_array_size(texts);
		p->nudge_ns = deadline_after(NUDGE_MS);
	} else if (p->unbound > 0 && monotonic_ns() > p->nudge_ns) {
		if (plan_run(p, claims, nudge_claim) < 0)
			return -1;
		p->nudge_ns = deadline_after(3 * NUDGE_MS);
	}
	/* The volume of a replaced claim still refers to its predecessor. */
	return plan_run(p, volumes, plan_apply);
}

static json_t *delete_obsolete(struct plan *p, const char *key)
{
	return plan_owns(p, key) ? plan_delete(p, key) : NULL;
}

int plan_prepare(struct plan *p, bool standby)
{
	SCOPE;
	json_t *obsolete = plan_obsolete(p);

	p->stopped = true;
	if (run_stage(p, STAGE_DEFINITIONS, "the namespace and definitions", plan_apply) < 0 ||
	    run_stage(p, STAGE_ROLES, "accounts and roles", plan_apply) < 0 ||
	    run_stage(p, STAGE_SETTINGS, "settings and policies", plan_apply) < 0 ||
	    run_stage(p, STAGE_VOLUMES, "volumes", plan_apply) < 0 ||
	    plan_await(p, "the volumes", REPEAT_HINT, pending_volumes) < 0 ||
	    run_stage(p, STAGE_CLAIMS, "claims", apply_if_bound) < 0 ||
	    plan_await(p, "the claims", REPEAT_HINT, pending_claims) < 0)
		return -1;
	/* Before the services, because an obsolete one may hold a wanted node port. */
	if (json_array_size(obsolete) > 0)
		cluster_progress(p->cluster, format("deleting obsolete objects (%zu)",
						    json_array_size(obsolete)));
	/* A repeated failover must not stop the workloads that it has already started. */
	if (plan_run(p, obsolete, delete_obsolete) < 0 ||
	    run_stage(p, STAGE_SERVICES, "services", plan_apply) < 0 ||
	    run_stage(p, STAGE_WORKLOADS, "stopped workloads",
		      standby ? plan_apply : apply_if_missing) < 0)
		return -1;
	return plan_await(p, "the definitions", REPEAT_HINT, pending_kinds);
}

/* Each pass also links objects to the owners that the previous one has created. */
static int pending_objects(struct plan *p, json_t *texts)
{
	size_t before = json_object_size(p->existing.objects);

	if (plan_try(p, keys_of(p->wanted, NULL), plan_apply) < 0)
		return -1;
	if (json_object_size(p->existing.objects) > before)
		append_text(texts, "owner references are incomplete");
	FOR_KEYS(key, p->refused) {
		const json_t *refusal = json_object_get(p->refused, key);

		if (number_at(refusal, "status") >= HTTP_SERVER_ERROR)
			append_text(texts, format("%s: %s", key, text_at(refusal, "message")));
	}
	return 0;
}

int plan_start(struct plan *p)
{
	SCOPE;

	p->stopped = false;
	if (run_stage(p, STAGE_CUSTOM, "other resources", plan_apply) < 0 ||
	    plan_run(p, stage_keys(p, STAGE_ROLES, STAGE_SERVICES), plan_apply) < 0 ||
	    run_stage(p, STAGE_WORKLOADS, "running workloads", plan_apply) < 0 ||
	    plan_try(p, keys_of(p->wanted, "Pod"), plan_apply) < 0 ||
	    run_stage(p, STAGE_RUNNING, "pods, autoscalers and quotas", plan_apply) < 0 ||
	    (plan_await(p, "the remaining objects", REPEAT_HINT, pending_objects) < 0 &&
	     !(failed_with("timeout") && json_object_size(p->refused) > 0)))
		return -1;
	return 0;
}

int plan_create_missing(struct plan *p, const char *keys)
{
	json_t *missing = PACK("[]");

	FOR_KEYS(key, p->wanted)
		if (is_among(key, keys))
			append_text(missing, key);
	return plan_try(p, missing, apply_if_missing);
}
