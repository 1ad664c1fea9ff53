/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Gathering queued writes into a record.
 *
 * Volumes share the group's turns by fair queueing.  Any order is correct, because writes that overlap never
 * wait here together (gate.c).  Writes are taken until the turn is used up.  A write that is larger than the
 * turn is split at multiples of the turn's size, so that whole chunks stay whole.  A group splits one
 * write at a time.  That write is admitted for all of its space with its first piece, keeps its place
 * in the gate and in the queue, and is answered with its last piece.  Other writes can come between
 * the pieces, but control records such as snapshots cannot (group_append_control).
 */
#include "engine/shard/volume/batch.h"

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/shard/volume/fence_history.h"
#include "engine/shard/volume/io.h"

#define UNSPLIT_BLOCKS (CHUNK_BLOCKS + 1) /* 64 KiB at any alignment */

static uint64_t cost_bytes(struct volume_io *io)
{
	return (io_payload_blocks(io) + 1ull) * BLOCK_BYTES;
}

void batch_queue(struct group *g, struct volume_io *io)
{
	struct io_state *s = io_state(io);

	s->entry.virtual_bytes = s->v->demand.write_virtual_bytes;
	sched_queue_insert(&g->io.queued, &s->entry);
	s->v->demand.write_virtual_bytes = s->entry.virtual_bytes + cost_bytes(io);
	s->queued = true;
	g->io.queued_blocks += io_payload_blocks(io);
	*(s->sparse ? &g->io.queued_sparse : &g->io.queued_deep) += 1;
}

void batch_unqueue(struct group *g, struct volume_io *io)
{
	struct io_state *s = io_state(io);

	assert(s->queued);
	list_remove(&s->entry.link);
	s->queued = false;
	g->io.queued_blocks -= io_payload_blocks(io);
	*(s->sparse ? &g->io.queued_sparse : &g->io.queued_deep) -= 1;
}

/* A sparse write that jumps the queue must not push the next writes of others to its back. */
static void note_served(struct group *g, struct volume_io *io)
{
	const struct io_state *s = io_state(io);
	struct list_link *front = list_first(&g->io.queued.entries);
	uint64_t *next = &s->v->demand.write_virtual_bytes, own = s->entry.virtual_bytes;

	if (s->sparse && front != NULL && sched_entry_of(front)->virtual_bytes < own &&
	    *next == own + cost_bytes(io))
		*next = own;
	else
		sched_queue_advance(&g->io.queued, &s->entry);
}

static void batch_clear(const struct group *g, struct batch *b)
{
	b->checksum_kind = group_checksum(g);
	b->range_blocks = b->extent_count = b->blocks = 0;
	b->waiting = false;
}

static void add_piece(struct batch *b, struct record *rec, const struct volume *v,
		      const struct io_piece *p)
{
	struct record_extent *x = &b->extents[b->extent_count++];

	*x = (struct record_extent){
		.volume = v->slot, .kind = p->kind, .block = p->block, .count = p->count};
	if (p->kind != EXTENT_DATA) {
		b->range_blocks += p->count;
		return;
	}
	x->payload_block = b->blocks;
	record_add_payload(rec, p->buf, p->data, p->count);
	for (uint32_t i = 0; i < p->count; i++)
		b->checksums[b->blocks++] =
			block_checksum(b->checksum_kind, p->data + (uint64_t)i * BLOCK_BYTES);
}

/* The first operation always has room. */
static bool has_room(const struct batch *b, const struct write_turn *turn, struct volume_io *io)
{
	struct io_piece pieces[IO_EXTENTS_MAX];
	uint32_t count = io_pieces(io, pieces);
	uint64_t range_blocks = b->range_blocks;

	for (uint32_t i = 0; i < count; i++)
		range_blocks += pieces[i].kind == EXTENT_DATA ? 0 : pieces[i].count;
	return b->extent_count + count <= RECORD_EXTENTS_MAX &&
	       (b->blocks == 0 || b->blocks + io_payload_blocks(io) <= turn->blocks) &&
	       (b->range_blocks == 0 || range_blocks <= SEAL_RANGE_BLOCKS_MAX);
}

static bool needs_split(const struct group *g, const struct write_turn *turn, struct volume_io *io)
{
	return io_payload_blocks(io) > turn->blocks &&
	       (io == g->io.split || io_payload_blocks(io) > UNSPLIT_BLOCKS);
}

static void take_whole(struct group *g, struct volume_io *io, struct flight *f, struct batch *b)
{
	struct io_piece pieces[IO_EXTENTS_MAX];
	uint32_t count = io_pieces(io, pieces);

	if (io == g->io.split) {
		replica_admit_last_piece(group_replica(g));
		g->io.split = NULL;
	}
	batch_unqueue(g, io);
	note_served(g, io);
	for (uint32_t i = 0; i < count; i++)
		add_piece(b, f->record, io_state(io)->v, &pieces[i]);
	list_push_back(&f->ios, &io->link);
}

static void take_piece(struct group *g, struct volume_io *io, uint32_t piece_blocks,
		       struct flight *f, struct batch *b)
{
	struct io_state *s = io_state(io);
	struct io_piece pieces[IO_EXTENTS_MAX];

	assert(io->kind == VOLUME_WRITE && io_payload_blocks(io) > piece_blocks);
	(void)io_pieces(io, pieces);
	pieces[0].count = piece_blocks - (uint32_t)(pieces[0].block % piece_blocks);
	add_piece(b, f->record, io_state(io)->v, &pieces[0]);
	g->io.split = io;
	f->has_piece = true;
	s->split_blocks += pieces[0].count;
	g->io.queued_blocks -= pieces[0].count;
	/* The smaller writes of other volumes need not wait for all its pieces. */
	s->entry.virtual_bytes += (uint64_t)pieces[0].count * BLOCK_BYTES;
	list_remove(&s->entry.link);
	sched_queue_insert(&g->io.queued, &s->entry);
}

/* An operation without space ends, or starts to wait, before it has an LSN (J13). */
static void refuse(struct group *g, struct volume_io *io)
{
	batch_unqueue(g, io);
	if (space_wait_applies(io))
		space_wait_enter(io);
	else
		volume_io_ended(io, -ERR_FULL);
}

void batch_gather(struct group *g, const struct write_turn *turn, struct flight *f,
		  struct batch *ret)
{
	batch_clear(g, ret);
	LIST_FOR_EACH_SAFE(link, &g->io.queued.entries) {
		struct volume_io *io = queued_io(link);
		bool split = needs_split(g, turn, io);
		enum room_state room = ROOM_OK;

		if (turn->sparse_only && g->io.queued_sparse == 0)
			return;
		if ((turn->sparse_only && !io_state(io)->sparse) ||
		    (split && g->io.split != NULL && io != g->io.split))
			continue;
		if (io->client->claim == VOLUME_CLAIM_LOST && io != g->io.split) { /* R26 */
			batch_unqueue(g, io);
			volume_io_ended(io, -ERR_PERMISSION);
			continue;
		}
		if (!has_room(ret, turn, io))
			return;
		if (io != g->io.split && fence_history_delays_write(io->client))
			room = ROOM_WAIT;
		else if (io != g->io.split)
			room = room_admit(g, io, ret->waiting, split);
		if (room == ROOM_OK)
			space_wait_leave(io);
		ret->waiting |= room == ROOM_WAIT;
		if (room == ROOM_FULL) {
			refuse(g, io);
		} else if (room == ROOM_OK && !split) {
			take_whole(g, io, f, ret);
		} else if (room == ROOM_OK) {
			take_piece(g, io, turn->blocks, f, ret);
			return;
		}
	}
}

void batch_gather_rest(struct group *g, struct flight *f, struct batch *ret)
{
	batch_clear(g, ret);
	take_whole(g, g->io.split, f, ret);
}

void batch_abandon_split(struct group *g)
{
	if (g->io.split != NULL && group_replica(g) != NULL)
		replica_admit_abandon(group_replica(g));
	g->io.split = NULL;
}
