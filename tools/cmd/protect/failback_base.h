/* SPDX-License-Identifier: Apache-2.0 */
/* The base of the first backup after a failback to a site in snapshot mode. */
#ifndef TS_PROTECT_FAILBACK_BASE_H
#define TS_PROTECT_FAILBACK_BASE_H

#include "tools/lib/backup/backup.h"

/* After a backup of the rule's policy: delete the bases that this site has kept while it was a replica,
 * and have the rule retain the backup from which a replica would continue. */
MUST_CHECK int failback_base_update(struct ts_client *client, struct backup_repo *repo,
				    struct backup_retention *rule, struct ts_error *error);

#endif
