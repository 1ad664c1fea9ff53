/* SPDX-License-Identifier: Apache-2.0 */
/* How far destaging may go beyond the durable checkpoint; see limits.c. */
#ifndef TS_STORE_LIMITS_H
#define TS_STORE_LIMITS_H

#include "engine/store/replica/replica_root.h"

struct disk_super;
struct replica_entry;

/* Can a limit make this replica's commit LSN durable?  Otherwise a checkpoint has to. */
bool limits_can_cover(const struct store *s, const struct replica_entry *e);
/* Write the limits of all replicas that they can cover.  No checkpoint may run.  done: 0, -ERR_IO. */
void limits_write(struct store *s, struct completion *done);
/* That write has succeeded. */
void limits_written(struct store *s);

/* For the superblock of a checkpoint. */
void limits_clear(struct disk_super *super);
/* The durable checkpoint has `root` for this replica, at index `group`.  Returns its limit, or 0. */
struct lsn limits_attach(struct store *s, struct replica_entry *e, const struct replica_root *root,
			 uint32_t group);

#endif
