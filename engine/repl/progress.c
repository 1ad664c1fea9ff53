/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The progress of a resync, as seen by the receiving site.
 *
 * A full copy announces its size.  A comparison cannot know how much will differ, so its progress is
 * the position of the walk within the volumes.
 */
#include "engine/repl/walk_state.h"

static uint64_t walk_position(const struct walk *w, const struct frame_volume *v)
{
	uint64_t leaf = 0, bytes;

	for (uint32_t i = 0; i < WALK_LEAVES; i++)
		if (w->leaves[i].volume == v->slot && w->leaves[i].leaf > leaf)
			leaf = w->leaves[i].leaf;
	bytes = leaf * LEAF_BLOCKS * BLOCK_BYTES;
	return bytes < v->bytes ? bytes : v->bytes;
}

void repl_follower_progress(const struct repl_follower *f, uint64_t *ret_done, uint64_t *ret_total)
{
	*ret_done = *ret_total = 0;
	if (f->state != REPL_STAGING || f->full == NULL)
		return;
	if (!f->compares) {
		*ret_done = f->base_bytes;
		*ret_total = f->full->base_bytes;
		return;
	}
	for (uint32_t i = 0; i < f->full->volume_count; i++) {
		const struct frame_volume *v = &f->full->volumes[i];

		if (v->deleted)
			continue;
		*ret_total += v->bytes;
		if (f->walk != NULL && i <= f->walk->volume_index)
			*ret_done +=
				i < f->walk->volume_index ? v->bytes : walk_position(f->walk, v);
	}
}

bool repl_follower_awaits_snapshot(const struct repl_follower *f, struct lsn *commit)
{
	if (!f->ships || !f->base_ended || f->state == REPL_STAGING || commit->v != f->base_end.v)
		return false;
	*commit = f->replaced_commit;
	return true;
}
