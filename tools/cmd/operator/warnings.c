/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Events for the problems that the sites diagnose, and for claims that lack the protection of their class.
 *
 * Each error in the table of causes (engine/shard/diagnosis) is an event, whose reason is the cause's name.  That of a
 * site is recorded for its pod, and that of a group for each of its claims, or for our ConfigMap if it has none, as
 * in a recovery cluster.  A class is compared with the status of the group at its primary.
 */
#include "tools/cmd/operator/protection.h"

#include <ctype.h>

#define STATUS_MS 8000u

/* These reasons are older than that rule, and also cover some warnings. */
static const struct {
	const char *reason, *causes;
} reasons[] = {
	{"BackupFailing",
	 "protection-failing protection-overdue protection-stopped settings-failing"},
	{"StoreFilling",
	 "store-low store-full replica-store-full replica-needs-space no-journal-space "
	 "replica-awaits-purge kept-data-blocked"},
};

/* The groups that had no policy in the previous round.  A new group takes a few seconds to inherit one. */
static json_t *unscheduled;

struct survey {
	struct pass *pass;
	const json_t *site;
	json_t *warnings; /* of that site; message: reason */
	json_t *groups; /* name: {warnings, scheduled, nearby (a site of an asynchronous replica), distant} */
};

/* NULL if the problem gets no event. */
static const char *reason_of(const Adm__Problem *problem)
{
	char *reason = format("%s", problem->cause), *to = reason;

	for (size_t i = 0; i < ARRAY_COUNT(reasons); i++)
		if (is_among(problem->cause, reasons[i].causes))
			return reasons[i].reason;
	for (const char *c = problem->cause; *c != '\0'; c++)
		if (*c != '-')
			*to++ = (char)(c == problem->cause || c[-1] == '-'
					       ? toupper((unsigned char)*c)
					       : *c);
	*to = '\0';
	return problem->severity == ADM__PROBLEM__SEVERITY__ERROR ? reason : NULL;
}

static void collect(json_t *warnings, const char *subject, Adm__Problem **problems, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		const Adm__Problem *problem = problems[i];
		const char *reason = reason_of(problem);

		if (reason != NULL)
			json_object_set_new(warnings,
					    format("%s: %s%s%s", subject, problem->text,
						   is_set(problem->evidence) ? ": " : "",
						   problem->evidence),
					    json_string(reason));
	}
}

static json_t *describe_group(const struct pass *p, const Adm__Group *g)
{
	json_t *facts = PACK("{s{}}", "warnings");

	collect(at(facts, "warnings"), format("group %s", g->name), g->problems, g->n_problems);
	for (size_t i = 0; i < g->n_tasks; i++)
		if (is_set(g->tasks[i]->policy))
			set_at(facts, "scheduled", json_true());
	for (size_t i = 0; i < g->n_peers; i++) {
		const Adm__ClusterSite *site = site_report(p, g->peers[i]->site);

		if (site != NULL &&
		    (site->async || site->state_code == ADM__SITE_STATE__CODE__ASYNC))
			set_at(facts, "distant", json_true());
		else if (!equal(g->peers[i]->mode, "sync"))
			set_text(facts, "nearby", g->peers[i]->site);
	}
	return facts;
}

static bool take_status(const Adm__Response *response, void *arg)
{
	SCOPE;
	const Adm__StatusReply *status = response->status;
	struct survey *s = arg;
	const char *site = text_at(s->site, "name");

	if (response->body_case != ADM__RESPONSE__BODY_STATUS)
		return false;
	collect(s->warnings, format("site %s", site), status->problems, status->n_problems);
	for (size_t i = 0; i < status->n_groups; i++)
		if (equal(status->groups[i]->primary, site))
			json_object_set(s->groups, status->groups[i]->name,
					describe_group(s->pass, status->groups[i]));
	return true;
}

static void record_all(struct pass *p, const char *kind, const json_t *object, json_t *warnings)
{
	FOR_KEYS(message, warnings)
	event_record(p, kind, object, true, member_text(warnings, message), message);
}

static void survey_site(struct pass *p, const json_t *site, json_t *groups)
{
	struct survey s = {p, site, PACK("{}"), groups};
	struct ts_options options = p->admin;
	struct ts_client *client;
	struct ts_error error;

	options.addresses = text_at(site, "admin");
	options.timeout_ms = STATUS_MS;
	if (ts_open(&options, &client, &error) < 0 ||
	    ts_stream(client, REQUEST_OF(STATUS, status), 0, take_status, &s, &error) < 0)
		operator_log("cannot read the status of site %s: %s", text_at(site, "name"),
			     error.message);
	ts_close(client);
	record_all(p, "Pod", pod_of(p, site), s.warnings);
}

static void compare_class(const char *group, json_t *facts, const json_t *parameters)
{
	const char *schedule = text_at(parameters, "schedule"), *nearby = text_at(facts, "nearby");
	json_t *warnings = at(facts, "warnings");

	if (is_set(schedule) && !has_key(facts, "scheduled") && has_key(unscheduled, group))
		json_object_set_new(
			warnings,
			format("group %s has no snapshots or backups scheduled: its class names '%s', but none of backup.schedules applies to it",
			       group, schedule),
			json_string("ScheduleMissing"));
	if ((equal(text_at(parameters, "replication"), "both") ||
	     equal(text_at(parameters, "replication"), "async")) &&
	    !has_key(parameters, "async") && !has_key(facts, "distant"))
		json_object_set_new(
			warnings,
			format("group %s has no copy at a distant site; declare one in sites.distant, then run 'twinshore group set %s --async SITE%s%s'",
			       group, group, is_set(nearby) ? " --remove " : "", nearby),
			json_string("NoDistantSite"));
}

static void report_claim(struct pass *p, const json_t *volume, const json_t *groups,
			 const json_t *classes)
{
	SCOPE;
	const char *handle = text_at(volume, "spec.csi.volumeHandle");
	const char *group = format("%.*s", (int)strcspn(handle, "/"), handle);
	json_t *facts = json_object_get(groups, group);

	if (facts == NULL || !equal(text_at(volume, "status.phase"), "Bound") ||
	    !equal(text_at(volume, "spec.csi.driver"), text_at(p->settings, "csi.driver")))
		return;
	set_at(facts, "claimed", json_true());
	FOR_ITEMS(class, at(classes, "items"))
	if (equal(text_at(class, "metadata.name"), text_at(volume, "spec.storageClassName")))
		compare_class(group, facts, at(class, "parameters"));
	record_all(p, "PersistentVolumeClaim",
		   PACK("{sO}", "metadata", at(volume, "spec.claimRef")), at(facts, "warnings"));
}

int warnings_report(struct pass *p)
{
	json_t *groups = PACK("{}"), *volumes, *classes;

	FOR_ITEMS(site, p->sites)
	if (!json_is_true(at(site, "witness")) && site_is_up(p, site))
		survey_site(p, site, groups);
	/* The API server's cache is recent enough. */
	volumes = kube_request(p->kube, "GET", "/api/v1/persistentvolumes?resourceVersion=0", NULL);
	classes = kube_request(p->kube, "GET",
			       "/apis/storage.k8s.io/v1/storageclasses?resourceVersion=0", NULL);
	FOR_ITEMS(volume, at(volumes, "items"))
	report_claim(p, volume, groups, classes);
	FOR_KEYS(group, groups)
	if (volumes != NULL && !has_key(json_object_get(groups, group), "claimed"))
		record_all(p, "ConfigMap", p->owner,
			   at(json_object_get(groups, group), "warnings"));
	json_decref(unscheduled);
	unscheduled = json_object();
	FOR_KEYS(group, groups)
	if (!has_key(json_object_get(groups, group), "scheduled"))
		json_object_set(unscheduled, group, json_true());
	return volumes != NULL && classes != NULL ? 0 : -1;
}
