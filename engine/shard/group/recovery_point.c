/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lag, recovery point and RPO of asynchronous replicas, at both ends.
 *
 * A replica's recovery point is the latest time up to which it holds every acknowledged write.  The
 * primary derives it from the oldest write that the replica lacks, or from the last shipped snapshot.
 * For writes of an earlier primary it has no times, so the replica states that of its newest record.
 * The replica derives it from the commit positions in the primary's pings and from its newest record,
 * so its recovery point ages while the primary is silent.  Where neither is available, as after a
 * restart, the age is only a lower bound: it can prove that the RPO is missed, never that it is met.
 */
#include "engine/shard/group/recovery_point.h"

#include <stdio.h>
#include <string.h>

#include "engine/base/saturate.h"
#include "engine/base/size.h"
#include "engine/sched/policy/ship.h"
#include "engine/shard/group/features.h"

#define CHECK_NS (250 * MS_NS)
/* An idle group's newest record is old, so a replica gets this long to confirm the new epoch. */
#define CONFIRM_NS (2 * SEC_NS)

static const char *const rpo_words[] = {
	[RPO_OK] = "ok", [RPO_LATE] = "late", [RPO_MISSED] = "missed", [RPO_UNKNOWN] = "unknown"};

struct estimate {
	uint64_t age_ns;
	bool known; /* else age_ns is a lower bound */
	enum rpo_state rpo;
};

static bool is_connected(const struct group *g, uint32_t site)
{
	const struct conductor_peer *p = group_peer(g, site);

	return p != NULL && p->up && !p->gone;
}

/* All stores of the site are connected, but none has the group, as after a reinstallation. */
static bool lacks_group(const struct group *g, uint32_t site)
{
	const struct peer_site *s = conductor_peer(g->c, site);

	if (s == NULL || group_peer(g, site) != &s->nowhere)
		return false;
	for (uint32_t shard = 0; shard < s->shard_count; shard++)
		if (!s->links[shard].up || s->links[shard].gone)
			return false;
	return s->shard_count != 0;
}

static bool hears_primary(const struct group *g)
{
	return is_connected(g, g->view.primary) && g->primary.heard_epoch == g->view.epoch &&
	       clock_now(g->c->env->clock).v <
		       ping_last_heard(g).v + 2 * g->c->o.timers.drop_ms * MS_NS;
}

static bool is_async_replica(const struct group *g)
{
	return g->known.view_seen && vg_site_index(&g->view, g->c->o.site) >= 0 &&
	       !vg_is_sync(&g->view, g->c->o.site);
}

bool recovery_point_is_cut_off(const struct group *g)
{
	return is_async_replica(g) && !hears_primary(g);
}

/* Positions on the two sides of a forced failover cannot be compared. */
static bool shares_history(const struct group *g, const struct replica_status *st)
{
	return st->epoch.number >= g->view.last_forced_epoch ||
	       ((g->view.flags & VG_FLAG_PLANNED) != 0 && st->epoch.number != 0 &&
		(uint32_t)st->content_generation == (uint32_t)g->view.content_generation);
}

void recovery_point_heard(struct group *g)
{
	struct recovery_point *p = &g->features->recovery;
	struct mono_ns now = clock_now(g->c->env->clock);
	struct replica_status st = group_local_status(g);
	struct repl_peer_status link;

	if (!shares_history(g, &st)) {
		p->complete_at.v = p->target_at.v = 0;
		return;
	}
	if (p->target_at.v != 0 && st.durable.v < p->target.v)
		return;
	if (is_async_replica(g) && group_link_status(g, g->view.primary, &link) == 0)
		now.v = sub_or_zero(now.v, link.ping_transit_ns);
	if (st.durable.v >= g->primary.heard_commit.v)
		p->complete_at = now;
	else if (p->target_at.v != 0)
		p->complete_at = p->target_at;
	p->target = g->primary.heard_commit;
	p->target_at = now;
}

static struct estimate judged(const struct group *g, struct estimate e)
{
	uint64_t rpo_ns = g->view.config.rpo_s * SEC_NS;

	if (rpo_ns == 0)
		e.rpo = RPO_OK;
	else if (e.age_ns > rpo_ns)
		e.rpo = RPO_MISSED;
	else if (!e.known)
		e.rpo = RPO_UNKNOWN;
	return e;
}

static struct estimate estimate_here(const struct group *g)
{
	struct replica_status st = group_local_status(g);
	uint64_t now = clock_now(g->c->env->clock).v, wall = clock_wall(g->c->env->clock).v;
	struct estimate e = {.known = g->features->recovery.complete_at.v != 0};

	e.age_ns = now - (e.known ? g->features->recovery.complete_at.v : g->known.born.v);
	if (shares_history(g, &st) && st.newest.v != 0 && st.newest.v <= wall &&
	    (!e.known || wall - st.newest.v < e.age_ns))
		e = (struct estimate){.age_ns = wall - st.newest.v, .known = true};
	return judged(g, e);
}

void recovery_point_attached(struct group *g, const struct repl_attach *a)
{
	struct attached_state *s =
		&g->features->recovery.attached[vg_site_index(&g->view, a->site)];
	bool is_prefix =
		a->known && a->tail.v != 0 && survey_has_history(g, &a->last_epoch, a->tail);
	struct lsn mark;

	if (vg_is_sync(&g->view, a->site))
		return;
	if (group_mark(g, a->site, &mark) && (!is_prefix || a->tail.v < mark.v))
		group_mark_forget(g, a->site); /* it was emptied, or restored from an image */
	if (!is_prefix) {
		s->site = 0;
	} else if (s->site != a->site || s->tail.v != a->tail.v) {
		*s = (struct attached_state){a->site, a->tail, clock_now(g->c->env->clock)};
		if (a->newest.v != 0)
			s->age_ns = sub_or_zero(clock_wall(g->c->env->clock).v, a->newest.v);
	}
}

/* The replica is known to be no older than this. */
static void improve(struct estimate *e, uint64_t age_ns)
{
	e->age_ns = e->known ? min_u64(e->age_ns, age_ns) : age_ns;
	e->known = true;
}

static struct estimate estimate_at(const struct group *g, uint32_t site)
{
	struct mono_ns now = clock_now(g->c->env->clock);
	struct estimate e = {.age_ns = g->features->recovery.primary_since.v != 0
					       ? now.v - g->features->recovery.primary_since.v
					       : 0};
	int index = vg_site_index(&g->view, site);
	const struct attached_state *had = &g->features->recovery.attached[index];
	struct lsn held = had->tail;
	struct ship_status ship;

	if (ships_status(g, site, &ship) && ship.time.v != 0)
		improve(&e, ship.age_ns);
	if (e.known && g->view.site[index].mode == VG_SITE_SNAPSHOT) {
		e.rpo = ship.word == SHIP_LATE ? RPO_LATE : RPO_OK;
		return judged(g, e);
	}
	if ((group_mark(g, site, &held) || had->site == site) &&
	    lag_time(&g->meter.lag, held).v != 0)
		improve(&e, lag_age_ns(&g->meter.lag, held, now));
	if (!e.known && had->site == site && had->age_ns != 0 && now.v >= had->at.v + CONFIRM_NS)
		improve(&e, had->age_ns + (now.v - had->at.v));
	e.rpo = e.age_ns > g->view.config.rpo_s * SEC_NS / 4 * 3 ? RPO_LATE : RPO_OK;
	return judged(g, e);
}

bool recovery_point_age(const struct group *g, uint32_t site, uint64_t *ret_ns)
{
	struct estimate e = estimate_at(g, site);

	*ret_ns = e.age_ns;
	return e.known;
}

void recovery_point_progress(struct group *g)
{
	static const char *const event_words[] = {
		[RPO_OK] = "in time", [RPO_LATE] = "late", [RPO_MISSED] = "missed"};
	struct recovery_point *p = &g->features->recovery;
	struct mono_ns now = clock_now(g->c->env->clock);

	if (g->open_epoch == 0)
		p->primary_since.v = 0;
	else if (p->primary_since.v == 0)
		*p = (struct recovery_point){.primary_since = now,
					     .opened_at = group_local_status(g).tail};
	if (now.v < p->check_at.v || g->known.dropped)
		return;
	p->check_at.v = now.v + CHECK_NS;
	for (uint32_t i = 0; i < SITES_MAX; i++)
		if (vg_site_index(&g->view, p->attached[i].site) != (int)i)
			p->attached[i].site = 0;
	if (g->open_phase == OPEN_DONE)
		transfer_watch_sample(g);
	for (uint32_t i = 0; i < g->view.site_count && g->view.config.rpo_s != 0; i++) {
		const struct vg_site *site = &g->view.site[i];
		struct estimate e;

		if (site->id == g->c->o.site && is_async_replica(g))
			e = estimate_here(g);
		else if (g->open_epoch != 0 && site->mode == VG_SITE_ASYNC)
			e = estimate_at(g, site->id); /* ship.c reports snapshot mode */
		else
			continue;
		if (e.rpo == RPO_UNKNOWN || e.rpo == p->reported[i])
			continue;
		conductor_event(g->c, EVENT_POLICY, g, event_words[p->reported[i]],
				event_words[e.rpo], 0, (double)e.age_ns / 1e9,
				"the recovery point at %s is %s%.1f s old; its RPO is %u s",
				conductor_site_name(g->c, site->id), e.known ? "" : "at least ",
				(double)e.age_ns / 1e9, g->view.config.rpo_s);
		p->reported[i] = e.rpo;
	}
}

static void report(const struct group *g, struct group_peer_status *p, struct estimate e)
{
	p->recovery_time.v = e.known ? clock_wall(g->c->env->clock).v - e.age_ns : 0;
	p->recovery_age_seconds = (double)e.age_ns / 1e9;
	p->rpo_word = g->view.config.rpo_s != 0 ? rpo_words[e.rpo] : "";
	if (g->view.site[vg_site_index(&g->view, p->recovery_site)].mode == VG_SITE_SNAPSHOT)
		p->ship_every_s = g->view.config.ship_every_s;
	p->rpo_missed = e.rpo == RPO_MISSED;
	p->rpo_at_risk = e.rpo != RPO_OK && !p->rpo_missed;
}

static void status_at_primary(const struct group *g, struct group_status *s,
			      struct group_peer_status *p)
{
	struct lsn durable = {0};
	struct estimate e;

	p->lag_unknown = !group_mark(g, p->site, &durable);
	if (p->lag_unknown && g->features->recovery.primary_since.v != 0 &&
	    (p->connected || s->head.v > g->features->recovery.opened_at.v)) {
		/* It has confirmed nothing of this epoch, not even the epoch record. */
		p->lag_bytes = s->head.v - g->features->recovery.opened_at.v + BLOCK_BYTES;
		p->lag_seconds = (double)(clock_now(g->c->env->clock).v -
					  g->features->recovery.primary_since.v) /
				 1e9;
	}
	if (!p->is_async)
		return;
	if (site_set_has(&g->send.paused, p->site))
		p->fault = ASYNC_PAUSED;
	else if (!p->connected)
		p->fault = ASYNC_UNREACHABLE;
	else if (p->missing_bytes != 0)
		p->fault = ASYNC_FULL;
	else if (p->lag_unknown)
		p->fault = ASYNC_INCOMPLETE;
	p->recovery_site = p->site;
	e = estimate_at(g, p->site);
	/* This primary has no times for the writes of earlier epochs, so the recovery point bounds them. */
	if (p->lag_bytes != 0 && e.known && lag_time(&g->meter.lag, durable).v == 0)
		p->lag_seconds = (double)e.age_ns / 1e9;
	report(g, p, e);
}

/* `p` is the primary; its lag fields say how far this site is behind it. */
static void status_at_replica(struct group *g, struct group_status *s, struct group_peer_status *p)
{
	struct replica_status st = group_local_status(g);
	struct estimate e = estimate_here(g);
	struct head head;

	if (heard_newest(g, &head) && head.epoch >= g->view.last_forced_epoch &&
	    shares_history(g, &st) && head.commit.v > st.durable.v) {
		p->lag_bytes = head.commit.v - st.durable.v;
		p->lag_seconds = (double)e.age_ns / 1e9;
	}
	p->durable_known = g->primary.heard_epoch == g->view.epoch;
	p->lag_unknown = !hears_primary(g) || !shares_history(g, &st);
	if (!is_async_replica(g))
		return;
	if (s->state == GROUP_IN_SYNC && (p->lag_bytes != 0 || p->lag_unknown || st.tail.v == 0))
		s->state = GROUP_ASYNC; /* the pair is in sync, but this site is behind it */
	p->connected |= lacks_group(g, p->site);
	if (!hears_primary(g))
		p->fault = p->connected ? ASYNC_SOURCE_IDLE : ASYNC_SOURCE_UNREACHABLE;
	else if (g->features->space.shortage.is)
		p->fault = ASYNC_FULL;
	else if (g->follow.refused.v != 0 && p->lag_bytes != 0 &&
		 (g->follow.follower == NULL || g->follow.follower_state == REPL_ATTACHING) &&
		 g->view.site[vg_site_index(&g->view, g->c->o.site)].mode == VG_SITE_ASYNC)
		p->fault = ASYNC_NOT_SENDING;
	s->outlook.primary_store_down &= p->fault != ASYNC_SOURCE_IDLE;
	p->recovery_site = g->c->o.site;
	report(g, p, e);
}

void recovery_point_status(struct group *g, struct group_status *s)
{
	for (uint32_t i = 0; i < s->peer_count; i++) {
		struct group_peer_status *p = &s->peers[i];

		p->connected = is_connected(g, p->site);
		p->lag_unknown = true;
		if (g->open_epoch != 0)
			status_at_primary(g, s, p);
		else if (p->site == g->view.primary && s->role == GROUP_ROLE_SECONDARY)
			status_at_replica(g, s, p);
		if (g->open_phase == OPEN_DONE)
			transfer_watch_status(g, p);
	}
}
