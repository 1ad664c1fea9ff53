/* SPDX-License-Identifier: Apache-2.0 */
/* engine/daemon/node/log_stderr.h: lines of the log to a descriptor, as text or JSON, whole lines only. */
#ifndef TS_NODE_LOG_STDERR_H
#define TS_NODE_LOG_STDERR_H

#include <stdbool.h>

#include "engine/base/log.h"
#include "engine/daemon/node/log_recent.h"

/* May be used by several threads at once; level may be changed at any time (SIGHUP). */
struct log_stderr {
	struct log log; /* pass this on */
	/* fields below are private */
	int fd;
	bool json, journal;
	struct log_queue
		*queue; /* NULL: no thread could be started, so lines are written directly */
	struct log_recent *recent; /* the daemon also gives it to the admin server */
};

/* What a line must begin with to get this priority in systemd's journal; "" if `fd` leads elsewhere. */
const char *log_priority_prefix(int fd, enum log_level level);

/* The descriptor stays the caller's. */
void log_stderr_init(struct log_stderr *ret_log, int fd, enum log_level level, bool json);
/* At exit, when no other thread logs: write what is queued. */
void log_stderr_fini(struct log_stderr *log);

#endif
