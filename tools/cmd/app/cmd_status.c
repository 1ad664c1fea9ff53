/* SPDX-License-Identifier: Apache-2.0 */
/* `app status`: printing the entries of status.c. */
#include "tools/cmd/app/command.h"
#include "tools/cmd/app/status.h"
#include "tools/lib/cli/columns.h"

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
	printf("survivor     %s\n",
	       equal(cell(a, "copy"), "none")
		       ? "nothing survives the loss of its cluster"
		       : format("a %s survives the loss of its cluster", cell(a, "copy")));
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

	fputs("NAMESPACE\tSTATE\tCLUSTER\tSITE\tREPLICATION\tOBJECTS\tCHECKED\tCOPY\n", out);
	FOR_ITEMS(a, applications)
		fprintf(out, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", cell(a, "namespace"),
			cell(a, "state"), cell(a, "cluster"), cell(a, "site"),
			cell(a, "replication"), cell(a, "objects"), cell(a, "checked"),
			cell(a, "copy"));
	columns_end(&table);
	FOR_ITEMS(a, applications)
		FOR_ITEMS(problem, at(a, "problems"))
			printf("%s: %s\n", cell(a, "namespace"), text_of(problem));
}

int run_status(struct invocation *v)
{
	json_t *applications, *gaps = PACK("[]");

	if (command_parse(v, NULL, 0, 1) < 0 || command_connect(v) < 0)
		return -1;
	applications = status_applications(v->cluster, v->request.namespace, gaps);
	if (applications == NULL)
		return -1;
	FOR_ITEMS(gap, gaps)
		if (json_is_true(at(gap, "unreadable")))
			ctl_note("%s", text_at(gap, "message"));
	if (v->request.namespace != NULL && json_array_size(applications) == 0)
		return fail_hint(
			"not_found", "Protect it with 'twinshore app protect'.",
			"cannot find application %s: no reachable site has a capture of it",
			v->request.namespace);
	if (command_print_json(v, PACK("{ss sO sO}", "cluster", v->cluster->name, "applications",
				       applications, "gaps", gaps)))
		return 0;
	if (v->request.namespace == NULL)
		print_table(applications);
	else
		FOR_ITEMS(application, applications)
			print_details(application);
	return 0;
}
