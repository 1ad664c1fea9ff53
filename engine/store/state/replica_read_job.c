/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/state/replica_read_job.c
 *
 * Purpose.     A bounded number of reads at a time for one replica; the others wait in order.
 * Invariants.  K1  A request has a job, or waits in job_waiters, or is over; or waits for the end of a restore.
 * Limits.      READ_JOBS jobs of READ_REQS disk requests, from the pool of the store.
 */
#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

_Static_assert(sizeof(struct read_wait) <= sizeof(void *[8]), "fits the requests' private part");

int replica_jobs_open(struct replica *r)
{
	list_init(&r->job_waiters);
	return read_share_open(r->s->read_pool, &r->jobs);
}

void replica_jobs_release(struct replica *r)
{
	LIST_FOR_EACH(n, &r->jobs.held)
		record_unref(&container_of(n, struct read_job, link)->record);
}

void replica_jobs_close(struct replica *r)
{
	read_share_close(&r->jobs);
}

void read_wait_begin(struct replica *r, struct read_wait *w, struct op *op)
{
	*w = (struct read_wait){.op = op, .slot = VOLUMES_MAX};
	r->reads++;
	op_wake(op);
}

bool read_wait_job(struct replica *r, struct read_wait *w)
{
	if (w->job != NULL)
		return true;
	if (list_linked(&w->link))
		return false;
	if (w->snap == NULL && (r->snaps.restoring > 0 || replica_slot_is_cloning(r, w->slot)) &&
	    !replica_restore_is_hopeless(r)) {
		list_push_back(&r->snaps.waiting, &w->link); /* K1 */
		return false;
	}
	w->job = list_empty(&r->job_waiters) ? read_share_take(&r->jobs) : NULL;
	if (w->job == NULL)
		list_push_back(&r->job_waiters, &w->link); /* K1 */
	return w->job != NULL;
}

void replica_reads_go(struct replica *r)
{
	struct list_link *n;

	if (r->snaps.restoring > 0 && !replica_restore_is_hopeless(r))
		return;
	while ((n = list_pop_front(&r->snaps.waiting)) != NULL)
		op_wake(container_of(n, struct read_wait, link)->op);
}

void read_wait_end(struct replica *r, struct read_wait *w)
{
	struct read_job *job = w->job;

	assert(job != NULL && job->record == NULL && r->reads > 0);
	w->job = NULL;
	op_unqueue(w->op);
	read_share_give(&r->jobs, job);
	while (!list_empty(&r->job_waiters) && (job = read_share_take(&r->jobs)) != NULL) {
		struct read_wait *next =
			container_of(list_pop_front(&r->job_waiters), struct read_wait, link);

		next->job = job;
		op_wake(next->op);
	}
	if (--r->reads == 0 && r->idle_wake != NULL)
		op_wake(&r->op);
}
