/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Binding claims to undeleted volumes while controllers may be creating the same claims.
 *
 * Each PersistentVolume is reserved for its claim before anything is deleted.  Whoever then creates the claim,
 * Kubernetes binds it to that volume, so no workload has to be stopped.  A claim that already has another volume is
 * deleted together with its pods, but only after that volume has been set to Retain.  Our own volume is retained
 * too until it is bound.
 */
#include "tools/cmd/app/undelete.h"
#include "tools/lib/kube/volume_manifest.h"

#define STORAGE_CLASS "StorageClass.storage.k8s.io"
#define POLICY "spec.persistentVolumeReclaimPolicy"
#define REPLACEMENTS_MAX 3

static json_t *existing_claim(const struct plan *p, const char *name)
{
	return inventory_get(&p->existing, format(CLAIM "/%s", name));
}

static json_t *existing_volume(const struct plan *p, const char *name)
{
	return inventory_get(&p->existing, format(VOLUME "/%s", name));
}

/* A volume that the provisioner has not finished with would be deleted a second time. */
static int pending_deletion(struct plan *p, json_t *texts)
{
	if (inventory_fetch(&p->existing, PACK("[s+]", "Namespace/", p->mapping.namespace)) < 0 ||
	    inventory_list(&p->existing, CLAIM " " VOLUME " " STORAGE_CLASS) < 0)
		return -1;
	if (is_terminating(plan_namespace(p)))
		append_text(texts, format("Namespace/%s is being deleted", p->mapping.namespace));
	FOR_KEYS(key, p->existing.objects) {
		const json_t *volume = inventory_get(&p->existing, key),
			     *owner = at(volume, "spec.claimRef");
		const json_t *claim = existing_claim(p, text_at(owner, "name"));

		if (key_is(key, VOLUME) && is_set(volume_group(volume, p->mapping.driver)) &&
		    equal(text_at(owner, "namespace"), p->mapping.namespace) &&
		    (is_terminating(volume) ||
		     (equal(text_at(volume, POLICY), "Delete") && is_set(text_at(owner, "uid")) &&
		      (is_terminating(claim) ||
		       !equal(text_at(owner, "uid"), text_at(claim, "metadata.uid"))))))
			append_text(texts, format("%s is being deleted", key));
	}
	return 0;
}

int claims_await_deletion(struct plan *p)
{
	p->existing = inventory_new(p->cluster->kube, p->mapping.namespace);
	return plan_await(p, "the deletion to end",
			  "Remove what blocks it, such as a finalizer, and repeat the command.",
			  pending_deletion);
}

/* A deleted volume most likely had a class that deletes. */
static const json_t *guess_class(const struct plan *p, const struct volume_record *v,
				 const char *claim)
{
	json_t *all = PACK("[]"), *keys = keys_of(p->existing.objects, STORAGE_CLASS), *fitting;
	const json_t *class;
	const char *mapped;

	for (int retains = 0; retains < 2; retains++)
		FOR_ITEMS(key, keys)
			if (equal(text_at(inventory_get(&p->existing, text_of(key)),
					  "reclaimPolicy"),
				  "Retain") == retains)
				json_array_append(all, inventory_get(&p->existing, text_of(key)));
	fitting = volume_classes(v, all, existing_claim(p, claim));
	class = json_array_get(fitting, 0);
	mapped = member_text(p->mapping.classes, text_at(class, "metadata.name"));
	if (is_set(mapped))
		class = inventory_get(&p->existing, format(STORAGE_CLASS "/%s", mapped));
	else if (json_array_size(fitting) > 1)
		ctl_note("%zu StorageClasses fit claim %s; it gets %s, unless you pass --map-class",
			 json_array_size(fitting), claim, text_at(class, "metadata.name"));
	return class;
}

static json_t *build_volume(const struct plan *p, const json_t *choice)
{
	const struct volume_record v = {p->mapping.driver,
					p->mapping.namespace,
					text_at(choice, "to"),
					text_at(choice, "volume"),
					text_at(choice, "class_key"),
					at(choice, "labels"),
					(uint64_t)number_at(choice, "bytes"),
					(uint32_t)number_at(choice, "block_bytes"),
					json_is_true(at(choice, "cloned"))};
	const json_t *class = guess_class(p, &v, text_at(choice, "claim"));
	/* The volumes of a copy have the names of the original's. */
	bool usable = starts_with(v.name, "pvc-") && existing_volume(p, v.name) == NULL;
	json_t *volume;

	if (class == NULL)
		return fail_null(
			"conflict",
			format("Create it again, or leave the claim out with --exclude pvc/%s.",
			       text_at(choice, "claim")),
			"cannot undelete claim %s: cluster %s no longer has its StorageClass",
			text_at(choice, "claim"), p->cluster->name);
	volume = volume_manifest(
		&v,
		usable ? v.name : format("pvc-%s", digest_of(format("%s/%s", v.group, v.name), 32)),
		class, existing_claim(p, text_at(choice, "claim")));
	annotate(volume, UNDELETED, or_else(text_at(class, "reclaimPolicy"), "Delete"));
	return volume;
}

static json_t *build_claim(const json_t *volume, const char *name)
{
	return PACK("{ss ss s{ss} s{sO sO ss s{sO}}}", "apiVersion", "v1", "kind", CLAIM,
		    "metadata", "name", name, "spec", "accessModes", at(volume, "spec.accessModes"),
		    "volumeMode", at(volume, "spec.volumeMode"), "storageClassName",
		    text_at(volume, "spec.storageClassName"), "resources", "requests",
		    at(volume, "spec.capacity"));
}

/* The mark lets the recovery that follows complete the object. */
static json_t *from_plan(const struct plan *p, const json_t *wanted)
{
	json_t *object = copy_of(wanted);

	drop_at(object, "metadata", "uid ownerReferences");
	object_stop(object);
	annotate(object, MARK, p->mapping.group);
	return object;
}

int claims_describe(struct plan *p, json_t *choice)
{
	const char *name = text_at(choice, "claim");
	json_t *claim = json_object_get(p->wanted, format(CLAIM "/%s", name)),
	       *wanted = claim_volume(p->wanted, claim);
	json_t *volume = candidate_volume(p->existing.objects, choice, p->mapping.driver);
	bool captured = wanted != NULL && equal(volume_name(wanted), text_at(choice, "volume"));

	if (volume == NULL)
		volume = captured ? from_plan(p, wanted) : build_volume(p, choice);
	if (volume == NULL)
		return -1;
	claim = captured ? from_plan(p, claim) : build_claim(volume, name);
	set_text(claim, "spec.volumeName", text_at(volume, "metadata.name"));
	return json_object_update(choice, PACK("{sO sO}", "pv", volume, "pvc", claim));
}

const char *claims_rival(const struct plan *p, const json_t *choice)
{
	const char *volume =
		text_at(existing_claim(p, text_at(choice, "claim")), "spec.volumeName");

	return equal(volume, text_at(choice, "pv.metadata.name")) ? "" : volume;
}

static int create(struct plan *p, const json_t *object)
{
	struct kube *k = p->cluster->kube;

	return kube_request(k, "POST", kube_path(k, p->mapping.namespace, key_kind(key_of(object))),
			    copy_of(object)) != NULL
		       ? 0
		       : -1;
}

/* It takes effect only if the object is as it was read.  The next poll sees whether it has. */
static int attempt(struct plan *p, json_t *call)
{
	if (call == NULL)
		return 0;
	if (kube_run(p->cluster->kube, PACK("[O]", call)) < 0)
		return -1;
	return kube_succeeded(call) || number_at(call, "status") == HTTP_CONFLICT ||
			       number_at(call, "status") == HTTP_NOT_FOUND
		       ? 0
		       : kube_fail(call);
}

int claims_reserve(struct plan *p, const json_t *choice)
{
	struct kube *k = p->cluster->kube;
	const json_t *volume = at(choice, "pv"),
		     *claim = existing_claim(p, text_at(choice, "claim"));
	const char *uid = text_at(volume, "spec.claimRef.uid");
	json_t *patch = PACK("{s{s{sn sn}}}", "spec", "claimRef", "uid", "resourceVersion");

	if (inventory_get(&p->existing, key_of(volume)) == NULL)
		return create(p, volume);
	if (!is_set(uid) || equal(uid, text_at(claim, "metadata.uid")))
		return 0;
	annotate(patch, UNDELETED, "done");
	return kube_request(k, "PATCH", kube_path(k, NULL, key_of(volume)), patch) != NULL ? 0 : -1;
}

/* Without the label, the volume is never again taken for the claim's data. */
static int retain(struct plan *p, const json_t *volume, const char *claim)
{
	struct kube *k = p->cluster->kube;
	const char *group = volume_group(volume, p->mapping.driver);
	json_t *patch = PACK("{}");
	struct app_group *g;

	set_text(patch, POLICY, "Retain");
	if (kube_request(k, "PATCH", kube_path(k, NULL, key_of(volume)), patch) == NULL)
		return -1;
	g = is_set(group) ? group_open(p->cluster, group) : NULL;
	if (g == NULL)
		return !is_set(group) || failed_with("not_found") ? 0 : -1;
	return volume_label(g, volume_name(volume),
			    PACK("{ss ss}", "csi/claim", "", "app/replaced-claim", claim)) == 0 ||
			       failed_with("not_found")
		       ? 0
		       : -1;
}

static int replace(struct plan *p, json_t *choice, const char *rival)
{
	const char *name = text_at(choice, "claim");
	json_t *replaced = object_at(choice, "replaced");

	if (!p->overwrite ||
	    (!has_key(replaced, rival) && json_object_size(replaced) == REPLACEMENTS_MAX))
		return fail_hint(
			"conflict",
			p->overwrite
				? "Pause the controller that creates it, and repeat the command."
				: "Repeat the command with --overwrite.",
			"cannot bind claim %s: it has just been bound to another volume, %s", name,
			rival);
	/* A volume that is provisioned but not listed yet may still have the policy Delete. */
	if (inventory_fetch(&p->existing, PACK("[s+]", VOLUME "/", rival)) < 0 ||
	    (existing_volume(p, rival) != NULL && retain(p, existing_volume(p, rival), name) < 0))
		return -1;
	json_object_set(replaced, rival, json_true());
	return attempt(p, plan_delete(p, format(CLAIM "/%s", name)));
}

/* Pods that have no node do not keep a claim. */
static int delete_pods(struct plan *p, const char *claim)
{
	FOR_KEYS(key, p->existing.objects) {
		const json_t *pod = inventory_get(&p->existing, key);

		FOR_ITEMS(volume, at(pod, "spec.volumes"))
			if (key_is(key, "Pod") && is_set(text_at(pod, "spec.nodeName")) &&
			    equal(text_at(volume, "persistentVolumeClaim.claimName"), claim) &&
			    attempt(p, plan_delete(p, key)) < 0)
				return -1;
	}
	return 0;
}

/* Returns 1 once the claim is bound, or 0 after a step towards that. */
static int advance(struct plan *p, json_t *choice)
{
	const char *name = text_at(choice, "claim"), *volume_key = key_of(at(choice, "pv"));
	const json_t *claim = existing_claim(p, name);
	const char *policy =
		or_else(annotation(inventory_get(&p->existing, volume_key), UNDELETED), "done");
	const char *mark = annotation(at(choice, "pvc"), MARK);
	json_t *patch = PACK("{}");

	if (claim == NULL)
		return attempt(p,
			       kube_call("POST",
					 kube_path(p->cluster->kube, p->mapping.namespace, CLAIM),
					 at(choice, "pvc")));
	if (is_terminating(claim))
		return p->overwrite ? delete_pods(p, name) : 0;
	if (is_set(claims_rival(p, choice)))
		return replace(p, choice, claims_rival(p, choice));
	if (!equal(text_at(claim, "status.phase"), "Bound")) {
		/* Kubernetes retries a binding only every 15 s, unless the claim changes. */
		set_text(patch, "spec.volumeName", text_at(choice, "pv.metadata.name"));
		annotate(patch, NUDGE, time_of(wall_s() / 2 * 2));
		return attempt(p, plan_patch(p, key_of(claim), patch));
	}
	if (is_set(mark) && !equal(mark, annotation(claim, MARK))) {
		annotate(patch, MARK, mark);
		return attempt(p, plan_patch(p, key_of(claim), patch));
	}
	if (equal(policy, "done"))
		return 1;
	set_text(patch, POLICY, policy);
	annotate(patch, UNDELETED, "done");
	return attempt(p, plan_patch(p, volume_key, patch));
}

int claims_bind(struct plan *p, json_t *choices)
{
	struct backoff backoff = {deadline_after(p->cluster->wait_ms)};

	if (plan_namespace(p) == NULL &&
	    attempt(p, kube_call("POST", kube_path(p->cluster->kube, NULL, "Namespace"),
				 PACK("{s{ss}}", "metadata", "name", p->mapping.namespace))) < 0)
		return -1;
	cluster_progress(p->cluster, "binding the claims");
	for (;;) {
		SCOPE;
		json_t *unbound = PACK("[]");

		if (inventory_list(&p->existing, CLAIM " " VOLUME " Pod") < 0)
			return -1;
		FOR_KEYS(name, choices) {
			int rc = advance(p, json_object_get(choices, name));

			if (rc < 0)
				return -1;
			if (rc == 0)
				append_text(unbound, name);
		}
		if (json_array_size(unbound) == 0)
			return 0;
		if (!backoff_wait(&backoff))
			return fail_hint(
				"timeout",
				"Inspect them with 'kubectl describe pvc', then repeat the command.",
				"timed out waiting for claims of %s to be bound: %s",
				p->mapping.namespace, summarize(unbound));
	}
}
