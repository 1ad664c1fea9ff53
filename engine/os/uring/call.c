/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Synchronous function calls from other threads into an event loop.
 *
 * A caller links a record on its own stack into the queue, posts a mail to wake the loop and
 * sleeps.  The loop runs the functions under the queue's lock, so a caller that times out finds its
 * call either finished or not started, and can withdraw it.  Each thread has at most one call queued.
 */
#include "engine/os/uring/call.h"

#include <pthread.h>
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/os/posix/system_clock.h"
#include "engine/os/uring/loop.h"
#include "engine/os/uring/mailbox.h"
#include "engine/port/env.h"
#include "engine/port/mailbox.h"

struct call {
	struct list_link link;
	call_function *function;
	void *arg;
	bool done;
};

struct call_queue {
	struct op op;
	struct mailbox *mailbox;
	pthread_mutex_t lock; /* protects the fields below */
	pthread_cond_t changed;
	struct list calls;
	struct mail wakeup;
	bool posted, stopped;
	bool stalled; /* a call timed out, and the loop has not run since */
};

static void queue_step(struct op *op)
{
	struct call_queue *q = container_of(op, struct call_queue, op);

	pthread_mutex_lock(&q->lock);
	while (q->mailbox->take(q->mailbox) != NULL)
		q->posted = q->stalled = false;
	LIST_FOR_EACH(n, &q->calls) {
		struct call *call = container_of(n, struct call, link);

		if (call->done || q->stopped)
			continue;
		call->function(call->arg);
		call->done = true;
	}
	pthread_mutex_unlock(&q->lock);
	pthread_cond_broadcast(&q->changed);
}

int call_queue_open(struct uring_loop *loop, struct call_queue **ret_queue)
{
	struct call_queue *q = calloc(1, sizeof(*q));
	int rc = q == NULL ? -ERR_NOMEM : uring_mailbox_open(loop, &q->mailbox);

	if (rc < 0) {
		free(q);
		return rc;
	}
	op_init(&q->op, uring_loop_env(loop)->ready, queue_step);
	q->mailbox->receiver = &q->op;
	pthread_mutex_init(&q->lock, NULL);
	pthread_cond_init(&q->changed, NULL);
	list_init(&q->calls);
	list_link_init(&q->wakeup.link);
	*ret_queue = q;
	return 0;
}

int call_queue_run(struct call_queue *q, call_function *function, void *arg, uint32_t timeout_s)
{
	struct call call = {.function = function, .arg = arg};
	struct timespec deadline = system_deadline(CLOCK_MONOTONIC, timeout_s * SEC_NS);
	int late = 0;

	list_link_init(&call.link);
	pthread_mutex_lock(&q->lock);
	list_push_back(&q->calls, &call.link);
	if (!q->posted && !q->stopped) {
		q->posted = true;
		q->mailbox->post(q->mailbox, &q->wakeup);
	}
	while (!call.done && !q->stopped && late == 0)
		late = pthread_cond_clockwait(&q->changed, &q->lock, CLOCK_MONOTONIC, &deadline);
	list_remove(&call.link);
	q->stalled |= late != 0 && !call.done;
	pthread_mutex_unlock(&q->lock);
	if (call.done)
		return 0;
	return late != 0 ? -ERR_TIMEOUT : -ERR_CLOSED;
}

bool call_queue_is_stalled(struct call_queue *q)
{
	bool stalled;

	pthread_mutex_lock(&q->lock);
	stalled = q->stalled;
	pthread_mutex_unlock(&q->lock);
	return stalled;
}

void call_queue_stop(struct call_queue *q)
{
	pthread_mutex_lock(&q->lock);
	q->stopped = true;
	pthread_mutex_unlock(&q->lock);
	pthread_cond_broadcast(&q->changed);
}

void call_queue_close(struct call_queue **queue)
{
	struct call_queue *q = *queue;

	*queue = NULL;
	(void)q->mailbox->take(q->mailbox);
	uring_mailbox_close(&q->mailbox);
	op_unqueue(&q->op);
	pthread_cond_destroy(&q->changed);
	pthread_mutex_destroy(&q->lock);
	free(q);
}
