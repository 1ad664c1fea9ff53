/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/repl/unpack.c
 * Purpose.     The follower's side of a shipped snapshot (ship.c): packs of what differs from the snapshot that is here go
 *              into the staging replica, which began with that.
 * Invariants.  U1  A pack is wholly checked before any of it is imported: lengths here, each block's CRC32C by the store.
 *              U2  Packs come in order of volume and block (H4), so all before the oldest that is not done is there.
 *              U3  When the two sides compare, each block must have been asked for (walk.c KL1); the answer that ends a
 *                  question waits until its blocks have been looked at.
 * States.      of a place: free -> issuing its runs -> its imports end -> done; places are used in order.
 * Ownership.   The unpacked bytes stay until the last import of their pack has ended.
 * Failure.     As stage.c: a bad pack or a failed import ends the follower.
 * Limits.      UNPACK_PLACES packs; FOLLOWER_IMPORTS imports.
 */
#include "engine/repl/unpack.h"

#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/pack.h"
#include "engine/repl/follower.h"

#define UNPACK_PLACES 4u
#define PLACE_BYTES (FRAME_PACK_BLOCKS_MAX * BLOCK_BYTES)

struct unpack_place {
	struct frame_pack pack;
	uint8_t *data;
	uint32_t run, run_done; /* under the cursor */
	uint64_t block;		/* end of the run before it, or of what was issued of this one */
	uint32_t data_at;	/* blocks with data that were issued */
	uint32_t imports;	/* in flight */
};

struct unpack {
	struct repl_follower *f;
	struct pack *pack;
	uint8_t *memory;
	struct unpack_place places[UNPACK_PLACES];
	uint32_t first, used;
	uint32_t volume; /* up to here all is imported, when nothing is used: */
	uint64_t block;
	bool any;
};

int unpack_open(struct repl_follower *f, struct unpack **ret_unpack)
{
	struct unpack *u = calloc(1, sizeof(*u));

	if (u == NULL)
		return -ERR_NOMEM;
	u->f = f;
	u->memory = aligned_alloc(BLOCK_BYTES, UNPACK_PLACES * PLACE_BYTES);
	if (u->memory == NULL || pack_open(&u->pack) < 0) {
		unpack_free(&u);
		return -ERR_NOMEM;
	}
	for (uint32_t i = 0; i < UNPACK_PLACES; i++)
		u->places[i].data = u->memory + (size_t)i * PLACE_BYTES;
	*ret_unpack = u;
	return 0;
}

void unpack_free(struct unpack **unpack)
{
	struct unpack *u = *unpack;

	*unpack = NULL;
	if (u == NULL)
		return;
	pack_close(&u->pack);
	free(u->memory);
	free(u);
}

int unpack_frame(struct unpack *u, const struct conn_frame *frame)
{
	uint32_t bytes = frame->h.payload_bytes, full;
	struct unpack_place *p;

	if (u->used == UNPACK_PLACES)
		return follower_wait(u->f);
	p = &u->places[(u->first + u->used) % UNPACK_PLACES];
	if (frame_pack_decode(frame->head, frame->h.head_bytes, bytes, &p->pack) < 0)
		return -ERR_PROTOCOL;
	full = p->pack.data_blocks * BLOCK_BYTES;
	if (bytes == full && bytes > 0)
		memcpy(p->data, frame->payload->data, bytes);
	else if (bytes > 0 && pack_expand(u->pack, frame->payload->data, bytes, p->data, full) < 0)
		return -ERR_PROTOCOL; /* U1 */
	p->run = p->run_done = p->data_at = p->imports = 0;
	p->block = p->pack.block;
	u->used++;
	u->f->base_bytes += bytes;
	u->f->packed_away_bytes += full - bytes;
	return 0;
}

/* Import some of the run under the cursor; false: no slot is free. */
static bool place_issue(struct unpack *u, struct unpack_place *p)
{
	const struct frame_pack_run *run = &p->pack.runs[p->run];
	struct repl_follower *f = u->f;
	struct import_slot *slot;
	uint32_t count = run->count - p->run_done, room;

	if (list_empty(&f->import_free))
		return false; /* wait: an import ends */
	if (p->run_done == 0)
		p->block += run->gap;
	room = LEAF_BLOCKS - (uint32_t)(p->block % LEAF_BLOCKS);
	count = count < room ? count : room;
	count = count < FRAME_BASE_BLOCKS_MAX ? count : FRAME_BASE_BLOCKS_MAX;
	slot = container_of(list_pop_front(&f->import_free), struct import_slot, link);
	slot->import = (struct replica_import){
		.volume = p->pack.volume, .block = p->block, .count = count, .over = true};
	if (!run->hole) {
		slot->import.data = p->data + (size_t)p->data_at * BLOCK_BYTES;
		slot->import.crcs = &p->pack.crcs[p->data_at];
		p->data_at += count;
	}
	if (f->walk != NULL && walk_base(f->walk, slot) < 0) { /* U3 */
		list_push_back(&f->import_free, &slot->link);
		follower_fail(f, -ERR_PROTOCOL, "received unrequested blocks");
		return false;
	}
	slot->place = p;
	p->imports++;
	f->imports_flying++;
	p->block += count;
	p->run_done += count;
	if (p->run_done == run->count) {
		p->run++;
		p->run_done = 0;
	}
	completion_arm(&slot->import.done, &slot->op, 1);
	replica_stage_import(f->replica, &slot->import);
	return true;
}

static bool place_is_done(const struct unpack_place *p)
{
	return p->run == p->pack.run_count && p->imports == 0;
}

void unpack_step(struct unpack *u)
{
	while (u->used > 0 && place_is_done(&u->places[u->first])) { /* U2 */
		u->volume = u->places[u->first].pack.volume;
		u->block = u->places[u->first].block;
		u->any = true;
		u->first = (u->first + 1) % UNPACK_PLACES;
		u->used--;
		u->f->base_done++;
		follower_frames_again(u->f);
	}
	for (uint32_t i = 0; i < u->used; i++) {
		struct unpack_place *p = &u->places[(u->first + i) % UNPACK_PLACES];

		while (p->run < p->pack.run_count)
			if (!place_issue(u, p))
				return; /* wait: an import ends */
	}
}

bool unpack_is_issued(const struct unpack *u)
{
	for (uint32_t i = 0; i < u->used; i++) {
		const struct unpack_place *p = &u->places[(u->first + i) % UNPACK_PLACES];

		if (p->run < p->pack.run_count)
			return false;
	}
	return true;
}

void unpack_imported(struct unpack *u, struct import_slot *slot)
{
	struct unpack_place *p = slot->place;

	(void)u;
	assert(p->imports > 0);
	p->imports--;
	slot->place = NULL;
	op_wake(&u->f->op);
}

bool unpack_is_done(const struct unpack *u)
{
	return u->used == 0;
}

void unpack_leave_mark(const struct unpack *u)
{
	struct replica_stage_mark m = {.epoch = u->f->epoch,
				       .content_generation = u->f->full->content_generation,
				       .since = u->f->spec.begin,
				       .volume = u->volume,
				       .leaf = u->block / LEAF_BLOCKS};

	if (u->any)
		replica_stage_mark_set(u->f->replica, &m);
}
