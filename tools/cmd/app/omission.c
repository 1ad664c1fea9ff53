/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Leaving objects out of a restore.
 *
 * A copy that may run beside its original must not receive the original's traffic, so it gets no
 * object of a kind that is known to route some.  No such list is complete.  An isolated copy therefore
 * gets only the custom kinds that the user names, and a NetworkPolicy in place of the captured ones,
 * because policies can only add to what another allows.  A drill, or a copy under another name, has
 * production's Secrets, so it gets that policy by default.
 *
 * An object that a move excludes stays in the captures of its target.  Otherwise the move back would take it
 * for deleted, and delete the original.
 */
#include "tools/cmd/app/omission.h"

/* API groups, and kinds in any group. */
#define ROUTING                                                                                       \
	"gateway.networking.k8s.io route.openshift.io externaldns.k8s.io Ingress TargetGroupBinding " \
	"IngressRoute IngressRouteTCP IngressRouteUDP VirtualService Gateway.networking.istio.io "    \
	"HTTPProxy VirtualServer VirtualServerRoute TransportServer Mapping.getambassador.io "        \
	"Host.getambassador.io TCPIngress UDPIngress ApisixRoute ServiceExport DomainMapping"

/* The target may not know a kind yet whose definition is part of the capture. */
static json_t *kinds_with_definitions(json_t *known, json_t *wanted)
{
	json_t *kinds = scoped(json_copy(known));

	FOR_KEYS(key, wanted) {
		const json_t *spec = at(json_object_get(wanted, key), "spec");

		if (key_is(key, DEFINITION))
			json_object_set(kinds,
					format("%s.%s", text_at(spec, "names.kind"),
					       text_at(spec, "group")),
					PACK("{ss ss ss sO*}", "group", text_at(spec, "group"),
					     "kind", text_at(spec, "names.kind"), "resource",
					     text_at(spec, "names.plural"), "shortNames",
					     at(spec, "names.shortNames")));
	}
	FOR_KEYS(key, wanted) {
		const json_t *o = json_object_get(wanted, key);

		if (!has_key(kinds, key_kind(key)))
			json_object_set(kinds, key_kind(key),
					PACK("{ss ss}", "group", key_kind(text_at(o, "apiVersion")),
					     "kind", text_at(o, "kind")));
	}
	return kinds;
}

static bool is_listed(json_t *kinds, const char *list, const char *key)
{
	return selection_excludes(&(struct selection){.kinds = kinds, .exclude = or_else(list, "")},
				  key);
}

static json_t *isolation_policy(const char *namespace)
{
	json_t *inside = PACK("[{s{}}]", "podSelector");
	json_t *dns = PACK("{s[{s{}}] s[{ss si} {ss si}]}", "to", "namespaceSelector", "ports",
			   "protocol", "UDP", "port", 53, "protocol", "TCP", "port", 53);

	return PACK("{ss ss s{ss ss s{} s{}} s{s{} s[ss] s[{sO}] s[{sO} O]}}", "apiVersion",
		    "networking.k8s.io/v1", "kind", "NetworkPolicy", "metadata", "name",
		    ISOLATION_POLICY, "namespace", namespace, "annotations", "labels", "spec",
		    "podSelector", "policyTypes", "Ingress", "Egress", "ingress", "from", inside,
		    "egress", "to", inside, dns);
}

json_t *omission_apply(const struct mapping *m, const json_t *capture, json_t *known,
		       json_t *wanted)
{
	bool copy = !equal(text_at(capture, "group"), m->group), isolated = copy && m->isolate;
	bool is_second = copy && (m->drill || !equal(text_at(capture, "namespace"), m->namespace));
	/* A backup under its own name is restored because the original is gone. */
	bool beside = isolated || is_second || (copy && !m->from_backup);
	bool confined = isolated || (is_second && !m->open_network);
	json_t *kinds = kinds_with_definitions(known, wanted), *omitted = PACK("{}");

	FOR_KEYS(key, wanted) {
		SCOPE;
		bool risky = (beside && is_listed(kinds, ROUTING, key)) ||
			     (isolated && key_stage(key) == STAGE_CUSTOM) ||
			     (confined && key_is(key, NETWORK_POLICY));

		/* A workload would get an empty volume in place of a claim. */
		if (!key_is(key, "Namespace " VOLUME " " CLAIM) &&
		    (kind_is_transient(key_kind(key)) || is_listed(kinds, m->exclude, key) ||
		     (risky && !is_listed(kinds, m->include, key))))
			json_object_set(omitted, key, json_true());
	}
	FOR_KEYS(key, omitted)
		json_object_del(wanted, key);
	if (confined)
		json_object_set(wanted, NETWORK_POLICY "/" ISOLATION_POLICY,
				isolation_policy(m->namespace));
	return omitted;
}

void omission_inherit(json_t *capture, const json_t *old, json_t *known, const char *rules)
{
	json_t *objects = at(capture, "objects"), *before = at(old, "objects");
	json_t *kinds = kinds_with_definitions(known, before);
	const json_t *namespace =
		json_object_get(objects, format("Namespace/%s", text_at(capture, "namespace")));
	bool moved = !json_equal(at(old, "cluster"), at(capture, "cluster"));

	FOR_KEYS(key, before) {
		SCOPE;
		bool excluded = !moved && has_key(at(old, "excluded"), key);

		if (has_key(objects, key) || has_key(at(capture, "gaps"), key) ||
		    key_is(key, VOLUME " " CLAIM))
			continue;
		if (moved || has_key(at(old, "gaps"), key))
			excluded |= equal(rules, EXCLUDED_ANYTHING) || is_listed(kinds, rules, key);
		if (!excluded || is_listed(kinds, annotation(namespace, ANNOTATION "exclude"), key))
			continue;
		json_object_set(objects, key, json_object_get(before, key));
		json_object_set(object_at(capture, "excluded"), key, json_true());
	}
}

json_t *custom_kinds(json_t *wanted)
{
	json_t *kinds = PACK("[]");

	FOR_KEYS(key, wanted) {
		SCOPE;

		if (key_stage(key) == STAGE_CUSTOM && !has_item(kinds, PACK("s", key_kind(key))))
			append_text(kinds, key_kind(key));
	}
	return kinds;
}
