/* SPDX-License-Identifier: Apache-2.0 */
/* The state of protected applications, for `app status` and the agent. */
#ifndef TS_APP_STATUS_H
#define TS_APP_STATUS_H

#include "tools/cmd/app/group.h"

/*
 * The array "applications" of `app status --json`, for all namespaces if `namespace` is NULL.  An entry
 * names in "copy" what survives its cluster: "replica", "standby", "backup" or "none".  `gaps` is as for
 * groups_survey_all.  NULL on failure.
 */
json_t *status_applications(struct cluster *c, const char *namespace, json_t *gaps);
/* The member "copy" of one application, or NULL on failure. */
const char *status_copy(const struct app_group *g);

#endif
