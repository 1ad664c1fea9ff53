/* SPDX-License-Identifier: Apache-2.0 */
/* The agent's jobs and the commands for groups that are paired with another cluster. */
#ifndef TS_PROTECT_STANDBY_JOBS_H
#define TS_PROTECT_STANDBY_JOBS_H

#include "tools/cmd/protect/command.h"
#include "tools/cmd/protect/tasks.h"
#include "tools/lib/backup/standby.h"

/* --- standby_jobs.c --- */

struct standby standby_of(const struct context *c, const struct group_view *g);
bool view_is_standby(const struct group_view *g); /* its policies do not run */
/* The most frequent policy that backs the group up to the target.  False if there is none. */
bool standby_policy(const struct group_view *g, const char *target, struct policy *ret);
/* Store the first state.  `wanted` has the role, the target, the cluster and the times. */
MUST_CHECK int standby_pair(struct standby *s, const struct standby_state *wanted,
			    struct ts_error *error);
void standby_offer_job(struct jobs *j, const struct group_view *g);
/* False if the group is not paired.  `j` may be NULL. */
bool standby_task(const struct group_view *g, const struct jobs *j, struct task *ret);

/* --- standby_discovery.c --- */

void standby_offer_discovery(struct jobs *j, const struct group_views *views);

/* --- cmd_standby.c --- */

int run_standby_default_delete(struct invocation *v);
int run_standby_default_set(struct invocation *v);
int run_standby_disable(struct invocation *v);
int run_standby_enable(struct invocation *v);
int run_standby_failover(struct invocation *v);
int run_standby_follow(struct invocation *v);
int run_standby_list(struct invocation *v);
int run_standby_promote(struct invocation *v);
int run_standby_release(struct invocation *v);
int run_standby_sync(struct invocation *v);

#endif
