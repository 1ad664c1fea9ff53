/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Turns at the pool of journal segments.
 *
 * When the pool is exhausted, every freed segment goes to the first replica that retries its append.
 * Waiting replicas are therefore woken in the order of how much they have recently appended.  That
 * amount halves whenever the store has written its journal share a few times.
 */
#include "engine/base/saturate.h"
#include "engine/store/replica/journal_pool.h"
#include "engine/store/replica/replica_private.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define HALF_LIFE_SHARES 4u

static uint64_t recent_bytes(const struct replica *r)
{
	uint64_t halvings = r->s->journal_pool.period - r->journal_use.period;

	return halvings < 64 ? r->journal_use.bytes >> halvings : 0;
}

void replica_set_writers(struct replica *r, uint32_t count)
{
	r->journal_use.writers = count;
}

void journal_turn_appended(struct replica *r, uint64_t bytes)
{
	struct journal_pool *p = &r->s->journal_pool;

	r->journal_use.bytes = recent_bytes(r) + bytes / max_u64(r->journal_use.writers, 1);
	r->journal_use.period = p->period;
	if (p->period_left_bytes > bytes) {
		p->period_left_bytes -= bytes;
		return;
	}
	p->period++;
	p->period_left_bytes = HALF_LIFE_SHARES * space_journal_share_bytes(r->s->space);
}

static struct replica *next_waiter(struct store *s)
{
	struct replica *next = NULL;

	FOR_EACH_ACTIVE(e, s)
		if (!e->leaving && (e->r->was_full || e->r->space_waiter_count > 0) &&
		    (next == NULL || recent_bytes(e->r) < recent_bytes(next)))
			next = e->r;
	return next;
}

void journal_turn_wake(struct store *s)
{
	for (struct replica *r; (r = next_waiter(s)) != NULL;)
		replica_space_freed(r);
}
