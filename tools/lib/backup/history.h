/* SPDX-License-Identifier: Apache-2.0 */
/* The order of a group's snapshots and backups, through role changes and clock steps. */
#ifndef TS_BACKUP_HISTORY_H
#define TS_BACKUP_HISTORY_H

#include "tools/lib/backup/site.h"

struct catalog;
struct point;

/* The epoch in a snapshot's labels; 0 if it has none. */
uint64_t history_epoch_of(const Adm__Object *snapshot);
/* Sort the list, oldest first, for a group that is now in this epoch and at this LSN.  A zero means
 * unknown.  Fills in the epochs that can be inferred, and clears those that cannot be right. */
void history_sort(struct site_snapshots *list, uint64_t epoch, uint64_t head_lsn, int64_t now_s);
/* The same with the group's state at the site.  Call it after the list has been read. */
MUST_CHECK int history_sort_at_site(struct ts_client *client, const char *group,
				    struct site_snapshots *list, struct ts_error *error);
/* Fetch the epochs for a list that came without labels, and sort it. */
MUST_CHECK int history_load(struct ts_client *client, const char *group,
			    struct site_snapshots *list, struct ts_error *error);

/* The `order_ns` of `added`, a new backup of `s`, which is in `list`. */
int64_t history_place_point(const struct catalog *c, const struct site_snapshots *list,
			    const struct site_snapshot *s, const struct point *added,
			    int64_t time_ns, int64_t now_s);
/* Sort the catalog's points, oldest first. */
void history_sort_points(struct catalog *c, int64_t now_s);

#endif
