/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reports of stalled destaging.
 *
 * The store detects a stall (destage_stall.h).  Here it becomes an event whenever the number of
 * stalled groups changes, and the reason in the status of each such group.
 */
#include "engine/shard/volume/stall_report.h"

#include <stdio.h>
#include <string.h>

#include "engine/shard/state/group.h"
#include "engine/shard/state/shard.h"
#include "engine/store/destage_stall.h"

/* A resync in progress is destaged too. */
static enum destage_stall group_stall(struct store *store, const struct uuid *group)
{
	const struct replica *visible = replica_find(store, group);
	const struct replica *staging = replica_staging(store, group);

	if (visible != NULL && replica_destage_stall(visible) != DESTAGE_RUNNING)
		return replica_destage_stall(visible);
	return staging != NULL ? replica_destage_stall(staging) : DESTAGE_RUNNING;
}

static void report_stalled(struct conductor *c, const char *before, uint32_t count)
{
	enum destage_stall stall = DESTAGE_RUNNING;
	struct replica_status st = {0};

	for (struct replica *r = replica_next(c->store, NULL);
	     r != NULL && stall == DESTAGE_RUNNING; r = replica_next(c->store, r)) {
		replica_status(r, &st);
		stall = group_stall(c->store, &st.group);
	}
	conductor_event(c, EVENT_STORE, NULL, before, "stalled", count, 0,
			"cannot destage group %s%s: %s", st.name, count > 1 ? " and others" : "",
			destage_stall_text(stall));
}

void stall_report_poll(struct conductor *c)
{
	uint32_t before = c->room.stalled_replicas;

	store_watch_destaging(c->store);
	c->room.stalled_replicas = store_stalled_replicas(c->store);
	if (c->room.stalled_replicas > before)
		report_stalled(c, before == 0 ? "destaging" : "stalled", c->room.stalled_replicas);
	else if (before > 0 && c->room.stalled_replicas == 0)
		conductor_event(c, EVENT_STORE, NULL, "stalled", "destaging", 0, 0,
				"destaging has resumed");
}

void stall_report_status(const struct group *g, struct group_status *status)
{
	enum destage_stall stall = group_stall(g->c->store, &g->uuid);

	if (stall != DESTAGE_RUNNING)
		status->usage.destage_stall = destage_stall_text(stall);
}
