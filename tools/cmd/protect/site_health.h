/* SPDX-License-Identifier: Apache-2.0 */
/* What each site tells the others about its ability to run a group's policies. */
#ifndef TS_PROTECT_SITE_HEALTH_H
#define TS_PROTECT_SITE_HEALTH_H

#include "tools/cmd/protect/tasks.h"

#define SITE_HEALTH_RESULT "health"

/* For the agent: record this site's report if it has changed. */
void site_health_publish(const struct jobs *j, const struct group_view *g,
			 const struct tasks *tasks);
/* Whether the site's report is of a problem that matters while `primary` is the primary. */
bool site_health_is_bad(const struct group_view *g, const char *site, const char *primary,
			struct outcome *ret);
/* Whether the policies need targets or hooks for which the site has made no report yet. */
bool site_health_is_unknown(const struct group_view *g, const char *site);

#endif
