/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Bulk CPU work outside the loop.
 *
 * Each loop has one helper thread, which starts with the first request.  Requests run one at a time and complete
 * in order, so those of one owner can share a compression context.  The queue is bounded by the requests that
 * their owners embed.  If the thread cannot be started, the loop does the work.
 *
 * A loop's I/O threads are a second such port.  They share one queue, and keep no order.
 */
#include "engine/os/uring/offload.h"

#include <signal.h>

#include "engine/os/uring/loop.h"
#include "engine/os/uring/mailbox.h"

static void queue_push(struct offload_queue *q, struct offload_req *req)
{
	req->next = NULL;
	*(q->first != NULL ? q->last : &q->first) = req;
	q->last = &req->next;
}

static struct offload_req *queue_pop(struct offload_queue *q)
{
	struct offload_req *req = q->first;

	if (req != NULL)
		q->first = req->next;
	return req;
}

static void *work(void *arg)
{
	struct uring_offload *o = arg;

	pthread_mutex_lock(&o->lock);
	while (!o->stopping) {
		struct offload_req *req = queue_pop(&o->waiting);

		if (req == NULL) {
			pthread_cond_wait(&o->submitted, &o->lock);
			continue;
		}
		pthread_mutex_unlock(&o->lock);
		req->done.rc = req->work(req);
		pthread_mutex_lock(&o->lock);
		queue_push(&o->finished, req);
		if (!o->posted)
			o->mailbox->post(o->mailbox, &o->wakeup);
		o->posted = true;
	}
	pthread_mutex_unlock(&o->lock);
	return NULL;
}

static void complete(struct op *op)
{
	struct uring_offload *o = container_of(op, struct uring_offload, op);

	pthread_mutex_lock(&o->lock);
	(void)o->mailbox->take(o->mailbox);
	o->posted = false;
	for (struct offload_req *req; (req = queue_pop(&o->finished)) != NULL;)
		completion_fire(&req->done, req->done.rc);
	pthread_mutex_unlock(&o->lock);
}

static bool start(struct uring_offload *o)
{
	sigset_t all, before;

	if (uring_mailbox_open(o->loop, &o->mailbox) < 0)
		return false;
	op_init(&o->op, uring_loop_env(o->loop)->ready, complete);
	o->mailbox->receiver = &o->op;
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	while (o->started < o->thread_count &&
	       pthread_create(&o->threads[o->started], NULL, work, o) == 0)
		pthread_setname_np(o->threads[o->started++], o->name);
	if (o->started == 0)
		uring_mailbox_close(&o->mailbox);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	return o->mailbox != NULL;
}

static void submit(struct offload *port, struct offload_req *req)
{
	struct uring_offload *o = container_of(port, struct uring_offload, port);

	if (o->mailbox == NULL && !start(o)) {
		offload_submit(NULL, req);
		return;
	}
	pthread_mutex_lock(&o->lock);
	queue_push(&o->waiting, req);
	pthread_mutex_unlock(&o->lock);
	pthread_cond_signal(&o->submitted);
}

void uring_offload_init(struct uring_offload *o, struct uring_loop *loop, const char *name,
			uint32_t thread_count)
{
	assert(thread_count <= OFFLOAD_THREADS_MAX);
	*o = (struct uring_offload){.port = {submit},
				    .loop = loop,
				    .name = name,
				    .thread_count = thread_count,
				    .lock = PTHREAD_MUTEX_INITIALIZER,
				    .submitted = PTHREAD_COND_INITIALIZER};
	list_link_init(&o->wakeup.link);
}

void uring_offload_fini(struct uring_offload *o)
{
	if (o->mailbox == NULL)
		return;
	pthread_mutex_lock(&o->lock);
	o->stopping = true;
	pthread_mutex_unlock(&o->lock);
	pthread_cond_broadcast(&o->submitted);
	for (uint32_t i = 0; i < o->started; i++)
		pthread_join(o->threads[i], NULL);
	op_unqueue(&o->op);
	uring_mailbox_close(&o->mailbox);
}
