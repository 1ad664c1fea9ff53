/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A durable change of a store that the site asks for.
 *
 * A call must not wait for the disk, so it only starts the change.  The job then waits in the shard's thread,
 * keeps the shard from stopping meanwhile, and sends the site a notice.
 */
#include "engine/daemon/site/shard_state.h"

struct start {
	struct store_job *job;
	store_job_function *function;
	void *arg;
};

static void job_step(struct op *op)
{
	struct store_job *job = container_of(op, struct store_job, op);

	conductor_detach(job->conductor);
	job->view->notify(job->view, &job->notice);
}

static void start_here(struct shard_view *v, void *arg)
{
	const struct start *start = arg;
	struct store_job *job = start->job;

	if (v->conductor == NULL || !conductor_attach(v->conductor))
		return;
	job->running = true;
	job->view = v;
	job->conductor = v->conductor;
	op_init(&job->op, v->env->ready, job_step);
	completion_arm(&job->done, &job->op, 1);
	start->function(v->store, start->arg, &job->done);
}

bool store_job_start(struct store_job *job, struct shard *s, struct op *wake, store_job_function *f,
		     void *arg)
{
	struct start start = {job, f, arg};

	assert(!job->running);
	job->notice = (struct shard_notice){.op = wake};
	list_link_init(&job->notice.link);
	return shard_answers(s) && shard_call(s, start_here, &start) == 0 && job->running;
}

bool store_job_is_running(struct store_job *job)
{
	job->running = job->running && !job->notice.arrived;
	return job->running;
}
