/* SPDX-License-Identifier: Apache-2.0 */
/* `drill`.  The check needs the recovery site's NBD socket, so the command runs on that machine. */
#include "tools/cmd/protect/command.h"
#include "tools/cmd/protect/drill.h"

static int drill_and_record(struct invocation *v, const struct drill_plan *plan, struct outcome *o)
{
	const struct group_view *g = v->views.count > 0 ? &v->views.items[0] : NULL;
	char name[2 * NAME_BYTES];
	struct ts_error unsaved;
	int rc;

	FORMAT(name, "drill%s%s", plan->from[0] != '\0' ? "." : "", plan->from);
	if (g != NULL)
		result_load(&v->context, g, name, o);
	rc = drill_run(&v->context, plan, o, &v->error);
	if (rc < 0 && ts_error_is(&v->error, "not_found"))
		return -1; /* a mistyped name is not a failed drill */
	if (rc < 0)
		outcome_set_error(o, v->error.message);
	if (g != NULL && result_save(&v->context, g, name, o, &unsaved) < 0)
		ctl_note("status will not show this drill: %s", unsaved.message);
	return rc == 0 ? 0
		       : FAIL_HINT(&v->error, "drill_failed", v->error.hint,
				   "the drill of %s at %s failed: %s", v->group, v->context.site,
				   v->error.message);
}

int run_drill(struct invocation *v)
{
	char site[NAME_BYTES], target[NAME_BYTES] = "";
	struct drill_plan plan = {v->group, v->snapshot, target, "", NULL, DRILL_TIMEOUT_S_DEFAULT};
	const char *at = NULL, *from = NULL, *timeout = NULL;
	const struct opt opts[] = {{"--at", &at},
				   {"--from", &from},
				   {"--check", &plan.command},
				   {"--check-timeout", &timeout},
				   {NULL}};
	struct outcome o = {0};

	if (!command_parse(v, opts, 1, 1) || !command_subject(v) ||
	    !command_name(v, "site", at, site) || !command_name(v, "target", from, target) ||
	    !command_seconds(v, "--check-timeout", timeout, &plan.timeout_s))
		return -1;
	if (at == NULL)
		return FAIL(&v->error, "usage", "--at is required");
	if (!command_connect_locally(v, strchr(v->ctl.admin, ',') != NULL ? site : NULL))
		return -1;
	if (strcmp(site, v->context.site) != 0)
		return FAIL_HINT(
			&v->error, "invalid",
			"Run this command at that site, or use 'twinshore policy set --drill'.",
			"cannot run a drill at %s: this is site %s", site, v->context.site);
	/* A backup can be drilled at a site that does not have the group. */
	if ((!command_load_views(v) && (from == NULL || !ts_error_is(&v->error, "not_found"))) ||
	    drill_and_record(v, &plan, &o) < 0)
		return -1;
	if (!command_print_json(
		    v, json_pack("{ss ss ss ss ss so sf sf}", "result", "passed", "group", v->group,
				 "site", site, "target", target, "snapshot", o.snapshot,
				 "recovery_point", time_value(o.point_s), "rpo_seconds",
				 (double)o.rpo_ms / 1e3, "rto_seconds", (double)o.rto_ms / 1e3)))
		printf("the drill of %s at %s passed: RPO %.3f s, RTO %.3f s\n", v->group, site,
		       (double)o.rpo_ms / 1e3, (double)o.rto_ms / 1e3);
	return 0;
}
