/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/repl/pace.c
 * Purpose.     The bandwidth limit of one follower.
 * Invariants.  W3  An operator's limit for one follower counts all that is sent to it, records too: they wait in the
 *                  journal (tail.c), where T7 lets go of them.  What it lets through goes in pieces that the line
 *                  carries in a moment, so that a small limit is not a burst now and then.
 */
#include "engine/base/saturate.h"
#include "engine/repl/source.h"

void repl_source_limit(struct repl_source *s, uint64_t bytes_s)
{
	bucket_limit(&s->limit, clock_now(s->env->clock), bytes_s);
}

bool source_may_send(const struct repl_source *s)
{
	return bucket_wait_ns(&s->limit, clock_now(s->env->clock)) == 0;
}

uint32_t source_copy_blocks(const struct repl_source *s, uint32_t count)
{
	uint32_t piece_bytes = sched_piece_bytes(s->schedule.copy.budget, clock_now(s->env->clock));

	count = (uint32_t)min_u64(count, max_u64(piece_bytes / BLOCK_BYTES, CHUNK_BLOCKS));
	return bucket_limits(&s->limit) && count > CHUNK_BLOCKS ? CHUNK_BLOCKS : count;
}

void source_sent(struct repl_source *s, uint64_t bytes)
{
	s->sent_bytes += bytes;
	bucket_take(&s->limit, clock_now(s->env->clock), bytes);
}

void source_shrunk(struct repl_source *s, uint64_t bytes, uint64_t link_bytes)
{
	s->sent_bytes += link_bytes;
	if (link_bytes < bytes && !source_may_send(s))
		op_wake(&s->op);
	bucket_correct(&s->limit, bytes, link_bytes);
}
