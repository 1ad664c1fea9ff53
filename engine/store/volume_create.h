/* SPDX-License-Identifier: Apache-2.0 */
/* Volume slots and cloned volumes, as the primary and followers see them (volume_create.c). */
#ifndef TS_STORE_VOLUME_CREATE_H
#define TS_STORE_VOLUME_CREATE_H

#include "engine/store/replica.h"
#include "proto/record_extension.h"

/*
 * Choose the slot for a new volume.  Returns 0 for a slot that was never used, and 1 for any other,
 * whose record needs an extension.  -ERR_AGAIN: retry after replica_fold.  -ERR_FULL.
 */
MUST_CHECK int replica_slot_choose(const struct replica *r, uint32_t *ret_slot);
/* Of a staging replica: a record has put another volume into the slot since the copy began. */
bool replica_slot_was_reused(const struct replica *r, uint32_t slot);
/* The volume is a clone that does not have its map yet.  Reads of it wait. */
bool replica_slot_is_cloning(const struct replica *r, uint32_t slot);
/*
 * Can `r` take a record that clones this origin?  0, -ERR_NOT_FOUND, or -ERR_AGAIN if the origin's
 * group has uncommitted records that may create the snapshot.
 */
MUST_CHECK int replica_origin_check(const struct replica *r, const struct volume_origin *origin);

#endif
