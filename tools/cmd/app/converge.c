/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Changing many objects safely.
 *
 * Every patch and deletion names the resourceVersion that it was computed from.  If the object has
 * changed, we read it again, confirm that the group has not moved, and compute the step anew.  This
 * order replaces a lock.  A failover changes the group's owner before it starts any workload, so an
 * agent that is still stopping the same workloads either sees the new owner or gets a conflict.
 */
#include "tools/cmd/app/plan.h"

#define BATCH_CALLS 256u
#define SETTLE_MS 120000u
#define REMINDER_MS 15000u

json_t *plan_patch(const struct plan *p, const char *key, json_t *patch)
{
	set_text(patch, "metadata.resourceVersion",
		 text_at(inventory_get(&p->existing, key), "metadata.resourceVersion"));
	return kube_call("PATCH", kube_path(p->cluster->kube, p->mapping.namespace, key), patch);
}

json_t *plan_delete(struct plan *p, const char *key)
{
	const json_t *o = inventory_get(&p->existing, key);
	/* Anything else might own claims. */
	bool cascade = key_is(
		key,
		"Deployment.apps ReplicaSet.apps DaemonSet.apps CronJob.batch Job.batch Pod Service Secret ConfigMap Namespace " CLAIM
		" " VOLUME " " CLUSTER_BINDING);

	if (o == NULL || is_terminating(o))
		return NULL;
	return kube_call("DELETE", kube_path(p->cluster->kube, p->mapping.namespace, key),
			 PACK("{ss s{ss}}", "propagationPolicy", cascade ? "Background" : "Orphan",
			      "preconditions", "resourceVersion",
			      text_at(o, "metadata.resourceVersion")));
}

bool plan_needs_replacement(const json_t *call)
{
	const char *message = kube_message(call);

	return json_is_true(at(call, "replaceable")) && number_at(call, "status") == HTTP_INVALID &&
	       (strstr(message, "immutable") != NULL || strstr(message, ": Forbidden: ") != NULL ||
		strstr(message, "not change") != NULL);
}

/* Returns whether the object needs another step. */
static bool take_result(struct plan *p, const char *key, json_t *call)
{
	int64_t status = number_at(call, "status");

	if (kube_succeeded(call) && !has_key(call, "again")) {
		if (equal(text_at(call, "method"), "DELETE"))
			json_object_del(p->existing.objects, key);
		else
			inventory_put(&p->existing, at(call, "reply"));
		return false;
	}
	json_object_set(
		p->refused, key,
		PACK("{sI ss}", "status", (json_int_t)status, "message",
		     kube_succeeded(call) ? "it is still being deleted" : kube_message(call)));
	if (plan_needs_replacement(call))
		return json_object_set(p->replaced, key, json_true()) == 0;
	return kube_succeeded(call) || status == HTTP_CONFLICT || status == HTTP_NOT_FOUND;
}

static int run_batch(struct plan *p, const json_t *keys, size_t first, plan_step *step,
		     json_t *again)
{
	SCOPE;
	json_t *calls = PACK("[]");

	for (size_t i = first; i < MIN(first + BATCH_CALLS, json_array_size(keys)); i++) {
		json_t *key = json_array_get(keys, i), *call;

		json_object_del(p->refused, text_of(key));
		call = step(p, text_of(key));
		if (call != NULL && json_object_set(call, "key", key) == 0)
			json_array_append(calls, call);
	}
	if (json_array_size(calls) == 0)
		return 0;
	if (group_confirm(p->group) < 0 || kube_run(p->cluster->kube, calls) < 0)
		return -1;
	FOR_ITEMS(call, calls)
		if (take_result(p, text_at(call, "key"), call))
			json_array_append(again, at(call, "key"));
	return 0;
}

int plan_try(struct plan *p, json_t *keys, plan_step *step)
{
	SCOPE;
	struct backoff backoff = {deadline_after(MIN(SETTLE_MS, p->cluster->wait_ms))};

	for (int round = 0;; round++) {
		json_t *again = PACK("[]");

		for (size_t first = 0; first < json_array_size(keys); first += BATCH_CALLS)
			if (run_batch(p, keys, first, step, again) < 0)
				return -1;
		if (json_array_size(again) == 0 || (round > 0 && !backoff_wait(&backoff)))
			return 0;
		if (inventory_fetch(&p->existing, again) < 0)
			return -1;
		keys = again;
	}
}

int plan_check_refusals(const struct plan *p)
{
	json_t *texts = PACK("[]");

	FOR_KEYS(key, p->refused)
		append_text(texts, format("%s: %s", key,
					  text_at(json_object_get(p->refused, key), "message")));
	if (json_array_size(texts) == 0)
		return 0;
	return fail_hint(
		"rejected",
		"Remove the cause or pass --exclude KIND/NAME, then repeat the command to continue.",
		"cannot change %s in cluster %s: %s", p->mapping.namespace, p->cluster->name,
		summarize(texts));
}

/* A server error usually comes from a webhook that is restarting. */
int plan_run(struct plan *p, json_t *keys, plan_step *step)
{
	struct backoff backoff = {deadline_after(MIN(SETTLE_MS, p->cluster->wait_ms))};

	for (;;) {
		bool refused = false, lasting = false;

		if (plan_try(p, keys, step) < 0)
			return -1;
		FOR_ITEMS(key, keys) {
			const json_t *refusal = json_object_get(p->refused, text_of(key));

			refused |= refusal != NULL;
			lasting |=
				refusal != NULL && number_at(refusal, "status") < HTTP_SERVER_ERROR;
		}
		if (!refused)
			return 0;
		if (lasting || !backoff_wait(&backoff))
			return plan_check_refusals(p);
	}
}

int plan_await(struct plan *p, const char *what, const char *hint,
	       int (*pending)(struct plan *p, json_t *texts))
{
	struct backoff backoff = {deadline_after(p->cluster->wait_ms)};
	uint64_t remind_ns = deadline_after(REMINDER_MS);

	cluster_progress(p->cluster, format("waiting for %s", what));
	for (;;) {
		SCOPE;
		json_t *texts = PACK("[]");

		if (pending(p, texts) < 0)
			return -1;
		if (json_array_size(texts) == 0)
			return 0;
		if (!backoff_wait(&backoff))
			return fail_hint("timeout", hint,
					 "timed out waiting for %s in cluster %s: %s", what,
					 p->cluster->name, summarize(texts));
		if (monotonic_ns() > remind_ns) {
			cluster_progress(p->cluster, format("still waiting: %s", summarize(texts)));
			remind_ns = deadline_after(REMINDER_MS);
		}
	}
}
