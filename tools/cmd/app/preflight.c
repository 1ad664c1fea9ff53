/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Asking the target whether it would accept a recovery.
 *
 * Each call that the recovery would make is sent as a server-side dry run, which passes through validation,
 * quotas, admission policies and webhooks.  Workloads are tried both stopped and running, as they are applied.
 *
 * A dry run stores nothing, so the server cannot judge a call that depends on an earlier one, such as an object
 * in a namespace that does not exist yet.  Those are reported as unchecked.  We cannot recognize every such
 * dependency, so only plans and relocations ask: a wrong refusal must never hold up a failover.
 */
#include "tools/cmd/app/preflight.h"

#include <inttypes.h>

struct preflight {
	struct plan *plan;
	bool dry_run;
	json_t *obsolete;
	json_t *refused, *unchecked; /* key: the reason */
};

void preflight_note(struct recovery *r, const char *text)
{
	if (!has_key(r->report, "unchecked"))
		set_at(r->report, "unchecked", json_array());
	if (!has_item(at(r->report, "unchecked"), PACK("s", text)))
		append_text(at(r->report, "unchecked"), text);
}

static bool awaits_definition(const struct plan *p, const char *key)
{
	const json_t *kind = json_object_get(p->cluster->kube->kinds, key_kind(key));
	const char *definition =
		format(DEFINITION "/%s.%s", text_at(kind, "resource"), text_at(kind, "group"));

	return kind == NULL ||
	       (has_key(p->wanted, definition) && has_key(plan_change(p, definition), "spec"));
}

/* The server ignores the query of a deletion that has a body. */
static void add_dry_run(json_t *calls, const char *key, json_t *call)
{
	if (call == NULL || has_key(call, "again"))
		return;
	set_text(call, "path", format("%s?dryRun=All", text_at(call, "path")));
	if (equal(text_at(call, "method"), "DELETE"))
		json_object_set(at(call, "body"), "dryRun", PACK("[s]", "All"));
	set_text(call, "key", key);
	json_array_append(calls, call);
}

static void add_changes(struct preflight *f, json_t *calls, bool stopped)
{
	struct plan p = *f->plan;

	p.stopped = stopped;
	FOR_KEYS(key, p.wanted) {
		SCOPE;

		if (stopped ? key_stage(key) > STAGE_WORKLOADS : key_stage(key) < STAGE_WORKLOADS)
			continue;
		if (plan_namespace(&p) == NULL &&
		    !key_is(key, "Namespace " VOLUME " " SHARED_KINDS))
			continue;
		if (awaits_definition(&p, key))
			json_object_set(f->unchecked, key,
					PACK("s", "its definition has yet to be applied"));
		else
			add_dry_run(calls, key, plan_apply(&p, key));
	}
}

static bool mentions(const json_t *call, const char *text)
{
	return strstr(kube_message(call), text) != NULL;
}

/* Whether the real call may succeed although its dry run has not. */
static bool is_inconclusive(const struct preflight *f, const json_t *call)
{
	int64_t status = number_at(call, "status");

	/* The webhook of a custom resource may be part of the application. */
	if (status >= HTTP_SERVER_ERROR)
		return key_stage(text_at(call, "key")) >= STAGE_CUSTOM;
	/* The deletions come first. */
	if (mentions(call, "already allocated") || mentions(call, "exceeded quota"))
		return json_array_size(f->obsolete) > 0;
	/* A plan may be checked by a user who cannot run it. */
	if (status == HTTP_FORBIDDEN && mentions(call, "is forbidden: User "))
		return f->dry_run;
	return status == HTTP_NOT_FOUND || status == HTTP_CONFLICT || status == HTTP_THROTTLED ||
	       mentions(call, "\" not found") || mentions(call, "does not support dry run") ||
	       plan_needs_replacement(call);
}

static const char *describe(json_t *reasons)
{
	json_t *texts = PACK("[]");

	FOR_KEYS(key, reasons)
		append_text(texts, format("%s: %s", key, member_text(reasons, key)));
	return summarize(texts);
}

static void note_namespace(struct recovery *r)
{
	const struct plan *p = &r->plan;
	const char *name = p->mapping.namespace;

	if (plan_namespace(p) == NULL)
		preflight_note(
			r,
			format("whether the cluster admits the objects in namespace %s, which does not exist yet%s",
			       name, p->mapping.drill ? "" : " (create it to have them checked)"));
	else if (at(plan_change(p, format("Namespace/%s", name)), "metadata.labels") != NULL)
		preflight_note(
			r,
			format("policies that select the labels which namespace %s has yet to get",
			       name));
}

int preflight_objects(struct recovery *r)
{
	SCOPE;
	struct plan *p = &r->plan;
	struct preflight f = {p, r->dry_run, plan_obsolete(p), PACK("{}"), PACK("{}")};
	json_t *calls = PACK("[]");

	add_changes(&f, calls, true);
	add_changes(&f, calls, false);
	FOR_ITEMS(key, f.obsolete)
		add_dry_run(calls, text_of(key), plan_delete(p, text_of(key)));
	if (kube_run(p->cluster->kube, calls) < 0)
		return -1;
	FOR_ITEMS(call, calls)
		if (!kube_succeeded(call))
			json_object_set(is_inconclusive(&f, call) ? f.unchecked : f.refused,
					text_at(call, "key"), PACK("s", kube_message(call)));
	note_namespace(r);
	if (json_object_size(f.unchecked) > 0)
		preflight_note(r, describe(f.unchecked));
	if (json_object_size(f.refused) == 0)
		return 0;
	return fail_hint("rejected", "Remove the cause or pass --exclude KIND/NAME.",
			 "cannot restore %s: cluster %s would refuse %s", p->mapping.namespace,
			 p->cluster->name, describe(f.refused));
}

int preflight_space(struct recovery *r, struct storage_site *site, uint64_t bytes)
{
	const Adm__Response *response = ASK(site, CLUSTER, cluster);
	bool answered = response != NULL && response->body_case == ADM__RESPONSE__BODY_CLUSTER;

	for (size_t i = 0; answered && i < response->cluster->n_sites; i++) {
		const Adm__ClusterSite *s = response->cluster->sites[i];
		uint64_t free_bytes = s->writable + s->reclaimable;

		if (!equal(s->name, site->name))
			continue;
		if (free_bytes > bytes)
			return 0;
		return fail_hint("full",
				 "Free or add space there, or choose another site with --site.",
				 "cannot restore %s: site %s has %" PRIu64 " MiB of free space%s",
				 r->plan.mapping.namespace, site->name, free_bytes >> 20,
				 bytes != 0 ? format(", and the backup needs %" PRIu64 " MiB",
						     (bytes >> 20) + 1)
					    : "");
	}
	preflight_note(r,
		       format("the free space of site %s, which has not reported it", site->name));
	return 0;
}
