/* SPDX-License-Identifier: Apache-2.0 */
/*
 * protect, unprotect and snapshot.
 *
 * The options of protect only set annotations on the Namespace, so the command and a GitOps tool
 * configure the same thing.  The command also captures once, to report problems immediately.
 */
#include "tools/cmd/app/command.h"
#include "tools/cmd/app/snapshot.h"

#define PARTIAL_HINT \
	"The other objects were captured. Fix the cause, or leave these out with 'twinshore app protect --exclude KIND/NAME'."

/* Each option is named like its annotation.  Repeated ones form a list, and "off" removes it. */
static int annotate_options(const struct ctl *ctl, const struct opt *opts, json_t *namespace)
{
	annotate(namespace, ANNOTATION "protect", "true");
	for (const struct opt *o = opts; o->name != NULL; o++) {
		const char *name = format(ANNOTATION "%s", o->name + strlen("--")), *all = NULL,
			   *value;

		for (int position = 0; (value = ctl_next(ctl, o->name, &position)) != NULL;)
			all = all != NULL && is_among(o->name, "--exclude --selector")
				      ? format("%s,%s", all, value)
				      : value;
		if (all == NULL)
			continue;
		if (PACK("s", all) == NULL)
			return fail("usage", "invalid %s: it is not UTF-8", o->name);
		annotate(namespace, name, all);
		if (!is_set(all) || equal(all, "off"))
			drop_at(namespace, "metadata.annotations", name);
	}
	return 0;
}

static int check_replication(struct app_group *g, struct settings *settings)
{
	const Adm__Group *status = group_status(g, g->site);

	if (status == NULL || settings_fit(settings, g) < 0 || settings_check(settings) < 0)
		return -1;
	if (status->n_peers == 0)
		ctl_note(
			"group %s has no replica, so only backups protect it from the loss of site %s",
			g->name, g->site->name);
	return 0;
}

static void report_capture(json_t *report, const struct app_group *g, const json_t *capture)
{
	json_object_update(report, PACK("{ss sI ss sO}", "group", g->name, "objects",
					(json_int_t)json_object_size(at(capture, "objects")),
					"captured", time_of(number_at(capture, "time")),
					"consistent", at(capture, "consistent")));
	if (json_is_false(at(capture, "consistent")))
		ctl_note("the API server could not list all kinds at one revision");
}

static int print_protection(struct invocation *v, const struct app_group *g, const json_t *capture)
{
	json_t *report = v->request.report;

	report_capture(report, g, capture);
	if (v->request.dry_run)
		json_object_set(report, "selected", keys_of(at(capture, "objects"), NULL));
	if (command_print_json(v, report))
		return 0;
	FOR_ITEMS(key, at(report, "selected"))
		printf("  %s\n", text_of(key));
	printf("%s %d objects of %s in group %s\n",
	       v->request.dry_run ? "would capture" : "captured", (int)number_at(report, "objects"),
	       v->request.namespace, g->name);
	return 0;
}

/* The server is the judge of a selector's syntax. */
static int check_selector(struct cluster *c, const char *namespace, const char *selector)
{
	json_t *call = kube_call("GET",
				 format("%s?limit=1&labelSelector=%s",
					kube_path(c->kube, namespace, CLAIM), url_escape(selector)),
				 NULL);

	if (kube_run(c->kube, PACK("[O]", call)) < 0)
		return -1;
	return number_at(call, "status") == HTTP_BAD_REQUEST
		       ? fail("usage", "invalid selector '%.80s': %s", selector, kube_message(call))
		       : 0;
}

/* It is no error, because the kind may be installed later. */
static void note_unknown_kinds(const struct kube *k, const char *exclude)
{
	for (char *rest = format("%s", exclude), *rule; (rule = strsep(&rest, ", \n")) != NULL;) {
		struct selection s = {.kinds = k->kinds, .exclude = key_kind(rule)};
		bool known = !is_set(rule) || has_key(k->unserved, rule);

		FOR_KEYS(kind, k->kinds)
			known |= selection_excludes(&s, kind);
		if (!known)
			ctl_note("the exclusion '%s' names no kind or API group of this cluster",
				 rule);
	}
}

static void note_missing_agent(const struct cluster *c)
{
	const char *selector = "app.kubernetes.io/name=twinshore,app.kubernetes.io/component=agent";
	json_t *agents = kube_request(
		c->kube, "GET",
		format("/apis/apps/v1/deployments?labelSelector=%s", url_escape(selector)), NULL);

	if (agents != NULL && json_array_size(at(agents, "items")) == 0)
		ctl_note(
			"later changes are captured only by an agent: set agent.enabled in the chart, or run 'twinshore app agent'");
}

int run_protect(struct invocation *v)
{
	const struct recovery *r = &v->request;
	const char *listed = NULL;
	const struct opt opts[] = {{"--selector", &listed},
				   {"--exclude", &listed},
				   {"--snapshot-every", &listed},
				   {"--keep", &listed},
				   {"--standby", &listed},
				   {"--auto-failover", &listed},
				   {NULL}};
	json_t *before, *namespace, *capture = NULL;
	struct settings settings;
	struct app_group *g;

	if (command_parse(v, opts, 1, 1) < 0 || command_connect(v) < 0)
		return -1;
	before = cluster_namespace(v->cluster, r->namespace);
	if (before == NULL)
		return -1;
	if (!has_key(before, "metadata"))
		return fail("not_found", "cannot protect %s: cluster %s has no such namespace",
			    r->namespace, v->cluster->name);
	namespace = copy_of(before);
	if (annotate_options(&v->ctl, opts, namespace) < 0 ||
	    settings_parse(namespace, &settings) < 0 ||
	    check_selector(v->cluster, r->namespace, settings.selector) < 0 ||
	    cluster_keys(v->cluster) == NULL)
		return -1;
	note_unknown_kinds(v->cluster->kube, settings.exclude);
	g = protection_group(v->cluster, namespace, r->group);
	if (g == NULL || check_replication(g, &settings) < 0)
		return -1;
	if (r->dry_run)
		capture = capture_preview(g, namespace);
	else if (kube_request(v->cluster->kube, "PATCH",
			      kube_path(v->cluster->kube, NULL, key_of(before)),
			      merge_patch(before, namespace)) != NULL &&
		 protection_begin(g, namespace) == 0)
		capture = capture_update(g);
	FOR_ITEMS(warning, at(capture, "warnings"))
		ctl_note("%s; its earlier objects, if any, are kept", text_of(warning));
	if (capture == NULL || capture_check(capture, PARTIAL_HINT) < 0)
		return -1;
	note_missing_agent(v->cluster);
	return print_protection(v, g, capture);
}

/* Another cluster may have an application of the same name. */
static struct app_group *own_group(struct invocation *v, const char *verb)
{
	const char *namespace = v->request.namespace, *name = v->request.group;
	struct app_group *g;

	if (command_connect(v) < 0 || groups_survey(v->cluster, namespace, &g) < 0)
		return NULL;
	for (; name == NULL && g != NULL; g = g->next)
		if (group_is_ours(g))
			name = g->name;
	g = group_find(v->cluster, namespace, name);
	if (g == NULL || (group_is_ours(g) && group_await(g, NULL, TAKEOVER_MS) < 0))
		return NULL;
	if (!group_is_ours(g))
		return fail_null("not_owner", "Select that cluster with --context.",
				 "cannot %s %s: it runs in cluster %s", verb, namespace,
				 group_label(g, OWNER));
	set_text(v->request.report, "group", g->name);
	return g;
}

int run_unprotect(struct invocation *v)
{
	struct app_group *g = command_parse(v, NULL, 1, 1) == 0 ? own_group(v, "unprotect") : NULL;
	json_t *namespace = g != NULL ? cluster_namespace(v->cluster, v->request.namespace) : NULL,
	       *patch = PACK("{}");

	if (namespace == NULL)
		return -1;
	if (has_key(g->labels, APP_PHASE) && has_key(g->labels, APP_INSTANCE))
		return fail_hint(
			"busy", "Run 'twinshore app failover' here first.",
			"cannot unprotect %s: it is %s, and only the capture has all its objects",
			v->request.namespace, group_label(g, APP_PHASE));
	FOR_KEYS(name, at(namespace, "metadata.annotations"))
		if (starts_with(name, ANNOTATION))
			annotate(patch, name, NULL);
	if (!v->request.dry_run &&
	    ((json_object_size(patch) > 0 &&
	      kube_request(v->cluster->kube, "PATCH",
			   kube_path(v->cluster->kube, NULL, key_of(namespace)), patch) == NULL) ||
	     protection_end(g) < 0))
		return -1;
	if (!command_print_json(v, v->request.report))
		printf("%s the capture of %s; its volumes and snapshots are kept\n",
		       v->request.dry_run ? "would remove" : "removed", v->request.namespace);
	return 0;
}

static int preview_snapshot(struct invocation *v, struct app_group *g)
{
	json_t *pods = hooks_find(g);

	if (pods == NULL)
		return -1;
	set_at(v->request.report, "hooks", json_integer((json_int_t)json_array_size(pods)));
	if (!command_print_json(v, v->request.report))
		printf("would snapshot group %s, with hooks in %zu running pod%s\n", g->name,
		       json_array_size(pods), json_array_size(pods) == 1 ? "" : "s");
	return 0;
}

static int upload(struct recovery *r, struct backup_repo *repo, const struct app_group *g)
{
	struct backup_result result;
	int rc = backup_create(repo, g->site->bulk, &(struct backup_source){g->name, r->snapshot},
			       &result, &failure);

	progress_end(&r->transfer);
	if (rc < 0)
		return -1;
	if (result.found_damage)
		ctl_note("an earlier backup is damaged; this one does not depend on it");
	set_at(r->report, "uploaded_bytes", json_integer((json_int_t)result.transferred_bytes));
	if (!g->cluster->ctl->json)
		printf("backed it up to %s\n", r->backup.location);
	return 0;
}

int run_snapshot(struct invocation *v)
{
	struct recovery *r = &v->request;
	const struct opt opts[] = {{"--name", &r->snapshot}, {NULL}};
	struct app_group *g = command_parse(v, opts, 1, 1) == 0 ? own_group(v, "snapshot") : NULL;
	struct backup_repo *repo = NULL;
	json_t *capture;

	if (g == NULL)
		return -1;
	if (r->dry_run)
		return preview_snapshot(v, g);
	if (r->backup.location != NULL)
		repo = repository_open(r, g->site, true);
	capture = r->backup.location == NULL || repo != NULL
			  ? app_snapshot(g, r->snapshot, r->report)
			  : NULL;
	if (capture == NULL)
		return -1;
	r->snapshot = text_at(r->report, "snapshot");
	report_capture(r->report, g, capture);
	if (!v->ctl.json)
		printf("created snapshot %s of %s: data of %s, objects of %s, hooks in %d running pod%s\n",
		       r->snapshot, r->namespace, text_at(r->report, "time"),
		       text_at(r->report, "captured"), (int)number_at(r->report, "hooks"),
		       number_at(r->report, "hooks") == 1 ? "" : "s");
	if (repo != NULL && upload(r, repo, g) < 0)
		return -1;
	if (capture_check(capture, PARTIAL_HINT) < 0)
		return -1;
	command_print_json(v, r->report);
	return 0;
}
