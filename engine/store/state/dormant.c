/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Active and dormant replicas.
 *
 * A store can hold thousands of replicas, of which few are written at any time.  A replica becomes
 * dormant when a checkpoint has stored all of its state and the background worker has nothing left
 * to do for it.  Checkpoints, destaging and space accounting visit only the active ones.
 *
 * Whatever changes a replica must therefore activate it.  Appends, snapshots, labels and the
 * replica's maps do so themselves.  To expose an omission, checkpoints of small stores compare every
 * dormant replica with its stored state, and the destaging watchdog looks for overlooked work.
 */
#include "engine/store/state/dormant.h"

#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

struct replica_entry *active_next(const struct store *s, const struct replica_entry *e)
{
	const struct list *active = &s->activity.active;
	struct list_link *n = e == NULL ? list_first(active) : list_next(active, &e->activity.link);

	return n != NULL ? container_of(n, struct replica_entry, activity.link) : NULL;
}

static void on_map_change(void *replica)
{
	replica_activate(replica);
}

static void watch_maps(struct replica *r, void (*on_change)(void *))
{
	for (uint32_t i = 0; i < r->volume_count; i++)
		if (r->volumes[i].map != NULL)
			r->volumes[i].map->watch = (struct map_watch){on_change, r};
}

void replica_activate(struct replica *r)
{
	struct store_activity *all = &r->s->activity;
	struct replica_activity *a = r->entry != NULL ? &r->entry->activity : NULL;

	if (a == NULL || list_linked(&a->link))
		return;
	all->live_bytes -= a->usage.live_bytes;
	all->unshared_bytes -= a->usage.unshared_bytes;
	all->reserved_bytes -= a->usage.reserved_bytes;
	all->provisioned_bytes -= a->usage.provisioned_bytes;
	all->with_segments -= a->has_segments;
	watch_maps(r, NULL);
	list_push_back(&all->active, &a->link);
	all->active_count++;
}

void replica_activate_late(struct replica *r)
{
#ifdef TS_SEEDED_BUGS
	UNREACHABLE("a dormant replica has changed");
#endif
	replica_activate(r);
}

static bool journal_is_settled(const struct replica *r)
{
	const struct journal *j = r->journal;

	return r->fold.v == journal_tail(j).v && r->fold.v == replica_commit_lsn(r).v &&
	       !journal_is_busy(j) && !journal_has_hole(j) && !journal_can_trim(j, r->fold) &&
	       !r->was_full && r->history.want.ns == 0 && r->history.want.bytes == 0;
}

static bool tables_are_current(const struct replica *r)
{
	uint32_t index = r->entry->index;

	return !r->snaps.changed && r->snaps.table_group == index &&
	       r->labels.table_group == index + 1 && r->labels.table_version == r->labels.version;
}

bool replica_may_be_dormant(const struct replica *r)
{
	if (r->staging || r->entry->leaving || r->entry->wait_count > 0 ||
	    !list_empty(&r->snaps.marks) || r->snaps.pasts > 0 || r->snaps.anchors > 0)
		return false;
	return journal_is_settled(r) && tables_are_current(r);
}

static bool awaits_merge(const struct replica *r)
{
	for (uint32_t i = 0; i < r->volume_count; i++)
		if (r->volumes[i].map != NULL && !r->volumes[i].map->usage.merged)
			return true;
	return false;
}

void replica_make_dormant(struct replica *r)
{
	struct store_activity *all = &r->s->activity;
	struct replica_activity *a = &r->entry->activity;

	if (!replica_may_be_dormant(r) || awaits_merge(r))
		return;
	a->has_segments = journal_full_segments(r->journal) > 0;
	if (a->has_segments && !space_journals_are_few(r->s->space))
		return; /* the journal pool wants them back */
	replica_usage(r, &a->usage);
	all->live_bytes += a->usage.live_bytes;
	all->unshared_bytes += a->usage.unshared_bytes;
	all->reserved_bytes += a->usage.reserved_bytes;
	all->provisioned_bytes += a->usage.provisioned_bytes;
	all->with_segments += a->has_segments;
	watch_maps(r, on_map_change);
	list_remove(&a->link);
	all->active_count--;
}
