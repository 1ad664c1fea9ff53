/* SPDX-License-Identifier: Apache-2.0 */
/* Role changes of every group at a site; see all_groups.c. */
#ifndef TS_CTL_ALL_GROUPS_H
#define TS_CTL_ALL_GROUPS_H

#include "tools/lib/cli/client.h"

/* Both print the result and return the exit code.  The failover's group is filled in for each group. */
int switchover_all(const struct ctl *ctl, Adm__Request *request);
int failover_all(const struct ctl *ctl, Adm__Request *request);

#endif
