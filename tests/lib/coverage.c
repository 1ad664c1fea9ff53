/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Coverage of daemons that tests kill.
 *
 * gcov writes its counters when a process exits, so SIGKILL loses them.  A coverage build links
 * this file into every program, and the tests send SIGPROF instead, which saves the counters first.
 */
#include <signal.h>

void save_counters(void) __asm__("__gcov_dump");

static void save_and_die(int number)
{
	(void)number;
	save_counters(); /* NOLINT: not async-signal-safe, so the sender follows up with SIGKILL */
	raise(SIGKILL);
}

__attribute__((constructor)) static void install_handler(void)
{
	signal(SIGPROF, save_and_die);
}
