/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeping an interrupted import.
 *
 * When the connection of a resumable import ends, its staging replica stays in the store, where
 * nobody can see it.  An import with the same token starts from its maps, and the client sends only
 * the rest.  The content digest at the end covers both parts, so nothing here has to be trusted.
 *
 * The replica takes space, so we keep only one, and only for ARCHIVE_RESUME_NS.  It also gives way to
 * clients: it goes once they have used half of the free space and less than an eighth of the store
 * remains.
 */
#include "engine/backup/archive_resume.h"

#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/ops/command.h"
#include "engine/port/clock.h"
#include "engine/store/replica.h"
#include "engine/store/store.h"

#define CHECK_NS SEC_NS

enum { WAIT_CHECK = 1 };

struct archive_resume {
	struct op op;
	struct env *env;
	struct conductor *conductor;
	struct store *store;
	struct timer check;
	struct mono_ns expiry;
	uint64_t free_bytes; /* in the store when the import was interrupted */
	bool kept;
	struct archive_progress progress;
};

static void check_later(struct archive_resume *r)
{
	completion_arm(&r->check.done, &r->op, WAIT_CHECK);
	r->check.deadline.v = clock_now(r->env->clock).v + CHECK_NS;
	clock_timer_arm(r->env->clock, &r->check);
}

static void resume_step(struct op *op)
{
	struct archive_resume *r = container_of(op, struct archive_resume, op);
	struct store_status st;

	if (op->waits != 0 || !r->kept)
		return;
	if (!conductor_attach(r->conductor)) { /* the daemon is stopping, or the store has failed */
		r->kept = false;
		return;
	}
	store_status(r->store, &st);
	conductor_detach(r->conductor);
	if (clock_now(r->env->clock).v >= r->expiry.v ||
	    (st.free_bytes < st.bytes / 8 && st.free_bytes < r->free_bytes / 2))
		archive_resume_discard(r);
	else
		check_later(r);
}

int archive_resume_open(struct env *env, struct conductor *c, struct store *store,
			struct archive_resume **ret)
{
	struct archive_resume *r = calloc(1, sizeof(*r));

	if (r == NULL)
		return -ERR_NOMEM;
	r->env = env;
	r->conductor = c;
	r->store = store;
	op_init(&r->op, env->ready, resume_step);
	*ret = r;
	return 0;
}

void archive_resume_forget(struct archive_resume *r)
{
	r->kept = false;
	if ((r->op.waits & WAIT_CHECK) != 0)
		clock_timer_disarm(r->env->clock, &r->check);
}

void archive_resume_discard(struct archive_resume *r)
{
	if (r->kept && conductor_attach(r->conductor)) {
		conductor_import_keep(r->conductor, NULL);
		if (replica_stage_drop(r->store, &r->progress.group))
			log_info(r->env->log, "backup",
				 "group %s: discarded an interrupted restore", r->progress.name);
		conductor_detach(r->conductor);
	}
	archive_resume_forget(r);
}

void archive_resume_keep(struct archive_resume *r, const struct archive_progress *progress)
{
	struct store_status st;

	archive_resume_discard(r);
	store_status(r->store, &st);
	r->free_bytes = st.free_bytes;
	r->kept = true;
	r->progress = *progress;
	conductor_import_keep(r->conductor, &progress->group);
	r->expiry.v = clock_now(r->env->clock).v + ARCHIVE_RESUME_NS;
	check_later(r);
	log_warn(
		r->env->log, "backup",
		"group %s: the restore was interrupted; its data stays for up to %u hours, so that "
		"'backup restore' can resume; add --abandon to free the space",
		progress->name, (unsigned)(ARCHIVE_RESUME_NS / (3600 * SEC_NS)));
}

const struct archive_progress *archive_resume_peek(const struct archive_resume *r)
{
	return r->kept ? &r->progress : NULL;
}

void archive_resume_close(struct archive_resume **r)
{
	if (*r != NULL)
		archive_resume_forget(*r);
	archive_resume_abandon(r);
}

void archive_resume_abandon(struct archive_resume **r)
{
	if (*r != NULL)
		op_unqueue(&(*r)->op);
	free(*r);
	*r = NULL;
}
