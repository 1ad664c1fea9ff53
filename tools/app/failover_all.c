/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `app failover --all`: recovering every application that runs in another cluster.
 *
 * Each is recovered by a child process with our options, so one failure does not affect the others.
 * A first round starts them all without waiting for pods, because they may depend on each other.  A
 * second one repeats each command, which then only waits.
 */
#include "tools/app/command.h"
#include "tools/common/child.h"

#define OUTPUT_BYTES (4U << 20)
#define WAITS_MAX 16U /* of one failover; --timeout limits each */

/* Updates the application's report with the child's document and its "exit_code". */
static void run_one(const struct invocation *v, json_t *report, bool no_wait)
{
	SCOPE;
	json_t *words = PACK("[sssss]", "/proc/self/exe", "failover", text_at(report, "namespace"),
			     "--group", text_at(report, "group"));
	struct child child = {.what = "the failover",
			      .timeout_ms = (uint64_t)v->cluster->wait_ms * WAITS_MAX,
			      .interactive = true,
			      .own_stderr = true,
			      .output = scope_allocate(OUTPUT_BYTES),
			      .output_bytes = OUTPUT_BYTES};
	const char **argv;
	json_t *document;
	int rc;

	if (!v->ctl.json)
		append_text(words, "--json");
	if (no_wait && !v->request.no_wait)
		append_text(words, "--no-wait");
	for (int i = 1; i < v->argc; i++)
		if (!starts_with(v->argv[i], "--all=") && !equal(v->argv[i], "--all"))
			json_array_append_new(words, json_string_nocheck(v->argv[i]));
	child.argv = argv = scope_allocate((json_array_size(words) + 1) * sizeof(*argv));
	for (size_t i = 0; i < json_array_size(words); i++)
		argv[i] = text_of(json_array_get(words, i));
	rc = child_run(&child, &failure);
	document = scoped(json_loads(child.output, 0, NULL));
	json_object_del(document, "unchanged");
	json_object_update_missing(report, document);
	if (rc < 0 && !has_key(report, "error"))
		json_object_set(report, "error",
				PACK("{ss ss}", "code", failure.code, "message", failure.message));
	set_at(report, "exit_code", json_integer(rc < 0 ? MAX(child.exit_status, CTL_FAILED) : 0));
}

static void print_report(const struct recovery *r, const json_t *report)
{
	const char *hint = text_at(report, "error.hint");

	if (has_key(report, "error"))
		printf("%s: failed: %s%s%s\n", text_at(report, "namespace"),
		       text_at(report, "error.message"), is_set(hint) ? ". " : "", hint);
	else
		printf("%s: %s; data loss: %s\n", text_at(report, "namespace"),
		       r->dry_run   ? "can be recovered"
		       : r->no_wait ? "started"
				    : "ready",
		       loss_text(at(report, "loss")));
}

int failover_all(struct invocation *v)
{
	json_t *reports = PACK("[]");
	struct app_group *g;

	if (groups_survey(v->cluster, NULL, &g) < 0)
		return -1;
	if (cluster_outage(v->cluster) != NULL)
		ctl_note("%s", cluster_outage(v->cluster));
	if (g == NULL)
		return fail("not_found",
			    "cannot fail over: no reachable site has a protected application");
	for (; g != NULL; g = g->next)
		if (!has_key(g->labels, APP_DRILL) &&
		    (!group_is_ours(g) || equal(group_label(g, APP_PHASE), PHASE_RESTORING) ||
		     has_key(g->labels, APP_REFUSED)))
			json_array_append(reports,
					  PACK("{ss ss}", "namespace",
					       group_label(g, APP_NAMESPACE), "group", g->name));
	FOR_ITEMS(report, reports)
		run_one(v, report, true);
	FOR_ITEMS(report, reports) {
		if (!has_key(report, "error") && !v->request.no_wait && !v->request.dry_run)
			run_one(v, report, false);
		if (v->exit_code == 0)
			v->exit_code = (int)number_at(report, "exit_code");
		if (!v->ctl.json)
			print_report(&v->request, report);
	}
	if (!command_print_json(
		    v, PACK("{ss sO}", "cluster", v->cluster->name, "applications", reports)) &&
	    json_array_size(reports) == 0)
		printf("all protected applications already belong to cluster %s\n",
		       v->cluster->name);
	return v->exit_code == 0 ? 0 : -1;
}
