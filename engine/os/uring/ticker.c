/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A thread for periodic work that may block.
 *
 * The event loop never waits for the thread, except briefly at exit.  The thread reaches the loop's data only
 * through synchronous calls, which fail once the ticker is stopping.
 */
#include "engine/os/uring/ticker.h"

#include <signal.h>

#include "engine/base/err.h"
#include "engine/os/posix/system_clock.h"

#define STOP_WAIT_S 2

static void *run(void *arg)
{
	struct ticker *t = arg;

	while (!t->stopping) {
		struct timespec next = system_deadline(CLOCK_MONOTONIC, t->tick(t) * SEC_NS);

		(void)sem_clockwait(&t->wakeup, CLOCK_MONOTONIC, &next);
	}
	return NULL;
}

int ticker_start(struct ticker *t, struct uring_loop *loop, tick_function *tick)
{
	int rc = call_queue_open(loop, &t->loop);
	sigset_t all, before;

	if (rc < 0)
		return rc;
	t->tick = tick;
	sem_init(&t->wakeup, 0, 0);
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	rc = pthread_create(&t->thread, NULL, run, t) == 0 ? 0 : -ERR_NOMEM;
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (rc < 0)
		call_queue_close(&t->loop);
	return rc;
}

void ticker_wake(struct ticker *t)
{
	sem_post(&t->wakeup);
}

bool ticker_stop(struct ticker *t)
{
	struct timespec deadline = system_deadline(CLOCK_REALTIME, STOP_WAIT_S * SEC_NS);

	t->stopping = true;
	call_queue_stop(t->loop);
	ticker_wake(t);
	if (pthread_timedjoin_np(t->thread, NULL, &deadline) != 0)
		return false;
	sem_destroy(&t->wakeup);
	call_queue_close(&t->loop);
	return true;
}
