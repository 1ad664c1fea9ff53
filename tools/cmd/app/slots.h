/* SPDX-License-Identifier: Apache-2.0 */
/* The reserved volume in which a group keeps its application's capture. */
#ifndef TS_APP_SLOTS_H
#define TS_APP_SLOTS_H

#include "proto/protect.h"
#include "tools/cmd/app/group.h"
#include "tools/lib/backup/reader.h"

#define SLOTS_VOLUME PROTECT_OBJECTS_VOLUME

/* The capture in a snapshot, or for "" the primary's current one.  "not_found" if there is none. */
json_t *slots_read(struct app_group *g, struct storage_site *site, const char *snapshot,
		   const json_t *keys);
/* The newest capture that `site` has, whether it is the primary or a replica. */
json_t *slots_read_newest(struct app_group *g, struct storage_site *site, const json_t *keys);
json_t *slots_read_backup(struct backup_repo *repo, const struct backup_point *point,
			  const json_t *keys);
/* The site's newest snapshot that holds a capture; with `whole`, one of the whole group. */
const char *slots_newest_snapshot(struct app_group *g, struct storage_site *site, bool whole);

/* Store a capture, and its summary in APP_CAPTURE.  Fails with "stale" if the group has moved or
 * another capture has been stored since `g` was refreshed. */
MUST_CHECK int slots_write(struct app_group *g, const json_t *capture, const json_t *keys,
			   const char *summary);
MUST_CHECK int slots_remove(struct app_group *g);

#endif
