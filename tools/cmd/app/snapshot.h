/* SPDX-License-Identifier: Apache-2.0 */
/* Application snapshots: a fresh capture and one snapshot of the group, between the pods' hooks. */
#ifndef TS_APP_SNAPSHOT_H
#define TS_APP_SNAPSHOT_H

#include "tools/cmd/app/capture.h"
#include "tools/cmd/app/hooks.h"

/* Returns the capture.  `report` gets the snapshot's name and times.  `name` may be NULL. */
json_t *app_snapshot(struct app_group *g, const char *name, json_t *report);
/* Take a snapshot unless the current interval has one, and delete the expired ones. */
MUST_CHECK int app_snapshot_scheduled(struct app_group *g, const struct settings *settings);

#endif
