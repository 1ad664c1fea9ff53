/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Rebuilding a PersistentVolume from the driver's labels.
 *
 * The driver labels a volume with its claim, and its group with the namespace and a hash of the class's
 * parameters, by which the StorageClass is found again.  A claim that exists supplies the class and the modes.
 */
#include "tools/lib/kube/volume_manifest.h"

#include "tools/lib/common/storage_class.h"

#define STAGE_SECRET KUBERNETES_PREFIX "node-stage-secret-"

static bool class_fits(json_t *parameters, const struct volume_record *v)
{
	struct storage_class class;
	const struct class_reader reader = {&class, &scope_region, &failure};

	storage_class_begin(&class);
	FOR_KEYS(key, parameters)
		if (storage_class_add(&reader, key, member_text(parameters, key), false) < 0)
			return false;
	return storage_class_end(&reader) == 0 && equal(class.key, v->class_key) &&
	       (class.encryption.value != 0) == has_key(v->labels, "csi/encryption") &&
	       (class.direct.value != 0) == has_key(v->labels, "csi/direct") &&
	       (class.block_size.value != 0) == (v->block_bytes == 512);
}

static bool is_default(const json_t *class)
{
	return equal(member_text(at(class, "metadata.annotations"),
				 "storageclass.kubernetes.io/is-default-class"),
		     "true");
}

json_t *volume_classes(const struct volume_record *v, const json_t *classes, const json_t *claim)
{
	json_t *found = PACK("[]");

	FOR_ITEMS(class, classes)
		if (claim != NULL ? equal(text_at(class, "metadata.name"),
					  text_at(claim, "spec.storageClassName"))
				  : equal(text_at(class, "provisioner"), v->driver) &&
					    class_fits(at(class, "parameters"), v))
			json_array_insert(found, is_default(class) ? 0 : json_array_size(found),
					  class);
	return found;
}

/* The provisioner's variables, as far as we know their values. */
static const char *expand(const char *text, const struct volume_record *v)
{
	const char *const variables[][2] = {{"${pvc.namespace}", v->namespace},
					    {"${pvc.name}", member_text(v->labels, "csi/claim")},
					    {"${pv.name}", v->name}};

	for (size_t i = 0; i < ARRAY_COUNT(variables); i++) {
		const char *found = strstr(text, variables[i][0]);

		if (found != NULL)
			text = format("%.*s%s%s", (int)(found - text), text, variables[i][1],
				      found + strlen(variables[i][0]));
	}
	return text;
}

static void apply_class(json_t *spec, const json_t *class, const struct volume_record *v)
{
	const json_t *parameters = at(class, "parameters");
	const char *secret = member_text(parameters, STAGE_SECRET "name"),
		   *namespace = member_text(parameters, STAGE_SECRET "namespace");

	set_text(spec, "storageClassName", text_at(class, "metadata.name"));
	set_text(spec, "csi.fsType", member_text(parameters, KUBERNETES_PREFIX "fstype"));
	json_object_set(spec, "mountOptions", at(class, "mountOptions"));
	if (is_set(secret))
		set_at(spec, "csi.nodeStageSecretRef",
		       json_pack("{ss ss}", "name", expand(secret, v), "namespace",
				 expand(namespace, v)));
}

json_t *volume_manifest(const struct volume_record *v, const char *name, const json_t *class,
			const json_t *claim)
{
	const char *block = member_text(v->labels, LABEL_BLOCK);
	json_t *spec = PACK("{s[s] s{ss} s{ss ss} ss s{ss ss}}", "accessModes",
			    or_else(block, "ReadWriteOnce"), "capacity", "storage",
			    format("%llu", (unsigned long long)v->bytes), "claimRef", "namespace",
			    v->namespace, "name", member_text(v->labels, "csi/claim"),
			    "persistentVolumeReclaimPolicy", "Retain", "csi", "driver", v->driver,
			    "volumeHandle", format("%s/%s", v->group, v->name));

	json_object_set(spec, "accessModes", at(claim, "spec.accessModes"));
	set_text(
		spec, "volumeMode",
		or_else(text_at(claim, "spec.volumeMode"), is_set(block) ? "Block" : "Filesystem"));
	apply_class(spec, class, v);
	if (v->cloned)
		set_text(spec, "csi.volumeAttributes.cloned", "true");
	if (has_key(v->labels, "csi/encryption"))
		set_text(spec, "csi.volumeAttributes.encryption",
			 member_text(v->labels, "csi/encryption"));
	if (has_key(v->labels, "csi/direct"))
		set_text(spec, "csi.volumeAttributes.direct", "true");
	else if (has_key(v->labels, "csi/no-direct"))
		set_text(spec, "csi.volumeAttributes.direct", "false");
	return PACK("{ss ss s{ss s{ss}} sO}", "apiVersion", "v1", "kind", "PersistentVolume",
		    "metadata", "name", name, "annotations", "pv.kubernetes.io/provisioned-by",
		    v->driver, "spec", spec);
}
