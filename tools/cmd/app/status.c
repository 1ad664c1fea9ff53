/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state of protected applications, as one cluster sees it.
 *
 * It comes from the groups' labels, so it needs neither the owner cluster nor the primary.  An
 * application is "protected" only while an agent keeps confirming its capture, its backups work, and
 * survival.c has no objection.
 */
#include "tools/cmd/app/status.h"

#include "tools/cmd/app/archive.h"
#include "tools/cmd/app/capture.h"
#include "tools/cmd/app/pairing.h"
#include "tools/cmd/app/survival.h"

#define STALE_S 300

static const char *state_of(const struct app_group *g, const Adm__Group *status,
			    const struct survival *survival, const json_t *problems)
{
	const json_t *capture = group_record(g, APP_CAPTURE);

	if (has_key(g->labels, APP_PHASE))
		return group_label(g, APP_PHASE);
	if (has_key(g->labels, APP_DRILL))
		return "drill";
	if (!g->served || status == NULL)
		return "unknown";
	if (has_key(g->labels, APP_DELETED))
		return "deleted";
	if (json_is_true(at(capture, "partial")))
		return "partial";
	if (json_array_size(problems) > 0)
		return "failing";
	if (!has_key(capture, "id"))
		return "pending";
	if (is_set(survival->state))
		return survival->state;
	/* A standby has the labels of its recovery point, whose age its task reports. */
	return (pairing_is_standby(g) ? pairing_state(g).point_s : wall_s()) -
				       group_number(g, APP_CHECKED) >
			       STALE_S
		       ? "stale"
		       : "protected";
}

static void add_task_problems(const Adm__Group *status, json_t *problems)
{
	for (size_t i = 0; status != NULL && i < status->n_tasks; i++) {
		const Adm__ProtectTask *t = status->tasks[i];

		if (is_among(t->state, "failing overdue"))
			append_text(problems, format("the group's %s is %s%s%s", t->kind, t->state,
						     is_set(t->error) ? ": " : "", t->error));
	}
}

/* Of the newest backup, or of the standby. */
static int64_t recovery_point_s(const Adm__Group *status)
{
	int64_t point_s = 0;

	for (size_t i = 0; status != NULL && i < status->n_tasks; i++)
		if (is_among(status->tasks[i]->kind, "backup " STANDBY_TASK))
			point_s = MAX(point_s, status->tasks[i]->point_s);
	return point_s;
}

static json_t *problems_of(const struct app_group *g, const Adm__Group *status, const json_t *keys,
			   const char *key_error)
{
	const char *key = text_at(group_record(g, APP_CAPTURE), "key");
	json_t *problems = PACK("[]");

	FOR_KEYS(label, g->labels)
		if (is_among(label, APP_ERROR " " APP_SNAPSHOT_ERROR " " APP_STANDBY_ERROR))
			append_text(problems, group_label(g, label));
	add_task_problems(status, problems);
	if (has_key(g->labels, APP_SETTINGS_ERROR))
		append_text(problems,
			    format("a setting is ignored: %s", group_label(g, APP_SETTINGS_ERROR)));
	if (has_key(g->labels, APP_REFUSED))
		append_text(
			problems,
			format("the cluster has refused these objects, which stay in the capture: %s",
			       group_label(g, APP_REFUSED)));
	if (g->lookup_error != NULL)
		append_text(problems, g->lookup_error);
	else if (!g->served)
		append_text(problems,
			    format("no primary is reachable; this is what site %s last received",
				   g->site->name));
	if (keys != NULL)
		key_error = is_set(key) && key_with_id(keys, key) == NULL ? failure.message : "";
	if (is_set(key_error) && !has_item(problems, PACK("s", key_error)))
		append_text(problems, key_error);
	return problems;
}

static const char *optional_time(int64_t time_s)
{
	return time_s != 0 ? time_of(time_s) : NULL;
}

static json_t *replicas_of(const Adm__Group *status)
{
	json_t *replicas = PACK("[]");

	for (size_t i = 0; status != NULL && i < status->n_peers; i++) {
		const Adm__Peer *p = status->peers[i];
		/* An asynchronous site reports its own replica in the entry of its primary. */
		bool own = is_set(p->recovery_site) && !equal(p->recovery_site, p->site);

		json_array_append(replicas,
				  PACK("{ss ss ss ss?}", "site", or_else(p->recovery_site, p->site),
				       "mode", own ? or_else(status->mode, "async") : p->mode,
				       "state", p->state, "recovery_point",
				       optional_time((int64_t)(p->recovery_time_ns / SEC_NS))));
	}
	return replicas;
}

static json_t *snapshots_of(const struct app_group *g)
{
	json_t *all = group_list(g, g->site, ADM__OBJECT_KIND__SNAPSHOT), *usable = PACK("[]");
	const struct site_snapshots *history = all != NULL ? group_history(g, g->site) : NULL;

	FOR_KEYS(name, all) {
		const json_t *s = json_object_get(all, name);
		const char *time = time_of(number_at(s, "time_ns") / (int64_t)SEC_NS);
		size_t position = json_array_size(usable);

		while (position > 0 &&
		       strcmp(text_at(json_array_get(usable, position - 1), "time"), time) > 0)
			position--;
		if (has_key(at(s, "members"), SLOTS_VOLUME) && json_is_true(at(s, "ready")) &&
		    !json_is_true(at(s, "partial")))
			json_array_insert(
				usable, position,
				PACK("{ss ss sb}", "name", name, "time", time, "discarded",
				     history != NULL && history_has_discarded(history, name)));
	}
	return usable;
}

/* A policy keeps the snapshot of its last backup, which shows whether that has the objects. */
static int64_t without_objects_s(const struct app_group *g)
{
	json_t *all = group_list(g, g->site, ADM__OBJECT_KIND__SNAPSHOT);
	int64_t captured_s = number_at(group_record(g, APP_CAPTURE), "time"), newest_s = 0;

	FOR_KEYS(name, all) {
		const json_t *s = json_object_get(all, name);
		int64_t time_s = number_at(s, "time_ns") / (int64_t)SEC_NS;

		if (!json_is_true(at(s, "partial")) && !has_key(at(s, "members"), SLOTS_VOLUME))
			newest_s = MAX(newest_s, time_s);
	}
	return captured_s != 0 ? newest_s : INT64_MAX;
}

static struct survival assess_survival(const struct app_group *g, const Adm__Group *status)
{
	if (status == NULL || has_key(g->labels, APP_DRILL))
		return (struct survival){"none", "", ""};
	return survival_of(&(struct survival_facts){
		status, g->site->name, g->site->config, group_is_ours(g), pairing_state(g),
		pairing_default_target(g->site), without_objects_s(g),
		is_among(g->site->pool, g->cluster->hosted_pool)});
}

const char *status_copy(const struct app_group *g)
{
	const Adm__Group *status = group_status(g, g->site);

	return status != NULL ? assess_survival(g, status).copy : NULL;
}

static json_t *describe(const struct app_group *g, const json_t *keys, const char *key_error)
{
	const Adm__Group *status = g->lookup_error == NULL ? group_status(g, g->site) : NULL;
	const char *status_error = status == NULL && g->served ? format("%s", failure.message) : "";
	const struct survival survival = assess_survival(g, status);
	const json_t *capture = group_record(g, APP_CAPTURE);
	json_t *problems = problems_of(g, status, keys, key_error);
	json_t *a = PACK("{ss ss ss ss sO}", "namespace", group_label(g, APP_NAMESPACE), "state",
			 state_of(g, status, &survival, problems), "cluster", group_label(g, OWNER),
			 "group", g->name, "problems", problems);

	json_object_update(a, PACK("{ss? ss sO}", "site", status != NULL ? status->primary : NULL,
				   "replication",
				   status != NULL && g->served ? status->state : "unknown",
				   "replicas", replicas_of(status)));
	json_object_update(a, PACK("{sO? ss? ss? sO}", "objects", at(capture, "objects"),
				   "captured", optional_time(number_at(capture, "time")), "checked",
				   optional_time(group_number(g, APP_CHECKED)), "snapshots",
				   snapshots_of(g)));
	json_object_update(
		a, PACK("{ss? sb sI sO?}", "standby", or_else(group_standby(g), NULL),
			"standby_current",
			(!has_key(g->labels, APP_ERROR) || json_is_true(at(capture, "partial"))) &&
				equal(group_label(g, APP_STANDBY_CAPTURE),
				      format("%s/%s", group_standby(g), text_at(capture, "id"))),
			"auto_failover_seconds", (json_int_t)group_number(g, APP_AUTO_FAILOVER),
			"last_drill", group_record(g, APP_LAST_DRILL)));
	json_object_update(a, PACK("{ss? ss}", "recovery_point",
				   optional_time(recovery_point_s(status)), "copy", survival.copy));
	/* The state has been decided, and does not become "failing" for these. */
	if (is_set(status_error))
		append_text(problems, status_error);
	if (is_set(survival.remark))
		append_text(problems, survival.remark);
	if (has_key(g->labels, APP_WARNING))
		append_text(problems, format("warning: %s; its earlier objects, if any, are kept",
					     group_label(g, APP_WARNING)));
	return a;
}

/* Namespaces that ask for protection but do not have it yet. */
static int add_pending(struct cluster *c, const char *only, json_t *applications)
{
	struct inventory all = inventory_new(c->kube, NULL);

	if (inventory_list(&all, "Namespace") < 0)
		return -1;
	FOR_ITEMS(a, applications)
		json_object_del(all.objects, format("Namespace/%s", text_at(a, "namespace")));
	FOR_KEYS(key, all.objects) {
		const json_t *namespace = inventory_get(&all, key);
		struct settings settings;
		bool possible;

		if (!annotation_is_true(namespace, ANNOTATION "protect") ||
		    is_set(annotation(namespace, STATE)) ||
		    !equal(key_name(key), or_else(only, key_name(key))))
			continue;
		possible = settings_parse(namespace, &settings) == 0 &&
			   protection_group(c, namespace, NULL) != NULL;
		json_array_append(
			applications,
			PACK("{ss ss ss ss s[s]}", "namespace", key_name(key), "state", "pending",
			     "copy", "none", "cluster", c->name, "problems",
			     possible ? "no agent has captured it yet" : failure.message));
	}
	return 0;
}

json_t *status_applications(struct cluster *c, const char *namespace, json_t *gaps)
{
	json_t *applications = PACK("[]"), *keys;
	const char *key_error;
	struct app_group *g;

	if (groups_survey_all(c, namespace, &g, gaps) < 0)
		return NULL;
	keys = cluster_keys(c);
	key_error = format("%s", failure.message);
	for (; g != NULL; g = g->next) {
		SCOPE;

		json_array_append(applications, describe(g, keys, key_error));
	}
	return add_pending(c, namespace, applications) == 0 ? applications : NULL;
}
