/* SPDX-License-Identifier: Apache-2.0 */
/* What a replica hands over to be made durable at a checkpoint, and gets back at open. */
#ifndef TS_STORE_REPLICA_ROOT_H
#define TS_STORE_REPLICA_ROOT_H

#include "engine/store/journal/journal.h"
#include "engine/store/map/map_root.h"
#include "engine/store/stage_progress.h"

#define REPLICA_FLAG_STAGING 1u
#define REPLICA_FLAG_XXH3 2u

struct replica_root {
	struct uuid group;
	char name[NAME_BYTES_MAX + 1];
	uint32_t flags;
	struct lsn fold; /* everything below is in home under this checkpoint */
	struct lsn commit;
	struct wall_ns newest; /* of the newest committed record, in whole seconds; 0: not known */
	struct lsn
		durable_known; /* a durable LSN of this replica when the checkpoint was written */
	uint64_t content_generation;
	uint64_t last_forced_epoch;
	struct replica_history history; /* wanted when it was written */
	struct uuid aside;		/* of a staging replica, which has no history */
	struct stage_progress progress; /* likewise, instead of `aside` */
	struct journal_root journal;
	uint32_t epoch_count;
	struct volume_root *volumes; /* allocated by the owner of the root; VOLUMES_MAX at most */
	uint32_t volume_count;
	struct epoch_entry epochs[EPOCHS_MAX]; /* last: replica_to_root leaves unused ones unset */
};

#endif
