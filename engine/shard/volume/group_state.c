/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The life cycle of the parts of a group that this module writes: its I/O queues and its volumes.
 * The group's step decides when each of these happens.
 */
#include <stdlib.h>

#include "engine/shard/volume/fence_history.h"
#include "engine/shard/volume/io.h"
#include "engine/shard/volume/silence.h"
#include "engine/shard/volume/write_turn.h"
#include "engine/shard/volume/writer.h"

void group_io_open(struct group *g)
{
	list_init(&g->io.queued.entries);
	list_init(&g->io.flights);
	list_init(&g->io.flights_free);
	list_init(&g->io.parked);
	list_init(&g->io.writers.changes);
	list_init(&g->io.unstable);
	list_init(&g->catalog.volumes);
	list_init(&g->catalog.exports);
	write_turn_open(g);
	for (uint32_t i = 0; i < FLIGHTS_MAX; i++) {
		list_link_init(&g->io.flight_pool[i].link);
		list_push_back(&g->io.flights_free, &g->io.flight_pool[i].link);
	}
	g->catalog.volumes_at.v = UINT64_MAX;
}

void group_io_start(struct group *g, struct lsn commit)
{
	g->io.told_commit = commit;
	group_refresh_volumes(g);
	writer_start(g);
	fence_history_start(g);
}

void group_io_harvest(struct group *g)
{
	g->io.space_busy = g->io.space_busy && completion_armed(&g->io.space_done);
}

bool group_io_release_reads(struct group *g, read_predicate *is_confirmed)
{
	LIST_FOR_EACH_SAFE(n, &g->io.parked) {
		struct volume_io *io = container_of(n, struct volume_io, link);

		if (g->open_epoch != 0 && !(g->eff.may_read && is_confirmed(g, io)))
			continue;
		list_remove(n);
		op_wake(&io->op);
	}
	return !list_empty(&g->io.parked);
}

void group_io_disarm(struct group *g)
{
	if (timer_armed(&g->io.pace))
		clock_timer_disarm(g->c->env->clock, &g->io.pace);
}

void group_io_free(struct group *g)
{
	LIST_FOR_EACH_SAFE(n, &g->catalog.volumes) {
		struct volume *v = container_of(n, struct volume, link);

		throttle_fini(&v->throttle);
		demand_fini(v);
		silence_free(v);
		free(v);
	}
}
