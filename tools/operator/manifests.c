/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `twinshore-operator volumes`: a PersistentVolume for each volume of this cluster that has none.
 *
 * The driver labels a volume with its claim, and its group with the namespace and a hash of the class's
 * parameters, by which the StorageClass is found again.  A claim that exists supplies the class and the modes.  The
 * manifests are only printed.  They reserve each volume for its claim and retain it, so a mistake deletes nothing.
 */
#include "tools/common/storage_class.h"
#include "tools/operator/nodes.h"

#define STAGE_SECRET KUBERNETES_PREFIX "node-stage-secret-"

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

static bool class_fits(json_t *parameters, const Adm__Object *group, const Adm__Object *volume)
{
	struct storage_class class;
	const struct class_reader reader = {&class, &scope_region, &failure};

	storage_class_begin(&class);
	FOR_KEYS(key, parameters)
	if (storage_class_add(&reader, key, member_text(parameters, key), false) < 0)
		return false;
	return storage_class_end(&reader) == 0 && equal(class.key, label_of(group, "csi/class")) &&
	       (class.encryption.value != 0) == is_set(label_of(volume, "csi/encryption")) &&
	       (class.direct.value != 0) == is_set(label_of(volume, "csi/direct")) &&
	       (class.block_size.value != 0) == (volume->volume->block_size == 512);
}

static const json_t *class_of(const struct listing *l, const json_t *claim,
			      const Adm__Object *group, const Adm__Object *volume)
{
	const json_t *found = NULL;
	size_t count = 0;

	FOR_ITEMS(class, at(l->classes, "items"))
	if (claim != NULL ? equal(text_at(class, "metadata.name"),
				  text_at(claim, "spec.storageClassName"))
			  : equal(text_at(class, "provisioner"),
				  text_at(l->pass->settings, "csi.driver")) &&
				    class_fits(at(class, "parameters"), group, volume)) {
		found = class;
		count++;
	}
	if (count != 1)
		operator_log("%zu StorageClasses fit volume %s; check its storageClassName", count,
			     volume->name);
	return found;
}

static void apply_class(json_t *spec, const json_t *class, const char *volume)
{
	const json_t *parameters = at(class, "parameters");
	const char *secret = member_text(parameters, STAGE_SECRET "name"),
		   *namespace = member_text(parameters, STAGE_SECRET "namespace");

	set_text(spec, "storageClassName", text_at(class, "metadata.name"));
	set_text(spec, "csi.fsType", member_text(parameters, KUBERNETES_PREFIX "fstype"));
	json_object_set(spec, "mountOptions", at(class, "mountOptions"));
	if (is_set(secret))
		set_at(spec, "csi.nodeStageSecretRef",
		       json_pack("{ss ss}", "name", secret, "namespace", namespace));
	if (strchr(secret, '$') != NULL || strchr(namespace, '$') != NULL)
		operator_log("replace the templates in the nodeStageSecretRef of volume %s",
			     volume);
}

static int add_volume(struct listing *l, const Adm__Object *group, const Adm__Object *volume)
{
	const char *handle = format("%s/%s", group->name, volume->name),
		   *name = label_of(volume, "csi/claim");
	const char *namespace = label_of(group, "csi/namespace"),
		   *driver = text_at(l->pass->settings, "csi.driver");
	json_t *claim = NULL, *spec;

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
	spec = PACK("{s[s] s{ss} s{ss ss} ss s{ss ss}}", "accessModes", "ReadWriteOnce", "capacity",
		    "storage", format("%llu", (unsigned long long)volume->volume->size), "claimRef",
		    "namespace", namespace, "name", name, "persistentVolumeReclaimPolicy", "Retain",
		    "csi", "driver", driver, "volumeHandle", handle);
	json_object_set(spec, "accessModes", at(claim, "spec.accessModes"));
	set_text(spec, "volumeMode", or_else(text_at(claim, "spec.volumeMode"), "Filesystem"));
	apply_class(spec, class_of(l, claim, group, volume), volume->name);
	if (volume->origin != NULL)
		set_text(spec, "csi.volumeAttributes.cloned", "true");
	if (is_set(label_of(volume, "csi/encryption")))
		set_text(spec, "csi.volumeAttributes.encryption",
			 label_of(volume, "csi/encryption"));
	if (is_set(label_of(volume, "csi/direct")))
		set_text(spec, "csi.volumeAttributes.direct", "true");
	if (volume->holder != NULL)
		operator_log(
			"node %s still holds %s; once it no longer uses it, run 'twinshore holder release %s'",
			volume->holder->node, handle, handle);
	return json_array_append(l->items,
				 PACK("{ss ss s{ss s{ss}} sO}", "apiVersion", "v1", "kind",
				      "PersistentVolume", "metadata", "name",
				      plain_name(volume->name, NAME_BYTES_MAX), "annotations",
				      "pv.kubernetes.io/provisioned-by", driver, "spec", spec));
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
