/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/group/ping.c
 * Purpose.     Leases: a primary's pings, their answers, what a strict read needs of them, doubts about the clock.
 * Invariants.  R2  A lease is granted only by rules_ping.
 *              PG1 The mark of a ping (link_msg.sent) is greater than that of every ping before it.
 *              PG2 A read that needs a confirmation is answered when a ping sent after it came was granted: marks are compared,
 *                  no times, for the clock may have stood still meanwhile.  A site alone in the in-sync set needs none.
 *              PG3 One ping at a time is sent for the reads of a group; what comes meanwhile goes with the next.
 *              PG4 A lease that was granted before a doubt is void.
 *              PG5 A group in which nothing changes by a ping or its answer is not stepped for it: there may be a thousand.
 *                 A primary is, when half of the lease it knows of is over.
 * Failure.     A ping that is lost or refused: the next one of the timer asks again.
 */
#include <string.h>

#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/shard/group/features.h"

#define W_PING 1u
#define HURRY_NS (10 * MS_NS)
#define TELL_NS (10 * SEC_NS) /* between two events of doubt */

static void ping_begin(struct conductor *c, struct link_msg *m);
static void ping_add(struct conductor *c, struct group *g, const struct conductor_peer *p,
		     struct link_msg *m);
static void ping_doubt_clock(struct conductor *c);

void ping_asked(struct conductor *c, const struct link_msg *m)
{
	struct link_msg pong = {.kind = LINK_PONG, .sent = m->sent, .lease_ms = m->lease_ms};

	for (uint32_t i = 0; i < m->group_count; i++) {
		const struct link_group *lg = &m->groups[i];
		struct group *g = route_group(c, m, &lg->group);
		struct link_group *out = &pong.groups[pong.group_count];
		struct rules_facts f;

		if (lg->role == 0) {
			if (g != NULL)
				ping_list_withdrawn(g, m);
			continue;
		}
		pong.group_count++;
		*out = *lg;
		out->granted = 0;
		out->cfg = 0;
		if (g == NULL || c->stopping || lg->role != 1)
			continue;
		group_facts(g, &f);
		if (f.view == NULL)
			continue;
		if (m->site == g->view.primary && lg->epoch == g->view.epoch) {
			g->primary.heard = f.now;
			heard_ping(g, lg, false);
			tenure_pinged(g, lg->cfg);
			split_brain_told(g, m->site, lg->granted);
			out->role |= g->features->split.notices | store_move_pinged(g, lg->granted);
			ping_list_accept(g, m, lg, out);
		}
		if (g->open_epoch != 0 && lg->epoch < g->view.last_forced_epoch &&
		    (g->view.flags & VG_FLAG_PLANNED) == 0)
			split_brain_seen(g, m->site, false);
		out->granted = rules_ping(&g->rules, &f, m->site, lg->epoch, m->lease_ms,
					  g->features->tenure.earned != 0 &&
						  g->floor.promise_ms >= c->o.timers.grace_ms);
		out->cfg = g->features->tenure.earned;
		if (vg_is_demoted(&g->view) && !vg_is_sync(&g->view, c->o.site)) {
			const struct vg_view *stored =
				authority_own_view(c->site.authority, &g->uuid);

			out->granted = 0;
			out->cfg = stored != NULL ? stored->cfg : 0;
		}
		if (g->eff.role != RULES_SECONDARY || g->rules.role != RULES_SECONDARY ||
		    !group_follows_quietly(g))
			op_wake(&g->op); /* PG5 */
	}
	(void)!link_reply(c, m, &pong);
}

/* PG5: in sync and served, with nobody waiting for the answer. */
static bool ping_is_routine(const struct group *g)
{
	uint64_t half = g->c->o.timers.lease_ms * MS_NS / 2;

	return g->eff.role == RULES_PRIMARY && g->eff.may_read &&
	       vg_isr_count(&g->view) == vg_copies_max(&g->view) &&
	       g->eff.lease_until.v > clock_now(g->c->env->clock).v + half &&
	       list_empty(&g->io.parked) && g->wish.switch_to == 0 && !g->rules.proposed;
}

void ping_answered(struct conductor *c, const struct link_msg *m)
{
	uint64_t lease_ms = m->lease_ms < c->o.timers.lease_ms ? m->lease_ms : c->o.timers.lease_ms;
	uint64_t now = clock_now(c->env->clock).v;

	if (m->sent.v > c->pings.ping_mark)
		return; /* no ping of ours (PG1) */
	for (uint32_t i = 0; i < m->group_count; i++) {
		const struct link_group *lg = &m->groups[i];
		struct group *g = conductor_group(c, &lg->group);
		struct sync_peer *p = g != NULL ? group_sync_peer(g, m->site) : NULL;

		if (g != NULL && group_link(g, m->site) != repl_link(m->site, m->shard))
			continue;
		if (g != NULL) {
			split_brain_told(g, m->site, lg->role);
			ping_list_answered(g, m, lg);
			store_move_answered(g, m->site, lg->role);
		}
		if (g != NULL && vg_is_demoted(&g->view) && vg_site_index(&g->view, m->site) >= 0)
			g->features->handover.stored_cfg[vg_site_index(&g->view, m->site)] =
				lg->cfg;
		if (g != NULL)
			exchange_answered(g, m->site, lg->cfg);
		if (p == NULL || lg->granted == 0)
			continue; /* J11: an async site's word is no lease */
		p->round_trip_ns = now > m->sent.v ? now - m->sent.v : 0;
		g->lease.round_trip_ns = max_u64(g->peers[0].round_trip_ns, g->peers[1].round_trip_ns);
		p->floor_cfg = lg->cfg;
		if (g->features->tenure.shared != 0) {
			c->stale.tenure_pending = true;
			op_wake(&g->op);
		}
		if (!tenure_trusts(g, m->site))
			continue;
		rules_granted(&g->rules, authority_view(c->site.authority, &g->uuid), m->site,
			      lg->epoch, m->sent, lease_ms);
		if (lg->epoch == g->open_epoch && m->sent.v > p->confirmed)
			p->confirmed = m->sent.v;
		if (!ping_is_routine(g))
			op_wake(&g->op);
	}
}

static void ping_idle_groups(struct conductor *c, struct link_msg *m)
{
	if (m->sent.v < c->pings.next_idle.v || c->stopping)
		return;
	c->pings.next_idle.v = m->sent.v + REPL_QUIET_NS;
	FOR_EACH_LINK(p, c) {
		if (!link_is_quiet(c, p))
			continue;
		m->group_count = 0;
		LIST_FOR_EACH(n, &c->groups) {
			m->group_count += ping_list_idle_entry(container_of(n, struct group, link), p,
							       &m->groups[m->group_count]);
			if (m->group_count < LINK_GROUPS_MAX)
				continue;
			(void)!repl_link_send(c->repl, p->link, m);
			m->group_count = 0;
		}
		if (m->group_count > 0)
			(void)!repl_link_send(c->repl, p->link, m);
	}
}

void pings_send(struct conductor *c)
{
	struct link_msg *m = &c->msg;
	uint64_t sites;

	if (completion_armed(&c->pings.ping.done))
		return; /* not yet time */
	ping_doubt_clock(c);
	room_poll(c);
	health_tick(c);
	ping_begin(c, m);
	sites = ping_list_sites(c);
	FOR_EACH_LINK(p, c) {
		if (!p->up || c->stopping || (sites & site_filter(p->site)) == 0)
			continue;
		m->group_count = 0;
		LIST_FOR_EACH(n, &c->pings.groups)
			ping_add(c, container_of(n, struct group, ping.link), p, m);
		if (m->group_count > 0)
			(void)!repl_link_send(c->repl, p->link, m);
	}
	ping_idle_groups(c, m);
	ping_list_sent(c);
	completion_arm(&c->pings.ping.done, &c->op, W_PING);
	c->pings.ping.deadline.v = clock_now(c->env->clock).v + c->o.timers.ping_ms * MS_NS;
	clock_timer_arm(c->env->clock, &c->pings.ping);
}

/* PG1 */
static void ping_begin(struct conductor *c, struct link_msg *m)
{
	uint64_t now = clock_now(c->env->clock).v;

	c->pings.ping_mark = now > c->pings.ping_mark ? now : c->pings.ping_mark + 1;
	memset(m, 0, sizeof(*m));
	m->kind = LINK_PING;
	m->sent.v = c->pings.ping_mark;
	m->lease_ms = c->o.timers.lease_ms;
}

static void ping_add(struct conductor *c, struct group *g, const struct conductor_peer *p,
		     struct link_msg *m)
{
	struct link_group entry;

	if (!ping_list_entry(g, p, &entry))
		return;
	if (m->group_count == LINK_GROUPS_MAX) {
		(void)!repl_link_send(c->repl, p->link, m);
		m->group_count = 0;
	}
	m->groups[m->group_count++] = entry;
}

void ping_reads(struct group *g)
{
	struct conductor *c = g->c;
	bool waits = group_io_release_reads(g, ping_confirms);

	if (!waits || !g->eff.may_read || g->lease.confirm_asked > ping_confirmed_mark(g) ||
	    c->repl == NULL)
		return; /* PG3 */
	ping_peers(g);
	g->lease.confirm_asked = c->pings.ping_mark;
}

void ping_peers(struct group *g)
{
	struct conductor *c = g->c;

	ping_begin(c, &c->msg);
	FOR_EACH_SYNC_PEER(p, g) {
		c->msg.group_count = 0;
		ping_add(c, g, group_peer(g, p->site), &c->msg);
		if (c->msg.group_count > 0)
			(void)!group_send(g, p->site, &c->msg);
	}
}

void pings_hurry(struct conductor *c)
{
	uint64_t soon = clock_now(c->env->clock).v + HURRY_NS;

	if (!timer_armed(&c->pings.ping) || c->pings.ping.deadline.v <= soon)
		return;
	clock_timer_disarm(c->env->clock, &c->pings.ping);
	completion_arm(&c->pings.ping.done, &c->op, W_PING);
	c->pings.ping.deadline.v = soon;
	clock_timer_arm(c->env->clock, &c->pings.ping);
}

bool ping_asks_anew(const struct group *g)
{
	const struct conductor *c = g->c;

	return !g->eff.may_read && c->pings.doubted.v != 0 &&
	       clock_now(c->env->clock).v < c->pings.doubted.v + c->o.timers.drop_ms * MS_NS;
}

/*
 * This site stood still, or its clocks do not agree on how long: who knows for how long it really was.  Leases are asked
 * for anew, which takes a round trip.
 */
static void ping_doubt_clock(struct conductor *c)
{
	uint64_t now = clock_now(c->env->clock).v, raw = clock_raw(c->env->clock).v;
	uint64_t late = c->pings.ping.deadline.v != 0 && now > c->pings.ping.deadline.v
				? now - c->pings.ping.deadline.v
				: 0;
	uint64_t by_now = now - c->pings.ticked.v, by_raw = raw - c->pings.ticked_raw.v;
	uint64_t apart = by_now > by_raw ? by_now - by_raw : by_raw - by_now;
	uint64_t bound = c->o.timers.lease_ms * MS_NS / 4;
	bool first = c->pings.ticked.v == 0, held = false;

	c->pings.ticked.v = now;
	c->pings.ticked_raw.v = raw;
	if (first || (late <= bound && apart <= bound))
		return;
	session_doubt(c);
	LIST_FOR_EACH(n, &c->groups) {
		struct group *g = container_of(n, struct group, link);

		if (g->open_epoch == 0)
			continue;
		held |= g->eff.lease_until.v !=
			UINT64_MAX; /* a lone primary needs one when its peer is back: PG4 then, too */
		rules_doubt(&g->rules, (struct mono_ns){c->pings.ping_mark});
		op_wake(&g->op);
	}
	if (held)
		c->pings.doubted.v = now;
	if (!held || now < c->pings.doubt_told.v)
		return;
	c->pings.doubt_told.v = now + TELL_NS;
	conductor_event(c, EVENT_ROLE, NULL, "lease", "asked anew", 0,
			(double)(apart > bound ? apart : late) / 1e9,
			apart > bound
				? "this machine's clocks diverged by %llu ms since the last check"
				: "this process or its machine was paused for %llu ms",
			(unsigned long long)((apart > bound ? apart : late) / MS_NS));
}
