/* SPDX-License-Identifier: Apache-2.0 */
/* What a group does when its local copy is damaged.  Private to engine/volume. */
#ifndef TS_VOLUME_DAMAGE_H
#define TS_VOLUME_DAMAGE_H

#include "engine/shard/conductor.h"

struct group;

struct group_damage {
	struct mono_ns accepted_until; /* an operator has accepted losing the end of the journal */
	bool reported;
	bool discard_unsaved; /* the last checkpoint still describes the discarded writes */
};

/* Whether acknowledged writes are unreadable because the local journal is corrupt. */
bool damage_in_journal(const struct group *g);
/* Whether the journal, a volume's map or a snapshot's map is known to be corrupt here. */
bool damage_is_known(const struct group *g);
/* Whether an operator currently allows this site to become primary with a corrupt journal. */
bool damage_is_accepted(const struct group *g);
void damage_progress(struct group *g);
/* Precondition of a manual failover to this site: 0, or the refusal. */
MUST_CHECK int damage_check_failover(struct conductor_request *r, struct group *g);
/* Add the damage to an otherwise complete status. */
void damage_status(const struct group *g, struct group_status *s);

#endif
