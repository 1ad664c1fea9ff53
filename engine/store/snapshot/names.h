/* SPDX-License-Identifier: Apache-2.0 */
/* The current names of volumes and snapshots; see names.c. */
#ifndef TS_STORE_SNAPSHOT_NAMES_H
#define TS_STORE_SNAPSHOT_NAMES_H

#include "engine/store/replica.h"

struct snapshot;

/* These are valid until the replica next commits. */
const char *snapshot_current_name(const struct snapshot *snap);
const char *volume_current_name(const struct replica *r, const struct replica_volume *v);
/* Give the volumes of the replica, or of one of its snapshots, their current and distinct names. */
void volumes_apply_names(const struct replica *r, struct replica_volume *list, uint32_t count);

#endif
