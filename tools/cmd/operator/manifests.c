/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `twinshore-operator volumes`: a PersistentVolume for each volume of this cluster that has none.
 *
 * The manifests are only printed.  They reserve each volume for its claim and retain it, so a mistake deletes nothing.
 */
#include "tools/cmd/operator/nodes.h"
#include "tools/lib/kube/volume_manifest.h"

struct listing {
	struct pass *pass;
	json_t *classes, *handles, *items;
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
	json_t *claim = NULL;

	if (has_key(l->handles, handle) || volume->volume == NULL)
		return 0;
	if (!is_set(name) || !is_set(namespace)) {
		operator_log("skipping %s: it records no claim", handle);
		return 0;
	}
	if (object_get(l->pass,
		       format("/api/v1/namespaces/%s/persistentvolumeclaims/%s",
			      url_escape(namespace), url_escape(name)),
		       &claim) < 0)
		return -1;
	if (volume->holder != NULL)
		operator_log(
			"node %s still holds %s; once it no longer uses it, run 'twinshore holder release %s'",
			volume->holder->node, handle, handle);
	return json_array_append(l->items, manifest_of(l, group, volume, claim));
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
		PACK("{}"), PACK("[]")};
	json_t *volumes = kube_request(p->kube, "GET", "/api/v1/persistentvolumes", NULL);
	size_t failures = 0;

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
	if (json_dumpf(PACK("{ss ss sO}", "apiVersion", "v1", "kind", "List", "items", l.items),
		       stdout, JSON_INDENT(2)) < 0 ||
	    puts("") < 0)
		return FAIL_ERRNO(&failure, "write", "the manifests");
	return failures == 0 ? 0
			     : fail("again", "the list lacks the volumes of %zu groups", failures);
}
