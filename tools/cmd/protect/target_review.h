/* SPDX-License-Identifier: Apache-2.0 */
/* Keeping the reported recovery points in line with what a target holds. */
#ifndef TS_PROTECT_TARGET_REVIEW_H
#define TS_PROTECT_TARGET_REVIEW_H

#include "tools/cmd/protect/tasks.h"

/* Record under which name the backup was filed, and whether that is paired for another group. */
void outcome_note_backup(struct outcome *o, const struct backup_result *r);
/* Record the group's newest usable backup.  With `reread`, no cached metadata is used. */
MUST_CHECK int review_group(const struct context *c, struct backup_repo *repo,
			    const struct group_view *g, bool reread, const char *target,
			    struct ts_error *error);
/* The same for each group of which this site is the primary. */
MUST_CHECK int review_primaries(const struct context *c, struct backup_repo *repo,
				const char *target, struct ts_error *error);

#endif
