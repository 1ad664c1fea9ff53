/* SPDX-License-Identifier: Apache-2.0 */
/* Whether the daemon, with its user, sandbox and environment, can use a backup target. */
#ifndef TS_PROTECT_TARGET_CHECK_H
#define TS_PROTECT_TARGET_CHECK_H

#include "tools/cmd/protect/jobs.h"

#define TARGET_CHECK_KIND "target" /* of its jobs, which have no group */
#define TARGET_CHECK_MEMBER \
	"check" /* of a cluster's target: a new number asks each site to check it */
#define TARGET_CHECK_AWAIT_NS (15 * SEC_NS)

/* Identifies the storage behind a target; 0 if this site lacks the target. */
uint64_t target_lane(const struct context *c, const char *name);
/* For the agent.  `used` maps the names of the policies' targets to whether they are written to. */
void target_checks_offer(struct jobs *j, json_t *used);
/* For the agent: learn the addresses of a target that this site needs only after a failover. */
void target_lookup_offer(struct jobs *j, const char *name);
/* The subject of the event with which a site answers the number in TARGET_CHECK_MEMBER. */
void target_check_subject(int64_t request, char ret[NAME_BYTES]);
/* Have the agent check the target now.  Fails with "timeout" if there is no verdict in time. */
MUST_CHECK int target_check_await(const struct context *c, const char *name,
				  struct ts_error *error);
void target_check_forget(const struct context *c, const char *name);

#endif
