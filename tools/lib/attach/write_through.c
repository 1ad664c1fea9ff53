/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Answering flushes in the helper.
 *
 * A site that journals each write before it answers has nothing to do for a flush, which still costs a round
 * trip.  To such a site we send every change with FUA, so whatever it has answered is durable even if the group's
 * `ack` changes later.  Changes on an earlier connection may lack FUA, so one flush must first succeed on this one.
 *
 * Programs also flush an idle device to learn that its site is alive.  Such a flush is always forwarded.
 */
#include "tools/lib/attach/write_through.h"

#include "engine/base/seeded_bug.h"

#define RECENT_NS (100 * MS_NS)

static bool is_change(const struct volume_io *io)
{
	return io->kind == VOLUME_WRITE || io->kind == VOLUME_TRIM || io->kind == VOLUME_ZERO;
}

void write_through_begin(struct write_through *w, bool fua_is_free, bool is_local)
{
	bool is_bypassed =
		w->mode == WRITE_THROUGH_NEVER || (w->mode == WRITE_THROUGH_IF_REMOTE && is_local);

	*w = (struct write_through){.mode = w->mode,
				    .is_bypassed = is_bypassed,
				    .enabled = fua_is_free && !is_bypassed};
}

bool write_through_adds_fua(const struct write_through *w, const struct volume_io *io)
{
	return w->enabled && is_change(io) && !SEEDED_BUG(w->mode, WRITE_THROUGH_MUTANT_NO_FUA);
}

void write_through_note(struct write_through *w, const struct volume_io *io, struct mono_ns now)
{
	w->flushed |= io->kind == VOLUME_FLUSH;
	if (is_change(io))
		w->changed_at = now;
}

bool write_through_answers(const struct write_through *w, const struct volume_io *io,
			   struct mono_ns now)
{
	return io->kind == VOLUME_FLUSH && w->enabled && w->flushed && w->changed_at.v != 0 &&
	       now.v < w->changed_at.v + RECENT_NS;
}
