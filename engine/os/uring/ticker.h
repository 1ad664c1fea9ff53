/* SPDX-License-Identifier: Apache-2.0 */
/* A thread for periodic work that may block; see ticker.c. */
#ifndef TS_URING_TICKER_H
#define TS_URING_TICKER_H

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>

#include "engine/os/uring/call.h"

struct ticker;
/* Runs in the thread, and returns the seconds until it is to run again. */
typedef uint32_t tick_function(struct ticker *t);

struct ticker {
	struct call_queue *loop; /* for calls from the thread into the loop that started it */
	atomic_bool stopping;
	tick_function *tick;
	pthread_t thread;
	sem_t wakeup;
};

/* These are for the loop's thread.  -ERR_NOMEM. */
MUST_CHECK int ticker_start(struct ticker *t, struct uring_loop *loop, tick_function *tick);
void ticker_wake(struct ticker *t);
/* False if the thread is still blocked after two seconds.  It then keeps `t` until the process exits. */
bool ticker_stop(struct ticker *t);

#endif
