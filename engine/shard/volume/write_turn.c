/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Admission of a group's records to the budgets that it shares with other groups.
 *
 * A record needs the store's budget and that of each synchronous peer.  Asynchronous replicas are never asked.
 * For a peer that is rejoining, clients keep a minimum rate, which engine/shard/group/flow.c chooses.
 */
#include "engine/shard/volume/write_turn.h"

#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/shard/volume/io.h"

#define UNSENT_FLIGHTS_MAX 2u /* while a peer that writes wait for is reconnecting */

static struct mono_ns now_of(const struct group *g)
{
	return clock_now(g->c->env->clock);
}

void write_turn_open(struct group *g)
{
	sched_flow_init(&g->io.schedule.flow, &g->c->sched.writes, SCHED_CLIENT, &g->io.op);
	g->io.schedule.journal.budget = &g->c->sched.writes;
}

void write_turn_reset(struct group *g)
{
	write_turn_leave(g);
	sched_stream_reset(&g->io.schedule.journal);
}

static bool is_required(const struct group *g, const struct group_source *s)
{
	return s->site != 0 && site_set_has(&g->eff.ack_sites, s->site);
}

static bool is_rejoining(const struct group *g, const struct group_source *s)
{
	const struct sync_peer *p = group_sync_peer(g, s->site);

	return p != NULL && p->flow.rejoining && !is_required(g, s);
}

void write_turn_leave(struct group *g)
{
	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++)
		if (g->send.sources[i].site != 0)
			sched_flow_leave(repl_source_write_flow(g->send.sources[i].source));
	sched_flow_leave(&g->io.schedule.flow);
}

/* False if the record does not need this source's budget. */
static bool describe_need(struct group *g, const struct group_source *s, bool sparse,
			  struct sched_need *ret)
{
	*ret = (struct sched_need){.flow = repl_source_write_flow(s->source)};
	if (is_rejoining(g, s)) {
		const struct flow *f = &group_sync_peer(g, s->site)->flow;

		ret->floor_bytes_s = f->floor_bytes_s;
		ret->deferred = !repl_source_is_at_head(s->source, group_local_status(g).tail);
		ret->optional = sparse && f->rejoin_paused;
		return true;
	}
	if (is_required(g, s) && repl_source_is_at_head(s->source, (struct lsn){0}))
		return true;
	sched_flow_leave(ret->flow);
	return false;
}

static bool budgets_admit(struct group *g, struct write_turn *turn)
{
	struct sched_request *r = &turn->request;
	uint32_t slots[SCHED_NEEDS_MAX];
	bool admitted;

	static_assert(GROUP_SOURCES_MAX < SCHED_NEEDS_MAX, "each source and the store");
	r->sparse = turn->sparse_only;
	r->only = g->io.flight_count == 0;
	if (SEEDED_BUG(g->c->o.mutant, RULES_MUTANT_NO_GRANTS))
		r->mutant = SCHED_MUTANT_NO_GRANTS;
	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++)
		if (g->send.sources[i].site != 0 &&
		    describe_need(g, &g->send.sources[i], r->sparse, &r->needs[r->count]))
			slots[r->count++] = i;
	r->needs[r->count++] = (struct sched_need){.flow = &g->io.schedule.flow};
	admitted = sched_admit(r, now_of(g));
	for (uint32_t i = 0; i + 1 < r->count; i++)
		turn->unadmitted |= (uint32_t)r->needs[i].bypassed << slots[i];
	turn->retry_at = r->retry_at;
	if (r->retry_at.v != 0)
		g->io.schedule.rejoin_at = now_of(g);
	if (SEEDED_BUG(g->c->o.mutant, RULES_MUTANT_UNSCHEDULED))
		return true;
	turn->blocks = r->piece_bytes / BLOCK_BYTES;
	if (r->probes)
		turn->class = SCHED_SPARSE;
	return admitted;
}

static bool awaits_session(const struct group *g)
{
	for (uint32_t i = 0; i < g->eff.ack_sites.count; i++) {
		uint32_t site = g->eff.ack_sites.ids[i];
		const struct repl_source *source = group_source(g, site);

		if (site != g->c->o.site &&
		    (source == NULL || !repl_source_is_at_head(source, (struct lsn){0})))
			return true;
	}
	return false;
}

static bool take(struct group *g, struct write_turn *turn, struct mono_ns paused_until)
{
	if (now_of(g).v < paused_until.v)
		turn->retry_at = paused_until;
	else if (g->io.flight_count < UNSENT_FLIGHTS_MAX || !awaits_session(g))
		return budgets_admit(g, turn);
	if (!turn->sparse_only)
		write_turn_leave(g);
	return false;
}

bool write_turn_take_sparse(struct group *g, struct write_turn *ret)
{
	*ret = (struct write_turn){
		.class = SCHED_SPARSE, .sparse_only = true, .blocks = RECORD_PAYLOAD_BLOCKS_MAX};
	return take(g, ret, g->io.schedule.sparse_paused_until);
}

bool write_turn_take(struct group *g, struct write_turn *ret)
{
	*ret = (struct write_turn){.class = SCHED_CLIENT, .blocks = RECORD_PAYLOAD_BLOCKS_MAX};
	if (take(g, ret, g->io.schedule.paused_until))
		return true;
	g->io.schedule.busy_at = now_of(g);
	return false;
}

/* If a long delay persists, destaging is still slower than the writers, so each operation costs more and more. */
static uint64_t overload_ns(struct write_schedule *w, uint64_t delay_ns, uint32_t extents,
			    struct mono_ns now)
{
	if (delay_ns < SCHED_OVERLOAD_DELAY_NS || now.v > w->paused_until.v + SCHED_STALL_NS)
		w->overloaded_since = now;
	return min_u64((now.v - w->overloaded_since.v) / SCHED_OVERLOAD_PART * extents,
		       SCHED_STALL_NS / 2);
}

/* Slow writers down smoothly while a journal fills, here or at the peer. */
static void pause_for_journals(struct group *g, const struct write_turn *turn,
			       const struct flight *f)
{
	uint32_t blocks = f->blocks;
	struct write_schedule *w = &g->io.schedule;
	struct mono_ns now = now_of(g);
	uint64_t ns = 1000ull * replica_delay_us(group_replica(g));
	uint64_t crowd = replica_busy_journals(group_replica(g)) / SCHED_JOURNALS_PER_PAUSE;
	uint64_t extra_ns = 0;

	FOR_EACH_SYNC_PEER(p, g) {
		ns = max_u64(ns, 1000ull * p->flow.peer_delay_us);
	}
	w->is_paced = replica_is_paced(group_replica(g));
	if (!turn->sparse_only)
		extra_ns = overload_ns(w, ns, f->record->view.extent_count, now);
	if (!sched_volumes_contend(&g->c->sched.contention, now))
		w->paused_until.v = w->sparse_paused_until.v = now.v + ns;
	else if (turn->sparse_only) /* it is not the one that fills the journal */
		w->sparse_paused_until.v = now.v + ns * blocks / SCHED_FULL_PAUSE_BLOCKS;
	else
		w->paused_until.v = now.v + ns;
	/* Groups pause side by side, so many of them must pause longer to get the same total rate. */
	ns *= min_u64(crowd, SCHED_CROWD_PAUSES_MAX);
	if (!turn->sparse_only)
		w->paused_until.v += max_u64(ns, extra_ns);
	else if (blocks * g->io.flight_count > SCHED_PIECE_BYTES_MIN / BLOCK_BYTES)
		w->sparse_paused_until.v += ns * blocks / SCHED_FULL_PAUSE_BLOCKS;
}

void write_turn_used(struct group *g, const struct write_turn *turn, const struct flight *f)
{
	uint64_t bytes = f->end.v - f->record->view.begin.v;

	g->meter.written_bytes += bytes;
	g->meter.payload_bytes += (uint64_t)f->record->view.payload_blocks * BLOCK_BYTES;
	replica_set_writers(group_replica(g), g->io.schedule.writers);
	pause_for_journals(g, turn, f);
	sched_started(&turn->request, bytes, (uint32_t)max_u64(g->io.schedule.writers, 1),
		      now_of(g));
}

void write_turn_charge(struct group *g, struct flight *f)
{
	struct lsn begin = f->record->view.begin;

	sched_stream_charge(&g->io.schedule.journal, f->class, (uint32_t)(f->end.v - begin.v),
			    f->end.v, f->at);
	f->queued_at_peer = false;
	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++) {
		const struct group_source *s = &g->send.sources[i];
		bool admitted =
			is_required(g, s) || (is_rejoining(g, s) && (f->unadmitted >> i & 1) == 0);

		if (!admitted || !repl_source_is_at_head(s->source, begin))
			continue;
		repl_source_charge(s->source, f->record, f->class);
		f->queued_at_peer |=
			sched_in_flight_bytes(repl_source_write_flow(s->source)->budget) >
			SCHED_UNLOADED_BYTES;
	}
}

void write_turn_durable(struct group *g, struct lsn durable)
{
	(void)sched_stream_acknowledge(&g->io.schedule.journal, durable.v, now_of(g));
}
