/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state of protected applications, as one cluster sees it.
 *
 * It comes from the groups' labels, so it needs neither the owner cluster nor the primary.  An
 * application is "protected" only while an agent keeps confirming its capture, and its backups work.
 */
#include "tools/app/archive.h"
#include "tools/app/command.h"
#include "tools/app/pairing.h"
#include "tools/ctl/columns.h"

#define STALE_S 300

static const char *state_of(const struct app_group *g, const json_t *problems)
{
	const json_t *capture = group_record(g, APP_CAPTURE);

	if (has_key(g->labels, APP_PHASE))
		return group_label(g, APP_PHASE);
	if (has_key(g->labels, APP_DRILL))
		return "drill";
	if (!g->served)
		return "unknown";
	if (json_is_true(at(capture, "partial")))
		return "partial";
	if (json_array_size(problems) > 0)
		return "failing";
	if (!has_key(capture, "id"))
		return "pending";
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

static json_t *problems_of(const struct app_group *g, const json_t *keys, const char *key_error)
{
	const char *key = text_at(group_record(g, APP_CAPTURE), "key");
	json_t *problems = PACK("[]");

	FOR_KEYS(label, g->labels)
		if (is_among(label, APP_ERROR " " APP_SNAPSHOT_ERROR " " APP_STANDBY_ERROR))
			append_text(problems, group_label(g, label));
	add_task_problems(group_status(g, g->site), problems);
	if (has_key(g->labels, APP_SETTINGS_ERROR))
		append_text(problems,
			    format("a setting is ignored: %s", group_label(g, APP_SETTINGS_ERROR)));
	if (has_key(g->labels, APP_REFUSED))
		append_text(
			problems,
			format("the cluster has refused these objects, which stay in the capture: %s",
			       group_label(g, APP_REFUSED)));
	if (!g->served)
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

static json_t *describe(const struct app_group *g, json_t *problems)
{
	const Adm__Group *status = group_status(g, g->site);
	const json_t *capture = group_record(g, APP_CAPTURE);
	json_t *a = PACK("{ss ss ss ss sO}", "namespace", group_label(g, APP_NAMESPACE), "state",
			 state_of(g, problems), "cluster", group_label(g, OWNER), "group", g->name,
			 "problems", problems);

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
	json_object_update(
		a, PACK("{ss?}", "recovery_point", optional_time(recovery_point_s(status))));
	return a;
}

/* Namespaces that ask for protection but do not have it yet. */
static int add_pending(struct invocation *v, json_t *applications)
{
	struct inventory all = inventory_new(v->cluster->kube, NULL);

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
		    !equal(key_name(key), or_else(v->request.namespace, key_name(key))))
			continue;
		possible = settings_parse(namespace, &settings) == 0 &&
			   protection_group(v->cluster, namespace, NULL) != NULL;
		json_array_append(
			applications,
			PACK("{ss ss ss s[s]}", "namespace", key_name(key), "state", "pending",
			     "cluster", v->cluster->name, "problems",
			     possible ? "no agent has captured it yet" : failure.message));
	}
	return 0;
}

static const char *cell(const json_t *application, const char *key)
{
	const json_t *value = at(application, key);

	return json_is_integer(value) ? format("%lld", json_integer_value(value))
				      : or_else(text_of(value), "-");
}

static void print_details(const json_t *a)
{
	const json_t *drill = at(a, "last_drill");

	printf("application  %s: %s, in cluster %s\n", cell(a, "namespace"), cell(a, "state"),
	       cell(a, "cluster"));
	if (has_key(a, "group")) {
		printf("objects      %s, last changed %s, last checked %s\n", cell(a, "objects"),
		       cell(a, "captured"), cell(a, "checked"));
		printf("storage      group %s at site %s: %s\n", cell(a, "group"), cell(a, "site"),
		       cell(a, "replication"));
	}
	if (is_set(text_at(a, "recovery_point")))
		printf("backup       recovery point %s\n", cell(a, "recovery_point"));
	FOR_ITEMS(r, at(a, "replicas"))
		printf("replica      %s: %s, %s%s%s\n", cell(r, "site"), cell(r, "mode"),
		       cell(r, "state"),
		       is_set(text_at(r, "recovery_point")) ? ", recovery point " : "",
		       text_at(r, "recovery_point"));
	if (is_set(text_at(a, "standby")))
		printf("standby      cluster %s: %s, %s\n", cell(a, "standby"),
		       json_is_true(at(a, "standby_current")) ? "up to date" : "not confirmed",
		       number_at(a, "auto_failover_seconds") != 0
			       ? format("automatic failover after %s s",
					cell(a, "auto_failover_seconds"))
			       : "manual failover");
	if (json_is_object(drill))
		printf("last drill   %s in cluster %s at %s\n",
		       json_is_true(at(drill, "passed")) ? "passed" : "failed",
		       cell(drill, "cluster"), cell(drill, "time"));
	FOR_ITEMS(s, at(a, "snapshots"))
		printf("snapshot     %s  %s%s\n", cell(s, "time"), cell(s, "name"),
		       json_is_true(at(s, "discarded")) ? " (discarded by a forced failover)" : "");
	FOR_ITEMS(problem, at(a, "problems"))
		printf("problem      %s\n", text_of(problem));
	if (equal(cell(a, "state"), "stale"))
		printf("problem      the agent of cluster %s is not running\n", cell(a, "cluster"));
}

static void print_table(const json_t *applications)
{
	struct columns table;
	FILE *out = columns_begin(&table, stdout);

	fputs("NAMESPACE\tSTATE\tCLUSTER\tSITE\tREPLICATION\tOBJECTS\tCHECKED\n", out);
	FOR_ITEMS(a, applications)
		fprintf(out, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", cell(a, "namespace"), cell(a, "state"),
			cell(a, "cluster"), cell(a, "site"), cell(a, "replication"),
			cell(a, "objects"), cell(a, "checked"));
	columns_end(&table);
	FOR_ITEMS(a, applications)
		FOR_ITEMS(problem, at(a, "problems"))
			printf("%s: %s\n", cell(a, "namespace"), text_of(problem));
}

int run_status(struct invocation *v)
{
	json_t *applications = PACK("[]"), *keys;
	const char *key_error;
	struct app_group *g;

	if (command_parse(v, NULL, 0, 1) < 0 || command_connect(v) < 0 ||
	    groups_survey(v->cluster, v->request.namespace, &g) < 0)
		return -1;
	if (cluster_outage(v->cluster) != NULL)
		ctl_note("%s", cluster_outage(v->cluster));
	keys = cluster_keys(v->cluster);
	key_error = format("%s", failure.message);
	for (; g != NULL; g = g->next) {
		json_t *application = describe(g, problems_of(g, keys, key_error));

		if (has_key(g->labels, APP_WARNING)) /* it does not change the state */
			append_text(at(application, "problems"),
				    format("warning: %s; its earlier objects, if any, are kept",
					   group_label(g, APP_WARNING)));
		json_array_append(applications, application);
	}
	if (add_pending(v, applications) < 0)
		return -1;
	if (v->request.namespace != NULL && json_array_size(applications) == 0)
		return fail_hint(
			"not_found", "Protect it with 'twinshore app protect'.",
			"cannot find application %s: no reachable site has a capture of it",
			v->request.namespace);
	if (command_print_json(
		    v, PACK("{ss sO}", "cluster", v->cluster->name, "applications", applications)))
		return 0;
	if (v->request.namespace == NULL)
		print_table(applications);
	else
		FOR_ITEMS(application, applications)
			print_details(application);
	return 0;
}
