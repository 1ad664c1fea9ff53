/* SPDX-License-Identifier: Apache-2.0 */
/* tests/unit/admin/fake_archive.c: engine/shard/archive as the admin room sees it: there is never anything to export, and
 * nothing that comes is an archive. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/shard/archive/archive_read.h"
#include "engine/shard/archive/archive_resume.h"
#include "engine/shard/archive/archive_write.h"
#include "engine/base/err.h"

struct archive_read {
	uint64_t bytes;
};

int archive_write_open(struct env *env, struct conductor *c, const struct archive_write_spec *spec,
		       char *text, struct archive_write **ret)
{
	snprintf(text, ARCHIVE_TEXT_BYTES, "group %s has no snapshot %s here", spec->group,
		 spec->name);
	return -ERR_NOT_FOUND;
}

void archive_write_next(struct archive_write *w, struct completion *done)
{
	completion_fire(done, -ERR_CLOSED);
}

const uint8_t *archive_write_part(const struct archive_write *w, uint32_t *ret_bytes, bool *ret_end)
{
	*ret_bytes = 0;
	*ret_end = true;
	return NULL;
}

const char *archive_write_text(const struct archive_write *w)
{
	return "";
}

void archive_write_progress(const struct archive_write *w, uint64_t *ret_done, uint64_t *ret_total)
{
	*ret_done = *ret_total = 0;
}

uint64_t archive_write_unreadable_bytes(const struct archive_write *w)
{
	return 0;
}

bool archive_write_group_is_readable(const struct archive_write *w)
{
	return true;
}

uint64_t archive_write_digest(const struct archive_write *w)
{
	return 0;
}

void archive_write_close(struct archive_write **w)
{
	*w = NULL;
}

void archive_write_abandon(struct archive_write **w)
{
	*w = NULL;
}

int archive_read_open(struct env *env, struct conductor *c, struct store *store,
		      struct archive_read **ret)
{
	*ret = calloc(1, sizeof(**ret));
	return *ret == NULL ? -ERR_NOMEM : 0;
}

void archive_read_feed(struct archive_read *a, const uint8_t *data, uint32_t bytes, bool last,
		       struct completion *done)
{
	a->bytes += bytes;
	completion_fire(done, last ? -ERR_CORRUPT : 0);
}

void archive_read_rename(struct archive_read *a, const char *name)
{
	(void)a;
	(void)name;
}

const char *archive_read_text(const struct archive_read *a)
{
	return "this is no archive of a snapshot";
}

void archive_read_status(const struct archive_read *a, struct archive_read_status *ret)
{
	*ret = (struct archive_read_status){.bytes = a->bytes};
}

void archive_read_close(struct archive_read **a, struct completion *done)
{
	free(*a);
	*a = NULL;
	completion_fire(done, 0);
}

void archive_read_cancel(struct archive_read *a)
{
}

void archive_read_abandon(struct archive_read **a)
{
	free(*a);
	*a = NULL;
}

/* No import is resumable. */
void archive_read_resumable(struct archive_read *a, const char *token, uint64_t position)
{
}

bool archive_resume_find(struct conductor *c, struct store *store, struct interrupted_import *ret)
{
	return false;
}

void archive_resume_discard(struct env *env, struct conductor *c, struct store *store)
{
}
