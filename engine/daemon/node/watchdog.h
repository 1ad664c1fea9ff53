/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/daemon/node/watchdog.h: a thread that sees when the engine's loop does not turn any more: a call of the kernel that does
 * not return, or a bug.  Its groups have moved on by then, but its clients would wait for ever.
 */
#ifndef TS_NODE_WATCHDOG_H
#define TS_NODE_WATCHDOG_H

#include "engine/base/attr.h"
#include "engine/base/types.h"

struct log;
struct uring_loop;
struct watchdog;

/*
 * From now on: when the loop has not turned for hang_ms the process ends with exit status 1, after a line in the log, and
 * its connections are closed.  0: never.  While it turns, the service manager hears so (sd_notify, WATCHDOG=1) if it wants to.
 * loop and log are borrowed until watchdog_stop.  -ERR_NOMEM.
 */
MUST_CHECK int watchdog_start(struct uring_loop *loop, struct log *log, uint32_t hang_ms,
			      struct watchdog **ret_dog);
void watchdog_stop(struct watchdog **dog);

/* How long a loop has been late, as far as was seen. */
struct lateness {
	uint64_t due_ns;  /* when it was to turn again, at the last look */
	uint64_t at_ns;	  /* of that look */
	uint64_t late_ns; /* seen by looks */
};

/* Looked at every period_ns, or later: more than twice that counts as that, for then this process stood still as well. */
uint64_t lateness_look(struct lateness *l, uint64_t due_ns, uint64_t now_ns, uint64_t period_ns);

#endif
