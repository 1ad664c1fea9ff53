/* SPDX-License-Identifier: Apache-2.0 */
/* The daemon's latest warnings and errors, for `explain`; see log_memory.c. */
#ifndef TS_NODE_LOG_MEMORY_H
#define TS_NODE_LOG_MEMORY_H

#include <pthread.h>

#include "engine/admin/logged_cause.h"

#define LOG_MEMORY_LINES 64u

struct log_memory {
	pthread_mutex_t lock;
	uint32_t count;
	struct {
		struct logged_warning warning;
		uint64_t logged_s;
	} lines[LOG_MEMORY_LINES]; /* newest first */
};

void log_memory_init(struct log_memory *m);
void log_memory_add(struct log_memory *m, const char *module, const char *text);
/* For admin_server_opts.recent_warning. */
bool log_memory_get(void *memory, uint32_t index, struct logged_warning *ret);

#endif
