/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which pods of a node may be moved.
 *
 * A pod that is deleted from an unreachable node may keep running there.  That is harmless only if all of
 * the storage that it can write is fenced, and useful only if a controller starts it again elsewhere.
 */
#include "tools/cmd/csi/failover_pods.h"

#define OPT_OUT "twinshore/failover"
#define NODE_LOCAL_SOURCES "name configMap secret projected downwardAPI emptyDir image"

static void set_reason(json_t *entry, const char *key, const char *text)
{
	if (!has_key(entry, key))
		set_text(entry, key, text);
}

int get_optional(struct kube *k, const char *path, json_t **ret)
{
	json_t *call = kube_call("GET", path, NULL);

	*ret = NULL;
	if (kube_run(k, PACK("[O]", call)) < 0)
		return -1;
	if (kube_succeeded(call))
		*ret = at(call, "reply");
	return *ret != NULL || number_at(call, "status") == HTTP_NOT_FOUND ? 0 : kube_fail(call);
}

int run_conditional(struct kube *k, json_t *call)
{
	int64_t status;

	if (kube_run(k, PACK("[O]", call)) < 0)
		return -1;
	if (kube_succeeded(call))
		return 1;
	status = number_at(call, "status");
	return status == HTTP_NOT_FOUND || status == HTTP_CONFLICT ? 0 : kube_fail(call);
}

bool is_ready(const json_t *object)
{
	FOR_ITEMS(condition, at(object, "status.conditions"))
	if (equal(text_at(condition, "type"), "Ready"))
		return equal(text_at(condition, "status"), "True");
	return false;
}

const char *attachment_token(const json_t *attachment)
{
	return or_else(text_at(attachment, "status.attachmentMetadata.token"),
		       text_at(attachment, "status.attachmentMetadata.encrypted-token"));
}

static int add_claim(struct kube *k, const char *driver, json_t *entry, const char *name,
		     bool read_only)
{
	json_t *claim, *volume = NULL;

	if (get_optional(k,
			 format("/api/v1/namespaces/%s/persistentvolumeclaims/%s",
				text_at(entry, "pod.metadata.namespace"), url_escape(name)),
			 &claim) < 0)
		return -1;
	if (is_set(text_at(claim, "spec.volumeName")) &&
	    get_optional(k,
			 format("/api/v1/persistentvolumes/%s",
				url_escape(text_at(claim, "spec.volumeName"))),
			 &volume) < 0)
		return -1;
	if (equal(text_at(volume, "spec.csi.driver"), driver))
		json_object_set(at(entry, "volumes"), text_at(volume, "metadata.name"), claim);
	else if (volume != NULL && !read_only)
		set_reason(entry, "obstacle",
			   format("its claim %s is of another driver, and cannot be fenced", name));
	else if (is_set(text_at(claim, "spec.volumeName")) && !read_only)
		set_reason(entry, "obstacle",
			   format("its claim %s has lost its volume, and cannot be fenced", name));
	return 0;
}

static int add_volume(struct kube *k, const char *driver, json_t *entry, json_t *volume)
{
	const char *name = text_at(volume, "name");

	if (has_key(volume, "persistentVolumeClaim"))
		return add_claim(k, driver, entry,
				 text_at(volume, "persistentVolumeClaim.claimName"),
				 json_is_true(at(volume, "persistentVolumeClaim.readOnly")));
	if (has_key(volume, "ephemeral"))
		return add_claim(k, driver, entry,
				 format("%s-%s", text_at(entry, "pod.metadata.name"), name), false);
	FOR_KEYS(source, volume)
	if (!is_among(source, NODE_LOCAL_SOURCES) &&
	    !json_is_true(at(json_object_get(volume, source), "readOnly")))
		set_reason(entry, "obstacle",
			   format("its %s volume %s cannot be fenced", source, name));
	return 0;
}

static void check_owner(json_t *entry, const json_t *pod)
{
	const char *controller = "";

	FOR_ITEMS(owner, at(pod, "metadata.ownerReferences"))
	if (json_is_true(at(owner, "controller")))
		controller = text_at(owner, "kind");
	if (equal(text_of(json_object_get(at(pod, "metadata.annotations"), OPT_OUT)), "false"))
		set_reason(entry, "fixed", "it has the annotation " OPT_OUT ": \"false\"");
	else if (!is_set(controller) && !is_terminating(pod))
		set_reason(entry, "fixed", "it has no controller that would create it again");
	else if (is_among(controller, "DaemonSet Node"))
		set_reason(entry, "obstacle", "it can run only on that node");
}

json_t *failover_pods(struct kube *k, const char *driver, const char *node)
{
	json_t *list = kube_request(
		k, "GET",
		format("/api/v1/pods?fieldSelector=spec.nodeName%%3D%s", url_escape(node)), NULL);
	json_t *entries = PACK("[]");

	FOR_ITEMS(pod, at(list, "items"))
	{
		json_t *entry = PACK("{sO s{}}", "pod", pod, "volumes");

		if (is_among(text_at(pod, "status.phase"), "Succeeded Failed"))
			continue;
		check_owner(entry, pod);
		FOR_ITEMS(volume, at(pod, "spec.volumes"))
		if (add_volume(k, driver, entry, volume) < 0)
			return NULL;
		if (json_object_size(at(entry, "volumes")) != 0)
			json_array_append(entries, entry);
	}
	return list != NULL ? entries : NULL;
}
