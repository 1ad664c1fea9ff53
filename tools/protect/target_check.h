/* SPDX-License-Identifier: Apache-2.0 */
/* Whether the daemon, with its user, sandbox and environment, can use a backup target. */
#ifndef TS_PROTECT_TARGET_CHECK_H
#define TS_PROTECT_TARGET_CHECK_H

#include "tools/protect/jobs.h"

#define TARGET_CHECK_KIND "target" /* of its jobs, which have no group */

/* Identifies the storage behind a target; 0 if this site lacks the target. */
uint64_t target_lane(const struct context *c, const char *name);
/* For the agent.  `used` maps the names of the policies' targets to whether they are written to. */
void target_checks_offer(struct jobs *j, json_t *used);
/* Have the agent check the target now.  Fails with "timeout" if there is no verdict in time. */
MUST_CHECK int target_check_await(const struct context *c, const char *name,
				  struct ts_error *error);
void target_check_forget(const struct context *c, const char *name);

#endif
