/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finding an interrupted import.
 *
 * A resumable import records its token and position in its staging replica, where checkpoints make
 * them durable.  If the connection or the daemon ends, the replica stays, and nobody can see it.  An
 * import with the same token starts from its maps, and the client sends only the rest.  The content
 * digest at the end covers both parts, so nothing here has to be trusted.
 *
 * The replica takes space, so a store keeps only one, and engine/shard/core/unfinished.c expires it.
 */
#include "engine/shard/archive/archive_resume.h"

#include <string.h>

#include "engine/base/log.h"
#include "engine/shard/ops/command.h"
#include "engine/store/replica.h"
#include "engine/store/stage_progress.h"

bool archive_resume_find(struct conductor *c, struct store *store, struct interrupted_import *ret)
{
	const struct uuid *running = conductor_import_group(c);

	for (struct replica *r = replica_next_staging(store, NULL); r != NULL;
	     r = replica_next_staging(store, r)) {
		struct stage_progress progress = replica_stage_progress(r);
		struct replica_status st;

		replica_status(r, &st);
		if (progress.token == 0 || (running != NULL && uuid_equal(running, &st.group)))
			continue;
		*ret = (struct interrupted_import){"", st.group, progress.token, progress.position};
		memcpy(ret->name, st.name, strlen(st.name));
		return true;
	}
	return false;
}

void archive_resume_discard(struct env *env, struct conductor *c, struct store *store)
{
	struct interrupted_import kept;

	if (archive_resume_find(c, store, &kept) && replica_stage_drop(store, &kept.group))
		log_info(env->log, "backup", "group %s: discarded an interrupted restore",
			 kept.name);
}
