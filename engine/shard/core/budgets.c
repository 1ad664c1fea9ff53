/* SPDX-License-Identifier: Apache-2.0 */
/* The scheduler's state of one store, which is spread over the conductor, the store and the sessions. */
#include "engine/shard/core/budgets.h"

#include "engine/repl/repl.h"
#include "engine/shard/state/shard.h"
#include "engine/store/store.h"

struct background_limits conductor_visit_budgets(const struct conductor *c, sched_visitor *visit,
						 void *arg)
{
	const struct sched_jobs *jobs = &c->sched.jobs;
	struct background_limits limits = {0};

	if (clock_now(c->env->clock).v < jobs->ends.v + SCHED_JOB_INTERVAL_NS)
		limits.jobs_bytes_s = jobs->bytes_s;
	visit(arg, &c->sched.reads, "", 0);
	visit(arg, &c->sched.writes, "", 0);
	visit(arg, store_destage_budget(c->store, &limits.destage_bytes_s), "", 0);
	if (c->repl != NULL)
		repl_visit_budgets(c->repl, visit, arg);
	return limits;
}
