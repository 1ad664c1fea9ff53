/* SPDX-License-Identifier: Apache-2.0 */
/* `assess`: gathers each group's status and tasks, runs the checks and prints the results. */
#include "engine/base/size.h"
#include "tools/cmd/protect/assess.h"
#include "tools/cmd/protect/command.h"
#include "tools/cmd/protect/drill.h"
#include "tools/cmd/protect/site_health.h"
#include "tools/cmd/protect/sites.h"
#include "tools/lib/cli/cluster_mode.h"
#include "tools/lib/cli/overwrite.h"

#define DRILL_AGE_S_DEFAULT (90 * 86400)
#define REPORT_WAIT_NS (8 * SEC_NS)
#define POLL_NS (200 * MS_NS)

static bool take_target(struct invocation *v, const char *option, const char *text, int64_t *ret_s)
{
	uint64_t ns = 0;
	int rc = text != NULL ? duration_parse(text, &ns) : 0;

	if (text != NULL)
		*ret_s = (int64_t)(ns / SEC_NS);
	return rc == 0 || command_accept(v, ctl_invalid(&v->ctl, option, text, rc,
							"expected a duration such as 15m"));
}

static json_t *target_value(int64_t seconds)
{
	return seconds != NO_TARGET ? json_integer(seconds) : json_null();
}

/* `a` holds the view and the targets from the command line.  Returns the number of misses, or -1. */
static int assess_one(struct assessment a, FILE *plan, json_t *groups, struct ts_error *error)
{
	Adm__Response *response = site_status(a.context->client, a.view->name, error);
	int64_t rto_s = label_number(a.view->labels, PROTECT_RTO, "");

	if (response == NULL)
		return -1;
	a.status = response->status->groups[0];
	a.quorum = response->status->quorum;
	for (size_t i = 0; i < response->status->n_warnings; i++)
		if (starts_with(response->status->warnings[i], PROTECT_AGENT_FAULT))
			a.agent_fault = response->status->warnings[i];
	if (a.rpo_s == NO_TARGET && a.status->rpo_seconds != 0)
		a.rpo_s = a.status->rpo_seconds;
	if (a.rto_s == NO_TARGET && rto_s != 0)
		a.rto_s = rto_s;
	a.tasks = tasks_collect(a.context, a.view, NULL);
	assess_group(&a);
	dr_plan_add(plan, &a);
	json_array_append_new(groups, json_pack("{ss sb so so so}", "name", a.view->name, "ok",
						!a.missed, "rpo_target_seconds",
						target_value(a.rpo_s), "rto_target_seconds",
						target_value(a.rto_s), "checks", a.checks));
	free(a.tasks.items);
	ts_response_free(response);
	return a.missed;
}

static void print_groups(const json_t *groups, int misses)
{
	json_t *rows = json_pack("[[ssss]]", "GROUP", "CHECK", "RESULT", "DETAIL");

	for (size_t i = 0; i < json_array_size(groups); i++) {
		const json_t *group = json_array_get(groups, i),
			     *checks = json_object_get(group, "checks");

		for (size_t k = 0; k < json_array_size(checks); k++) {
			const json_t *c = json_array_get(checks, k);

			json_array_append_new(rows, json_pack("[ssss]", member_text(group, "name"),
							      member_text(c, "check"),
							      member_text(c, "result"),
							      member_text(c, "detail")));
		}
	}
	table_print(rows);
	printf("\ngroups with a miss: %d of %zu\n", misses, json_array_size(groups));
}

static int write_plan(const char *path, const char *text, struct ts_error *error)
{
	const char *obstacle = overwrite_obstacle(path);
	bool written;
	FILE *file;

	if (obstacle != NULL)
		return FAIL(error, "exists", "cannot write the plan to %s: %s", path, obstacle);
	file = fopen(path, "we");
	if (file == NULL)
		return FAIL_ERRNO(error, "write the plan to", path);
	written = fputs(text, file) >= 0;
	return fclose(file) == 0 && written ? 0 : FAIL_ERRNO(error, "write the plan to", path);
}

static bool awaits_report(const struct context *c, const struct group_view *g)
{
	struct ts_error ignored; /* the assessment asks again */
	Adm__Response *response = label_next(g->labels, PROTECT_POLICY, NULL) != NULL
					  ? site_status(c->client, g->name, &ignored)
					  : NULL;
	const Adm__Group *status = response != NULL ? response->status->groups[0] : NULL;
	bool awaits = false;

	for (size_t i = 0; status != NULL && i < status->n_peers; i++)
		awaits |= ts_peer_state(status->peers[i]) == TS_PEER_STREAMING &&
			  site_health_is_unknown(g, status->peers[i]->site);
	ts_response_free(response);
	return awaits;
}

/* Just after `policy set`, the other sites need a moment to check what it needs. */
static bool await_reports(struct invocation *v)
{
	uint64_t deadline_ns = monotonic_ns() + REPORT_WAIT_NS;

	for (size_t i = 0; i < v->views.count && monotonic_ns() < deadline_ns;) {
		if (!awaits_report(&v->context, &v->views.items[i])) {
			i++;
			continue;
		}
		sleep_ns(POLL_NS);
		if (!command_load_views(v))
			return false;
	}
	return true;
}

struct sweep {
	struct assessment targets;
	FILE *plan;
	json_t *groups;
	int misses;
};

static int assess_site(struct invocation *v, void *arg)
{
	struct sweep *s = arg;
	int rc = await_reports(v) ? 0 : -1;

	for (size_t i = 0; rc >= 0 && i < v->views.count; i++) {
		s->targets.view = &v->views.items[i];
		rc = protect_is_drill_copy(s->targets.view->name)
			     ? 0
			     : assess_one(s->targets, s->plan, s->groups, &v->error);
		s->misses += rc > 0;
	}
	return rc < 0 ? -1 : 0;
}

static void note_unassessed(const struct invocation *v)
{
	struct name_list others = {0};

	if (v->group[0] == '\0')
		cluster_groups_elsewhere(&v->ctl, &others);
	if (others.count != 0)
		ctl_note(
			"left out the groups without a working copy here, which --cluster includes: %s",
			others.text);
}

static int assess_all(struct invocation *v, struct assessment *a, const char *path, json_t *groups)
{
	char *text = NULL;
	size_t bytes;
	struct sweep s = {*a, open_memstream(&text, &bytes), groups};
	bool ok;
	int rc;

	if (s.plan == NULL)
		return FAIL(&v->error, "no_memory", "out of memory");
	dr_plan_begin(s.plan, &v->context);
	rc = sites_each(v, assess_site, &s);
	fclose(s.plan);
	note_unassessed(v);
	/* A caller who has only listed addresses does not expect to reach the other sites. */
	ok = s.misses == 0 && cluster_unread_group(0) == NULL &&
	     (v->ctl.widened || cluster_failed_site(0) == NULL);
	if (rc >= 0 && path != NULL && strcmp(path, "-") != 0)
		rc = write_plan(path, text, &v->error);
	if (rc >= 0 && path != NULL && strcmp(path, "-") == 0)
		fputs(text, stdout);
	else if (rc >= 0 && !command_print_json(v, json_pack("{ss sb sO}", "site", v->context.site,
							     "ok", ok, "groups", groups)))
		print_groups(groups, s.misses);
	if (rc >= 0 && !ok && s.misses == 0 && fflush(stdout) == 0)
		ctl_note("the assessment fails because it is incomplete");
	free(text);
	return rc >= 0 && command_accept(v, ok ? 0 : CTL_FAILED) ? 0 : -1;
}

int run_assess(struct invocation *v)
{
	struct assessment a = {.context = &v->context,
			       .rpo_s = NO_TARGET,
			       .rto_s = NO_TARGET,
			       .drill_age_s = DRILL_AGE_S_DEFAULT};
	const char *rpo = NULL, *rto = NULL, *age = NULL, *path = NULL;
	const struct opt opts[] = {{"--rpo", &rpo},
				   {"--rto", &rto},
				   {"--max-drill-age", &age},
				   {"--plan", &path},
				   {NULL}};
	json_t *groups;
	int rc;

	if (!command_parse(v, opts, 0, 1) || !command_name(v, "group", v->args[0], v->group) ||
	    !take_target(v, "--rpo", rpo, &a.rpo_s) || !take_target(v, "--rto", rto, &a.rto_s) ||
	    !take_target(v, "--max-drill-age", age, &a.drill_age_s))
		return -1;
	if (v->ctl.json && path != NULL && strcmp(path, "-") == 0)
		return FAIL(&v->error, "usage",
			    "cannot use --json while writing the plan to standard output");
	if (v->group[0] == '\0')
		cluster_mode_widen(&v->ctl);
	if (!command_connect(v, NULL, v->group))
		return -1;
	groups = json_array();
	rc = assess_all(v, &a, path, groups);
	json_decref(groups);
	return rc;
}
