/* SPDX-License-Identifier: Apache-2.0 */
/* Registering this shard's groups with a recovered quorum; see group_recovery.c. */
#ifndef TS_CONTROLLER_GROUP_RECOVERY_H
#define TS_CONTROLLER_GROUP_RECOVERY_H

#include "engine/quorum/rules/recovery.h"
#include "engine/quorum/rules/registration.h"
#include "engine/shard/controller/cluster.h"
#include "engine/shard/diagnosis/cluster.h"

/* What this store has of a group, for the sites that ask. */
struct recovery_copy group_recovery_copy(struct conductor *c, const struct uuid *group);
/* Why a group for which authority_awaits_recovery holds is not registered yet, and because of which site. */
enum registration group_recovery_obstacle(struct group *g, uint32_t *ret_site);
/* Returns whether the group awaits recovery. */
bool group_recovery_progress(struct group *g);
/* For the cluster's status at any site.  Returns false unless the group awaits recovery. */
bool group_recovery_facts(struct conductor *c, const struct vg_view *v, struct loss_facts *ret);

#endif
