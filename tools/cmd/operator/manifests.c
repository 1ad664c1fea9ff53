/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `twinshore-operator volumes`: a PersistentVolume for each volume of this cluster that has none.
 *
 * The manifests are only printed.  They reserve each volume for its claim and retain it, so a mistake deletes nothing.
 *
 * A claim that was deleted and created again has had several volumes, and Kubernetes would bind any one that is
 * reserved for it.  So only the one that was deleted last gets a manifest, as in `app undelete`.  Volumes that have a
 * PersistentVolume take part in the comparison, so that a repeated command never goes further back.  If the order is
 * unknown, the administrator has to choose.
 */
#include "tools/cmd/operator/nodes.h"
#include "tools/lib/kube/volume_manifest.h"

struct listing {
	struct pass *pass;
	json_t *classes, *handles, *items;
	json_t *claims; /* by NAMESPACE/NAME: an array of {handle, deleted_ns, manifest or existing} */
};

static const char *label_of(const Adm__Object *object, const char *key)
{
	for (size_t i = 0; i < object->n_labels; i++)
		if (equal(object->labels[i]->key, key))
			return object->labels[i]->value;
	return "";
}

static json_t *manifest_of(const struct listing *l, const Adm__Object *group,
			   const Adm__Object *volume, const json_t *claim)
{
	json_t *labels = PACK("{}"), *classes, *manifest;
	const struct volume_record record = {text_at(l->pass->settings, "csi.driver"),
					     label_of(group, "csi/namespace"),
					     group->name,
					     volume->name,
					     label_of(group, "csi/class"),
					     labels,
					     volume->volume->size,
					     volume->volume->block_size,
					     volume->origin != NULL};

	for (size_t i = 0; i < volume->n_labels; i++)
		json_object_set_new(labels, volume->labels[i]->key,
				    json_string(volume->labels[i]->value));
	classes = volume_classes(&record, at(l->classes, "items"), claim);
	if (json_array_size(classes) != 1)
		operator_log("%zu StorageClasses fit volume %s; check its storageClassName",
			     json_array_size(classes), volume->name);
	manifest = volume_manifest(&record, plain_name(volume->name, NAME_BYTES_MAX),
				   json_array_get(classes, 0), claim);
	if (strchr(text_at(manifest, "spec.csi.nodeStageSecretRef.name"), '$') != NULL ||
	    strchr(text_at(manifest, "spec.csi.nodeStageSecretRef.namespace"), '$') != NULL)
		operator_log("replace the templates in the nodeStageSecretRef of volume %s",
			     volume->name);
	return manifest;
}

static int add_volume(struct listing *l, const Adm__Object *group, const Adm__Object *volume)
{
	const char *handle = format("%s/%s", group->name, volume->name),
		   *name = label_of(volume, "csi/claim");
	const char *namespace = label_of(group, "csi/namespace");
	const char *key = format("%s/%s", namespace, name);
	json_t *claim = NULL, *existing = json_object_get(l->handles, handle), *candidate;

	if (volume->volume == NULL ||
	    (existing != NULL &&
	     !equal(key, format("%s/%s", text_at(existing, "spec.claimRef.namespace"),
				text_at(existing, "spec.claimRef.name")))))
		return 0;
	if (!is_set(name) || !is_set(namespace)) {
		operator_log("skipping %s: it records no claim", handle);
		return 0;
	}
	candidate = PACK("{ss sI sO*}", "handle", handle, "deleted_ns", (json_int_t)volume->time_ns,
			 "existing", existing);
	if (!has_key(l->claims, key))
		json_object_set_new(l->claims, key, json_array());
	json_array_append(json_object_get(l->claims, key), candidate);
	if (existing != NULL)
		return 0;
	if (object_get(l->pass,
		       format("/api/v1/namespaces/%s/persistentvolumeclaims/%s",
			      url_escape(namespace), url_escape(name)),
		       &claim) < 0)
		return -1;
	if (volume->holder != NULL)
		operator_log(
			"node %s still holds %s; once it no longer uses it, run 'twinshore holder release %s'",
			volume->holder->node, handle, handle);
	return json_object_set(candidate, "manifest", manifest_of(l, group, volume, claim));
}

/* Why another volume of the same claim comes first, or NULL. */
static const char *precedence(const json_t *candidates, const json_t *candidate)
{
	int64_t deleted_ns = number_at(candidate, "deleted_ns");

	FOR_ITEMS(other, candidates)
	{
		if (deleted_ns != 0 && number_at(other, "deleted_ns") > deleted_ns)
			return format("had %s later", text_at(other, "handle"));
		if (has_key(other, "existing") &&
		    !is_set(text_at(other, "existing.spec.claimRef.uid")))
			return format("has a reservation for PersistentVolume %s",
				      text_at(other, "existing.metadata.name"));
	}
	return NULL;
}

/* Add at most one manifest for a claim.  False if the choice is ambiguous. */
static bool choose_volume(struct listing *l, const char *claim, const json_t *candidates)
{
	SCOPE;
	json_t *handles = PACK("[]"), *manifest = NULL;

	FOR_ITEMS(candidate, candidates)
	{
		const char *reason = precedence(candidates, candidate);

		if (has_key(candidate, "existing"))
			continue;
		if (reason != NULL) {
			operator_log("skipping %s: its claim %s %s", text_at(candidate, "handle"),
				     claim, reason);
			continue;
		}
		append_text(handles, text_at(candidate, "handle"));
		manifest = at(candidate, "manifest");
	}
	if (json_array_size(handles) > 1) {
		operator_log(
			"cannot tell which volume claim %s had last: %s. Run 'twinshore label delete GROUP/VOLUME csi/claim' for all but the right one",
			claim, summarize(handles));
		return false;
	}
	if (manifest == NULL)
		return true;
	FOR_ITEMS(other, candidates)
	if (equal(text_at(other, "existing.status.phase"), "Bound"))
		operator_log("claim %s is bound to %s, and gets %s only when it is created again",
			     claim, text_at(other, "handle"), summarize(handles));
	json_array_append(l->items, manifest);
	return true;
}

static const Adm__ObjectsReply *list(const struct pass *p, const Adm__ClusterGroup *g,
				     Adm__ObjectKind kind, char *after)
{
	const Adm__Response *response;

	if (roster_site(p, g->primary) == NULL)
		return fail_null("not_found", "", "its primary is not on a node of the pool");
	response = admin_ask(p, roster_site(p, g->primary),
			     REQUEST_OF(OBJECT_LIST, object_list, .kind = kind, .group = g->name,
					.after = after, .authoritative = true),
			     ADM__RESPONSE__BODY_OBJECTS);
	return response != NULL ? response->objects : NULL;
}

static int add_group(struct listing *l, const Adm__ClusterGroup *g)
{
	SCOPE;
	const Adm__ObjectsReply *group = list(l->pass, g, ADM__OBJECT_KIND__GROUP, NULL),
				*page = NULL;
	const char *owner;

	if (group == NULL || group->n_objects == 0)
		return group != NULL ? 0 : -1;
	owner = label_of(group->objects[0], TS_LABEL_OWNER);
	if (!equal(owner, text_at(l->pass->settings, "csi.cluster"))) {
		operator_log("skipping group %s: it belongs to %s", g->name,
			     is_set(owner) ? format("the cluster '%s'", owner) : "no cluster");
		return 0;
	}
	do {
		page = list(l->pass, g, ADM__OBJECT_KIND__VOLUME, page != NULL ? page->next : NULL);
		for (size_t i = 0; page != NULL && i < page->n_objects; i++)
			if (add_volume(l, group->objects[0], page->objects[i]) < 0)
				return -1;
	} while (page != NULL && is_set(page->next));
	return page != NULL ? 0 : -1;
}

int manifests_print(struct pass *p)
{
	struct listing l = {
		p, kube_request(p->kube, "GET", "/apis/storage.k8s.io/v1/storageclasses", NULL),
		PACK("{}"), PACK("[]"), PACK("{}")};
	json_t *volumes = kube_request(p->kube, "GET", "/api/v1/persistentvolumes", NULL);
	size_t failures = 0, ambiguous = 0;

	if (l.classes == NULL || volumes == NULL || certificates_load_admin(p) < 0)
		return -1;
	admin_survey(p);
	if (!has_quorum(p))
		return fail("again", "cannot list the volumes: the pool has no quorum");
	FOR_ITEMS(volume, at(volumes, "items"))
	json_object_set(l.handles, text_at(volume, "spec.csi.volumeHandle"), volume);
	for (size_t i = 0; i < p->cluster->n_groups; i++)
		if (add_group(&l, p->cluster->groups[i]) < 0) {
			operator_log("cannot list group %s: %s", p->cluster->groups[i]->name,
				     failure.message);
			failures++;
		}
	FOR_KEYS(claim, l.claims)
	ambiguous += !choose_volume(&l, claim, json_object_get(l.claims, claim));
	if (json_dumpf(PACK("{ss ss sO}", "apiVersion", "v1", "kind", "List", "items", l.items),
		       stdout, JSON_INDENT(2)) < 0 ||
	    puts("") < 0)
		return FAIL_ERRNO(&failure, "write", "the manifests");
	if (failures == 0 && ambiguous != 0)
		return fail("ambiguous",
			    "the list lacks the volumes of %zu claims, which would get empty ones",
			    ambiguous);
	return failures == 0 ? 0
			     : fail("again", "the list lacks the volumes of %zu groups", failures);
}
