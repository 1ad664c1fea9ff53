/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The lock of a standby group.
 *
 * The lock is a label, so it follows the group through restarts, failovers and moves.  While it is set,
 * only the job that has its token reaches the live volumes.  Other clients get the snapshot that it
 * names, so changing the label applies a backup to all volumes at once.  The label also names its group,
 * because a restored or imported copy inherits the labels and must not be locked.
 */
#include "engine/shard/volume/standby_lock.h"

#include <stdio.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/seeded_bug.h"
#include "engine/shard/volume/export.h"
#include "engine/shard/volume/io.h"

static_assert(STANDBY_TOKEN_BYTES == BDEV_TOKEN_BYTES, "a client records the lock's token");

bool standby_lock_get(const struct group *g, struct standby_lock *ret)
{
	const struct replica *r = group_replica(g);
	const char *text = r != NULL ? label_set_get(replica_labels(r), NULL, STANDBY_LOCK) : NULL;
	char uuid[UUID_TEXT_BYTES];

	*ret = (struct standby_lock){0};
	if (text == NULL || strlen(text) < UUID_TEXT_BYTES + STANDBY_TOKEN_BYTES)
		return false;
	uuid_format(&g->uuid, uuid);
	if (memcmp(text, uuid, UUID_TEXT_BYTES - 1) != 0)
		return false;
	memcpy(ret->token, text + UUID_TEXT_BYTES, STANDBY_TOKEN_BYTES);
	text += UUID_TEXT_BYTES + STANDBY_TOKEN_BYTES;
	snprintf(ret->snapshot, sizeof(ret->snapshot), "%s", text + strspn(text, " "));
	return true;
}

bool standby_lock_excludes(const struct volume *v, const char *token)
{
	struct standby_lock lock;

	return v->export == NULL && standby_lock_get(v->g, &lock) &&
	       strcmp(token, lock.token) != 0 &&
	       !SEEDED_BUG(v->g->c->o.mutant, STANDBY_MUTANT_KEEP_CLIENTS);
}

int standby_lock_redirect(struct group *g, const char *name, uint32_t name_bytes,
			  struct volume **ret, char *message, uint32_t message_bytes)
{
	char export[2 * NAME_BYTES_MAX + 2];
	struct standby_lock lock;

	if (!standby_lock_get(g, &lock) || lock.snapshot[0] == '\0' ||
	    name_bytes > NAME_BYTES_MAX) {
		snprintf(message, message_bytes,
			 "group %s is a standby and has no recovery point with that volume",
			 g->name);
		return -ERR_NOT_FOUND;
	}
	snprintf(export, sizeof(export), "%.*s@%s", (int)name_bytes, name, lock.snapshot);
	return export_find(g, export, (uint32_t)strlen(export), ret, message, message_bytes);
}
