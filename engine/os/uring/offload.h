/* SPDX-License-Identifier: Apache-2.0 */
/* The offload port of a loop; see offload.c.  All functions are for the loop's thread. */
#ifndef TS_URING_OFFLOAD_H
#define TS_URING_OFFLOAD_H

#include <pthread.h>

#include "engine/port/mailbox.h"
#include "engine/port/offload.h"

#define OFFLOAD_THREADS_MAX 16U

struct offload_queue {
	struct offload_req *first, **last;
};

struct uring_offload {
	struct offload port;
	struct uring_loop *loop;
	struct op op;
	struct mailbox *mailbox; /* NULL until a thread has started */
	const char *name;
	pthread_t threads[OFFLOAD_THREADS_MAX];
	uint32_t thread_count, started;
	pthread_mutex_t lock; /* protects the fields below */
	pthread_cond_t submitted;
	struct offload_queue waiting, finished;
	struct mail wakeup;
	bool posted, stopping;
};

void uring_offload_init(struct uring_offload *o, struct uring_loop *loop, const char *name,
			uint32_t thread_count);
void uring_offload_fini(struct uring_offload *o); /* no request may be in flight */

#endif
