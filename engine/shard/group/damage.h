/* SPDX-License-Identifier: Apache-2.0 */
/* What a group does when its local copy is damaged.  Private to engine/shard/group. */
#ifndef TS_VOLUME_DAMAGE_H
#define TS_VOLUME_DAMAGE_H

#include "engine/base/types.h"
#include "engine/shard/state/peer_table.h"

#define DAMAGE_RETRY_MS 5000u /* between attempts at a copy that keeps failing */

struct group;

/* lost_data.c */
enum loss_obstacle {
	LOSS_REPAIRING,
	LOSS_NO_SOURCE,
	LOSS_DISTANT_SOURCE,
	LOSS_PEER_OUTDATED,
	LOSS_NO_SUCCESSOR,
	LOSS_STAYS_PRIMARY,
	LOSS_REQUIRED,
	LOSS_NO_SPACE,
};

struct loss_notice {
	uint32_t site;
	uint64_t digest;
	struct mono_ns until;
};

struct group_damage {
	struct mono_ns accepted_until; /* an operator has accepted losing the end of the journal */
	bool reported;
	bool discard_unsaved;	/* the last checkpoint still describes the discarded writes */
	uint32_t copy_failures; /* on data that cannot be read, in close succession */
	struct mono_ns copy_failed;

	/* lost_data.c */
	struct loss_notice notices[GROUP_PEERS_MAX];
	uint64_t cfg;	       /* of the view since which the next step of the repair is possible */
	struct mono_ns act_at; /* of that step */
	enum loss_obstacle failure;
	uint64_t failed_epoch;
	struct mono_ns retry_at;
};
void damage_progress(struct group *g);
void damage_note_failure(struct group *g, int rc); /* of a source or a follower */

#endif
