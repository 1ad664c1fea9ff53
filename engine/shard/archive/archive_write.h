/* SPDX-License-Identifier: Apache-2.0 */
/* engine/shard/archive/archive_write.h: a snapshot, or what changed since another one, as an archive (proto/archive.md), part
 * by part. */
#ifndef TS_BACKUP_ARCHIVE_WRITE_H
#define TS_BACKUP_ARCHIVE_WRITE_H

#include "engine/base/op.h"
#include "engine/base/types.h"
#include "engine/port/env.h"

struct conductor;

#define ARCHIVE_PART_BYTES (768u * 1024)
#define ARCHIVE_TEXT_BYTES 384u

struct archive_write;

/* Begin with snapshot `name` of a group that has data here; since: "" the whole content, else what changed from that
 * snapshot on.  0 and *ret; else `text` (ARCHIVE_TEXT_BYTES) says why: -ERR_NOT_FOUND, -ERR_INVALID, -ERR_CLOSED,
 * -ERR_NOMEM.  The site does not stop before it is closed. */
struct archive_write_spec {
	char group[NAME_BYTES_MAX + 1], name[NAME_BYTES_MAX + 1], since[NAME_BYTES_MAX + 1];
	bool for_backup; /* see SnapshotExport in admin.proto */
	bool placeholders;
	uint32_t finish_within_s;
};
MUST_CHECK int archive_write_open(struct env *env, struct conductor *c,
				  const struct archive_write_spec *spec, char *text,
				  struct archive_write **ret);

/* Make the next part.  done: 0; else archive_write_text says what failed, and nothing more comes. */
void archive_write_next(struct archive_write *w, struct completion *done);
/* It stays until the next call; `end`: it is the last. */
const uint8_t *archive_write_part(const struct archive_write *w, uint32_t *ret_bytes,
				  bool *ret_end);
const char *archive_write_text(const struct archive_write *w);
uint64_t archive_write_digest(const struct archive_write *w); /* of the content; at the end */

/* No part is being made. */
void archive_write_close(struct archive_write **w);
void archive_write_abandon(struct archive_write **w); /* the world is dead: memory only */

/* Bytes of data exported; for an incremental archive, the position within the volumes. */
void archive_write_progress(const struct archive_write *w, uint64_t *ret_done, uint64_t *ret_total);
uint64_t archive_write_unreadable_bytes(const struct archive_write *w);
bool archive_write_group_is_readable(const struct archive_write *w);

#endif
