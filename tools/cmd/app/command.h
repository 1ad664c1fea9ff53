/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the commands of twinshore-app share.
 *
 * A command returns 0, or -1 after it has set `failure` or `exit_code`.
 */
#ifndef TS_APP_COMMAND_H
#define TS_APP_COMMAND_H

#include "tools/cmd/app/recovery.h"

#define JOB_VARIABLE "TWINSHORE_APP_JOB"

struct invocation {
	struct ctl ctl;
	int argc;
	char **argv;
	struct cluster_options options;
	struct cluster *cluster;
	struct recovery request; /* also holds the namespace and group of the other commands */
	int exit_code;		 /* of a problem that has already been printed */
};

/* Parse the options that commands.tbl lists for the command.  The namespace is the only argument. */
MUST_CHECK int command_parse(struct invocation *v, const struct opt *own, uint32_t args_min,
			     uint32_t args_max);
MUST_CHECK int command_connect(struct invocation *v);
MUST_CHECK int check_namespace_name(const char *name);
/* With --json, print the document and return true. */
bool command_print_json(const struct invocation *v, const json_t *document);

int failover_all(struct invocation *v); /* parsed and connected */
bool failover_all_takes(const struct app_group *g);

int run_agent(struct invocation *v);
int run_agent_job(struct invocation *v, const json_t *job);
int run_controller(struct invocation *v);
int run_drill(struct invocation *v);
int run_failover(struct invocation *v);
int run_protect(struct invocation *v);
int run_release(struct invocation *v);
int run_relocate(struct invocation *v);
int run_restore(struct invocation *v);
int run_snapshot(struct invocation *v);
int run_status(struct invocation *v);
int run_undelete(struct invocation *v);
int run_unprotect(struct invocation *v);

#endif
