/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Choosing the application's objects.
 *
 * We leave out what a cluster generates, and pods and jobs that a controller will create again.
 * Owned claims, Secrets and ConfigMaps stay, or their operator would replace them with empty volumes
 * and new passwords.  A selector chooses the starting set, to which we add what its members own or
 * refer to.  The claims of the group always belong to it, because a group moves as a whole.
 */
#include "tools/cmd/app/selection.h"

#include <strings.h>

json_t *claim_volume(const json_t *objects, const json_t *claim)
{
	return json_object_get(objects, format(VOLUME "/%s", text_at(claim, "spec.volumeName")));
}

bool subject_is_in(const json_t *subject, const char *namespace)
{
	return equal(text_at(subject, "namespace"), namespace) ||
	       equal(text_at(subject, "name"), format("system:serviceaccounts:%s", namespace));
}

static bool names_kind(const char *word, const json_t *kind)
{
	const char *group = text_at(kind, "group"), *dot = strchrnul(word, '.');
	const char *name = format("%.*s", (int)(dot - word), word);

	if (is_set(group) && equal(word, group))
		return true;
	return (*dot == '\0' || equal(dot + 1, group)) &&
	       (strcasecmp(name, text_at(kind, "kind")) == 0 ||
		strcasecmp(name, text_at(kind, "resource")) == 0 ||
		has_item(at(kind, "shortNames"), PACK("s", name)));
}

bool selection_excludes(const struct selection *s, const char *key)
{
	SCOPE;
	const json_t *kind = json_object_get(s->kinds, key_kind(key));

	for (char *rest = format("%s", s->exclude), *rule; (rule = strsep(&rest, ", \n")) != NULL;)
		if (is_set(rule) && names_kind(key_kind(rule), kind) &&
		    (!is_set(key_name(rule)) || equal(key_name(rule), key_name(key))))
			return true;
	return false;
}

static bool is_generated(const struct selection *s, const char *key, const json_t *o)
{
	if (key_is(key, "Endpoints")) {
		const json_t *service =
			json_object_get(s->objects, format("Service/%s", key_name(key)));

		return service == NULL || at(service, "spec.selector") != NULL;
	}
	if (key_is(key, "EndpointSlice.discovery.k8s.io"))
		return strstr(member_text(at(o, "metadata.labels"),
					  "endpointslice.kubernetes.io/managed-by"),
			      "controller.k8s.io") != NULL;
	if (key_is(key, "Secret"))
		return equal(text_at(o, "type"), "kubernetes.io/service-account-token");
	if (key_is(key, CLAIM))
		return key_is(controller_of(o), "Pod"); /* an ephemeral volume */
	if (key_is(key, "Pod ReplicaSet.apps Job.batch ResourceClaim.resource.k8s.io"))
		return is_set(controller_of(o)) || is_finished(o);
	return is_among(
		key,
		"ConfigMap/kube-root-ca.crt ConfigMap/openshift-service-ca.crt ConfigMap/istio-ca-root-cert");
}

static bool is_eligible(const struct selection *s, const char *key)
{
	const json_t *o = json_object_get(s->objects, key);

	return o != NULL && !is_terminating(o) && !is_generated(s, key, o) &&
	       !annotation_is_true(o, ANNOTATION "exclude") && !selection_excludes(s, key);
}

static void choose(const struct selection *s, json_t *chosen, const char *key);

/* Follow the references in a pod specification, an account or an Ingress, at any depth. */
static void choose_referenced(const struct selection *s, json_t *chosen, json_t *part)
{
	static const char *const references[][2] = {
		{"ConfigMap", "configMap.name"},
		{"ConfigMap", "configMapRef.name"},
		{"ConfigMap", "configMapKeyRef.name"},
		{"Secret", "secretName"},
		{"Secret", "secret.name"},
		{"Secret", "secretRef.name"},
		{"Secret", "secretKeyRef.name"},
		{"ServiceAccount", "serviceAccountName"},
		{"Service", "serviceName"},
		{CLAIM, "claimName"},
		{"Role" RBAC, "roleRef.name"},
	};

	for (size_t i = 0; json_is_object(part) && i < ARRAY_COUNT(references); i++)
		if (is_set(text_at(part, references[i][1])))
			choose(s, chosen,
			       format("%s/%s", references[i][0], text_at(part, references[i][1])));
	FOR_ITEMS(secret, at(part, "imagePullSecrets"))
		choose(s, chosen, format("Secret/%s", text_at(secret, "name")));
	FOR_KEYS(key, part)
		choose_referenced(s, chosen, json_object_get(part, key));
	FOR_ITEMS(item, part)
		choose_referenced(s, chosen, item);
}

static void choose(const struct selection *s, json_t *chosen, const char *key)
{
	json_t *object = json_object_get(s->objects, key);

	if (has_key(chosen, key) || !is_eligible(s, key))
		return;
	json_object_set(chosen, key, object);
	if (s->matching != NULL && !key_is(key, "Secret ConfigMap"))
		choose_referenced(s, chosen, object);
}

static bool belongs(const struct selection *s, const json_t *chosen, const char *key)
{
	const json_t *o = json_object_get(s->objects, key);

	FOR_ITEMS(subject, at(o, "subjects"))
		if (subject_is_in(subject, s->namespace) &&
		    (s->matching == NULL ||
		     has_key(chosen, format("ServiceAccount/%s", text_at(subject, "name")))))
			return true;
	if (!is_set(text_at(o, "metadata.namespace")))
		return false;
	if (s->matching == NULL || has_key(s->matching, key))
		return true;
	FOR_ITEMS(owner, at(o, "metadata.ownerReferences"))
		if (has_key(chosen, key_of(owner)))
			return true;
	return key_is(key, CLAIM) &&
	       equal(volume_group(claim_volume(s->objects, o), s->driver), s->group);
}

static void choose_volume(const struct selection *s, json_t *chosen, const char *key)
{
	const json_t *claim = json_object_get(s->objects, key);
	json_t *volume = claim_volume(s->objects, claim);
	const char *group = volume_group(volume, s->driver);

	if (equal(group, s->group)) {
		json_object_set(chosen, key_of(volume), volume);
	} else if (is_set(text_at(claim, "spec.volumeName"))) {
		append_text(s->problems, is_set(group)
						 ? format("%s is in another group, %s", key, group)
						 : format("%s is not on a Twinshore volume", key));
		json_object_del(chosen, key);
	}
}

json_t *selection_choose(const struct selection *s)
{
	json_t *chosen = PACK("{}");
	size_t before;

	do {
		before = json_object_size(chosen);
		FOR_KEYS(key, s->objects) {
			SCOPE;

			if (!has_key(chosen, key) && belongs(s, chosen, key))
				choose(s, chosen, key);
		}
	} while (json_object_size(chosen) > before);
	FOR_KEYS(key, s->objects)
		if (key_is(key, CLAIM) && has_key(chosen, key))
			choose_volume(s, chosen, key);
	return chosen;
}
