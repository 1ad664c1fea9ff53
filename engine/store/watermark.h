/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Journal watermarks: evidence outside the disk of how far each journal was durable.
 *
 * The watermarks are in the disk's host memory (engine/port/disk.h), so they survive the process
 * but not the machine.  Without host memory, no replica has one.
 */
#ifndef TS_STORE_WATERMARK_H
#define TS_STORE_WATERMARK_H

#include "engine/base/types.h"
#include "engine/base/uuid.h"

#define WATERMARK_BYTES (32u << 10) /* of host memory */

struct replica;
struct store;

/* An LSN that was durable in this replica, perhaps before a restart; 0: it has no watermark. */
struct lsn watermark_get(struct replica *r);
/* The same for a group whose replica may have vanished from the disk.  This one searches. */
struct lsn watermark_find(const struct store *s, const struct uuid *group);
/* Create the watermark or move it, also backwards, to the durable LSN. */
void watermark_set(struct replica *r);
/* Raise an existing watermark to the durable LSN.  Call this before acknowledging a write. */
void watermark_raise(struct replica *r);

/*
 * The incarnation that started the watermarks, never 0.  Of two processes with the same lineage,
 * the first had ended before the second opened the store on the same machine.
 */
uint64_t watermark_lineage(const struct store *s);

#endif
