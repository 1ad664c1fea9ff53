/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The pool of read jobs.
 *
 * A job is the working memory of one read, about 23 KiB.  The replicas of a store share a fixed
 * number of jobs, so this memory does not grow with the number of groups.  When many replicas read
 * at once, each is limited to an equal part.
 *
 * A job can be held for a long time, for example while a peer supplies a corrupt block.  Each
 * replica therefore has one spare job of its own and never waits for another replica.  The spare is
 * not touched until it is needed.
 */
#include "engine/store/state/read_pool.h"

#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/store/state/replica_state.h"

struct read_pool {
	struct read_job *jobs;
	uint8_t *scratches;
	struct list free;
	uint32_t touched; /* jobs from here on have never been used */
	uint32_t readers; /* shares that hold a job */
};

int read_pool_open(struct read_pool **ret)
{
	struct read_pool *p = calloc(1, sizeof(*p));

	if (p == NULL)
		return -ERR_NOMEM;
	list_init(&p->free);
	p->jobs = malloc(READ_POOL_JOBS * sizeof(*p->jobs));
	p->scratches = aligned_alloc(BLOCK_BYTES, (size_t)READ_POOL_JOBS * BLOCK_BYTES);
	if (p->jobs == NULL || p->scratches == NULL) {
		read_pool_close(&p);
		return -ERR_NOMEM;
	}
	*ret = p;
	return 0;
}

void read_pool_close(struct read_pool **pool)
{
	struct read_pool *p = *pool;

	*pool = NULL;
	if (p == NULL)
		return;
	free(p->jobs);
	free(p->scratches);
	free(p);
}

int read_share_open(struct read_pool *pool, struct read_share *share)
{
	*share = (struct read_share){.pool = pool};
	list_init(&share->held);
	share->spare = malloc(sizeof(*share->spare));
	share->spare_scratch = aligned_alloc(BLOCK_BYTES, BLOCK_BYTES);
	if (share->spare != NULL && share->spare_scratch != NULL)
		return 0;
	read_share_close(share);
	return -ERR_NOMEM;
}

static struct read_job *job_reset(struct read_job *job, uint8_t *scratch)
{
	*job = (struct read_job){0};
	job->scratch = scratch;
	return job;
}

void read_share_close(struct read_share *share)
{
	while (share->held_count > 0) {
		struct read_job *job =
			container_of(list_first(&share->held), struct read_job, link);

		list_remove(&job->link);
		list_push_back(&share->held, &job_reset(job, job->scratch)->link);
		read_share_give(share, job);
	}
	free(share->spare);
	free(share->spare_scratch);
	share->spare = NULL;
	share->spare_scratch = NULL;
}

static struct read_job *job_find(struct read_share *share)
{
	struct read_pool *p = share->pool;
	struct list_link *link = list_pop_front(&p->free);

	if (link != NULL)
		return container_of(link, struct read_job, link);
	if (p->touched < READ_POOL_JOBS) {
		size_t i = p->touched++;

		return job_reset(&p->jobs[i], p->scratches + i * BLOCK_BYTES);
	}
	if (share->spare_held)
		return NULL;
	share->spare_held = true;
	return job_reset(share->spare, share->spare_scratch);
}

struct read_job *read_share_take(struct read_share *share)
{
	struct read_pool *p = share->pool;
	struct read_job *job;

	if (share->held_count > 0 &&
	    share->held_count >= min_u64(READ_JOBS, READ_POOL_JOBS / p->readers))
		return NULL;
	job = job_find(share);
	if (job == NULL)
		return NULL;
	p->readers += share->held_count++ == 0;
	list_push_back(&share->held, &job->link);
	return job;
}

void read_share_give(struct read_share *share, struct read_job *job)
{
	list_remove(&job->link);
	share->pool->readers -= --share->held_count == 0;
	if (job == share->spare)
		share->spare_held = false;
	else
		list_push_front(&share->pool->free, &job->link);
}
