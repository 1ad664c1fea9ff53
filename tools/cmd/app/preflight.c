/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Asking the target whether it would accept a recovery.
 *
 * Each call that the recovery would make is sent as a server-side dry run, which passes through validation,
 * quotas, admission policies and webhooks.  Workloads are tried both stopped and running, as they are applied,
 * and so is one pod of each.
 *
 * A dry run stores nothing, so the server cannot judge a call that depends on an earlier one, such as an object
 * in a namespace that does not exist yet.  Those are reported as unchecked.  We cannot recognize every such
 * dependency, so only plans and relocations ask: a wrong refusal must never hold up a failover.
 */
#include "tools/cmd/app/preflight.h"

#include <inttypes.h>

#define SECURITY_LEVEL "pod-security.kubernetes.io/enforce"
#define DEFAULT_ACCOUNT "ServiceAccount/default"
#define ACCOUNT_WAIT_MS 10000u

struct preflight {
	struct plan *plan;
	bool dry_run;
	json_t *obsolete;
	json_t *refused, *unchecked; /* key: the reason */
};

void preflight_note(struct recovery *r, const char *text)
{
	if (!has_key(r->report, "unchecked"))
		set_at(r->report, "unchecked", json_array());
	if (!has_item(at(r->report, "unchecked"), PACK("s", text)))
		append_text(at(r->report, "unchecked"), text);
}

static bool awaits_definition(const struct plan *p, const char *key)
{
	const json_t *kind = json_object_get(p->cluster->kube->kinds, key_kind(key));
	const char *definition =
		format(DEFINITION "/%s.%s", text_at(kind, "resource"), text_at(kind, "group"));

	return kind == NULL ||
	       (has_key(p->wanted, definition) && has_key(plan_change(p, definition), "spec"));
}

/* The server ignores the query of a deletion that has a body. */
static void add_dry_run(json_t *calls, const char *key, json_t *call)
{
	if (call == NULL || has_key(call, "again"))
		return;
	set_text(call, "path", format("%s?dryRun=All", text_at(call, "path")));
	if (equal(text_at(call, "method"), "DELETE"))
		json_object_set(at(call, "body"), "dryRun", PACK("[s]", "All"));
	set_text(call, "key", key);
	json_array_append(calls, call);
}

static bool starts_pods(const char *key, const json_t *object)
{
	return key_is(key, SCALED_KINDS)
		       ? number_at(object, "spec.replicas") > 0
		       : key_is(key, WORKLOAD_KINDS) && !json_is_true(at(object, "spec.suspend"));
}

/* As the controller of a StatefulSet does, in place of any volume of that name. */
static void add_claim(json_t *pod, const char *name, const char *set)
{
	json_t *volumes = PACK("[{ss s{ss}}]", "name", name, "persistentVolumeClaim", "claimName",
			       format("%s-%s-0", name, set));

	FOR_ITEMS(volume, at(pod, "spec.volumes"))
		if (!equal(text_at(volume, "name"), name))
			json_array_append(volumes, volume);
	json_object_set(at(pod, "spec"), "volumes", volumes);
}

static json_t *pod_creation(const struct plan *p, const char *key)
{
	const json_t *workload = json_object_get(p->wanted, key);
	json_t *pod =
		copy_of(at(workload, key_is(key, "CronJob.batch") ? "spec.jobTemplate.spec.template"
								  : "spec.template"));
	const char *account = format("ServiceAccount/%s", text_at(pod, "spec.serviceAccountName"));
	json_t *call;

	drop_at(pod, "metadata", "namespace");
	set_text(pod, "metadata.name", "twinshore-dry-run");
	FOR_ITEMS(claim, at(workload, "spec.volumeClaimTemplates"))
		add_claim(pod, text_at(claim, "metadata.name"), key_name(key));
	/* The server looks for the account before it consults any policy. */
	if (has_key(p->wanted, account) && inventory_get(&p->existing, account) == NULL)
		drop_at(pod, "spec", "serviceAccount serviceAccountName");
	call = kube_call("POST", kube_path(p->cluster->kube, p->mapping.namespace, "Pod"), pod);
	set_at(call, "template", json_true());
	return call;
}

static void add_changes(struct preflight *f, json_t *calls, bool stopped)
{
	struct plan p = *f->plan;

	p.stopped = stopped;
	FOR_KEYS(key, p.wanted) {
		SCOPE;

		if (stopped ? key_stage(key) > STAGE_WORKLOADS : key_stage(key) < STAGE_WORKLOADS)
			continue;
		if (plan_namespace(&p) == NULL &&
		    !key_is(key, "Namespace " VOLUME " " SHARED_KINDS))
			continue;
		if (!stopped && starts_pods(key, json_object_get(p.wanted, key)))
			add_dry_run(calls, format("the pods of %s", key), pod_creation(&p, key));
		if (awaits_definition(&p, key))
			json_object_set(f->unchecked, key,
					PACK("s", "its definition has yet to be applied"));
		else
			add_dry_run(calls, key, plan_apply(&p, key));
	}
}

static bool mentions(const json_t *call, const char *text)
{
	return strstr(kube_message(call), text) != NULL;
}

static const json_t *new_namespace_labels(const struct plan *p)
{
	return at(plan_change(p, format("Namespace/%s", p->mapping.namespace)), "metadata.labels");
}

/* Obsolete objects are deleted just before the services are applied. */
static bool deletion_makes_room(const struct preflight *f, const char *key)
{
	FOR_ITEMS(obsolete, key_stage(key) >= STAGE_SERVICES ? f->obsolete : NULL)
		if (key_is(text_of(obsolete), key_kind(key)) || key_is(key, "Pod"))
			return true;
	return false;
}

/* Whether the real call may succeed although its dry run has not. */
static bool is_inconclusive(const struct preflight *f, const json_t *call)
{
	int64_t status = number_at(call, "status");

	if (mentions(call, "violates PodSecurity"))
		return has_key(new_namespace_labels(f->plan), SECURITY_LEVEL) ||
		       has_key(new_namespace_labels(f->plan), SECURITY_LEVEL "-version");
	/* Other policies may judge a controller's pod differently, by its owner, account or creator. */
	if (has_key(call, "template"))
		return true;
	/* The webhook of a custom resource may be part of the application. */
	if (status >= HTTP_SERVER_ERROR)
		return key_stage(text_at(call, "key")) >= STAGE_CUSTOM;
	if (mentions(call, "already allocated") || mentions(call, "exceeded quota"))
		return deletion_makes_room(f, text_at(call, "key"));
	/* A plan may be checked by a user who cannot run it. */
	if (status == HTTP_FORBIDDEN && mentions(call, "is forbidden: User "))
		return f->dry_run;
	return status == HTTP_NOT_FOUND || status == HTTP_CONFLICT || status == HTTP_THROTTLED ||
	       mentions(call, "\" not found") || mentions(call, "does not support dry run") ||
	       plan_needs_replacement(call);
}

static const char *describe(json_t *reasons)
{
	json_t *texts = PACK("[]");

	FOR_KEYS(key, reasons)
		append_text(texts, format("%s: %s", key, member_text(reasons, key)));
	return summarize(texts);
}

static void note_namespace(struct recovery *r)
{
	const struct plan *p = &r->plan;
	const char *name = p->mapping.namespace;

	if (plan_namespace(p) == NULL)
		preflight_note(
			r,
			format("whether the cluster admits the objects in namespace %s, which does not exist yet%s",
			       name, p->mapping.drill ? "" : " (create it to have them checked)"));
	else if (new_namespace_labels(p) != NULL)
		preflight_note(
			r,
			format("policies that select the labels which namespace %s has yet to get",
			       name));
}

/* Each dry run is charged alone.  The application has already run within a quota that the plan leaves as captured. */
static void note_quotas(struct recovery *r)
{
	const struct plan *p = &r->plan;
	json_t *quotas = keys_of(p->existing.objects, "ResourceQuota");

	FOR_ITEMS(key, quotas)
		if (!json_equal(at(inventory_get(&p->existing, text_of(key)), "spec"),
				at(json_object_get(p->wanted, text_of(key)), "spec")))
			preflight_note(r, format("whether all objects and pods together fit %s",
						 text_of(key)));
}

int preflight_create_namespace(struct plan *p)
{
	const char *name = p->mapping.namespace, *key = format("Namespace/%s", name);
	json_t *namespace = copy_of(json_object_get(p->wanted, key)), *annotations = PACK("{}");
	json_t *captured = at(namespace, "metadata.annotations");
	struct backoff backoff = {deadline_after(ACCOUNT_WAIT_MS)};
	json_t *call = kube_call("POST", "/api/v1/namespaces", namespace);

	/* Our settings would make this cluster's agent protect the empty namespace. */
	FOR_KEYS(setting, captured)
		if (!starts_with(setting, ANNOTATION))
			json_object_set(annotations, setting, json_object_get(captured, setting));
	json_object_set_new(annotations, CREATED, json_string(CREATED_EMPTY));
	json_object_set(namespace, "metadata",
			PACK("{ss sO* sO}", "name", name, "labels",
			     at(namespace, "metadata.labels"), "annotations", annotations));
	if (kube_run(p->cluster->kube, PACK("[O]", call)) < 0)
		return -1;
	if (!kube_succeeded(call)) /* its dry run will give the reason */
		return 0;
	do { /* no pod is admitted without an account */
		if (inventory_fetch(&p->existing, PACK("[s]", DEFAULT_ACCOUNT)) < 0)
			return -1;
	} while (inventory_get(&p->existing, DEFAULT_ACCOUNT) == NULL && backoff_wait(&backoff));
	return 0;
}

int preflight_objects(struct recovery *r)
{
	SCOPE;
	struct plan *p = &r->plan;
	struct preflight f = {p, r->dry_run, plan_obsolete(p), PACK("{}"), PACK("{}")};
	json_t *calls = PACK("[]");

	add_changes(&f, calls, true);
	add_changes(&f, calls, false);
	FOR_ITEMS(key, f.obsolete)
		add_dry_run(calls, text_of(key), plan_delete(p, text_of(key)));
	if (kube_run(p->cluster->kube, calls) < 0)
		return -1;
	FOR_ITEMS(call, calls)
		if (!kube_succeeded(call))
			json_object_set(is_inconclusive(&f, call) ? f.unchecked : f.refused,
					text_at(call, "key"), PACK("s", kube_message(call)));
	note_namespace(r);
	note_quotas(r);
	if (json_object_size(f.unchecked) > 0)
		preflight_note(r, describe(f.unchecked));
	if (json_object_size(f.refused) == 0)
		return 0;
	return fail_hint("rejected", "Remove the cause or pass --exclude KIND/NAME.",
			 "cannot restore %s: cluster %s would refuse %s", p->mapping.namespace,
			 p->cluster->name, describe(f.refused));
}

int preflight_space(struct recovery *r, struct storage_site *site, uint64_t bytes)
{
	const Adm__Response *response = ASK(site, CLUSTER, cluster);
	bool answered = response != NULL && response->body_case == ADM__RESPONSE__BODY_CLUSTER;

	for (size_t i = 0; answered && i < response->cluster->n_sites; i++) {
		const Adm__ClusterSite *s = response->cluster->sites[i];
		uint64_t free_bytes = s->writable + s->reclaimable;

		if (!equal(s->name, site->name))
			continue;
		if (free_bytes > bytes)
			return 0;
		return fail_hint("full",
				 "Free or add space there, or choose another site with --site.",
				 "cannot restore %s: site %s has %" PRIu64 " MiB of free space%s",
				 r->plan.mapping.namespace, site->name, free_bytes >> 20,
				 bytes != 0 ? format(", and the backup needs %" PRIu64 " MiB",
						     (bytes >> 20) + 1)
					    : "");
	}
	preflight_note(r,
		       format("the free space of site %s, which has not reported it", site->name));
	return 0;
}
