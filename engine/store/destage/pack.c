/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Packing the backlog that a snapshot waits for.
 *
 * A snapshot is pinned only when all earlier writes are destaged.  In place, each scattered block costs an
 * operation, so a disk that limits them needs ten seconds for a full write cache, and has few left for clients.
 * We write that backlog to adjacent free blocks instead, as we would if it had arrived just after the snapshot.
 * merge.c moves the blocks back later.
 *
 * Admission may not have charged these overwrites, and their old blocks are free only after a checkpoint.
 * So they are packed only while all admitted writes leave three times their space, or an eighth of the store.
 */
#include "engine/store/destage/pack.h"

#include "engine/base/saturate.h"
#include "engine/store/destage/fold_batch_state.h"
#include "engine/store/snapshot/snapshot_state.h"
#include "engine/store/state/replica_state.h"

#define BACKLOG_BLOCKS_MIN 2048U /* a shorter one takes less than a second in place */
#define LEAF_BLOCKS_MIN 4U	 /* fewer do not pay for the two copies of an address page */
#define SPACE_FACTOR 4U
#define RUN_BLOCKS_MIN 8U /* adjacent blocks that are worth an operation of their own */

static bool snapshot_is_waiting(const struct replica *r)
{
	LIST_FOR_EACH(link, &r->snaps.marks)
		if (container_of(link, struct mark, link)->kind == MARK_SNAP)
			return true;
	return false;
}

static bool has_space(const struct fold_batch *b)
{
	const struct store *s = b->s;
	uint64_t bytes = store_admitted_bytes(s) + (uint64_t)b->block_count * BLOCK_BYTES;
	uint64_t margin =
		min_u64((SPACE_FACTOR - 1) * bytes, store_room_threshold(s, STORE_ROOM_LOW));

	return min_u64(space_free_bytes(s->space), store_writable_bytes(s)) > bytes + margin &&
	       space_spare_pages(s->space) > SPACE_FACTOR * (s->ledger.pages + b->leaf_count);
}

bool pack_backlog(const struct fold_batch *b, uint32_t leaf_blocks)
{
	bool pays = b->s->depth.limited && leaf_blocks >= LEAF_BLOCKS_MIN &&
		    index_count(b->r->index) >= BACKLOG_BLOCKS_MIN;

	return (pays || b->s->opts.spill != STORE_SPILL_AUTO) && b->maps == NULL && !b->staging &&
	       snapshot_is_waiting(b->r) && has_space(b);
}

static bool is_scattered(uint16_t blocks)
{
	uint16_t run_starts = (uint16_t)(blocks & ~((uint32_t)blocks << 1U));

	return mask_count(blocks) < mask_count(run_starts) * RUN_BLOCKS_MIN;
}

void pack_entry(struct leaf_plan *plan)
{
	if (!is_scattered(plan->dirty))
		return;
	plan->moved = plan->dirty;
	plan->chunk = DISK_NONE; /* a vacant place there would take an operation too */
}
