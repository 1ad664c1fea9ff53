/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A bound on the destaging backlog of a store with many busy journals.
 *
 * A journal that has filled its segment needs a second one until the first is destaged.  If there are
 * not two for each, it waits for up to a round of destaging over all replicas.  The segments in use do
 * not show how long that is, so writers are paced when a round takes long and the indexes have many entries.
 */
#include "engine/store/state/crowding.h"

#include "engine/base/saturate.h"
#include "engine/port/clock.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define JOURNALS_MIN 8u
#define ROUND_NS (4 * SEC_NS)
#define AVERAGED_WINDOWS 16u
#define BACKLOG_ENTRIES 16384u
#define JOURNAL_ENTRIES_MIN 128u
#define ONE_REPLICA_PARTS 8u /* so that a few replicas, perhaps stalled, do not pace all others */

static uint64_t backlog_limit(uint32_t journals)
{
	return max_u64(BACKLOG_ENTRIES, (uint64_t)journals * JOURNAL_ENTRIES_MIN);
}

static uint64_t present_fill(const struct crowding *c)
{
	return min_u64(min_u64(c->entries * 1000 / backlog_limit(c->journals),
			       c->window_ns * c->journals * 1000 / ROUND_NS),
		       1000);
}

void crowding_update(struct store *s)
{
	struct crowding *c = &s->crowding;

	c->entries = c->journals = 0;
	FOR_EACH_ACTIVE(e, s) {
		if (e->leaving ||
		    (journal_full_segments(e->r->journal) == 0 && e->r->space_waiter_count == 0))
			continue;
		c->journals++;
		c->entries +=
			min_u64(index_count(e->r->index), BACKLOG_ENTRIES / ONE_REPLICA_PARTS);
	}
	if (c->journals < JOURNALS_MIN || space_journals_suffice(s->space, c->journals * 8 / 5))
		c->entries = 0;
	if (c->entries == 0) {
		c->window_ns = c->fill = 0;
		return;
	}
	/* Writers fill their segments before a round can be measured, so assume that it is long. */
	if (c->window_ns == 0) {
		c->window_ns = ROUND_NS / c->journals;
		c->window_at = clock_now(s->env->clock);
	}
	c->fill = max_u64(c->fill, present_fill(c));
}

static uint64_t average(uint64_t mean, uint64_t sample)
{
	return (mean * (AVERAGED_WINDOWS - 1) + sample) / AVERAGED_WINDOWS;
}

/* The fill falls slowly, or a writer whose pause ends in a dip would have the store to itself. */
void crowding_note_window(struct store *s)
{
	struct crowding *c = &s->crowding;
	struct mono_ns now = clock_now(s->env->clock);

	c->window_ns = average(c->window_ns, min_u64(now.v - c->window_at.v, SEC_NS));
	c->window_at = now;
	c->fill = average(c->fill, present_fill(c));
}

uint64_t crowding_fill(const struct replica *r)
{
	const struct crowding *c = &r->s->crowding;

	return min_u64(c->fill,
		       4000ull * index_count(r->index) * c->journals / backlog_limit(c->journals));
}

uint32_t replica_busy_journals(const struct replica *r)
{
	return r->s->crowding.journals;
}
