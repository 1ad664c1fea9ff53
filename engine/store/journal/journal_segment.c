/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The choice, opening and release of journal segments.
 *
 * A journal always holds an open segment and a reserved one, which the header of the open segment
 * names.  Each is either a full-size segment, which comes from a pool that all groups share, or a
 * small one, which is a single 64 KiB chunk.  Small segments make an idle group cheap, and they let
 * every group log control records and small writes while the pool is exhausted.
 *
 * If the reserved segment has the wrong size, the journal opens it, leaves it empty and moves on.
 * That costs one header write and needs no checkpoint.
 */
#include <stdlib.h>

#include "engine/base/assert.h"
#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/port/env.h"
#include "engine/port/random.h"
#include "engine/store/journal/journal_state.h"

#define SMALL_FLAG 0x80000000u /* in a segment id; the other bits are the number of the chunk */
#define SMALL_HELD_MAX 3u      /* only control records can make a journal take more */

static bool is_small(uint32_t id)
{
	return (id & SMALL_FLAG) != 0;
}

uint64_t journal_segment_off(const struct journal *j, uint32_t id)
{
	return is_small(id) ? (uint64_t)(id ^ SMALL_FLAG) * CHUNK_BYTES
			    : space_segment_off(j->o.space, id);
}

uint64_t journal_segment_bytes(const struct journal *j, uint32_t id)
{
	return is_small(id) ? CHUNK_BYTES : j->segment_bytes;
}

/* Make sure that the ring can take another segment. */
static int ring_prepare(struct journal *j)
{
	uint64_t mask = j->segment_mask * 2 + 1;
	struct jsegment *ring;

	if (j->segment_tail - j->segment_head < j->segment_mask)
		return 0;
	ring = calloc(mask + 1, sizeof(*ring));
	if (ring == NULL)
		return -ERR_NOMEM;
	for (uint64_t n = j->segment_head; n < j->segment_tail; n++)
		ring[n & mask] = *journal_segment(j, n);
	free(j->segments);
	j->segments = ring;
	j->segment_mask = mask;
	return 0;
}

static bool take_full(struct journal *j, uint32_t *ret_id)
{
	if (ring_prepare(j) < 0 ||
	    !space_journal_may_grow(j->o.space, j->full_held, j->follower, j->is_capped) ||
	    space_segment_take(j->o.space, SEGMENT_JOURNAL, true, ret_id) < 0)
		return false;
	j->full_held++;
	return true;
}

static bool take_small(struct journal *j, uint32_t *ret_id)
{
	uint64_t chunk;

	if (ring_prepare(j) < 0 || space_small_take(j->o.space, &chunk) < 0)
		return false;
	if (chunk / CHUNK_BYTES >= SMALL_FLAG - 1) { /* beyond 128 TiB */
		space_small_give(j->o.space, chunk);
		return false;
	}
	*ret_id = SMALL_FLAG | (uint32_t)(chunk / CHUNK_BYTES);
	j->small_held++;
	return true;
}

bool journal_segment_take(struct journal *j, uint32_t *ret_id)
{
	return (space_journals_are_few(j->o.space) && take_full(j, ret_id)) ||
	       take_small(j, ret_id) || take_full(j, ret_id);
}

int journal_segment_mark(struct journal *j, uint32_t id)
{
	if (ring_prepare(j) < 0)
		return -ERR_NOMEM;
	if (is_small(id)) {
		j->small_held++;
		return space_small_mark(j->o.space, journal_segment_off(j, id));
	}
	if (id >= j->o.disk->bytes / j->segment_bytes)
		return -ERR_CORRUPT;
	j->full_held++;
	return space_segment_mark_journal(j->o.space, id);
}

void journal_segment_give(struct journal *j, uint32_t id, bool in_checkpoint)
{
	if (is_small(id)) {
		j->small_held--;
		space_small_give(j->o.space, journal_segment_off(j, id));
		return;
	}
	j->full_held--;
	if (in_checkpoint)
		space_segment_give(j->o.space, id);
	else
		space_segment_untake(j->o.space, id);
}

void journal_segment_open(struct journal *j, uint32_t next)
{
	struct jsegment s = {.id = j->next_id,
			     .next = next,
			     .seq = j->next_seq,
			     .link = j->next_link,
			     .header = HEADER_QUEUED};

	s.alone = !j->tail_open && !j->fresh;
	s.salt = s.link ^ (s.alone ? (random_u64(j->o.env->random) | 1) & JOURNAL_SALT_BITS : 0);
	s.next_link = random_u64(j->o.env->random);
	s.first = s.low = s.end = j->tail;
	s.chain_before = j->tail_chain;
	s.named_end = j->names.tail;
	journal_segment_append(j, &s);
	j->tail_open = true;
	j->used = BLOCK_BYTES;
	j->footer_used = 0;
	j->next_id = next;
	j->next_seq++;
	j->next_link = s.next_link;
	if (j->o.env->counters != NULL)
		counter_add(j->o.env->counters, CTR_JOURNAL_WRAPS, 1);
	op_wake(&j->op);
}

/* Can a segment hold `bytes` of header and records, and their footer? */
static bool holds(const struct journal *j, uint32_t id, uint64_t bytes, uint64_t footer)
{
	uint64_t padded = (footer + BLOCK_BYTES - 1) / BLOCK_BYTES * BLOCK_BYTES;

	return footer <= j->footer_max &&
	       bytes + padded + BLOCK_BYTES <= journal_segment_bytes(j, id);
}

static uint32_t open_id(const struct journal *j)
{
	return journal_segment(j, j->segment_tail - 1)->id;
}

/* Choose the successor of the reserved segment, which is about to be opened for a record. */
static bool take_next(struct journal *j, bool fits_reserved, bool is_write, uint32_t *ret_id)
{
	if (!fits_reserved)
		return take_full(j, ret_id);
	if (is_small(j->next_id) && j->small_held >= SMALL_HELD_MAX)
		return take_full(j, ret_id) || (!is_write && take_small(j, ret_id));
	/* A journal that has filled one full-size segment is likely to fill the next. */
	return (j->tail_open && !is_small(open_id(j)) && take_full(j, ret_id)) ||
	       journal_segment_take(j, ret_id);
}

int journal_make_room(struct journal *j, const struct record_view *v, uint32_t chunks)
{
	uint64_t bytes = v->end.v - v->begin.v, entry = footer_entry_bytes(v, chunks);
	uint32_t next;

	while (!j->tail_open || !holds(j, open_id(j), j->used + bytes, j->footer_used + entry)) {
		if (!take_next(j, holds(j, j->next_id, BLOCK_BYTES + bytes, entry),
			       v->type == RECORD_WRITE, &next)) {
			if (j->o.env->counters != NULL)
				counter_add(j->o.env->counters, CTR_QUEUE_FULL_JOURNAL, 1);
			return -ERR_JOURNAL_FULL;
		}
		journal_segment_open(j, next);
	}
	return 0;
}

void journal_shrink(struct journal *j)
{
	uint32_t next;

	/* Uncommitted records can still be cut, and a cut expects no write in flight. */
	if (j->failed || j->hole || j->commit_at < j->queue_tail || j->cut_done != NULL)
		return;
	while ((!is_small(j->next_id) || (j->tail_open && !is_small(open_id(j)))) &&
	       take_small(j, &next))
		journal_segment_open(j, next);
}

uint32_t journal_full_segments(const struct journal *j)
{
	return j->full_held;
}

void journal_set_follower(struct journal *j, bool follower)
{
	j->follower = follower;
}

void journal_set_capped(struct journal *j, bool is_capped)
{
	j->is_capped = is_capped;
}

uint64_t journal_used_bytes(const struct journal *j)
{
	uint64_t held = j->full_held * j->segment_bytes + (uint64_t)j->small_held * CHUNK_BYTES;

	return held == 0 ? 0 : held - journal_segment_bytes(j, j->next_id);
}
