/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/repl/pace.c
 * Purpose.     Copies and comparisons go as fast as volume allows: one limit for all of them, since
 *              they share this site's disk and thread, whoever is at the other end.
 * Invariants.  W1  The source waits before it reads (base.c, compare.c), so nothing that waits holds memory, and
 *                  small frames of the connection pass it.  The follower waits before it takes a frame
 *                  (peer.c): the rest stays in the socket, and the source feels it.
 *              W2  A wait is never for ever: it is what the bucket owes.
 *              W3  An operator's limit for one follower counts all that is sent to it, records too: they wait in the
 *                  journal (tail.c), where T7 lets go of them.  What it lets through goes in pieces that the line
 *                  carries in a moment, so that a small limit is not a burst now and then.
 */
#include "engine/base/seeded_bug.h"
#include "engine/repl/source.h"

void repl_bulk_limit(struct repl *r, uint64_t bytes_s)
{
	if (SEEDED_BUG(r->opts.mutant, REPL_MUTANT_STARVE_BULK) && bytes_s != 0)
		bytes_s = 1;
	bucket_limit(&r->bulk, clock_now(r->env->clock), bytes_s);
}

uint64_t repl_bulk_moved(const struct repl *r)
{
	return bucket_taken(&r->bulk);
}

uint64_t repl_bulk_wait_ns(const struct repl *r)
{
	return bucket_wait_ns(&r->bulk, clock_now(r->env->clock));
}

void repl_bulk_took(struct repl *r, uint64_t bytes)
{
	bucket_take(&r->bulk, clock_now(r->env->clock), bytes);
}

/* --- one follower: W3 --- */

void repl_source_limit(struct repl_source *s, uint64_t bytes_s)
{
	bucket_limit(&s->limit, clock_now(s->env->clock), bytes_s);
}

bool source_may_send(const struct repl_source *s)
{
	return bucket_wait_ns(&s->limit, clock_now(s->env->clock)) == 0;
}

uint64_t source_copy_wait_ns(const struct repl_source *s)
{
	uint64_t all = repl_bulk_wait_ns(s->repl);
	uint64_t own = bucket_wait_ns(&s->limit, clock_now(s->env->clock));

	return all > own ? all : own;
}

uint32_t source_copy_blocks(const struct repl_source *s, uint32_t count)
{
	return bucket_limits(&s->limit) && count > CHUNK_BLOCKS ? CHUNK_BLOCKS : count;
}

void source_sent(struct repl_source *s, uint64_t bytes)
{
	s->sent_bytes += bytes;
	bucket_take(&s->limit, clock_now(s->env->clock), bytes);
}
