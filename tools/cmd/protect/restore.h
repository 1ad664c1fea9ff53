/* SPDX-License-Identifier: Apache-2.0 */
/* The destinations of one restored volume.  Repeating an interrupted call resumes it. */
#ifndef TS_PROTECT_RESTORE_H
#define TS_PROTECT_RESTORE_H

#include "tools/cmd/protect/context.h"
#include "tools/lib/backup/reader.h"

/* Create a sparse raw image, which appears only when it is complete. */
MUST_CHECK int restore_to_image(struct backup_reader *reader, const struct backup_volume *volume,
				const char *path, struct ts_error *error);
/* Create a volume, and its group if necessary, at the local site, which must be the primary. */
MUST_CHECK int restore_to_volume(struct backup_reader *reader, const struct backup_volume *volume,
				 const struct context *site, const char *group, const char *name,
				 const char *copies, struct ts_error *error);
/* For a group that a restore has created.  Without `copies` it gets the default, whose failure is only noted. */
MUST_CHECK int restore_add_copies(struct ts_client *client, const char *group, const char *copies,
				  struct ts_error *error);

#endif
