/* SPDX-License-Identifier: Apache-2.0 */
/* Seeding a replica from a backup; implemented in restore.c. */
#ifndef TS_BACKUP_SEED_H
#define TS_BACKUP_SEED_H

#include "tools/lib/backup/backup.h"

/* Import a point as a read-only copy of its original group, whose primary then needs to send only the
 * differences.  The copy appears complete or not at all.  An interrupted call starts over. */
MUST_CHECK int backup_seed(struct backup_repo *repo, struct ts_client *client, const char *group,
			   const char *point, struct backup_result *ret, struct ts_error *error);

#endif
