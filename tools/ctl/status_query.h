/* SPDX-License-Identifier: Apache-2.0 */
/* Fetch a site's status for commands that need the values rather than a display. */
#ifndef TS_CTL_STATUS_QUERY_H
#define TS_CTL_STATUS_QUERY_H

#include "engine/admin/arena.h"
#include "tools/ctl/ctl.h"
#include "tools/ctl/show.h"

/*
 * Fetch the status of one group, or of all if `group` is "".  Returns 0 or an exit code.  The result
 * lives in `arena`, which this function initializes and the caller always passes to arena_fini().
 */
int status_query(const struct ctl *ctl, const char *group, struct arena *arena,
		 struct snapshot *ret);

#endif
