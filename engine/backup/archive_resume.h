/* SPDX-License-Identifier: Apache-2.0 */
/* The staging replica of an interrupted import, kept so that its client can continue. */
#ifndef TS_BACKUP_ARCHIVE_RESUME_H
#define TS_BACKUP_ARCHIVE_RESUME_H

#include "engine/base/op.h"
#include "engine/base/types.h"
#include "engine/base/uuid.h"
#include "engine/port/env.h"

#define ARCHIVE_RESUME_NS (12 * 3600 * SEC_NS)

struct conductor;
struct store;
struct archive_resume;

struct archive_progress {
	char token[NAME_BYTES_MAX + 1]; /* the client's name for the import */
	char name[NAME_BYTES_MAX + 1];	/* of the new group */
	struct uuid group;
	uint64_t position; /* in the client's own unit; all data before it is staged */
};

/* 0 or -ERR_NOMEM. */
MUST_CHECK int archive_resume_open(struct env *env, struct conductor *c, struct store *store,
				   struct archive_resume **ret);
/* Both accept NULL.  After a restart, a kept replica is an unfinished copy of no group. */
void archive_resume_close(struct archive_resume **r);
void archive_resume_abandon(struct archive_resume **r); /* frees only memory */

/* Take over the import's staging replica, in place of an earlier one. */
void archive_resume_keep(struct archive_resume *r, const struct archive_progress *progress);
/* The kept import, or NULL. */
const struct archive_progress *archive_resume_peek(const struct archive_resume *r);
/* The caller takes over the kept replica. */
void archive_resume_forget(struct archive_resume *r);
/* Free the kept replica, if there is one. */
void archive_resume_discard(struct archive_resume *r);

#endif
