/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a restore would change, and whether it may.
 *
 * An existing object is ours if it carries the group's mark, or if its UID shows that it was once
 * captured here.  Only those are updated or deleted.  Any other object with a wanted name is a
 * conflict, unless it already has the wanted content or is of a kind that is meant to be shared.
 */
#include "tools/cmd/app/plan.h"

#include "tools/cmd/app/omission.h"

#define STORAGE_CLASS "StorageClass.storage.k8s.io"

struct plan plan_new(struct app_group *g)
{
	return (struct plan){
		g->cluster, g, {group_label(g, APP_NAMESPACE), g->name, g->cluster->driver}};
}

json_t *keys_of(json_t *objects, const char *kinds)
{
	json_t *keys = PACK("[]");

	FOR_KEYS(key, objects)
		if (kinds == NULL || key_is(key, kinds))
			append_text(keys, key);
	return keys;
}

json_t *plan_namespace(const struct plan *p)
{
	return inventory_get(&p->existing, format("Namespace/%s", p->mapping.namespace));
}

static bool is_copy(const struct plan *p)
{
	return !equal(text_at(p->capture, "group"), p->mapping.group);
}

/* What a move to this cluster has left out stays out of the restores there. */
static void omit_excluded(struct plan *p)
{
	if (!equal(text_at(p->capture, "cluster"), p->cluster->name))
		return;
	FOR_KEYS(key, at(p->capture, "excluded"))
		if (json_object_del(p->wanted, key) == 0)
			json_object_set(p->omitted, key, json_true());
}

int plan_load(struct plan *p, json_t *capture)
{
	struct kube *k = p->cluster->kube;

	p->capture = capture;
	p->wanted = mapping_apply(&p->mapping, capture);
	p->omitted = omission_apply(&p->mapping, capture, k->kinds, p->wanted);
	omit_excluded(p);
	p->existing = inventory_new(k, p->mapping.namespace);
	p->refused = PACK("{}");
	p->replaced = PACK("{}");
	p->own_uids = uids_of(at(capture, "objects"));
	json_object_update(p->own_uids, json_object_get(at(capture, "former"), p->cluster->name));
	/* Read each kind in the version in which it was captured. */
	FOR_KEYS(key, p->wanted) {
		json_t *kind = json_object_get(k->kinds, key_kind(key)),
		       *version = at(json_object_get(p->wanted, key), "apiVersion");

		if (has_item(at(kind, "versions"), version))
			json_object_set(kind, "apiVersion", version);
	}
	if (inventory_scan(&p->existing, "") < 0 || inventory_list(&p->existing, STORAGE_CLASS) < 0)
		return -1;
	return inventory_fetch(&p->existing, keys_of(p->wanted, DEFINITION " " CLUSTER_ROLE));
}

void plan_match_volumes(struct plan *p, json_t *volumes)
{
	json_t *keys = keys_of(p->wanted, VOLUME), *unclaimed = copy_of(volumes);

	json_object_del(unclaimed, SLOTS_VOLUME);
	FOR_ITEMS(key, keys) {
		const json_t *volume = json_object_get(p->wanted, text_of(key));
		const char *claim = format(CLAIM "/%s", text_at(volume, "spec.claimRef.name"));

		json_object_del(unclaimed, volume_name(volume));
		if (has_key(volumes, volume_name(volume)))
			continue;
		append_text(at(p->capture, "problems"),
			    format("the volume of %s was deleted after the capture", claim));
		json_object_del(p->wanted, claim);
		json_object_del(p->wanted, text_of(key));
	}
	FOR_KEYS(name, unclaimed) {
		const char *key = format(
			CLAIM "/%s", text_at(json_object_get(unclaimed, name), "labels.csi/claim"));
		const json_t *claim = json_object_get(p->wanted, key);

		if (claim != NULL && !is_set(text_at(claim, "spec.volumeName")))
			append_text(
				at(p->capture, "problems"),
				format("%s was bound to volume %s after the capture, and would get an empty one",
				       key, name));
		else
			ctl_note(
				"volume %s/%s has no captured claim; its data is kept but not mounted",
				p->mapping.group, name);
	}
}

bool plan_has_volume(const struct plan *p, const json_t *volume)
{
	return equal(volume_group(volume, p->mapping.driver), p->mapping.group);
}

/* Definitions and roles outlive a copy, so they are attributed to the original. */
static const char *mark_for(const struct plan *p, const char *key)
{
	return key_is(key, DEFINITION " " CLUSTER_ROLE) ? text_at(p->capture, "group")
							: p->mapping.group;
}

bool plan_owns(const struct plan *p, const char *key)
{
	const json_t *o = inventory_get(&p->existing, key);
	const char *mark = mark_for(p, key);

	return equal(annotation(o, MARK), mark) ||
	       (equal(mark, text_at(p->capture, "group")) &&
		has_key(p->own_uids, text_at(o, "metadata.uid")));
}

/* A reference to a missing owner would make the garbage collector delete the object. */
static void link_owners(const struct plan *p, json_t *object)
{
	json_t *owners = at(object, "metadata.ownerReferences");

	for (size_t i = json_array_size(owners); i-- > 0;) {
		json_t *reference = json_array_get(owners, i);
		const json_t *owner = inventory_get(&p->existing, key_of(reference));

		if (owner == NULL || is_terminating(owner) ||
		    !has_key(p->wanted, key_of(reference)))
			json_array_remove(owners, i);
		else
			json_object_set(reference, "uid", at(owner, "metadata.uid"));
	}
	if (json_array_size(owners) == 0)
		drop_at(object, "metadata", "ownerReferences");
}

static void add_missing(json_t *wanted, json_t *existing)
{
	FOR_KEYS(key, existing) {
		if (has_key(wanted, key))
			add_missing(json_object_get(wanted, key), json_object_get(existing, key));
		else if (!starts_with(key, ANNOTATION))
			json_object_set(wanted, key, json_object_get(existing, key));
	}
	if (json_is_array(wanted) && json_is_array(existing)) {
		json_t *both = copy_of(existing);

		FOR_ITEMS(item, wanted)
			if (!has_item(both, item))
				json_array_append(both, item);
		json_array_clear(wanted);
		json_array_extend(wanted, both);
	}
}

/* Clusters create these themselves and add their own entries. */
static bool is_merged(const char *key)
{
	return key_is(key, "Namespace") || equal(key, "ServiceAccount/default");
}

/* Admission webhooks may change an object when it is created, and then refuse to undo that.  So a
 * move stamps what it creates, and accepts it as it is.  NULL for an object that changes on the way. */
static const char *creation_stamp(const struct plan *p, const char *key)
{
	if (p->group == NULL || !group_is_ours(p->group) ||
	    !equal(group_label(p->group, APP_PHASE), PHASE_RESTORING) ||
	    key_is(key, "Namespace " VOLUME " " CLAIM " " WORKLOAD_KINDS " " SHARED_KINDS))
		return NULL;
	return format("%s/%s", p->group->name, group_label(p->group, APP_MOVE));
}

static json_t *difference(const struct plan *p, const char *key)
{
	json_t *wanted = copy_of(json_object_get(p->wanted, key)),
	       *existing = inventory_get(&p->existing, key);
	const char *stamp = creation_stamp(p, key);

	if (stamp != NULL && equal(annotation(existing, CREATED), stamp)) {
		json_t *owners = at(wanted, "metadata.ownerReferences");

		wanted = object_portable(existing);
		if (owners != NULL)
			set_at(wanted, "metadata.ownerReferences", json_incref(owners));
	}
	if (stamp != NULL && existing == NULL)
		annotate(wanted, CREATED, stamp);
	drop_at(wanted, "metadata", "uid");
	link_owners(p, wanted);
	if (p->stopped)
		object_stop(wanted);
	if (existing == NULL)
		return wanted;
	existing = object_portable(existing);
	drop_at(existing, "metadata", "uid");
	if (is_merged(key) || key_is(key, CLUSTER_BINDING))
		add_missing(wanted, existing);
	return merge_patch(existing, wanted);
}

/* Whether someone else's object can serve as it is. */
static bool is_equivalent(const struct plan *p, const char *key)
{
	json_t *patch = difference(p, key);

	json_object_del(patch, "metadata");
	return json_object_size(patch) == 0 &&
	       !key_is(key, WORKLOAD_KINDS " Pod " VOLUME " " CLAIM);
}

static bool is_left_alone(const struct plan *p, const char *key)
{
	if (key_is(key, CLAIM))
		return !is_set(text_at(json_object_get(p->wanted, key), "spec.volumeName"));
	if (plan_owns(p, key))
		return key_is(key, DEFINITION " " CLUSTER_ROLE) && (is_copy(p) || p->historic);
	return key_is(key, DEFINITION) ||
	       (!is_merged(key) && !p->overwrite && is_equivalent(p, key));
}

/* A volume's policy may become Delete only while it is bound to a claim that stays. */
static void guard_volume(const struct plan *p, const json_t *volume, json_t *patch)
{
	const json_t *claim = inventory_get(
		&p->existing, format(CLAIM "/%s", text_at(volume, "spec.claimRef.name")));
	const char *uid = text_at(volume, "spec.claimRef.uid");
	bool bound = claim != NULL && equal(uid, text_at(claim, "metadata.uid"));

	if (!p->stopped && (!bound || is_terminating(claim)))
		drop_at(patch, "spec", "persistentVolumeReclaimPolicy");
	/* The source is immutable, and a rebuilt one (late_claims.c) lacks the original's details. */
	if (at(patch, "spec.csi.volumeHandle") == NULL)
		drop_at(patch, "spec", "csi");
	if (is_set(uid) && (!bound || at(patch, "spec.claimRef") != NULL)) {
		set_at(patch, "spec.claimRef.uid", json_null());
		set_at(patch, "spec.claimRef.resourceVersion", json_null());
	}
}

json_t *plan_change(const struct plan *p, const char *key)
{
	const json_t *existing = inventory_get(&p->existing, key);
	const char *state = p->stopped ? PHASE_STOPPED : "";
	json_t *change;

	if (existing != NULL && is_left_alone(p, key))
		return NULL;
	change = difference(p, key);
	if (existing != NULL && key_is(key, VOLUME))
		guard_volume(p, existing, change);
	if (key_is(key, "Namespace") && !equal(annotation(existing, STATE), state))
		annotate(change, STATE, or_else(state, NULL));
	if (key_is(key, "Namespace") && p->group != NULL && group_is_ours(p->group) &&
	    !equal(annotation(existing, ARRIVAL), group_label(p->group, APP_MOVE)))
		annotate(change, ARRIVAL, group_label(p->group, APP_MOVE));
	if (json_object_size(change) == 0 && plan_owns(p, key))
		return NULL;
	annotate(change, MARK, mark_for(p, key));
	return change;
}

const char *plan_conflict(const struct plan *p, const char *key)
{
	const json_t *o = inventory_get(&p->existing, key);
	const char *volume = text_at(o, "spec.volumeName"),
		   *wanted_volume = text_at(json_object_get(p->wanted, key), "spec.volumeName");

	if (o == NULL || (p->replaces_claims && key_is(key, CLAIM)))
		return NULL;
	if (is_terminating(o) && key_is(key, "Namespace " DEFINITION " " VOLUME " " CLAIM) &&
	    !has_key(p->replaced, key))
		return "is being deleted";
	if (key_is(key, "Namespace") && is_set(annotation(o, MARK)) && !plan_owns(p, key))
		return format("holds the application of group %s", annotation(o, MARK));
	if (key_is(key, VOLUME))
		return plan_has_volume(p, o) ? NULL : "refers to other storage";
	if (key_is(key, CLAIM) && is_set(volume) && !equal(volume, wanted_volume) &&
	    !plan_has_volume(p, claim_volume(p->existing.objects, o)) &&
	    (is_set(wanted_volume) || !plan_owns(p, key)))
		return format("is bound to another volume, %s", volume);
	if (plan_owns(p, key) || p->overwrite || is_merged(key) || is_left_alone(p, key) ||
	    plan_owns(p, controller_of(o)))
		return NULL;
	return "exists and is not part of this application";
}

/* Whether the version is served, or will be once the captured definition is applied. */
static bool will_be_served(const struct plan *p, const json_t *definitions, const char *key)
{
	const json_t *kind = json_object_get(p->cluster->kube->kinds, key_kind(key));

	if (has_item(at(kind, "versions"), at(json_object_get(p->wanted, key), "apiVersion")))
		return true;
	FOR_ITEMS(name, definitions) {
		const json_t *spec = at(json_object_get(p->wanted, text_of(name)), "spec");

		if (key_is(key,
			   format("%s.%s", text_at(spec, "names.kind"), text_at(spec, "group"))))
			return inventory_get(&p->existing, text_of(name)) == NULL || kind == NULL ||
			       !is_left_alone(p, text_of(name));
	}
	return false;
}

static void need(json_t *needs, const char *kind, const char *name, const char *key)
{
	if (is_set(name))
		json_object_set_new(needs, format("%s/%s", kind, name), json_string(key));
}

static int check_classes(struct plan *p)
{
	json_t *needs = PACK("{}"), *missing = PACK("[]");

	FOR_KEYS(key, p->wanted) {
		SCOPE;
		const json_t *o = json_object_get(p->wanted, key);

		if (key_is(key, CLAIM))
			need(needs, STORAGE_CLASS, text_at(o, "spec.storageClassName"), key);
		need(needs, "PriorityClass.scheduling.k8s.io",
		     text_at(pod_spec(o), "priorityClassName"), key);
		need(needs, "RuntimeClass.node.k8s.io", text_at(pod_spec(o), "runtimeClassName"),
		     key);
	}
	if (inventory_fetch(&p->existing, keys_of(needs, NULL)) < 0)
		return -1;
	FOR_KEYS(key, needs)
		if (inventory_get(&p->existing, key) == NULL)
			append_text(missing, format("%s needs %s", member_text(needs, key), key));
	if (json_array_size(missing) == 0)
		return 0;
	return fail_hint("conflict",
			 "Create the class, or replace a StorageClass with --map-class OLD=NEW.",
			 "cannot restore %s in cluster %s: %s", p->mapping.namespace,
			 p->cluster->name, summarize(missing));
}

/* Clusters put these into every namespace. */
static bool is_furniture(const char *key, const json_t *object)
{
	return is_among(text_at(object, "type"),
			"kubernetes.io/service-account-token kubernetes.io/dockercfg") ||
	       starts_with(key_name(key), "system:");
}

/* A copy brings its Secrets, bindings and security level, which must not reach another application. */
static int check_vacant(const struct plan *p)
{
	const char *key = format("Namespace/%s", p->mapping.namespace);
	json_t *found = PACK("[]"),
	       *keys = keys_of(p->existing.objects,
			       CLAIM " " WORKLOAD_KINDS " Pod Secret RoleBinding" RBAC);

	if (p->overwrite || equal(text_at(p->capture, "namespace"), p->mapping.namespace) ||
	    plan_owns(p, key))
		return 0;
	FOR_ITEMS(item, keys)
		if (!plan_owns(p, text_of(item)) &&
		    !is_furniture(text_of(item), inventory_get(&p->existing, text_of(item))))
			json_array_append(found, item);
	if (json_array_size(found) == 0)
		return 0;
	return fail_hint(
		"conflict",
		"Choose another name with --as, or pass --overwrite to restore into it anyway.",
		"cannot restore to %s in cluster %s: it holds another application: %s", key,
		p->cluster->name, summarize(found));
}

int plan_check(struct plan *p)
{
	json_t *problems = PACK("[]"), *definitions = keys_of(p->wanted, DEFINITION);
	const char *hint = "";

	FOR_KEYS(key, p->wanted) {
		SCOPE;
		const char *conflict = plan_conflict(p, key);

		if (conflict != NULL) {
			append_text(problems, format("%s %s", key, conflict));
			hint = starts_with(conflict, "exists")
				       ? "Delete these objects, or pass --overwrite to replace them."
				       : hint;
		} else if (!will_be_served(p, definitions, key)) {
			append_text(problems,
				    format("%s needs API version %s", key,
					   text_at(json_object_get(p->wanted, key), "apiVersion")));
		} else if (has_key(p->existing.unreadable, key_kind(key)) &&
			   key_stage(key) != STAGE_CUSTOM) {
			append_text(problems,
				    format("%s: %s", key,
					   member_text(p->existing.unreadable, key_kind(key))));
		}
	}
	if (json_array_size(problems) > 0)
		return fail_hint("conflict", hint, "cannot restore %s in cluster %s: %s",
				 p->mapping.namespace, p->cluster->name, summarize(problems));
	return check_vacant(p) < 0 ? -1 : check_classes(p);
}

json_t *plan_obsolete(const struct plan *p)
{
	const json_t *namespace =
		json_object_get(p->wanted, format("Namespace/%s", p->mapping.namespace));
	struct selection s = {p->existing.objects,
			      NULL,
			      p->cluster->kube->kinds,
			      p->mapping.namespace,
			      p->mapping.driver,
			      p->mapping.group,
			      format("%s,%s", annotation(namespace, ANNOTATION "exclude"),
				     or_else(p->mapping.exclude, ""))};
	json_t *keys = PACK("[]"), *candidates = selection_choose(&s);

	/* What a partial capture lacks has not necessarily been deleted. */
	if (json_array_size(at(p->capture, "problems")) > 0)
		return keys;
	FOR_KEYS(key, candidates)
		if (!has_key(p->wanted, key) && !has_key(p->omitted, key) && plan_owns(p, key) &&
		    !has_key(at(p->capture, "ignored"), key) && !key_is(key, SHARED_KINDS) &&
		    !is_merged(key))
			append_text(keys, key);
	return keys;
}

json_t *plan_summary(const struct plan *p)
{
	json_t *summary = PACK("{s[] s[] sO}", "create", "update", "delete", plan_obsolete(p));

	FOR_KEYS(key, p->wanted) {
		SCOPE;

		if (inventory_get(&p->existing, key) == NULL)
			append_text(at(summary, "create"), key);
		else if (plan_change(p, key) != NULL)
			append_text(at(summary, "update"), key);
	}
	return summary;
}
