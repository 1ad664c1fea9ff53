/* SPDX-License-Identifier: Apache-2.0 */
/* The staging replica of an interrupted import, which the store keeps so that its client can continue. */
#ifndef TS_BACKUP_ARCHIVE_RESUME_H
#define TS_BACKUP_ARCHIVE_RESUME_H

#include "engine/base/types.h"
#include "engine/base/uuid.h"
#include "engine/port/env.h"

struct conductor;
struct store;

struct interrupted_import {
	char name[NAME_BYTES_MAX + 1]; /* of the new group */
	struct uuid group;
	uint64_t token, position; /* see engine/store/stage_progress.h */
};

/* False if the store has none.  An import that is running does not count. */
bool archive_resume_find(struct conductor *c, struct store *store, struct interrupted_import *ret);
/* Free its space, if there is one. */
void archive_resume_discard(struct env *env, struct conductor *c, struct store *store);

#endif
