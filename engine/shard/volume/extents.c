/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/volume/extents.c
 * Purpose.     Tell a client where a volume or snapshot has data, and what has changed since a snapshot.
 * Invariants.  E1 Only answered with a lease, as a read is (R9).  It does not enter the gate: what was
 *                 answered is committed, and a look at a whole volume must not hold writes up.
 *              E2 The snapshots compared with are exports that the client is attached to: they stay open.
 * States.      IO_SNAPSHOT (wait: snapshots are opened) -> IO_READING, once per context -> IO_LEASE, IO_END.
 * Ownership.   Question and answer are in the operation's buf.
 * Limits.      VOLUME_CONTEXTS_MAX contexts share the buf; the store bounds each look (engine/store/runs.h).
 */
#include <string.h>

#include "engine/base/err.h"
#include "engine/shard/volume/export.h"
#include "engine/shard/volume/io.h"
#include "engine/store/snapshot_catalog.h"

#define W_READ 2u /* of an operation: volume.c */

_Static_assert(sizeof(struct run) == sizeof(struct volume_extent),
	       "one becomes the other in place");

static struct export *export_of(const struct volume_client *client)
{
	return client == NULL ? NULL : client->volume->export;
}

/*
 * If the name has passed from one volume of the snapshot to another, the client may have read either under it.  We then
 * compare with nothing, and report every block as changed.
 */
static bool is_comparable(const struct export *since)
{
	return since != NULL && !snapshot_name_has_moved(since->snap, since->v.slot);
}

bool extents_start(struct volume_io *io)
{
	struct io_state *s = io_state(io);
	struct volume_look *q = volume_look(io->buf);
	struct export *here = s->v->export, *since = export_of(q->contexts[s->context].since);
	struct replica *r = replica_find(s->v->g->c->store, &s->v->g->uuid);

	if ((here != NULL && !export_ready(here, io)) ||
	    (since != NULL && !export_ready(since, io)))
		return s->phase == IO_END; /* else wait: a snapshot */
	if (r == NULL) {
		volume_io_ended(io, -ERR_CLOSED);
		return true;
	}
	s->phase = IO_READING;
	s->runs = (struct replica_runs){
		.volume = s->v->slot,
		.block = s->begin,
		.count = s->end - s->begin,
		.since = is_comparable(since) ? since->snap : NULL,
		/* The client has that export's content, also if another volume has its name now. */
		.since_volume = since == NULL ? 0 : since->v.slot + 1,
		.by_content = true,
		.runs = (struct run *)(void *)volume_look_extents(q, s->context),
		.runs_max = q->one ? 1 : volume_look_room(q->count)};
	completion_arm(&s->runs.done, &io->op, W_READ);
	if (here != NULL)
		snapshot_runs(here->snap, &s->runs);
	else
		replica_runs(r, &s->runs);
	return false; /* wait: the map */
}

/* Blocks become bytes of the range asked for. */
static void extents_convert(struct volume_io *io)
{
	struct io_state *s = io_state(io);
	struct volume_look *q = volume_look(io->buf);
	struct volume_extent *e = volume_look_extents(q, s->context);
	uint64_t at = s->begin * BLOCK_BYTES, last = io->off + io->bytes;
	uint32_t all = q->contexts[s->context].since != NULL && s->runs.since == NULL ? RUN_CHANGED : 0;

	for (uint32_t i = 0; i < s->runs.run_count; i++) {
		struct run run = s->runs.runs[i];
		uint64_t end = at + run.blocks * BLOCK_BYTES;
		uint64_t from = at > io->off ? at : io->off, to = end < last ? end : last;

		assert(from < to);
		e[i] = (struct volume_extent){.bytes = to - from, .flags = run.flags | all};
		at = end;
	}
	q->contexts[s->context].extent_count = s->runs.run_count;
}

bool extents_next(struct volume_io *io)
{
	struct io_state *s = io_state(io);

	if (s->runs.done.rc < 0) {
		volume_io_ended(io, s->runs.done.rc);
		return true;
	}
	extents_convert(io);
	if (++s->context < volume_look(io->buf)->count)
		return extents_start(io);
	s->phase = s->v->export != NULL ? IO_END : IO_LEASE; /* E1 */
	return true;
}
