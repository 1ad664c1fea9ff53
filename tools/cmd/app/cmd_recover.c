/* SPDX-License-Identifier: Apache-2.0 */
/* The command lines and the results of failover, relocate, restore and drill. */
#include "tools/cmd/app/command.h"
#include "tools/lib/cli/client.h"

static int connect_with_keys(struct invocation *v)
{
	if (command_connect(v) < 0)
		return -1;
	v->request.keys = cluster_keys(v->cluster);
	return v->request.keys != NULL ? 0 : -1;
}

static int print_result(const struct invocation *v)
{
	const json_t *report = v->request.report;
	const char *namespace = text_at(report, "namespace");

	if (command_print_json(v, report))
		return 0;
	FOR_KEYS(action, at(report, "changes"))
		FOR_ITEMS(key, json_object_get(at(report, "changes"), action))
			printf("  %s %s\n", action, text_of(key));
	if (has_key(report, "superseded"))
		printf("request %s has already run for %s, and is not repeated\n",
		       v->request.once.id, namespace);
	else if (has_key(report, "unchanged"))
		printf("%s already runs in cluster %s\n", namespace, v->cluster->name);
	else if (v->request.dry_run)
		puts("dry run: nothing was changed");
	else if (has_key(report, "passed"))
		printf("the drill of %s passed: RPO %d s, RTO %d s%s\n", v->request.namespace,
		       (int)number_at(report, "rpo_seconds"), (int)number_at(report, "rto_seconds"),
		       v->request.no_wait ? " without the pods' startup" : "");
	else
		printf("%s was started in cluster %s after %.1f s%s\n", namespace, v->cluster->name,
		       json_real_value(at(report, "applied_seconds")),
		       v->request.no_wait ? ""
					  : format(", and ready after %.1f s",
						   json_real_value(at(report, "ready_seconds"))));
	return 0;
}

int run_failover(struct invocation *v)
{
	const char *loss = NULL, *fenced = NULL;
	char *sites[SITES_MAX];
	bool without_quorum = false, all = false;
	const struct opt opts[] = {{"--accept-loss", &loss},
				   {"--fenced", &fenced},
				   {"--without-quorum", NULL, &without_quorum},
				   {"--without-target", NULL, &v->request.without_target},
				   {"--all", NULL, &all},
				   {NULL}};

	if (command_parse(v, opts, 0, 1) < 0)
		return -1;
	if (all == (v->request.namespace != NULL) || (all && v->request.group != NULL))
		return fail("usage", "specify either a namespace, or --all without --group");
	v->exit_code = ctl_consent(&v->ctl, loss, sites, &v->request.consent);
	if (v->exit_code != 0 || connect_with_keys(v) < 0)
		return -1;
	if (all)
		return failover_all(v);
	v->request.consent.without_quorum = without_quorum;
	return recovery_failover(&v->request) < 0 ? -1 : print_result(v);
}

int run_release(struct invocation *v)
{
	if (command_parse(v, NULL, 1, 1) < 0 || connect_with_keys(v) < 0 ||
	    recovery_release(&v->request) < 0)
		return -1;
	if (v->ctl.json || v->request.dry_run || has_key(v->request.report, "superseded"))
		return print_result(v);
	printf("%s is stopped and released; start it with 'twinshore app failover %s' in either cluster\n",
	       v->request.namespace, v->request.namespace);
	return 0;
}

int run_relocate(struct invocation *v)
{
	struct cluster_options source = {0};
	const struct opt opts[] = {{"--from-context", &source.context},
				   {"--from-kubeconfig", &source.kubeconfig},
				   {"--from-config", &source.config},
				   {NULL}};

	if (command_parse(v, opts, 1, 1) < 0)
		return -1;
	if (source.context == NULL && source.kubeconfig == NULL)
		return fail("usage", "--from-context or --from-kubeconfig is required");
	source.kubeconfig = or_else(source.kubeconfig, v->options.kubeconfig);
	source.driver_namespace = v->options.driver_namespace;
	source.key_file = v->options.key_file;
	return connect_with_keys(v) < 0 || recovery_relocate(&v->request, &source) < 0
		       ? -1
		       : print_result(v);
}

int run_restore(struct invocation *v)
{
	if (command_parse(v, NULL, 1, 1) < 0)
		return -1;
	if (v->request.snapshot == NULL && v->request.backup.location == NULL)
		return fail("usage", "--snapshot or --backup is required");
	if (v->request.plan.mapping.isolate &&
	    equal(or_else(v->request.plan.mapping.namespace, v->request.namespace),
		  v->request.namespace))
		return fail("usage", "--isolate requires --as with another namespace");
	return connect_with_keys(v) < 0 || recovery_restore(&v->request) < 0 ? -1 : print_result(v);
}

int run_drill(struct invocation *v)
{
	struct recovery *r = &v->request;
	bool keep = false, cleanup = false;
	const char *check = NULL, *job = NULL;
	const struct opt opts[] = {{"--check", &check},
				   {"--check-job", &job},
				   {"--keep", NULL, &keep},
				   {"--cleanup", NULL, &cleanup},
				   {NULL}};

	if (command_parse(v, opts, 1, 1) < 0)
		return -1;
	r->check_job = job != NULL ? scoped(json_loads(job, 0, NULL)) : NULL;
	if (job != NULL && !json_is_object(at(r->check_job, "spec.template")))
		return fail("usage",
			    "invalid --check-job: expected a Job in JSON, with a spec.template");
	r->plan.mapping.namespace =
		or_else(r->plan.mapping.namespace, format("%.57s-drill", r->namespace));
	if (equal(r->plan.mapping.namespace, r->namespace))
		return fail(
			"usage",
			"--as must differ from the application's namespace, which a real failover needs");
	if (!cleanup)
		return connect_with_keys(v) < 0 || recovery_drill(r, check, keep) < 0
			       ? -1
			       : print_result(v);
	if (r->dry_run)
		return fail("usage", "--cleanup cannot be combined with --dry-run");
	if (command_connect(v) < 0 || recovery_drill_cleanup(r) < 0)
		return -1;
	return ctl_done(&v->ctl, "namespace", r->plan.mapping.namespace);
}
