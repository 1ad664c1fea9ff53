/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `app failover --all`: recovering every application that runs in another cluster.
 *
 * Each is recovered by a child process with our options, a few at once (batch.c).
 * A first round starts them all without waiting for pods, because they may depend on each other.  A
 * second one repeats each command, which then only waits.  Whatever is left out is named.
 */
#include "tools/cmd/app/batch.h"
#include "tools/cmd/app/command.h"
#include "tools/cmd/app/pairing.h"

#define POLL_MS 20U
#define WAITS_MAX 16U /* of one failover; --timeout limits each */

static json_t *command_line(const struct invocation *v, const json_t *report, bool no_wait)
{
	json_t *words = PACK("[ssss]", "failover", text_at(report, "namespace"), "--group",
			     text_at(report, "group"));

	if (!v->ctl.json)
		append_text(words, "--json");
	if (no_wait && !v->request.no_wait)
		append_text(words, "--no-wait");
	for (int i = 1; i < v->argc; i++)
		if (!starts_with(v->argv[i], "--all=") && !equal(v->argv[i], "--all"))
			json_array_append_new(words, json_string_nocheck(v->argv[i]));
	return words;
}

/* Update an application's report with the document of a child that has ended, or pause. */
static void collect(struct batch *batch)
{
	SCOPE;
	json_t *task = batch_reap(batch), *document = at(task, "report");

	if (task == NULL) {
		sleep_ns(POLL_MS * MS_NS);
		return;
	}
	json_object_del(document, "unchanged");
	json_object_del(at(task, "application"), "exit_code");
	json_object_update_missing(at(task, "application"), document);
}

static void run_round(const struct invocation *v, const json_t *reports, bool no_wait)
{
	struct batch batch = {0};

	FOR_ITEMS(report, reports) {
		SCOPE;

		if (has_key(report, "error"))
			continue;
		while (!batch_has_room(&batch))
			collect(&batch);
		batch_start(&batch, command_line(v, report, no_wait),
			    PACK("{sO}", "application", report),
			    (uint64_t)v->cluster->wait_ms * WAITS_MAX);
	}
	while (batch_count(&batch) > 0)
		collect(&batch);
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

bool failover_all_takes(const struct app_group *g)
{
	return !has_key(g->labels, APP_DRILL) && !has_key(g->labels, APP_DELETED) &&
	       (!group_is_ours(g) || equal(group_label(g, APP_PHASE), PHASE_RESTORING) ||
		has_key(g->labels, APP_REFUSED));
}

/* Sort the applications into those to recover and those to leave out.  Ours that run are in neither. */
static void choose(const struct app_group *g, json_t *reports, json_t *skipped)
{
	for (; g != NULL; g = g->next) {
		const char *namespace = group_label(g, APP_NAMESPACE);
		json_t *entry = PACK("{ss ss}", "namespace", namespace, "group", g->name);

		if (has_key(g->labels, APP_DRILL))
			continue;
		if (has_key(g->labels, APP_DELETED)) {
			set_text(
				entry, "message",
				format("%s: skipped, because it was deleted in cluster %s at %s; 'twinshore app failover %s' starts it nevertheless",
				       namespace, group_label(g, OWNER),
				       time_of(group_number(g, APP_DELETED)), namespace));
			json_array_append(skipped, entry);
		} else if (group_is_ours(g) && group_check_located(g) < 0) {
			/* It may have moved since, but a failover could also revert a relocation. */
			json_object_update(entry,
					   PACK("{s{ss ss ss} si}", "error", "code", failure.code,
						"message", failure.message, "hint", failure.hint,
						"exit_code", CTL_FAILED));
			json_array_append(reports, entry);
		} else if (failover_all_takes(g)) {
			json_array_append(reports, entry);
		}
	}
}

static void note_pairings(struct cluster *c)
{
	for (size_t i = 0; i < c->site_count; i++) {
		const char *target = pairing_default_target(&c->sites[i]);

		if (is_set(target)) {
			ctl_note(
				"a namespace that was never backed up to target %s is unknown in this cluster, and is not recovered",
				target);
			return;
		}
	}
}

int failover_all(struct invocation *v)
{
	json_t *reports = PACK("[]"), *skipped = PACK("[]"), *gaps = PACK("[]");
	struct app_group *g;

	if (groups_survey_all(v->cluster, NULL, &g, gaps) < 0)
		return -1;
	FOR_ITEMS(gap, gaps)
		ctl_note("%s", text_at(gap, "message"));
	note_pairings(v->cluster);
	if (g == NULL)
		return fail("not_found",
			    "cannot fail over: no reachable site has a protected application");
	choose(g, reports, skipped);
	run_round(v, reports, true);
	if (!v->request.no_wait && !v->request.dry_run)
		run_round(v, reports, false);
	FOR_ITEMS(report, reports) {
		if (v->exit_code == 0)
			v->exit_code = (int)number_at(report, "exit_code");
		if (!v->ctl.json)
			print_report(&v->request, report);
	}
	if (command_print_json(v, PACK("{ss sO sO sO}", "cluster", v->cluster->name, "applications",
				       reports, "skipped", skipped, "gaps", gaps)))
		return v->exit_code == 0 ? 0 : -1;
	FOR_ITEMS(entry, skipped)
		puts(text_at(entry, "message"));
	if (json_array_size(reports) + json_array_size(skipped) + json_array_size(gaps) == 0)
		printf("all protected applications already belong to cluster %s\n",
		       v->cluster->name);
	return v->exit_code == 0 ? 0 : -1;
}
