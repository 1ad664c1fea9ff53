/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Passing records and commits to the replicas.
 *
 * A primary has one source for each site that follows it.  engine/shard/group opens and closes the
 * sources; the write path feeds them here and notes how far each site has come and how fast.
 */

#include <string.h>

#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/shard/volume/io.h"

#define BACKPRESSURE_NS_MAX (10 * SEC_NS) /* for one write */

struct repl_source *group_source(const struct group *g, uint32_t site)
{
	for (uint32_t i = 0; i < GROUP_SOURCES_MAX && site != 0; i++)
		if (g->send.sources[i].site == site)
			return g->send.sources[i].source;
	return NULL;
}

void group_sources_record(struct group *g, struct record *rec)
{
	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++)
		if (g->send.sources[i].site != 0)
			repl_source_record(g->send.sources[i].source, rec);
}

void group_sources_commit(struct group *g, struct lsn commit)
{
	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++)
		if (g->send.sources[i].site != 0)
			repl_source_commit(g->send.sources[i].source, commit);
}

bool group_mark(const struct group *g, uint32_t site, struct lsn *ret_durable)
{
	for (uint32_t i = 0; i < SITES_MAX && g->meter.marks[i].site != 0; i++) {
		if (g->meter.marks[i].site != site)
			continue;
		*ret_durable = g->meter.marks[i].durable;
		return true;
	}
	return false;
}

void group_mark_set(struct group *g, uint32_t site, struct lsn durable)
{
	uint32_t m = 0;

	while (m < SITES_MAX && g->meter.marks[m].site != 0 && g->meter.marks[m].site != site)
		m++;
	if (m < SITES_MAX)
		g->meter.marks[m] = (struct group_mark){site, durable};
}

void group_sources_mark(struct group *g, struct lsn commit)
{
	struct lsn least = commit;

	lag_note(&g->meter.lag, commit, clock_now(g->c->env->clock), clock_wall(g->c->env->clock));
	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++) {
		struct repl_source_status ss;

		if (g->send.sources[i].site == 0)
			continue;
		repl_source_status(g->send.sources[i].source, &ss);
		if (ss.state != REPL_STREAMING && ss.state != REPL_CATCHING_UP)
			continue; /* as it was: it still has its last consistent point */
		group_mark_set(g, g->send.sources[i].site, ss.durable);
	}
	for (uint32_t i = 0; i < SITES_MAX && g->meter.marks[i].site != 0; i++)
		if (vg_site_index(&g->view, g->meter.marks[i].site) >= 0)
			least = lsn_min(least, g->meter.marks[i].durable);
	/* A replica without a mark may be receiving a copy that ends at any of the samples. */
	for (const struct vg_site *s = g->view.site; s < g->view.site + g->view.site_count; s++)
		if (s->mode != VG_SITE_SYNC && !group_mark(g, s->id, &(struct lsn){0}))
			return;
	lag_forget(&g->meter.lag, least);
}

void group_mark_forget(struct group *g, uint32_t site)
{
	uint32_t kept = 0;

	for (uint32_t i = 0; i < SITES_MAX; i++)
		if (g->meter.marks[i].site != site &&
		    vg_site_index(&g->view, g->meter.marks[i].site) >= 0)
			g->meter.marks[kept++] = g->meter.marks[i];
	memset(g->meter.marks + kept, 0, (SITES_MAX - kept) * sizeof(g->meter.marks[0]));
}

void meter_forget_removed_sites(struct group *g)
{
	group_mark_forget(g, 0);
}

void meter_reset(struct group *g)
{
	memset(&g->meter, 0, sizeof(g->meter));
}

void meter_clear_latencies(struct group *g, const struct sync_peer *p)
{
	memset(g->meter.acks[p - g->peers], 0, sizeof(g->meter.acks[0]));
	g->meter.waits[p - g->peers].total_ns = 0;
}

static struct mono_ns excuse(struct mono_ns since, uint64_t until)
{
	if (since.v == 0 || until <= since.v || until - since.v > BACKPRESSURE_NS_MAX)
		return since;
	return (struct mono_ns){until};
}

struct mono_ns flow_waiting_since(const struct group *g, const struct sync_peer *p,
				  struct mono_ns since)
{
	const struct flow *f = &p->flow;

	if (SEEDED_BUG(g->c->o.mutant, RULES_MUTANT_UNSCHEDULED))
		return since;
	return excuse(since, max_u64(f->peer_full_at.v, f->progress.at.v));
}

void slow_peer_note(struct group *g, const struct sync_peer *p, enum io_stage stage,
		    const struct flight *f)
{
	uint64_t now = clock_now(g->c->env->clock).v;
	uint64_t ns = now - excuse(f->at, p->flow.peer_full_at.v).v;

	/* Queues, and the packet loss that they cause, are not its fault. */
	if (stage == IO_STAGE_REMOTE && (f->queued_at_peer || p->flow.progress.backlog))
		ns = min_u64(ns, p->flow.progress.base_ns);
	hist_record(&g->meter.acks[p - g->peers][stage == IO_STAGE_REMOTE], ns);
	if (stage == IO_STAGE_REMOTE)
		slow_wait_add(&g->meter.waits[p - g->peers], ns, now);
}
