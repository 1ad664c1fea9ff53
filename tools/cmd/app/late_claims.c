/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Claims that were bound after the last capture.
 *
 * A volume is replicated from its creation, but its claim is captured seconds later.  A recovery
 * from that interval must not give the application a new, empty volume.  The volume's label names
 * its claim, so we rebuild the binding from the captured pending claim or from the template of a
 * StatefulSet.  A capture lists the volumes that existed before it: their claims were deleted or
 * excluded on purpose, and are not brought back.
 */
#include "tools/cmd/app/late_claims.h"

#define STAGE_SECRET "spec.csi.nodeStageSecretRef"
#define CLASS_PATH "spec.storageClassName"

static bool is_instance(const char *name, const json_t *set, const json_t *template)
{
	const char *prefix =
		format("%s-%s-", text_at(template, "metadata.name"), text_at(set, "metadata.name"));
	const char *ordinal = starts_with(name, prefix) ? name + strlen(prefix) : "";

	return is_set(ordinal) && ordinal[strspn(ordinal, "0123456789")] == '\0';
}

/* The claim of this name as a captured StatefulSet would create it, or NULL. */
static json_t *claim_from_template(json_t *objects, const char *name)
{
	FOR_KEYS(key, objects) {
		const json_t *set = json_object_get(objects, key);

		FOR_ITEMS(template, at(set, "spec.volumeClaimTemplates")) {
			json_t *claim;

			if (!key_is(key, "StatefulSet.apps") || !is_instance(name, set, template))
				continue;
			claim = copy_of(template);
			set_text(claim, "apiVersion", "v1");
			set_text(claim, "kind", CLAIM);
			set_text(claim, "metadata.name", name);
			set_text(claim, "metadata.namespace", text_at(set, "metadata.namespace"));
			json_object_update(object_at(claim, "metadata.labels"),
					   at(set, "spec.selector.matchLabels"));
			return claim;
		}
	}
	return NULL;
}

/* A captured PersistentVolume of the claim's class, or of any class if it names none; or NULL. */
static const json_t *similar_volume(json_t *objects, const json_t *claim)
{
	FOR_KEYS(key, objects) {
		const json_t *volume = json_object_get(objects, key);

		if (key_is(key, VOLUME) &&
		    (at(claim, CLASS_PATH) == NULL ||
		     json_equal(at(claim, CLASS_PATH), at(volume, CLASS_PATH))))
			return volume;
	}
	return NULL;
}

/* No filesystem type is given, because the driver detects it. */
static void bind_claim(json_t *capture, json_t *claim, const char *name, const char *driver)
{
	json_t *objects = at(capture, "objects");
	const json_t *similar = similar_volume(objects, claim);
	const char *class = or_else(text_at(claim, CLASS_PATH), text_at(similar, CLASS_PATH));
	json_t *volume = PACK("{ss ss s{sO* sO* sO*}}", "apiVersion", "v1", "kind", VOLUME, "spec",
			      "accessModes", at(claim, "spec.accessModes"), "volumeMode",
			      at(claim, "spec.volumeMode"), "mountOptions",
			      at(similar, "spec.mountOptions"));

	set_text(volume, "metadata.name", name);
	annotate(volume, "pv.kubernetes.io/provisioned-by", driver);
	set_text(volume, CLASS_PATH, class);
	set_text(volume, "spec.capacity.storage",
		 text_at(claim, "spec.resources.requests.storage"));
	set_text(volume, "spec.persistentVolumeReclaimPolicy",
		 or_else(text_at(similar, "spec.persistentVolumeReclaimPolicy"), "Retain"));
	set_text(volume, "spec.claimRef.name", text_at(claim, "metadata.name"));
	set_text(volume, "spec.csi.volumeHandle", format("%s/%s", text_at(capture, "group"), name));
	if (at(similar, STAGE_SECRET) != NULL) /* the passphrase, if the class encrypts */
		set_at(volume, STAGE_SECRET, json_deep_copy(at(similar, STAGE_SECRET)));
	set_text(claim, CLASS_PATH, class);
	set_text(claim, "spec.volumeName", name);
	json_object_set(objects, key_of(volume), volume);
	json_object_set(objects, key_of(claim), object_portable(claim));
}

/* By the name of a claim, the volumes that were provisioned for it after the capture. */
static json_t *late_volumes(const json_t *capture, json_t *volumes)
{
	const json_t *earlier = at(capture, "volumes");
	json_t *late = PACK("{}");

	FOR_KEYS(name, volumes) {
		const char *claim = text_at(json_object_get(volumes, name), "labels.csi/claim");
		const json_t *captured =
			json_object_get(at(capture, "objects"), format(CLAIM "/%s", claim));

		if (!is_set(claim) || is_set(text_at(captured, "spec.volumeName")))
			continue;
		if ((earlier == NULL || has_item(earlier, PACK("s", name))) &&
		    !equal(name, format("pvc-%s", text_at(captured, "metadata.uid"))))
			continue;
		if (!has_key(late, claim))
			json_object_set_new(late, claim, json_array());
		append_text(json_object_get(late, claim), name);
	}
	return late;
}

void late_claims_add(json_t *capture, json_t *volumes, const char *driver)
{
	SCOPE;
	json_t *objects = at(capture, "objects"), *late = late_volumes(capture, volumes);

	FOR_KEYS(name, late) {
		const json_t *candidates = json_object_get(late, name);
		json_t *claim = json_object_get(objects, format(CLAIM "/%s", name));

		claim = claim != NULL ? copy_of(claim) : claim_from_template(objects, name);
		if (claim != NULL && json_array_size(candidates) == 1)
			bind_claim(capture, claim, text_of(json_array_get(candidates, 0)), driver);
		else if (claim != NULL)
			append_text(at(capture, "problems"),
				    format(CLAIM "/%s got several volumes after the capture: %s",
					   name, summarize(candidates)));
	}
}
