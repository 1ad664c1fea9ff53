/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Renaming for a restore.
 *
 * Objects that are restored into another group or namespace are a copy, which may run next to the
 * original.  So its cluster-scoped objects get new names and it claims no node ports.  The copy of
 * a drill also must not attract production traffic or run scheduled jobs.
 */
#include "tools/cmd/app/mapping.h"

#define CLASS_PATH "spec.storageClassName"

static void map_class(const struct mapping *m, json_t *object)
{
	json_t *class = json_object_get(m->classes, text_at(object, CLASS_PATH));

	if (class != NULL)
		set_text(object, CLASS_PATH, text_of(class));
}

/* The longest prefix that ends at a boundary of the image's name wins. */
static void map_image(const struct mapping *m, json_t *container)
{
	const char *image = text_at(container, "image"), *best = "";

	FOR_KEYS(prefix, m->images) {
		size_t bytes = strlen(prefix);

		if (bytes > strlen(best) && starts_with(image, prefix) &&
		    (strchr("/:@", image[bytes]) != NULL || prefix[bytes - 1] == '/'))
			best = prefix;
	}
	if (is_set(best))
		set_text(container, "image",
			 format("%s%s", member_text(m->images, best), image + strlen(best)));
}

static void map_workload(const struct mapping *m, json_t *object)
{
	const json_t *spec = pod_spec(object);

	FOR_ITEMS(container, at(spec, "containers"))
		map_image(m, container);
	FOR_ITEMS(container, at(spec, "initContainers"))
		map_image(m, container);
	FOR_ITEMS(volume, at(spec, "volumes"))
		map_class(m, at(volume, "ephemeral.volumeClaimTemplate"));
	FOR_ITEMS(template, at(object, "spec.volumeClaimTemplates"))
		map_class(m, template);
}

/* A ClusterRoleBinding must not grant anything to other namespaces of the target. */
static void map_binding(const struct mapping *m, json_t *binding, const char *origin)
{
	bool cluster_wide = key_is(key_of(binding), CLUSTER_BINDING);
	json_t *subjects = at(binding, "subjects");

	for (size_t i = json_array_size(subjects); i-- > 0;) {
		json_t *subject = json_array_get(subjects, i);

		if (equal(text_at(subject, "namespace"), origin))
			set_text(subject, "namespace", m->namespace);
		else if (subject_is_in(subject, origin))
			set_text(subject, "name",
				 format("system:serviceaccounts:%s", m->namespace));
		else if (cluster_wide)
			json_array_remove(subjects, i);
	}
	if (cluster_wide && !equal(origin, m->namespace))
		set_text(binding, "metadata.name",
			 format("%s-%s", text_at(binding, "metadata.name"), m->namespace));
}

static void map_volume(const struct mapping *m, json_t *volume)
{
	const char *provisioner = "pv.kubernetes.io/provisioned-by";
	const char *secret = "spec.csi.nodeStageSecretRef.namespace";

	set_text(volume, "spec.csi.volumeHandle", format("%s/%s", m->group, volume_name(volume)));
	set_text(volume, "spec.csi.driver", m->driver);
	if (is_set(text_at(volume, secret)) &&
	    equal(text_at(volume, secret), text_at(volume, "spec.claimRef.namespace")))
		set_text(volume, secret, m->namespace); /* the Secret is restored with the claim */
	set_text(volume, "spec.claimRef.namespace", m->namespace);
	if (is_set(annotation(volume, provisioner)))
		annotate(volume, provisioner, m->driver);
}

static void make_copy(const struct mapping *m, json_t *o, const char *key)
{
	const char *name = key_is(key, VOLUME) ? "metadata.name" : "spec.volumeName";

	if (key_is(key, VOLUME " " CLAIM) && is_set(text_at(o, name)))
		set_text(o, name,
			 format("pvc-%s",
				digest_of(format("%s/%s", m->group, text_at(o, name)), 32)));
	if (key_is(key, "Namespace"))
		drop_at(o, "metadata.annotations",
			ANNOTATION "standby " ANNOTATION "auto-failover");
}

static void make_harmless(json_t *o, const char *key)
{
	if (key_is(key, "Namespace"))
		drop_at(o, "metadata.annotations", ANNOTATION "protect");
	if (key_is(key, "CronJob.batch Job.batch " VOLUME))
		object_stop(o);
	if (key_is(key, "Service"))
		set_at(o, "metadata.annotations", json_object()); /* they may publish DNS names */
	if (key_is(key, "Service") && !equal(text_at(o, "spec.type"), "ExternalName")) {
		set_text(o, "spec.type", "ClusterIP");
		drop_at(o, "spec",
			"externalTrafficPolicy allocateLoadBalancerNodePorts loadBalancerClass loadBalancerSourceRanges");
	}
}

static void map_object(const struct mapping *m, const json_t *capture, const char *key, json_t *o)
{
	const char *origin = text_at(capture, "namespace");

	if (is_set(text_at(o, "metadata.namespace")))
		set_text(o, "metadata.namespace", m->namespace);
	if (key_is(key, "Namespace"))
		set_text(o, "metadata.name", m->namespace);
	if (equal(annotation(o, "meta.helm.sh/release-namespace"), origin) &&
	    !key_is(key, SHARED_KINDS))
		annotate(o, "meta.helm.sh/release-namespace", m->namespace);
	if (key_is(key, VOLUME " " CLAIM))
		map_class(m, o);
	if (key_is(key, VOLUME))
		map_volume(m, o);
	if (key_is(key, "RoleBinding" RBAC " " CLUSTER_BINDING))
		map_binding(m, o, origin);
	if (key_is(key, "Service") && !equal(origin, m->namespace)) {
		drop_at(o, "spec", "externalIPs loadBalancerIP");
		FOR_ITEMS(port, at(o, "spec.ports"))
			json_object_del(port, "nodePort");
	}
	if (pod_spec(o) != NULL)
		map_workload(m, o);
	if (!equal(text_at(capture, "group"), m->group))
		make_copy(m, o, key);
	if (m->drill || (m->isolate && key_is(key, "Service")))
		make_harmless(o, key);
}

json_t *mapping_apply(const struct mapping *m, const json_t *capture)
{
	json_t *mapped = PACK("{}"), *objects = at(capture, "objects");

	FOR_KEYS(key, objects) {
		SCOPE;
		json_t *o = copy_of(json_object_get(objects, key));

		map_object(m, capture, key, o);
		json_object_set(mapped, key_of(o), o);
	}
	return mapped;
}
