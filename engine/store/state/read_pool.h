/* SPDX-License-Identifier: Apache-2.0 */
/* The read jobs that the replicas of a store share; see read_pool.c. */
#ifndef TS_STORE_READ_POOL_H
#define TS_STORE_READ_POOL_H

#include "engine/base/list.h"
#include "engine/base/types.h"

#define READ_JOBS 128u	    /* that one replica can hold */
#define READ_POOL_JOBS 256u /* shared by all replicas */

struct read_job;
struct read_pool;

/* One replica's use of the pool. */
struct read_share {
	struct read_pool *pool;
	struct list held; /* read_job.link */
	uint32_t held_count;
	struct read_job *spare; /* its own, for when the pool is empty */
	uint8_t *spare_scratch;
	bool spare_held;
};

MUST_CHECK int read_pool_open(struct read_pool **ret);
/* All shares must be closed first. */
void read_pool_close(struct read_pool **pool);

MUST_CHECK int read_share_open(struct read_pool *pool, struct read_share *share);
/* Returns the jobs that it still holds. */
void read_share_close(struct read_share *share);

/* NULL if the share has its part of the pool.  A share that holds no job always gets one. */
struct read_job *read_share_take(struct read_share *share);
void read_share_give(struct read_share *share, struct read_job *job);

#endif
