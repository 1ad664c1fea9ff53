/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/volume/fair.c
 * Purpose.     The order in which changes of a group's volumes get into records: a volume with few waits for a few, however many
 *              another one has.
 * Invariants.  FA1 Changes of one volume keep their order; any order of others is right, for what overlaps never waits here
 *                  together (gate.c).
 *              FA2 The queue is sorted by the share of the group that a volume had taken before each change; who was idle begins
 *                  where the others are.
 * Limits.      The place is searched from both ends: who has much belongs to the back, who has little to the front.
 */
#include "engine/volume/io.h"

static uint64_t share_of(struct list_link *n)
{
	return io_state(container_of(n, struct volume_io, link))->share;
}

static uint32_t *count_of(struct group *g, struct volume_io *io)
{
	return io_state(io)->sparse ? &g->io.queued_sparse : &g->io.queued_deep;
}

static void insert(struct group *g, struct volume_io *io)
{
	const struct io_state *s = io_state(io);
	struct list_link *front = list_first(&g->io.queued), *back = list_last(&g->io.queued);

	if (back == NULL) {
		list_push_back(&g->io.queued, &io->link);
		return;
	}
	while (share_of(back) > s->share && share_of(front) <= s->share) {
		back = back->prev;
		front = front->next;
	}
	if (share_of(back) <= s->share)
		list_insert_between_(&io->link, back, back->next);
	else
		list_insert_between_(&io->link, front->prev, front);
}

void fair_queue(struct group *g, struct volume_io *io)
{
	struct io_state *s = io_state(io);
	struct volume *v = s->v;

	if (v->share < g->io.share)
		v->share = g->io.share; /* FA2 */
	s->share = v->share;
	v->share += io_payload_blocks(io) + 1;
	g->io.queued_blocks += io_payload_blocks(io);
	*count_of(g, io) += 1;
	s->queued = true;
	insert(g, io);
}

void fair_taken(struct group *g, struct volume_io *io)
{
	const struct io_state *s = io_state(io);
	struct list_link *front = list_first(&g->io.queued);

	/* A sparse write that jumps the queue must not push the next writes of others to its back. */
	if (s->sparse && front != NULL && share_of(front) < s->share &&
	    s->v->share == s->share + io_payload_blocks(io) + 1)
		s->v->share = s->share;
	else if (g->io.share < s->share)
		g->io.share = s->share;
}

void fair_remove(struct group *g, struct volume_io *io)
{
	list_remove(&io->link);
	if (!io_state(io)->queued)
		return;
	io_state(io)->queued = false;
	g->io.queued_blocks -= io_payload_blocks(io);
	*count_of(g, io) -= 1;
}

void fair_piece_taken(struct group *g, struct volume_io *io, uint32_t blocks)
{
	if (!io_state(io)->queued) { /* it was held */
		fair_remove(g, io);
		fair_queue(g, io);
	}
	io_state(io)->split_blocks += blocks;
	g->io.queued_blocks -= blocks;
	/* The smaller writes of other volumes need not wait for all its pieces. */
	io_state(io)->share += blocks;
	list_remove(&io->link);
	insert(g, io);
}
