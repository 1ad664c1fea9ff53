/* SPDX-License-Identifier: Apache-2.0 */
/* Linux 6.1 does not load the nbd driver when its netlink family is requested, so we run modprobe. */
#include "tools/cmd/ctl/nbd_module.h"

#include <unistd.h>

#include "tools/lib/common/child.h"

#define MODPROBE_MS 30000U

void nbd_module_load(void)
{
	const char *const argv[] = {"modprobe", "nbd", NULL};
	struct ts_error ignored;

	if (access("/sys/module/nbd", F_OK) < 0)
		(void)!child_run(&(struct child){.argv = argv, .timeout_ms = MODPROBE_MS},
				 &ignored);
}
