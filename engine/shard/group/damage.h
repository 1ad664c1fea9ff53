/* SPDX-License-Identifier: Apache-2.0 */
/* What a group does when its local copy is damaged.  Private to engine/shard/group. */
#ifndef TS_VOLUME_DAMAGE_H
#define TS_VOLUME_DAMAGE_H

#include "engine/base/types.h"

#define DAMAGE_RETRY_MS 5000u /* between attempts at a copy that keeps failing */

struct group;

struct group_damage {
	struct mono_ns accepted_until; /* an operator has accepted losing the end of the journal */
	bool reported;
	bool discard_unsaved;	/* the last checkpoint still describes the discarded writes */
	uint32_t copy_failures; /* on data that cannot be read, in close succession */
	struct mono_ns copy_failed;
};
void damage_progress(struct group *g);
void damage_note_failure(struct group *g, int rc); /* of a source or a follower */

#endif
