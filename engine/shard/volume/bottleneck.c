/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What limits the I/O of a group.
 *
 * A group is limited if its clients have recently waited for a turn or kept a deep queue.  Writes go to
 * the local disk and to the peers at the same time, so the part with the highest latency is the
 * bottleneck.  A peer reports how much of its latency is its own disk's; the rest is the link's.
 * The link also limits reads whose replies wait for the network.  Writes that wait for space queue
 * however fast the disks are, so they show no bottleneck.
 */
#include "engine/shard/volume/export.h"
#include "engine/shard/volume/io.h"

#define RECENT_NS SEC_NS

static bool is_recent(const struct group *g, struct mono_ns at)
{
	return at.v != 0 && clock_now(g->c->env->clock).v < at.v + RECENT_NS;
}

/* The interval between records is their latency divided by the number in flight.  A delay of less
 * than half that interval is not what limits them. */
static bool peer_delay_sets_the_pace(const struct group *g, const struct flow *f)
{
	return 2000ull * f->peer_delay_us * (g->io.flight_count + 1) >= f->progress.latency_ns;
}

static enum group_limit limit_beside(const struct group *g, const struct flow *f)
{
	const struct replica *r = group_replica(g);
	uint64_t own_ns = g->c->sched.writes.window.latency_ns;
	uint32_t own_delay_us = r != NULL ? replica_delay_us(r) : 0;

	if (f->peer != CATCHUP_IN_SYNC && !f->rejoining)
		return GROUP_LIMIT_DISK;
	if (is_recent(g, f->peer_full_at) ||
	    (f->peer_delay_us > own_delay_us && peer_delay_sets_the_pace(g, f)))
		return GROUP_LIMIT_PEER_DISK;
	if (g->io.stuck != NULL ||
	    own_ns + own_delay_us * 1000ull >= f->progress.latency_ns * 2 / 3)
		return GROUP_LIMIT_DISK;
	return 2 * f->progress.journal_ns > f->progress.latency_ns ? GROUP_LIMIT_PEER_DISK
								   : GROUP_LIMIT_LINK;
}

static enum group_limit write_limit(const struct group *g)
{
	const struct flow *slowest = NULL;

	FOR_EACH_SYNC_PEER(p, g) {
		if (limit_beside(g, &p->flow) != GROUP_LIMIT_DISK &&
		    (slowest == NULL || p->flow.progress.latency_ns > slowest->progress.latency_ns))
			slowest = &p->flow;
	}
	return slowest != NULL ? limit_beside(g, slowest) : GROUP_LIMIT_DISK;
}

static bool has_delayed_replies(const struct volume *v)
{
	LIST_FOR_EACH(link, &v->clients)
		if (is_recent(v->g,
			      container_of(link, struct volume_client, link)->replies_delayed_at))
			return true;
	return false;
}

static enum group_limit read_limit(const struct group *g)
{
	LIST_FOR_EACH(link, &g->catalog.volumes)
		if (has_delayed_replies(container_of(link, struct volume, link)))
			return GROUP_LIMIT_LINK;
	LIST_FOR_EACH(link, &g->catalog.exports)
		if (has_delayed_replies(&container_of(link, struct export, link)->v))
			return GROUP_LIMIT_LINK;
	return is_recent(g, g->io.schedule.reads_busy_at) ? GROUP_LIMIT_DISK : GROUP_LIMIT_NONE;
}

enum group_limit group_limit(const struct group *g)
{
	const struct write_schedule *s = &g->io.schedule;

	if (g->open_epoch != 0 && g->io.waiting_count == 0 &&
	    (g->io.stuck != NULL || is_recent(g, s->busy_at)))
		return write_limit(g);
	if (is_recent(g, s->limited_at))
		return GROUP_LIMIT_VOLUME;
	return read_limit(g);
}

enum group_limit volume_limit(const struct volume *v)
{
	enum group_limit limit;

	if (is_recent(v->g, v->demand.limited_at))
		return GROUP_LIMIT_VOLUME;
	if (has_delayed_replies(v))
		return GROUP_LIMIT_LINK;
	if (v->demand.deep_writes == 0 && !is_recent(v->g, v->demand.deep_at))
		return GROUP_LIMIT_NONE;
	limit = group_limit(v->g);
	return limit != GROUP_LIMIT_VOLUME ? limit : GROUP_LIMIT_NONE;
}
