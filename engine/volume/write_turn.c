/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Admission of a group's records to the budgets that it shares with other groups.
 *
 * A record needs a turn at each synchronous peer and then at the store.  The group stays first in one
 * queue while it waits in the next; all groups go through them in the same order, so they cannot block
 * each other.  Asynchronous replicas are never asked.
 *
 * A peer that is rejoining is asked like any other once it has been sent the whole journal.  Until
 * then, clients may write a fraction of what it is sent, so its backlog shrinks at any link speed.  In
 * both cases clients keep a minimum rate, which engine/group/flow.c chooses.
 */
#include "engine/volume/write_turn.h"

#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/volume/io.h"

#define REJOIN_CLIENT_PERCENT 40u
#define REJOIN_CREDIT_BYTES ((int64_t)IO_BYTES_MAX) /* the bound on both savings and debt */
#define FLOOR_DEBT_NS (100 * MS_NS) /* after a faster phase, the floor applies this much later */
#define UNSENT_FLIGHTS_MAX 2u	    /* while a peer that writes wait for is reconnecting */
#define FULL_PAUSE_BLOCKS 64u
#define REJOIN_PRIORITY_NS (500 * MS_NS)
#define PAGE_BLOCKS_MAX 4u /* of a database */
#define JOURNALS_PER_PAUSE 4u
#define CROWD_PAUSES_MAX 20u

static struct mono_ns now_of(const struct group *g)
{
	return clock_now(g->c->env->clock);
}

void write_turn_open(struct group *g)
{
	sched_flow_init(&g->io.schedule.flow, &g->c->sched.writes, SCHED_CLIENT, &g->op);
	g->io.schedule.journal.budget = &g->c->sched.writes;
}

void write_turn_reset(struct group *g)
{
	write_turn_leave(g);
	sched_stream_reset(&g->io.schedule.journal);
	memset(g->io.schedule.rejoin, 0, sizeof(g->io.schedule.rejoin));
}

/* --- a peer that is rejoining --- */

static bool is_required(const struct group *g, const struct group_source *s)
{
	return s->site != 0 && site_set_has(&g->eff.ack_sites, s->site);
}

static bool is_rejoining(const struct group *g, const struct group_source *s)
{
	const struct sync_peer *p = group_sync_peer(g, s->site);

	return p != NULL && p->flow.rejoining && !is_required(g, s);
}

static bool rejoin_has_credit(struct group *g, const struct sync_peer *p,
			      const struct repl_source *source)
{
	struct rejoin_credit *c = &g->io.schedule.rejoin[p - g->peers];
	struct repl_source_status status;

	repl_source_status(source, &status);
	c->bytes +=
		(int64_t)(sub_or_zero(status.sent.v, c->earned_at.v) / 100 * REJOIN_CLIENT_PERCENT);
	c->bytes = c->bytes < REJOIN_CREDIT_BYTES ? c->bytes : REJOIN_CREDIT_BYTES;
	c->earned_at = status.sent;
	return c->bytes > 0;
}

static uint64_t floor_bytes_within(const struct sync_peer *p, uint64_t ns)
{
	return (uint64_t)((double)p->flow.floor_bytes_s * (double)ns / (double)SEC_NS);
}

/* When the clients will have fallen to their minimum rate. */
static struct mono_ns rejoin_floor_due(const struct group *g, const struct sync_peer *p)
{
	const struct rejoin_credit *c = &g->io.schedule.rejoin[p - g->peers];

	assert(p->flow.floor_bytes_s > 0);
	return (struct mono_ns){c->floor_debt_at.v +
				c->floor_debt_bytes * SEC_NS / p->flow.floor_bytes_s};
}

static void rejoin_spend(struct group *g, const struct sync_peer *p, uint64_t bytes,
			 struct mono_ns now)
{
	struct rejoin_credit *c = &g->io.schedule.rejoin[p - g->peers];
	uint64_t repaid = floor_bytes_within(p, now.v - c->floor_debt_at.v);

	c->bytes -= (int64_t)bytes;
	c->bytes = c->bytes > -REJOIN_CREDIT_BYTES ? c->bytes : -REJOIN_CREDIT_BYTES;
	c->floor_debt_bytes = bytes + min_u64(sub_or_zero(c->floor_debt_bytes, repaid),
					      floor_bytes_within(p, FLOOR_DEBT_NS));
	c->floor_debt_at = now;
}

/* --- taking a turn --- */

static bool budget_admits(struct group *g, struct sched_flow *flow, struct write_turn *turn)
{
	struct mono_ns now = now_of(g);
	bool admits;

	if (SEEDED_BUG(g->c->o.mutant, RULES_MUTANT_UNSCHEDULED))
		return true;
	admits = turn->sparse_only ? sched_admits_sparse(flow->budget, now)
				   : sched_flow_has_turn(flow, now);
	turn->blocks = (uint32_t)min_u64(
		turn->blocks, turn->sparse_only
				      ? SEAL_EAGER_BLOCKS
				      : sched_piece_bytes(flow->budget, now) / BLOCK_BYTES);
	return admits;
}

/* A group finds out that a peer or a disk has hung only by having a record outstanding there. */
static bool budget_admits_one(struct group *g, struct sched_flow *flow, struct write_turn *turn)
{
	if (budget_admits(g, flow, turn))
		return true;
	if (turn->sparse_only || g->io.flight_count > 0 ||
	    !sched_is_stalled(flow->budget, now_of(g)))
		return false;
	turn->class = SCHED_SPARSE;
	turn->blocks = SCHED_PIECE_BYTES_MIN / BLOCK_BYTES;
	return true;
}

static bool rejoining_peer_admits(struct group *g, uint32_t slot, struct write_turn *turn)
{
	const struct sync_peer *p = group_sync_peer(g, g->send.sources[slot].site);
	struct repl_source *source = g->send.sources[slot].source;
	struct sched_flow *flow = repl_source_write_flow(source);
	bool at_head = repl_source_is_at_head(source, group_local_status(g).tail);
	struct mono_ns now = now_of(g), floor_due = rejoin_floor_due(g, p);

	if (at_head && budget_admits(g, flow, turn))
		return true;
	if (!at_head)
		sched_flow_leave(flow);
	turn->unadmitted |= 1u << slot;
	if ((!at_head && rejoin_has_credit(g, p, source)) || now.v >= floor_due.v ||
	    (turn->sparse_only && p->flow.rejoin_paused))
		return true;
	turn->retry_at = floor_due;
	if (!at_head && flow->budget != NULL)
		flow->budget->rejoin_until.v = now.v + REJOIN_PRIORITY_NS;
	g->io.schedule.rejoin_at = now;
	return false;
}

static bool peer_admits(struct group *g, uint32_t slot, struct write_turn *turn)
{
	const struct group_source *s = &g->send.sources[slot];

	if (is_rejoining(g, s))
		return rejoining_peer_admits(g, slot, turn);
	if (is_required(g, s) && repl_source_is_at_head(s->source, (struct lsn){0}))
		return budget_admits_one(g, repl_source_write_flow(s->source), turn);
	sched_flow_leave(repl_source_write_flow(s->source));
	return true;
}

/* The slot of the source with the lowest site above `site`; GROUP_SOURCES_MAX if there is none. */
static uint32_t next_source(const struct group *g, uint32_t site)
{
	const struct group_source *sources = g->send.sources;
	uint32_t best = GROUP_SOURCES_MAX;

	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++)
		if (sources[i].site > site &&
		    (best == GROUP_SOURCES_MAX || sources[i].site < sources[best].site))
			best = i;
	return best;
}

static void leave_after(struct group *g, uint32_t site)
{
	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++)
		if (g->send.sources[i].site > site)
			sched_flow_leave(repl_source_write_flow(g->send.sources[i].source));
	sched_flow_leave(&g->io.schedule.flow);
}

void write_turn_leave(struct group *g)
{
	leave_after(g, 0);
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
	uint32_t site = 0, slot;
	bool admitted = now_of(g).v >= paused_until.v;

	if (!admitted)
		turn->retry_at = paused_until;
	admitted = admitted && (g->io.flight_count < UNSENT_FLIGHTS_MAX || !awaits_session(g));
	while (admitted && (slot = next_source(g, site)) < GROUP_SOURCES_MAX) {
		site = g->send.sources[slot].site;
		admitted = peer_admits(g, slot, turn);
	}
	if (admitted)
		return budget_admits_one(g, &g->io.schedule.flow, turn);
	if (!turn->sparse_only)
		leave_after(g, site);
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

/* Slow writers down smoothly while a journal fills, here or at the peer. */
static void pause_for_journals(struct group *g, const struct write_turn *turn, uint32_t blocks)
{
	struct write_schedule *w = &g->io.schedule;
	struct mono_ns now = now_of(g);
	uint64_t ns = 1000ull * replica_delay_us(group_replica(g));
	uint64_t crowd = replica_busy_journals(group_replica(g)) / JOURNALS_PER_PAUSE;

	FOR_EACH_SYNC_PEER(p, g) {
		ns = max_u64(ns, 1000ull * p->flow.peer_delay_us);
	}
	if (!sched_volumes_contend(&g->c->sched.contention, now))
		w->paused_until.v = w->sparse_paused_until.v = now.v + ns;
	else if (turn->sparse_only) /* it is not the one that fills the journal */
		w->sparse_paused_until.v = now.v + ns * blocks / FULL_PAUSE_BLOCKS;
	else
		w->paused_until.v = now.v + ns;
	/* Groups pause side by side, so many of them must pause longer to get the same total rate. */
	ns *= min_u64(crowd, CROWD_PAUSES_MAX);
	if (!turn->sparse_only)
		w->paused_until.v += ns;
	else if (blocks * g->io.flight_count > PAGE_BLOCKS_MAX)
		w->sparse_paused_until.v += ns * blocks / FULL_PAUSE_BLOCKS;
}

void write_turn_used(struct group *g, const struct write_turn *turn, const struct flight *f)
{
	uint64_t bytes = f->end.v - f->record->view.begin.v;
	/* The group takes the turns of all its busy volumes; fair.c divides them. */
	uint64_t cost_bytes = bytes / max_u64(g->io.schedule.writers, 1);

	g->meter.written_bytes += bytes;
	replica_set_writers(group_replica(g), g->io.schedule.writers);
	pause_for_journals(g, turn, f->blocks);
	FOR_EACH_SYNC_PEER(p, g) {
		if (p->flow.rejoining)
			rejoin_spend(g, p, bytes, now_of(g));
	}
	if (turn->sparse_only)
		return;
	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++)
		if (g->send.sources[i].site != 0)
			sched_flow_served(repl_source_write_flow(g->send.sources[i].source),
					  cost_bytes);
	sched_flow_served(&g->io.schedule.flow, cost_bytes);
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
