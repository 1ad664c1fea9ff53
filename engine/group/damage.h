/* SPDX-License-Identifier: Apache-2.0 */
/* What a group does when its local copy is damaged.  Private to engine/group. */
#ifndef TS_VOLUME_DAMAGE_H
#define TS_VOLUME_DAMAGE_H

#include "engine/base/types.h"

struct group;

struct group_damage {
	struct mono_ns accepted_until; /* an operator has accepted losing the end of the journal */
	bool reported;
	bool discard_unsaved; /* the last checkpoint still describes the discarded writes */
};
void damage_progress(struct group *g);

#endif
