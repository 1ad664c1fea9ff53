/* SPDX-License-Identifier: Apache-2.0 */
/* The group that a site has under a name, and the name under which a target has its backups. */
#ifndef TS_BACKUP_OWN_GROUP_H
#define TS_BACKUP_OWN_GROUP_H

#include "tools/lib/backup/backup.h"
#include "tools/lib/backup/site.h"

#define FORMER_NAMES_MAX 8U

struct own_group {
	char id[UUID_TEXT_BYTES];		   /* "" if the site has no such group */
	char former[FORMER_NAMES_MAX][NAME_BYTES]; /* other names that its last backups have */
	size_t former_count;
};

/* Without a client or an answer, the result is that of a site without the group. */
void own_group_load(struct ts_client *client, const char *group, struct own_group *ret);
/* The name under which to look for this backup of the group, or for "" its newest. */
MUST_CHECK int own_group_locate(const struct own_group *own, struct backup_repo *repo,
				const char *group, const char *point, char ret[NAME_BYTES],
				struct ts_error *error);

#endif
