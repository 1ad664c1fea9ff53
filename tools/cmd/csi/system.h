/* SPDX-License-Identifier: Apache-2.0 */
/* Threads, child processes, directories and Unix sockets. */
#ifndef TS_CSI_SYSTEM_H
#define TS_CSI_SYSTEM_H

#include "tools/cmd/csi/call.h"

/* Fail with "cannot VERB OBJECT" and the text of errno. */
#define system_fail(call, verb, object) \
	call_fail(call, GRPC_INTERNAL, "cannot %s %s: %m", verb, object)

/* Start a detached thread. */
MUST_CHECK bool thread_start(void *(*run)(void *arg), void *arg);

/*
 * Run a program from PATH, which is killed at the deadline or if the driver dies.  An exit status
 * above status_max is GRPC_INTERNAL.  ret_output, unless NULL, gets the end of its output.
 */
MUST_CHECK int program_run(struct call *call, char *const argv[], int status_max,
			   uint32_t timeout_ms, char **ret_output);

/* The same with a status_max of 0.  *ret_status is negative if the program did not exit. */
MUST_CHECK int program_run_status(struct call *call, char *const argv[], uint32_t timeout_ms,
				  int *ret_status);

/* Create the directories that lead to `path`. */
MUST_CHECK int make_parents(struct call *call, const char *path);

/* Listen on a socket that only this user can open.  Replaces a stale socket, but nothing else. */
MUST_CHECK int socket_listen(struct call *call, const char *path, int type, int *ret_fd);
/* A connected socket, or -1 with errno set. */
int socket_connect(const char *path, int type);
bool wait_readable(int fd, uint32_t timeout_ms);

#endif
