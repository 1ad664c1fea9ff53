/* SPDX-License-Identifier: Apache-2.0 */
/* The state of a group's policies, backups and drills, as status and `assess` show it. */
#ifndef TS_PROTECT_TASKS_H
#define TS_PROTECT_TASKS_H

#include "tools/cmd/protect/jobs.h"

/* Who else can see a task's error, in rising order of importance to the other sites. */
enum task_scope {
	TASK_SHARED,  /* it has none, or it is in the labels */
	TASK_PRIMARY, /* a job of the primary is failing */
	TASK_SITE,    /* this site cannot run the policy */
};

/* See ProtectTask in admin.proto. */
struct task {
	const char *kind;
	char policy[NAME_BYTES], target[NAME_BYTES], site[NAME_BYTES];
	struct outcome outcome;
	int64_t next_run_s, overdue_s, period_s;
	bool paused;
	enum task_scope scope; /* known only to the agent */
};

struct tasks {
	struct task *items; /* the caller frees them */
	size_t count;
};

/* The agent passes its jobs.  A command passes NULL, and gets their errors from the daemon. */
struct tasks tasks_collect(const struct context *c, const struct group_view *g,
			   const struct jobs *jobs);
int64_t tasks_backup_lsn(const struct tasks *tasks,
			 const char *target); /* of the newest; 0: none */
/* The name under which the newest backup was filed, which differs from `group` after a rename. */
const char *tasks_backup_name(const struct tasks *tasks, const char *target, const char *group);
const char *task_state(const struct task *t);
bool task_needs_attention(const struct task *t);
/* Send the tasks to the daemon, unless their checksum is `*sum`; then update that. */
MUST_CHECK int tasks_report(const struct context *c, const struct group_view *g,
			    const struct tasks *tasks, uint64_t *sum, struct ts_error *error);
/* Whether this site has the hooks and targets that the policy names. */
MUST_CHECK int policy_check_site(const struct context *c, const struct policy *p,
				 struct ts_error *error);

#endif
