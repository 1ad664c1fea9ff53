/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/archive/archive_read.h: an archive (proto/archive.md) becomes a snapshot of a group here: an orphan, until the
 * group gets this site.  Nothing is visible before the last byte was right.
 */
#ifndef TS_BACKUP_ARCHIVE_READ_H
#define TS_BACKUP_ARCHIVE_READ_H

#include "engine/base/op.h"
#include "engine/base/types.h"
#include "engine/base/uuid.h"
#include "engine/port/env.h"

struct conductor;
struct store;
struct archive_read;

/* -ERR_NOMEM. */
MUST_CHECK int archive_read_open(struct env *env, struct conductor *c, struct store *store,
				 struct archive_read **ret);

/*
 * The next `bytes` of the archive, of any number; borrowed until done.  `last`: there are no more.
 * done: 0: taken (and `last`: the snapshot is here, durable); else archive_read_text says what is wrong and where, and
 * nothing of it stays: close it.
 */
void archive_read_feed(struct archive_read *a, const uint8_t *data, uint32_t bytes, bool last,
		       struct completion *done);
/* Before the first bytes: import as an unrelated group of this name.  "" changes nothing. */
void archive_read_rename(struct archive_read *a, const char *name);
/* Before each part of a renamed, full archive: see archive_resume.c. */
void archive_read_resumable(struct archive_read *a, const char *token, uint64_t position);
const char *archive_read_text(const struct archive_read *a);

struct archive_read_status {
	uint64_t bytes; /* taken so far */
	bool had_it;	/* the snapshot was here already: the archive is only verified */
	bool is_known;	/* its first frame has come: */
	char group[NAME_BYTES_MAX + 1], name[NAME_BYTES_MAX + 1];
	struct uuid uuid;
	struct lsn lsn;
	uint64_t position; /* of a resumable import */
};
void archive_read_status(const struct archive_read *a, struct archive_read_status *ret);

/* Nothing is being fed.  What is not complete goes; done when it has, and `a` with it. */
void archive_read_close(struct archive_read **a, struct completion *done);
void archive_read_cancel(struct archive_read *a);   /* its client has left; a long feed fails */
void archive_read_abandon(struct archive_read **a); /* the world is dead: memory only */

#endif
