/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Journal segments that cannot be recovered.
 *
 * A replica whose primary has gone keeps its uncommitted records, and so their segments, until it
 * learns their fate.  That can take days.  Such segments are pinned: no destaging frees them.  So are
 * those of a replica whose destaging fails.  If they counted against the limit of all journals, a few
 * replicas could stop the writes of every other group in a nearly full store.  During a shortage we
 * therefore raise the floor of the journals above them, at the expense of the writable space.
 */
#include "engine/port/clock.h"
#include "engine/store/replica/journal_pool.h"
#include "engine/store/replica/replica_private.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define PINNED_AFTER_NS SEC_NS /* without a commit */
#define COUNT_EVERY_NS (100 * MS_NS)

static uint32_t pinned_segments(const struct replica *r, uint64_t now)
{
	bool pinned = r->commit.v < journal_tail(r->journal).v &&
		      now >= r->commit_time.v + PINNED_AFTER_NS;

	return pinned || replica_destaging_fails(r) ? journal_full_segments(r->journal) : 0;
}

void journal_pinned_poll(struct store *s, bool shortage)
{
	struct journal_pool *p = &s->journal_pool;
	uint64_t now = clock_now(s->env->clock).v;

	if ((!shortage && p->pinned == 0) || now < p->next_count.v)
		return;
	p->next_count.v = now + COUNT_EVERY_NS;
	p->pinned = 0;
	for (struct replica *r = store_first_replica(s); r != NULL; r = store_next_replica(s, r))
		p->pinned += pinned_segments(r, now);
	if (!space_set_pinned(s->space, p->pinned))
		return;
	for (struct replica *r = store_first_replica(s); r != NULL; r = store_next_replica(s, r))
		if (r->space_waiter_count > 0)
			replica_space_freed(r);
}
