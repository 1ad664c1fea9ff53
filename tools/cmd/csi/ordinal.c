/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The claims of one pod of a StatefulSet.
 *
 * They are named TEMPLATE-SET-ORDINAL, and both names can contain dashes, so only the StatefulSet tells which claims belong
 * together.  They arrive in any order, and before their pod.  Its templates give their size before the first is placed.
 */
#include "tools/cmd/csi/ordinal.h"

#include "engine/base/quantity.h"
#include "tools/cmd/csi/failover_pods.h"
#include "tools/cmd/csi/node_lease.h"
#include "tools/lib/common/storage_class.h"
#include "tools/lib/kube/event.h"
#include "tools/lib/kube/waiting.h"

/* Beyond any store, but the sum for the ordinals of one group cannot overflow. */
#define BYTES_MAX (1ULL << 55)
#define DEFAULT_CLASS "storageclass.kubernetes.io/is-default-class"

static const char *stem_of(const json_t *template, const json_t *set)
{
	return format("%s-%s", text_at(template, "metadata.name"), text_at(set, "metadata.name"));
}

/* Of several default classes, Kubernetes takes the newest. */
static const json_t *class_of(const json_t *classes, const json_t *template)
{
	const json_t *name = at(template, "spec.storageClassName"), *found = nullptr;

	FOR_ITEMS(class, classes)
	{
		bool is_default = equal(
			member_text(at(class, "metadata.annotations"), DEFAULT_CLASS), "true");

		if ((name != nullptr ? json_equal(name, at(class, "metadata.name")) : is_default) &&
		    strcmp(text_at(class, "metadata.creationTimestamp"),
			   text_at(found, "metadata.creationTimestamp")) > 0)
			found = class;
	}
	return found;
}

/* Classes that differ only in the options of their volumes, such as the filesystem, share a group.  "" if there is none. */
static const char *group_key(const json_t *classes, const json_t *template)
{
	const json_t *object = class_of(classes, template);
	json_t *parameters = at(object, "parameters");
	struct storage_class class;
	const struct class_reader reader = {&class, &scope_region, &failure};

	storage_class_begin(&class);
	FOR_KEYS(key, parameters)
	if (storage_class_add(&reader, key, member_text(parameters, key), false) < 0)
		return "";
	return object != nullptr && storage_class_end(&reader) == 0
		       ? format("%s %s", text_at(object, "provisioner"), class.key)
		       : "";
}

static void match_set(struct region *memory, const json_t *classes, const json_t *set,
		      const char *claim, struct ordinal *ret)
{
	const char *suffix = strrchr(claim, '-'), *key = nullptr;
	const json_t *templates = at(set, "spec.volumeClaimTemplates");

	FOR_ITEMS(template, templates)
	if (equal(format("%s%s", stem_of(template, set), suffix), claim))
		key = group_key(classes, template);
	if (key == nullptr)
		return;
	*ret = (struct ordinal){
		region_format(memory, "%s%s", text_at(set, "metadata.name"), suffix),
		region_allocate(memory, json_array_size(templates) * sizeof(*ret->templates))};
	FOR_ITEMS(template, templates)
	{
		uint64_t bytes = MIN(waiting_claim_bytes(template), BYTES_MAX - ret->bytes);

		if (!equal(group_key(classes, template), key))
			continue;
		ret->templates[ret->n_templates++] = (struct claim_template){
			region_format(memory, "%s", stem_of(template, set)), bytes};
		ret->bytes += bytes;
	}
}

const struct claim_template *ordinal_template(const struct ordinal *ordinal, const char *claim)
{
	size_t length = (size_t)(strrchr(claim, '-') - claim);

	for (size_t i = 0; i < ordinal->n_templates; i++)
		if (strlen(ordinal->templates[i].stem) == length &&
		    starts_with(claim, ordinal->templates[i].stem))
			return &ordinal->templates[i];
	return nullptr;
}

const char *ordinal_find(struct region *memory, const char *namespace, const char *claim,
			 struct ordinal *ret)
{
	SCOPE;
	struct kube *k = failover_client();
	const char *path = format("namespaces/%s", url_escape(namespace));
	json_t *sets, *classes, *object;

	if (k == nullptr ||
	    get_optional(k, format("/apis/apps/v1/%s/statefulsets", path), &sets) < 0 ||
	    get_optional(k, "/apis/storage.k8s.io/v1/storageclasses", &classes) < 0 ||
	    get_optional(k, format("/api/v1/%s", path), &object) < 0)
		return failure.message;
	FOR_ITEMS(set, at(sets, "items"))
	match_set(memory, at(classes, "items"), set, claim, ret);
	(void)!bool_parse(member_text(at(object, "metadata.annotations"), "app.twinshore/protect"),
			  &ret->is_protected);
	return nullptr;
}

const char *ordinal_announce(const char *namespace, const char *claim, const char *message)
{
	SCOPE;
	struct kube *k = failover_client();
	struct kube_event event = {"twinshore-csi", "PersistentVolumeClaim", "FurtherGroup",
				   message};

	if (k != nullptr)
		event.object =
			kube_request(k, "GET",
				     format("/api/v1/namespaces/%s/persistentvolumeclaims/%s",
					    url_escape(namespace), url_escape(claim)),
				     nullptr);
	return event.object == nullptr || kube_event_record(k, &event) < 0 ? failure.message
									   : nullptr;
}
