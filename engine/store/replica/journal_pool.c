/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Recovery of full-size journal segments.
 *
 * In a store with many groups, a journal moves to small segments after it has been idle for a while.
 * During a shortage all journals do so at once.  If the shortage lasts, they also give up what they
 * retain for absent peers and for point-in-time recovery.
 */
#include "engine/store/replica/journal_pool.h"

#include "engine/port/clock.h"
#include "engine/store/replica/replica_private.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define POLL_NS (10 * MS_NS)
#define IDLE_NS (2 * SEC_NS)
#define PRESSURE_NS (300 * MS_NS) /* a shortage ends if nobody reports it for this long */
#define BUSY_NS (1500 * MS_NS)	  /* since the last commit; more than a paced writer pauses */
#define PATIENCE_NS (200 * MS_NS)
#define STARVING_SEGMENTS 3u /* a journal with more can wait for its own destaging */

static void note_pressure(struct journal_pool *p, uint64_t now)
{
	if (p->pressure_last.v == 0 || now > p->pressure_last.v + PRESSURE_NS)
		p->pressure_since.v = now;
	p->pressure_last.v = now;
}

void journal_pool_reclaim(struct store *s)
{
	s->journal_pool.reclaim_last = clock_now(s->env->clock);
	note_pressure(&s->journal_pool, s->journal_pool.reclaim_last.v);
	fold_want_space(&s->fold_queue);
}

static bool any_is_starving(struct store *s)
{
	FOR_EACH_ACTIVE(e, s)
		if (!e->leaving && e->r->was_full && e->r->space_waiter_count > 0 &&
		    journal_full_segments(e->r->journal) < STARVING_SEGMENTS)
			return true;
	return false;
}

/* Closing the segment of a busy journal wastes it, which pays only if there is not one for each. */
static bool fills_its_segment(const struct replica *r, uint64_t now)
{
	return now < r->commit_time.v + BUSY_NS &&
	       now > r->s->journal_pool.reclaim_last.v + PRESSURE_NS &&
	       space_journals_suffice(r->s->space, r->s->activity.active_count);
}

/* Returns true if the replica still has segments that it should give up later. */
static bool replica_poll(struct replica *r, uint64_t now, bool pressure)
{
	struct lsn tail = journal_tail(r->journal);
	bool surplus = !space_journals_are_few(r->s->space) && !r->staging &&
		       replica_journal_keep(r, tail).v >= tail.v;

	if (journal_full_segments(r->journal) == 0)
		return false;
	if (pressure && now >= r->s->journal_pool.pressure_since.v + PATIENCE_NS)
		replica_journal_give_way(r);
	if ((pressure && !fills_its_segment(r, now)) ||
	    (surplus && now >= r->commit_time.v + IDLE_NS)) {
		journal_shrink(r->journal);
		replica_journal_release(r);
	}
	return surplus;
}

bool journal_pool_poll(struct store *s)
{
	struct journal_pool *p = &s->journal_pool;
	uint64_t now = clock_now(s->env->clock).v;
	bool pressure, again;

	if (s->closing)
		return false;
	if (any_is_starving(s) || space_journals_exceed(s->space))
		note_pressure(p, now);
	pressure = p->pressure_last.v != 0 && now <= p->pressure_last.v + PRESSURE_NS;
	journal_pinned_poll(s, pressure);
	if (!pressure && space_journals_are_few(s->space))
		return false;
	if (now < p->next_poll.v)
		return true;
	p->next_poll.v = now + POLL_NS;
	again = pressure;
	for (uint32_t i = 0; i < s->entry_count && s->activity.with_segments > 0; i++)
		if (s->by_index[i]->activity.has_segments)
			replica_activate(s->by_index[i]->r);
	FOR_EACH_ACTIVE(e, s)
		if (!e->leaving)
			again |= replica_poll(e->r, now, pressure);
	return again;
}
