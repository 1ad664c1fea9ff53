/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A group's part in a move between two stores of one site (rules SM2 to SM4 of engine/daemon/site/README.md).
 *
 * The group sends its replica to the other store as it would to a peer.  For the switch it pauses: a primary
 * stops admitting writes, and a secondary stops following.  Once the copy is equal, the rules propose the
 * view that names the other store as a transition (R7).  A pause that
 * does not lead to a proposal in time ends.
 *
 * The primary would drop a secondary that pauses, so an in-sync secondary first announces the pause in its
 * answers to pings.  The primary then holds writes back, for a bounded time, instead of continuing alone.
 * A primary that has just moved does the same until its peer has found it.
 */
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/shard/group/features.h"
#include "engine/shard/state/move_record.h"

#define PING_STORE_MOVE (1U << 17) /* in `granted` of a PING and `role` of a PONG */
#define PAUSE_NS (400 * MS_NS)
#define ASK_NS SEC_NS
#define ANNOUNCE_NS (4 * SEC_NS) /* so that a secondary without a quorum cannot hold its primary */
#define RELEASE_NS (10 * SEC_NS) /* for the site to take the group away after the switch */
#define HOLD_NS_MIN (2 * SEC_NS)
#define HOLD_DROPS 3u
#define POLL_NS (10 * MS_NS)

static uint64_t now_ns(const struct group *g)
{
	return clock_now(g->c->env->clock).v;
}

static void poll_soon(struct group *g)
{
	g->eff.next.v = min_u64(g->eff.next.v, now_ns(g) + POLL_NS);
}

static bool is_serving(const struct group *g)
{
	return g->open_phase == OPEN_DONE && g->open_epoch == g->view.epoch;
}

static bool is_paused(const struct group *g)
{
	return g->features->store_move.phase >= STORE_MOVE_PAUSING;
}

bool store_move_is_idle(const struct group *g)
{
	return g->features->store_move.stream == NULL && g->features->store_move.snapshot == NULL;
}

/* --- the copy --- */

const char *store_move_obstacle(const struct group *g)
{
	const struct conductor *c = g->c;

	if (c->stopping || c->store_failed || c->stale.older)
		return "its store is out of service";
	if (!g->known.view_seen || g->known.dropped || vg_site_index(&g->view, c->o.site) < 0)
		return "this replica is not part of a registered group; adopt it or delete it";
	if ((g->view.flags & (VG_FLAG_TAKEN | VG_FLAG_GIVEN | VG_FLAG_DEMOTED)) != 0)
		return "it is demoted, or the quorum has yet to register it after a restore or a promotion; see 'twinshore explain'";
	if (g->view.config.relocation.kind != VG_RELOCATION_NONE)
		return "it is being moved or rebuilt between sites; wait for that, or cancel it";
	if (group_replica(g) == NULL || g->follow.forked || damage_in_journal(g))
		return "its replica is missing, damaged or has diverged; see 'twinshore explain'";
	if (is_serving(g) ? g->eff.lacks_copies
			  : !group_streams(g) && !group_receives_snapshots(g) && !is_paused(g))
		return "it is not in sync; wait for its other site, or see 'twinshore explain'";
	return NULL;
}

/* Nothing truncates or replaces the replica before the group's next step. */
static bool may_send(const struct group *g)
{
	if (g->features->store_move.phase == STORE_MOVE_IDLE || store_move_obstacle(g) != NULL)
		return false;
	return is_serving(g) || group_streams(g) || is_paused(g) ||
	       (g->follow.follower == NULL && !g->wait.close_busy);
}

static void close_sources(struct store_move *m)
{
	repl_source_close(&m->stream);
	repl_source_close(&m->snapshot);
}

void store_move_begin(struct group *g)
{
	if (g->features->store_move.phase != STORE_MOVE_IDLE)
		return;
	g->features->store_move.phase = STORE_MOVE_COPYING;
	op_wake(&g->op);
}

void store_move_end(struct group *g)
{
	struct store_move *m = &g->features->store_move;

	close_sources(m);
	if (m->phase != STORE_MOVE_PROPOSED) /* SM3 */
		m->phase = STORE_MOVE_IDLE;
	op_wake(&g->op);
}

void store_move_attach(struct group *g, struct repl *repl, const struct repl_attach *a,
		       struct op *wake)
{
	struct store_move *m = &g->features->store_move;
	struct repl_source **source = a->purpose == REPL_EARLIER ? &m->snapshot : &m->stream;
	struct repl_source_spec spec = {
		.attach = *a,
		.epoch = {g->view.epoch, g->view.primary_incarnation, g->view.primary},
		.replica = group_replica(g),
		.store = g->c->store,
		.wake = wake};

	if (!may_send(g) || a->epoch_number != g->view.epoch ||
	    (a->purpose == REPL_EARLIER &&
	     replica_snapshot_peek(spec.replica, &a->snapshot, &spec.ship.to) < 0)) {
		repl_attach_refuse(repl, a, "the group has changed");
		return;
	}
	repl_source_close(source);
	m->stream_epoch = g->view.epoch;
	if (repl_source_open(repl, &spec, source) == 0) {
		repl_source_limit_pin(*source, true);
		return;
	}
	*source = NULL;
	if (spec.ship.to != NULL)
		replica_snapshot_peeked(&spec.ship.to);
}

uint64_t store_move_feed(struct group *g)
{
	const struct store_move *m = &g->features->store_move;
	struct repl_source_status stream = {0}, snapshot = {0};

	if (m->snapshot != NULL)
		repl_source_status(m->snapshot, &snapshot);
	if (m->stream != NULL) {
		repl_source_commit(m->stream, group_local_status(g).commit);
		repl_source_wake(m->stream);
		repl_source_status(m->stream, &stream);
	}
	return stream.base_bytes_left + snapshot.base_bytes_left;
}

/* --- the pause --- */

static bool may_switch(const struct group *g)
{
	const struct authority *a = g->c->site.authority;

	return may_send(g) && !g->rules.proposed && g->features->tenure.shared == 0 &&
	       (g->eff.role == RULES_SECONDARY || (is_serving(g) && group_is_current(g))) &&
	       !handover_is_running(g) && !group_is_rolling_back(g) && currency_confirms(g) &&
	       authority_may_decide(a, &g->uuid);
}

static void enter(struct group *g, enum store_move_phase phase, uint64_t limit_ns)
{
	g->features->store_move.phase = phase;
	g->features->store_move.until.v = now_ns(g) + limit_ns;
	op_wake(&g->op);
}

bool store_move_pause(struct group *g)
{
	struct store_move *m = &g->features->store_move;

	if (m->phase != STORE_MOVE_COPYING || !may_switch(g))
		return false;
	m->cfg = g->view.cfg;
	m->began.v = now_ns(g);
	if (!is_serving(g) && vg_in_isr(&g->view, g->c->o.site))
		enter(g, STORE_MOVE_ASKING, ASK_NS);
	else
		enter(g, STORE_MOVE_PAUSING, PAUSE_NS);
	return true;
}

enum store_move_pause store_move_pause_state(const struct group *g)
{
	enum store_move_phase phase = g->features->store_move.phase;

	if (phase == STORE_MOVE_PROPOSED)
		return MOVE_PAUSE_PROPOSED;
	if (phase == STORE_MOVE_STILL)
		return MOVE_PAUSE_STILL;
	if (phase == STORE_MOVE_ASKING)
		return MOVE_PAUSE_ASKING;
	return phase == STORE_MOVE_PAUSING ? MOVE_PAUSE_BEGUN : MOVE_PAUSE_NONE;
}

static const struct vg_view *next_view(struct group *g)
{
	const struct store_move *m = &g->features->store_move;
	struct vg_view *v = &g->features->next_view;

	*v = g->view;
	v->cfg++;
	v->site[vg_site_index(v, g->c->o.site)].replica = m->target;
	if (v->primary == g->c->o.site) {
		v->epoch++;
		v->primary_incarnation = m->target_incarnation;
	}
	return v;
}

void store_move_switch(struct group *g, const struct uuid *target, uint64_t incarnation)
{
	struct store_move *m = &g->features->store_move;

	if (m->phase != STORE_MOVE_STILL || !may_switch(g) || g->view.cfg != m->cfg)
		return;
	m->phase = STORE_MOVE_PROPOSED;
	m->target = *target;
	m->target_incarnation = incarnation;
	m->decided.v = 0;
	op_wake(&g->op);
}

static void step_proposed(struct group *g)
{
	struct store_move *m = &g->features->store_move;
	int self = vg_site_index(&g->view, g->c->o.site);

	if (g->view.cfg <= m->cfg)
		return;
	if (m->decided.v == 0)
		m->decided.v = now_ns(g);
	/* If the switch has won, J15 keeps this store from serving.  Following would get it dropped. */
	if (self < 0 || !uuid_equal(&g->view.site[self].replica, &m->target) ||
	    now_ns(g) >= m->decided.v + RELEASE_NS) {
		close_sources(m);
		enter(g, STORE_MOVE_IDLE, 0);
	}
}

static void step_pause(struct group *g, const struct rules_facts *f)
{
	struct store_move *m = &g->features->store_move;
	const struct replica_status st = group_local_status(g);

	if (now_ns(g) >= m->until.v || g->view.cfg != m->cfg || !may_switch(g))
		enter(g, STORE_MOVE_COPYING, 0);
	else if (m->phase == STORE_MOVE_PAUSING && st.durable.v == st.tail.v &&
		 (is_serving(g) ? f->drained : !f->local_io && earlier_stop(g)))
		m->phase = STORE_MOVE_STILL;
}

/* --- the primary's hold --- */

static uint64_t hold_ns(const struct group *g)
{
	return max_u64(HOLD_NS_MIN, HOLD_DROPS * g->c->o.timers.drop_ms * MS_NS);
}

static bool is_held_for(const struct group *g, uint32_t site, uint64_t ns)
{
	const struct sync_peer *p = group_sync_peer(g, site);

	return p != NULL && p->store_move.since.v != 0 && now_ns(g) < p->store_move.since.v + ns;
}

bool store_move_holds_peer(const struct group *g, uint32_t site)
{
	return is_held_for(g, site, hold_ns(g));
}

void store_move_open(struct group *g, struct rules_opts *opts)
{
	if (move_record_get(g->c->store, &g->uuid).stage != MOVE_ARRIVED)
		return;
	opts->boot.v = now_ns(g); /* R3: the other store may have just granted a lease */
	g->features->store_move.arrived = opts->boot;
}

uint32_t store_move_ping_flags(const struct group *g, uint32_t site)
{
	return is_held_for(g, site, hold_ns(g) / 2) ? PING_STORE_MOVE : 0;
}

uint32_t store_move_pinged(struct group *g, uint32_t flags)
{
	const struct store_move *m = &g->features->store_move;

	if (m->phase == STORE_MOVE_ASKING && (flags & PING_STORE_MOVE) != 0)
		enter(g, STORE_MOVE_PAUSING, PAUSE_NS);
	return m->phase >= STORE_MOVE_ASKING && now_ns(g) < m->began.v + ANNOUNCE_NS
		       ? PING_STORE_MOVE
		       : 0;
}

void store_move_answered(struct group *g, uint32_t site, uint32_t flags)
{
	struct sync_peer *p = group_sync_peer(g, site);

	if ((flags & PING_STORE_MOVE) == 0 || p == NULL)
		return;
	p->store_move.since.v = now_ns(g);
	p->store_move.cfg = g->view.cfg;
}

static void hold_facts(struct group *g, struct sync_peer *p, struct rules_facts *all)
{
	struct rules_peer_facts *f = &all->peers[p - g->peers];
	bool back = f->up && f->source_ready && !vg_is_replaced(&g->view, p->site, &f->store);
	bool prompt = f->unacked_since.v == 0 ||
		      all->now.v - f->unacked_since.v < g->c->o.timers.drop_ms * MS_NS / 4;

	if (!store_move_holds_peer(g, p->site) || g->view.primary != g->c->o.site ||
	    !vg_in_isr(&g->view, p->site) || (back && prompt && g->view.cfg > p->store_move.cfg)) {
		memset(&p->store_move, 0, sizeof(p->store_move));
		return;
	}
	all->hold_writes |= !back;
	f->moves_store = !SEEDED_BUG(g->c->o.mutant, MOVE_MUTANT_NO_HOLD);
}

/* --- the group's step --- */

/*
 * The primary records the store of any asynchronous replica that it has delivered to.  What it delivered
 * before that replica moved must not count, or it would record the old store again and undo the move.
 */
void store_move_view(struct group *g, const struct vg_view *next)
{
	for (const struct vg_site *s = next->site; s < next->site + next->site_count; s++) {
		int was = vg_site_index(&g->view, s->id);
		struct repl_peer_status link;

		if (s->mode == VG_SITE_SYNC || was < 0 ||
		    uuid_equal(&g->view.site[was].replica, &s->replica) ||
		    group_link_status(g, s->id, &link) < 0 ||
		    (link.up && uuid_equal(&link.store, &s->replica)))
			continue;
		group_source_end(g, s->id);
		ships_forget_delivery(g, s->id);
	}
}

void store_move_facts(struct group *g, struct rules_facts *f)
{
	struct store_move *m = &g->features->store_move;
	const struct shard_map_entry *e = !g->claim.whole && g->c->o.map != NULL
						  ? shard_map_find(g->c->o.map, &g->uuid)
						  : NULL;

	if (f->view == NULL)
		return;
	FOR_EACH_SYNC_PEER(p, g) {
		p->store_move.since.v = max_u64(p->store_move.since.v, m->arrived.v);
		if (p->store_move.since.v != 0)
			hold_facts(g, p, f);
	}
	m->arrived.v = 0;
	f->doubtful_cfg = e != NULL ? e->switch_cfg : 0;
	/* A shipped snapshot replaces the replica without notice. */
	f->stop_following = m->phase != STORE_MOVE_IDLE && group_receives_snapshots(g);
	f->pause |= is_paused(g);
	if (m->phase == STORE_MOVE_PROPOSED && g->view.cfg == m->cfg)
		f->next = next_view(g);
}

void store_move_step(struct group *g, const struct rules_facts *f)
{
	struct store_move *m = &g->features->store_move;

	for (const struct rules_peer_facts *p = f->peers; p < f->peers + VG_PEERS_MAX; p++) {
		if (p->moves_store)
			poll_soon(g);
		if (p->moves_store && p->up && !p->source_ready)
			pings_hurry(
				g->c); /* its new store counts only after several answers (R12) */
	}
	if (m->phase == STORE_MOVE_PROPOSED)
		step_proposed(g);
	else if (m->phase >= STORE_MOVE_ASKING)
		step_pause(g, f);
	if (!store_move_is_idle(g) && (!may_send(g) || m->stream_epoch != g->view.epoch))
		close_sources(m);
	if (m->phase >= STORE_MOVE_ASKING)
		poll_soon(g);
}

void store_move_release(struct group *g)
{
	close_sources(&g->features->store_move);
	g->features->store_move.phase = STORE_MOVE_IDLE;
	g->known.departed = true;
	group_drop(g);
	op_wake(&g->op);
}
