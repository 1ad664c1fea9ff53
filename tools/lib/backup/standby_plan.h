/* SPDX-License-Identifier: Apache-2.0 */
/* Deciding which volume of a standby becomes which volume of a backup.  Private to tools/lib/backup. */
#ifndef TS_BACKUP_STANDBY_PLAN_H
#define TS_BACKUP_STANDBY_PLAN_H

#include "tools/lib/backup/catalog.h"
#include "tools/lib/backup/standby.h"

enum volume_action {
	VOLUME_CREATE,	/* it starts empty */
	VOLUME_UPDATE,	/* `name` is the same volume at the recovery point */
	VOLUME_COMPARE, /* `name` is probably the same volume */
	VOLUME_CLONE,	/* it starts as a clone of `name` at the recovery point */
};

struct volume_plan {
	enum volume_action action;
	char name[NAME_BYTES]; /* the present name of a volume of the standby, or "" */
};

/* One entry for each of the backup's volumes. */
struct standby_plan {
	struct volume_plan volumes[VOLUMES_MAX];
};

/* `volumes` is the result of standby_list, with the group at its recovery point.  Does no I/O. */
void standby_plan(const struct standby_state *state, json_t *volumes,
		  const struct point_content *backup, struct standby_plan *ret);
/* Whether the standby's volume of this name stays.  Any other is to be deleted. */
bool standby_plan_keeps(const struct standby_plan *plan, const char *name);

#endif
