/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reading the labels of a replica, as of its commit LSN (proto/labels.h).
 *
 * Labels change only through journal records.  They are not part of a snapshot's content, so a
 * rollback leaves them alone.  Pointers are valid until the replica next commits.
 */
#ifndef TS_STORE_LABELS_H
#define TS_STORE_LABELS_H

#include "engine/store/replica.h"
#include "proto/labels.h"

const struct label_set *replica_labels(const struct replica *r);
/* `owner` is the UUID of a volume or snapshot, or NULL for the group.  NULL if it is not set. */
const char *replica_label(const struct replica *r, const struct uuid *owner, const char *key);
/* Changes whenever the group's labels may have changed, also across a resync. */
uint64_t replica_labels_version(const struct replica *r);
/* When the snapshot's hold ends; 0 if it has none or it has expired by this site's clock. */
struct wall_ns replica_snapshot_held_until(const struct replica *r, const struct uuid *snapshot);
/* Volumes that have labels but exist neither live nor in a snapshot.  Returns how many were stored. */
uint32_t replica_labels_unowned(const struct replica *r, struct uuid *ret, uint32_t max);
/* Add the source's labels to a staging replica, before any record.  0 or -ERR_NOMEM. */
MUST_CHECK int replica_stage_labels(struct replica *staging, const struct label_set *labels);
/* Set LABEL_INCONSISTENT without a record; it reaches other sites with the data.  0 or -ERR_NOMEM. */
MUST_CHECK int replica_label_inconsistent(struct replica *r);

#endif
