/* SPDX-License-Identifier: Apache-2.0 */
/* The unreadable blocks of a backup; see unreadable.c.  Private to tools/lib/backup. */
#ifndef TS_BACKUP_UNREADABLE_H
#define TS_BACKUP_UNREADABLE_H

#include "proto/archive.h"
#include "tools/lib/common/util.h"

#define UNREADABLE_LISTED_MAX 1024u

struct unreadable_block {
	struct uuid volume;
	uint64_t block;
	bool inherited; /* from the base; not stored */
};

struct unreadable_blocks {
	uint64_t unlisted; /* beyond the limit; such a backup is never a base */
	uint32_t count;
	struct unreadable_block blocks[UNREADABLE_LISTED_MAX];
};

void unreadable_add(struct unreadable_blocks *u, const struct uuid *volume, uint64_t block);
/* The new layer has other content for these blocks. */
void unreadable_overwrite(struct unreadable_blocks *u, const struct uuid *volume, uint64_t begin,
			  uint64_t end);
/* Forget the blocks that lie outside the snapshot's volumes. */
void unreadable_clip(struct unreadable_blocks *u, const struct archive_begin *snapshot);
bool unreadable_has_inherited(const struct unreadable_blocks *u);
uint64_t unreadable_bytes(const struct unreadable_blocks *u);
/* The error of a read that meets a placeholder.  Returns -1. */
int unreadable_fail(uint64_t block, struct ts_error *error);

/* To and from the members of a point.  Decoded blocks count as inherited. */
void unreadable_encode(const struct unreadable_blocks *u, json_t *point);
bool unreadable_decode(const json_t *point, struct unreadable_blocks *ret);

#endif
