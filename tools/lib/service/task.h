/* SPDX-License-Identifier: Apache-2.0 */
/* A child process for which the runner does not wait, because it must keep renewing its addresses. */
#ifndef TS_SERVICE_TASK_H
#define TS_SERVICE_TASK_H

#include <sys/types.h>

#include "tools/lib/common/util.h"

#define TASK_ARGUMENTS_MAX 48U

/* All zero is a task that does not run. */
struct service_task {
	pid_t pid;
	int output_fd;
	uint64_t began_ns;
	int status;	    /* when it has ended: its exit status, or -1 */
	char output[16384]; /* and the end of what it has printed */
};

/* The program is searched in PATH.  One that cannot start ends at once, with the cause as its output. */
void service_task_start(struct service_task *t, const char *const *argv);
/* Like fork(2), with true in the child, which has only the standard descriptors and must end with _exit. */
bool service_task_fork(struct service_task *t);
bool service_task_is_running(struct service_task *t);
void service_task_read(struct service_task *t); /* updates `output` while it runs */
/* Kills it with its process group, and does not wait: it may be blocked on a volume. */
void service_task_abandon(struct service_task *t);
/* Collects the children that were abandoned.  `tasks` are those that may run, and end with NULL. */
void service_tasks_collect(const struct service_task *const *tasks);

#endif
