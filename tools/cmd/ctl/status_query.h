/* SPDX-License-Identifier: Apache-2.0 */
/* Fetch a site's status for commands that need the values rather than a display. */
#ifndef TS_CTL_STATUS_QUERY_H
#define TS_CTL_STATUS_QUERY_H

#include "tools/lib/cli/client.h"
#include "tools/lib/cli/show.h"

/* Fetch the status of one group, or of all if `group` is "".  Returns 0 or an exit code. */
int status_query(const struct ctl *ctl, const char *group, struct snapshot *ret);
int status_request(const struct ctl *ctl, Adm__Request *request, struct snapshot *ret);
/* The same where a failure is no error.  The result then has no head and no groups. */
struct snapshot status_peek(const struct ctl *ctl, const char *group);

#endif
