/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Marking threads as part of the kernel's writeback path.
 *
 * If a volume is mounted on the daemon's own host, the kernel needs the daemon in order to clean dirty pages.  An
 * allocation of the daemon must then not wait for those pages, which PR_SET_IO_FLUSHER (Linux 5.6) ensures.
 * New threads, io_uring's workers and child processes inherit the mark, and it survives exec.
 *
 * Setting and clearing it both need CAP_SYS_RESOURCE, which the unit grants as an ambient capability.  That would
 * also override disk quotas and pass to hooks, so it is effective only during the call and is not passed on.
 */
#include "engine/daemon/node/io_flusher.h"

#include <errno.h>
#include <linux/capability.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

static void use_capability(bool on)
{
	struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
	struct __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3];
	const unsigned bit = CAP_TO_MASK(CAP_SYS_RESOURCE);

	if (geteuid() == 0 || syscall(SYS_capget, &header, sets) < 0)
		return;
	sets[0].effective = (sets[0].effective & ~bit) | (on ? sets[0].permitted & bit : 0);
	sets[0].inheritable &= ~bit; /* this also removes it from the ambient set */
	(void)syscall(SYS_capset, &header, sets);
}

bool io_flusher_set(bool on)
{
	int error;

	use_capability(true);
	error = prctl(PR_SET_IO_FLUSHER, (long)on, 0L, 0L, 0L) == 0 ? 0 : errno;
	use_capability(false);
	errno = error;
	return error == 0;
}
