/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The windows that await a checkpoint.
 *
 * A checkpoint visits every active replica, so when there are many, small windows share one.  It also
 * writes each dirty map page twice, so under load the pages wait until each has collected enough changes.
 * A start after a crash indexes those changes again, so they have to fit the index, and their age is bounded.
 */
#include "engine/store/destage/backlog.h"

#include "engine/port/clock.h"
#include "engine/store/map/map_edit.h"
#include "engine/store/replica/replica_fold.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

constexpr uint64_t BLOCKS_PER_DIRTY_PAGE = 16;
constexpr uint64_t AGE_NS_MAX = 120 * SEC_NS;
constexpr uint32_t SMALL_WINDOW_ITEMS = 16;
constexpr uint32_t SMALL_WINDOWS_MAX = 32;
constexpr uint32_t ACTIVE_PER_SMALL_WINDOW = 8;

void backlog_add(struct backlog *b, const struct store *s, const struct index_window *w)
{
	if (b->windows == 0)
		b->since = clock_now(s->env->clock);
	b->items += w->count;
	b->windows += w->sliced && w->count > 0 ? BACKLOG_WINDOWS_MAX : 1;
	b->small_windows += w->count <= SMALL_WINDOW_ITEMS;
}

bool backlog_is_shared(const struct backlog *b, const struct store *s)
{
	if (s->crowding.entries > 0 && b->windows < BACKLOG_WINDOWS_MAX)
		return true;
	return b->windows == b->small_windows && b->small_windows < SMALL_WINDOWS_MAX &&
	       b->small_windows < s->activity.active_count / ACTIVE_PER_SMALL_WINDOW;
}

bool backlog_can_wait(const struct backlog *b, const struct store *s)
{
	return !s->opts.previous_format && s->sweeps.active == 0 &&
	       b->items < BLOCKS_PER_DIRTY_PAGE * cache_dirty_slots(s->cache) &&
	       b->items < s->index_max / 2 && !store_journals_want_checkpoint(s) &&
	       clock_now(s->env->clock).v < b->since.v + AGE_NS_MAX &&
	       store_room(s) == STORE_ROOM_OK && !ledger_is_urgent(s);
}
