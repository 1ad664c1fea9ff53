/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rules for each kind of object.
 *
 * A restore compares the portable form of an existing object with the captured one and patches the
 * difference.  So a field that is removed here is neither carried to another cluster nor touched
 * there.
 */
#include "tools/cmd/app/object.h"

#include "engine/base/size.h"

#define JOB_LABELS "controller-uid batch.kubernetes.io/controller-uid"

const char *kind_name(const char *api_version, const char *kind)
{
	const char *slash = strchr(api_version, '/');

	return slash != NULL ? format("%s.%.*s", kind, (int)(slash - api_version), api_version)
			     : kind;
}

const char *key_of(const json_t *object)
{
	return format("%s/%s", kind_name(text_at(object, "apiVersion"), text_at(object, "kind")),
		      or_else(text_at(object, "metadata.name"), text_at(object, "name")));
}

const char *key_kind(const char *key)
{
	return format("%.*s", (int)strcspn(key, "/"), key);
}

const char *key_name(const char *key)
{
	const char *slash = strchr(key, '/');

	return slash != NULL ? slash + 1 : "";
}

bool key_is(const char *key, const char *kinds)
{
	SCOPE;

	return is_among(key_kind(key), kinds);
}

enum stage key_stage(const char *key)
{
	static const char *const kinds[] = {
		[STAGE_DEFINITIONS] = "Namespace " DEFINITION,
		[STAGE_ROLES] = "ServiceAccount Role" RBAC " " CLUSTER_ROLE,
		[STAGE_SETTINGS] =
			"Secret ConfigMap LimitRange PodTemplate NetworkPolicy.networking.k8s.io RoleBinding" RBAC
			" " CLUSTER_BINDING,
		[STAGE_VOLUMES] = VOLUME,
		[STAGE_CLAIMS] = CLAIM,
		[STAGE_SERVICES] =
			"Service Endpoints EndpointSlice.discovery.k8s.io PodDisruptionBudget.policy",
		[STAGE_WORKLOADS] = WORKLOAD_KINDS,
		[STAGE_CUSTOM] = "",
		/* A new quota refuses other objects until its usage has been computed. */
		[STAGE_RUNNING] = "Pod HorizontalPodAutoscaler.autoscaling ResourceQuota",
	};

	for (size_t i = 0; i < ARRAY_COUNT(kinds); i++)
		if (key_is(key, kinds[i]))
			return (enum stage)i;
	return STAGE_CUSTOM;
}

bool kind_is_transient(const char *kind)
{
	const char *dot = strchr(kind, '.');

	return is_among(
		       kind,
		       "Event CSIStorageCapacity.storage.k8s.io ControllerRevision.apps CiliumEndpoint.cilium.io "
		       "CertificateRequest.cert-manager.io PolicyReport.wgpolicyk8s.io") ||
	       (dot != NULL &&
		is_among(
			dot + 1,
			"events.k8s.io coordination.k8s.io metrics.k8s.io custom.metrics.k8s.io "
			"external.metrics.k8s.io snapshot.storage.k8s.io groupsnapshot.storage.k8s.io "
			"replication.storage.openshift.io ramendr.openshift.io acme.cert-manager.io"));
}

const char *annotation(const json_t *object, const char *name)
{
	return member_text(at(object, "metadata.annotations"), name);
}

void annotate(json_t *object, const char *name, const char *value)
{
	json_object_set_new(object_at(object, "metadata.annotations"), name,
			    value != NULL ? json_string(value) : json_null());
}

bool annotation_is_true(const json_t *object, const char *name)
{
	bool value = false;

	return bool_parse(annotation(object, name), &value) == 0 && value;
}

bool has_condition(const json_t *object, const char *type)
{
	FOR_ITEMS(condition, at(object, "status.conditions"))
		if (equal(text_at(condition, "type"), type))
			return equal(text_at(condition, "status"), "True");
	return false;
}

bool is_finished(const json_t *object)
{
	if (key_is(key_of(object), "Pod"))
		return is_among(text_at(object, "status.phase"), "Succeeded Failed");
	return key_is(key_of(object), "Job.batch") &&
	       (has_condition(object, "Complete") || has_condition(object, "Failed"));
}

const char *controller_of(const json_t *object)
{
	FOR_ITEMS(owner, at(object, "metadata.ownerReferences"))
		if (json_is_true(at(owner, "controller")))
			return key_of(owner);
	return "";
}

json_t *pod_spec(const json_t *object)
{
	const char *key = key_of(object);

	if (key_is(key, "Pod"))
		return at(object, "spec");
	if (key_is(key, "CronJob.batch"))
		return at(object, "spec.jobTemplate.spec.template.spec");
	return key_is(key, WORKLOAD_KINDS) ? at(object, "spec.template.spec") : NULL;
}

const char *volume_group(const json_t *volume, const char *driver)
{
	const char *handle = text_at(volume, "spec.csi.volumeHandle");

	return equal(text_at(volume, "spec.csi.driver"), driver) ? key_kind(handle) : "";
}

const char *volume_name(const json_t *volume)
{
	return key_name(text_at(volume, "spec.csi.volumeHandle"));
}

static void drop_named(json_t *object, const char *member, const char *prefix)
{
	json_t *list = at(object, member);

	for (size_t i = json_array_size(list); i-- > 0;)
		if (starts_with(text_at(json_array_get(list, i), "name"), prefix))
			json_array_remove(list, i);
	if (json_array_size(list) == 0)
		json_object_del(object, member);
}

/* A field has a manager only if a client has set it. */
static bool is_chosen_port(const json_t *service, const json_t *port)
{
	const char *field = format("k:{\"port\":%d,\"protocol\":\"%s\"}",
				   (int)number_at(port, "port"), text_at(port, "protocol"));

	FOR_ITEMS(manager, at(service, "metadata.managedFields"))
		if (has_key(json_object_get(at(manager, "fieldsV1.f:spec.f:ports"), field),
			    "f:nodePort"))
			return true;
	return false;
}

static void strip_service(json_t *service)
{
	if (!equal(text_at(service, "spec.clusterIP"), "None"))
		drop_at(service, "spec", "clusterIP clusterIPs");
	drop_at(service, "spec", "healthCheckNodePort ipFamilies");
	FOR_ITEMS(port, at(service, "spec.ports"))
		if (!is_chosen_port(service, port))
			json_object_del(port, "nodePort");
}

static void strip_pod(json_t *pod)
{
	const char *token = "kube-api-access-";

	drop_at(pod, "spec", "nodeName priority ephemeralContainers");
	drop_named(at(pod, "spec"), "volumes", token);
	FOR_ITEMS(container, at(pod, "spec.containers"))
		drop_named(container, "volumeMounts", token);
	FOR_ITEMS(container, at(pod, "spec.initContainers"))
		drop_named(container, "volumeMounts", token);
}

static void strip_by_kind(json_t *o, const char *key)
{
	if (key_is(key, "Namespace")) {
		drop_at(o, "", "spec");
		drop_at(o, "metadata.labels", "kubernetes.io/metadata.name");
	} else if (key_is(key, VOLUME)) {
		drop_at(o, "spec.claimRef", "uid resourceVersion apiVersion kind");
	} else if (key_is(key, CLAIM) && is_set(text_at(o, "spec.volumeName"))) {
		drop_at(o, "spec", "dataSource dataSourceRef");
	} else if (key_is(key, "Service")) {
		strip_service(o);
	} else if (key_is(key, "Pod")) {
		strip_pod(o);
	} else if (key_is(key, "ServiceAccount")) {
		drop_named(o, "secrets", format("%s-token-", key_name(key)));
	} else if (key_is(key, CLUSTER_ROLE) && has_key(o, "aggregationRule")) {
		drop_at(o, "", "rules");
	} else if (key_is(key, "Job.batch") && !json_is_true(at(o, "spec.manualSelector"))) {
		drop_at(o, "spec", "selector");
		drop_at(o, "metadata.labels", JOB_LABELS);
		drop_at(o, "spec.template.metadata.labels", JOB_LABELS);
	}
}

json_t *object_portable(const json_t *object)
{
	json_t *o = copy_of(object);

	strip_by_kind(o, key_of(o));
	drop_at(o, "", "status");
	drop_at(o, "metadata",
		"resourceVersion generation creationTimestamp deletionTimestamp "
		"deletionGracePeriodSeconds managedFields finalizers selfLink");
	drop_at(o, "metadata.annotations",
		OWN_ANNOTATIONS
		" deployment.kubernetes.io/revision deprecated.daemonset.template.generation "
		"pv.kubernetes.io/bind-completed pv.kubernetes.io/bound-by-controller "
		"volume.kubernetes.io/selected-node control-plane.alpha.kubernetes.io/leader");
	/* A patch that removed one of these as a whole would take the dropped entries with it. */
	object_at(o, "metadata.annotations");
	object_at(o, "metadata.labels");
	return o;
}

void object_stop(json_t *object)
{
	const char *key = key_of(object),
		   *when_scaled = "spec.persistentVolumeClaimRetentionPolicy.whenScaled";

	if (key_is(key, SCALED_KINDS))
		set_at(object, "spec.replicas", json_integer(0));
	if (key_is(key, "StatefulSet.apps") && at(object, when_scaled) != NULL)
		set_text(object, when_scaled, "Retain");
	if (key_is(key, "Job.batch CronJob.batch"))
		set_at(object, "spec.suspend", json_true());
	if (key_is(key, "DaemonSet.apps"))
		json_object_set_new(object_at(pod_spec(object), "nodeSelector"),
				    ANNOTATION "stopped", json_string("true"));
	if (key_is(key, VOLUME))
		set_text(object, "spec.persistentVolumeReclaimPolicy", "Retain");
}

bool object_is_ready(const json_t *o)
{
	bool observed =
		number_at(o, "status.observedGeneration") >= number_at(o, "metadata.generation");
	const char *key = key_of(o);

	if (key_is(key, SCALED_KINDS))
		return observed &&
		       number_at(o, "status.readyReplicas") >= number_at(o, "spec.replicas");
	if (key_is(key, "DaemonSet.apps"))
		return observed && number_at(o, "status.numberReady") >=
					   number_at(o, "status.desiredNumberScheduled");
	return !key_is(key, "Pod") || has_condition(o, "Ready") ||
	       equal(text_at(o, "status.phase"), "Succeeded");
}
