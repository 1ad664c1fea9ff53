/* SPDX-License-Identifier: Apache-2.0 */
/* Synchronous function calls from other threads into an event loop. */
#ifndef TS_URING_CALL_H
#define TS_URING_CALL_H

#include <stdint.h>

#include "engine/base/attr.h"

struct call_queue;
struct uring_loop;

typedef void call_function(void *arg);

/* In the loop's thread.  -ERR_NOMEM, -ERR_IO. */
MUST_CHECK int call_queue_open(struct uring_loop *loop, struct call_queue **ret_queue);

/*
 * In any other thread: have the loop run function(arg), and wait for it.  After -ERR_TIMEOUT or
 * -ERR_CLOSED the function has not run and never will.
 */
MUST_CHECK int call_queue_run(struct call_queue *q, call_function *function, void *arg,
			      uint32_t timeout_s);

/* In any other thread: true from a timeout until the loop runs again. */
bool call_queue_is_stalled(struct call_queue *q);
/* In the loop's thread: fail all waiting and future calls. */
void call_queue_stop(struct call_queue *q);

/* In the loop's thread, when no other thread uses the queue. */
void call_queue_close(struct call_queue **queue);

#endif
