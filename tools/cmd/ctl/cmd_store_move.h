/* SPDX-License-Identifier: Apache-2.0 */
/* The parts of `group move` and `status` that concern the stores of one site. */
#ifndef TS_CTL_CMD_STORE_MOVE_H
#define TS_CTL_CMD_STORE_MOVE_H

#include <limits.h>

#include "tools/lib/cli/client.h"

struct store_move_options {
	bool dry_run, wait, cancel;
};

/* Returns 0 or an exit code, after printing the result or the error.  A cancellation needs no store. */
int store_move_group(struct ctl *ctl, const char *group, const char *store,
		     struct store_move_options options);
/* False also if the daemon cannot say. */
bool store_move_is_running(const struct ctl *ctl, const char *group);

/* The configured path of a store that may be named by a relative one (cmd_change.c). */
int store_resolve(const struct ctl *ctl, const char *path, char ret[PATH_MAX]);

#endif
