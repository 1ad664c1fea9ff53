/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The progress of a copy, at both ends.
 *
 * The size of a full copy is announced, and the source counts that of a delta.  A comparison cannot know
 * how much will differ.  Its receiver reports the position of the walk within the volumes.  Its source
 * expects the rest to differ as much as the part since the first difference, which suits a resumed
 * copy, but by no more than the volumes contain, which suits thin ones.
 */
#include "engine/repl/progress.h"

#include "engine/base/saturate.h"
#include "engine/repl/source.h"
#include "engine/repl/walk_state.h"

static uint64_t scaled(uint64_t value, uint64_t part, uint64_t whole)
{
	double result = whole != 0 ? (double)value * (double)part / (double)whole : 0;

	return result < (double)INT64_MAX ? (uint64_t)result : INT64_MAX;
}

static uint64_t blocks_before(const struct frame_full *full, uint32_t slot)
{
	uint64_t blocks = 0;

	for (uint32_t i = 0; i < full->volume_count && full->volumes[i].slot < slot; i++)
		if (!full->volumes[i].deleted)
			blocks += full->volumes[i].bytes / BLOCK_BYTES;
	return blocks;
}

void compare_survey_note(struct compare_survey *s, const struct frame_full *full,
			 const struct frame_compare_ask *ask)
{
	uint64_t at = blocks_before(full, ask->volume) + ask->index * LEAF_BLOCKS;

	if (ask->kind == COMPARE_SUMS) /* these run ahead of the requests for blocks */
		s->at = max_u64(s->at, sub_or_zero(at, (uint64_t)WALK_LEAVES * LEAF_BLOCKS));
	if (ask->kind == COMPARE_HASH)
		s->at = max_u64(s->at, at);
	if (ask->kind != COMPARE_BLOCKS)
		return;
	s->begin = s->end != 0 ? min_u64(s->begin, at) : at;
	s->end = max_u64(s->end, at + LEAF_BLOCKS);
	s->at = max_u64(s->at, s->end);
	for (uint32_t i = 0; i < LEAF_BLOCKS / 64; i++)
		s->wanted_blocks += (uint64_t)__builtin_popcountll(ask->blocks[i]);
}

struct copy_amount compare_survey_amount(const struct compare_survey *s,
					 const struct frame_full *full, uint64_t sent_blocks)
{
	uint64_t all = blocks_before(full, UINT32_MAX), rest = sub_or_zero(all, s->at);
	uint64_t left = scaled(sub_or_zero(full->base_bytes / BLOCK_BYTES, s->wanted_blocks), rest,
			       sub_or_zero(all, s->end));

	if (s->wanted_blocks != 0)
		left = min_u64(left, scaled(s->wanted_blocks, rest, s->at - s->begin));
	left += sub_or_zero(s->wanted_blocks, sent_blocks);
	return (struct copy_amount){sent_blocks * BLOCK_BYTES, left * BLOCK_BYTES};
}

void source_progress(const struct repl_source *s, struct repl_source_status *status)
{
	struct copy_amount a = {0};
	uint64_t in_flight, records = s->to == NULL ? sub_or_zero(s->next.v, s->received.v) : 0;

	status->copy_begun = s->copy_begun;
	status->ships = s->to != NULL;
	if (s->member.peer == NULL)
		return;
	if (s->base != NULL)
		a = base_amount(s->base);
	else if (s->compare != NULL)
		a = compare_amount(s->compare);
	else if (s->ship != NULL)
		a = ship_amount(s->ship);
	in_flight = min_u64(source_copy_in_flight_bytes(s), a.done);
	status->link_bytes =
		scaled(bucket_taken(&s->limit), sub_or_zero(s->queued_bytes, in_flight + records),
		       s->queued_bytes);
	if (s->state != REPL_STAGING)
		return;
	if (s->ship != NULL) /* it counts packed bytes */
		in_flight = min_u64(scaled(in_flight, a.done, s->queued_bytes), a.done);
	status->base_bytes_done = a.done - in_flight;
	status->base_bytes_left = a.left + in_flight;
	status->base_left_ns = scaled(clock_now(s->env->clock).v - s->copy_begun.v,
				      status->base_bytes_left, status->base_bytes_done);
}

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
	if (f->state != REPL_STAGING || f->full == NULL || f->rung == REPL_RUNG_DELTA)
		return;
	if (!f->compares) {
		*ret_done = f->base_bytes + f->packed_away_bytes;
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
