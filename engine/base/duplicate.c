/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Telling a restarted peer from a running copy of it, such as a cloned virtual machine.
 *
 * Both present the peer's name, disk and certificate from a new process.  A new process therefore
 * never replaces an open session.  After a restart the old session is silent and soon times out.
 * If it is still heard two timeouts after the newcomer first called, two processes are running,
 * and the newcomer stays refused even when the session ends later.  The exception is a process that
 * held the session before: it was displaced while paused, and may return once the copy is gone.
 */
#include "engine/base/duplicate.h"

#include <stddef.h>

#define REPORT_NS (5 * SEC_NS) /* longer than any reconnect interval */

static struct duplicate_caller *find_caller(struct duplicate_guard *d, uint64_t process)
{
	for (uint32_t i = 0; i < DUPLICATE_CALLERS_MAX; i++)
		if (d->callers[i].first.v != 0 && d->callers[i].process == process)
			return &d->callers[i];
	return NULL;
}

enum duplicate_verdict duplicate_judge(struct duplicate_guard *d, const struct duplicate_attempt *a)
{
	struct duplicate_caller *caller = find_caller(d, a->process);

	if (a->process == d->holder)
		return DUPLICATE_NO;
	if (!a->session_open && (caller == NULL || !caller->proven || a->process == d->previous))
		return DUPLICATE_NO;
	if (caller == NULL) {
		caller = &d->callers[d->next++ % DUPLICATE_CALLERS_MAX];
		*caller = (struct duplicate_caller){.process = a->process, .first = a->now};
	}
	caller->proven = caller->proven || a->session_heard.v > caller->first.v + 2 * a->timeout_ns;
	if (!caller->proven)
		return DUPLICATE_UNDECIDED;
	d->reported_until.v = a->now.v + REPORT_NS;
	return DUPLICATE_YES;
}

void duplicate_admit(struct duplicate_guard *d, uint64_t process)
{
	struct duplicate_caller *caller = find_caller(d, process);

	if (caller != NULL)
		*caller = (struct duplicate_caller){0};
	if (process != d->holder)
		d->previous = d->holder;
	d->holder = process;
}

bool duplicate_is_present(const struct duplicate_guard *d, struct mono_ns now)
{
	return now.v < d->reported_until.v;
}
