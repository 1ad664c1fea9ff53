/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decisions that need a current view.
 *
 * A quorum member that starts replays its log, so the engine first sees the past: groups that were
 * deleted since, old in-sync sets, old access lists.  Proposals are safe, because they compare and
 * set, and a group's durable floor hides the views that it has outlived.  Everything else waits here
 * until a majority has confirmed the table once (session.c): groups without a floor, deleting a
 * replica, admitting snapshot readers, reporting "in-sync" and answering commands.
 *
 * A replica is deleted only if the quorum records the deletion and the replica took part in the
 * group, which its floor proves.  An archive of the same group that was imported later has no floor.
 * Earlier versions could leave the floor of a deleted group behind, so floors count as proof only
 * once this version has cleaned them, as recorded in STORE_FLOOR_CLEANUPS.
 */

#include <stdio.h>
#include <string.h>

#include "engine/shard/core/private.h"
#include "engine/store/floors.h"
#include "engine/store/snapshot_catalog.h"

#define W_FLOORS (1u << 12) /* of the conductor */
#define ELECTION_WAIT_NS (3 * SEC_NS)
#define REPLAY_WAIT_NS (20 * SEC_NS)

bool conductor_is_starting(const struct conductor *c)
{
	uint64_t wait = authority_has_quorum(c->site.authority) ? REPLAY_WAIT_NS : ELECTION_WAIT_NS;

	return !c->currency.established && clock_now(c->env->clock).v < c->boot.v + wait;
}

bool currency_awaits_primary(const struct group *g)
{
	return g->view.primary != g->c->o.site && !currency_confirms(g) &&
	       clock_now(g->c->env->clock).v < g->c->boot.v + ELECTION_WAIT_NS;
}

void currency_forget_floor(struct conductor *c, const struct uuid *group)
{
	store_floor_forget(c->store, group);
	c->currency.floors_dirty = true;
}

static bool took_part(const struct group *g)
{
	if (g->floor.cfg == 0)
		return false;
	return store_counter_get(g->c->store, STORE_FLOOR_CLEANUPS) != 0 ||
	       g->known.currency_member ||
	       authority_own_view(g->c->site.authority, &g->uuid) != NULL;
}

/* `group delete --lost` cannot see holds.  Such a replica stays, as one that is not registered. */
static bool has_held_snapshot(const struct group *g)
{
	const struct replica *r = group_replica(g);
	struct snapshot_info info;

	for (uint32_t cursor = 0; r != NULL && replica_snapshot_next(r, &cursor, &info);)
		if (info.held_until.v != 0)
			return true;
	return false;
}

void currency_view_missing(struct group *g)
{
	struct conductor *c = g->c;
	bool deleted;

	if (g->known.currency_member && (g->view.flags & VG_FLAG_TAKEN) != 0)
		group_drop(g); /* by its primary, which does not ask the quorum */
	if (g->known.dropped || !currency_is_established(c) || group_is_imported(g))
		return;
	deleted = authority_was_deleted(c->site.authority, &g->uuid);
	if ((deleted && took_part(g) && !has_held_snapshot(g)) ||
	    (g->known.view_seen && replica_find(c->store, &g->uuid) == NULL)) {
		group_drop(g);
		return;
	}
	deleted = deleted && g->floor.cfg != 0 && !g->wait.floor_busy;
	if (deleted)
		currency_forget_floor(c, &g->uuid);
	group_view_missing(g, deleted);
}

void currency_progress(struct conductor *c)
{
	struct currency *cur = &c->currency;
	uint64_t cleanups;

	if (!cur->established || c->store_failed || completion_armed(&cur->floors_written))
		return;
	cleanups = store_counter_get(c->store, STORE_FLOOR_CLEANUPS);
	if (!cur->floors_dirty && (cleanups != 0 || c->stopping || cur->floors_written.rc < 0))
		return;
	cur->floors_dirty = false;
	completion_arm(&cur->floors_written, &c->op, W_FLOORS);
	/* Raising any record writes the whole table. */
	store_counter_raise(c->store, STORE_FLOOR_CLEANUPS, cleanups + 1, &cur->floors_written);
}
