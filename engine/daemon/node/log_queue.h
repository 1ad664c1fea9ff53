/* SPDX-License-Identifier: Apache-2.0 */
/* A bounded queue between the threads that log and a descriptor that may block. */
#ifndef TS_NODE_LOG_QUEUE_H
#define TS_NODE_LOG_QUEUE_H

#include <stddef.h>
#include <stdint.h>

#include "engine/base/attr.h"

#define LOG_QUEUE_LINE_BYTES 8192u

struct log_queue;

/* Formats the line that reports `count` dropped lines and returns its length. */
typedef size_t log_queue_notice(uint64_t count, char line[LOG_QUEUE_LINE_BYTES]);

/* Start the writer thread.  The descriptor stays the caller's.  -ERR_NOMEM. */
MUST_CHECK int log_queue_open(int fd, log_queue_notice *notice, struct log_queue **ret_queue);

/* Queue a line, or drop it if the queue is full.  Thread-safe; never waits for the descriptor. */
void log_queue_put(struct log_queue *q, const char *line, size_t bytes);

/* At process exit: wait up to a second for the queued lines. */
void log_queue_close(struct log_queue **queue);

/* Before an abrupt exit: give the writer a moment for the last lines.  Async-signal-safe. */
void log_queue_linger(void);

#endif
