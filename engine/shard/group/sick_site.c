/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The sick side of a group gives way.
 *
 * A primary that is clearly worse off than a synchronous peer (policy/health.c) asks the rules for an ordinary
 * switchover, which loses nothing (R7).  As soon as it suspects its own network, it stops blaming that peer: it
 * waits longer before it drops it, and slows its clients so that a dropped one catches up.  Neither applies while
 * a client is connected that could not follow.
 *
 * A sick secondary is slow to claim the group, is dropped once it delays a write, and rejoins when it has
 * recovered.  It receives the writes meanwhile.  One that is starved of CPU time is slow to claim too
 * (policy/starvation.c).  All of this changes only when the rules act, not what they allow.
 */
#include "engine/shard/group/sick_site.h"

#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/shard/group/features.h"
#include "engine/shard/group/lost_data.h"
#include "engine/shard/volume/activity.h"

#define PATIENCE_DROPS 6U
#define ATTEMPT_NS (20 * SEC_NS) /* a stalling disk has to drain the writes */
#define ATTEMPT_INTERVAL_NS (2 * ATTEMPT_NS)

static const struct link_health *health_of(const struct group *g, uint32_t site)
{
	static const struct link_health unknown;
	const struct conductor_peer *p = vg_is_sync(&g->view, site) ? group_peer(g, site) : NULL;

	return p != NULL && !p->gone ? &p->health : &unknown;
}

bool group_peer_is_sick(const struct group *g, uint32_t site)
{
	const struct link_health *h = health_of(g, site);

	return health_is_worse(&h->peer, &h->own);
}

struct client_census {
	bool plain, fixed_sites;
};

static void count_client(void *arg, const struct volume_activity *v,
			 const struct client_activity *client)
{
	struct client_census *found = arg;

	if (client == NULL || v->snapshot_uuid != NULL)
		return;
	found->plain |= !client->follows || client->stranded;
	found->fixed_sites |= client->fixed_sites;
}

bool group_clients_would_follow(struct group *g)
{
	struct client_census found = {0};

	activity_visit(g, count_client, &found);
	return !found.plain && !(found.fixed_sites && group_may_relocate(g));
}

static bool could_take_over(const struct group *g, uint32_t site)
{
	const struct link_health *h = health_of(g, site);

	return (health_is_worse(&h->own, &h->peer) || h->own_network_is_suspect) &&
	       !health_is_sick(&h->peer) && !h->peer.on_probation &&
	       !site_set_has(&g->send.paused, site) && loss_digest(g, site) == 0;
}

/* A site in maintenance may be stopped at any time.  One that is being drained is the last choice. */
static uint32_t target_rank(const struct group *g, uint32_t site)
{
	uint32_t willingness;

	if (!could_take_over(g, site))
		return 0;
	willingness = SEEDED_BUG(g->c->o.mutant, HEALTH_MUTANT_ANY_MODE)
			      ? 1
			      : g->c->o.ops->role_willingness(g->c, site);
	return willingness != 0 ? willingness + 2U * vg_in_isr(&g->view, site) : 0;
}

static enum sickness_response respond(struct group *g, uint32_t *ret_target)
{
	bool sick = g->c->health.disk.sick;
	const struct link_health *h;
	uint32_t target = 0, best = 0;

	*ret_target = 0;
	if (g->open_phase != OPEN_DONE || vg_is_demoted(&g->view) || handover_is_running(g))
		return SICKNESS_UNCONCERNED;
	for (const struct vg_site *s = g->view.site; s < g->view.site + g->view.site_count; s++) {
		uint32_t rank = target_rank(g, s->id);

		sick = sick || health_of(g, s->id)->own.network_is_sick;
		if (rank != 0 && rank >= best) {
			target = s->id;
			best = rank;
		}
	}
	if (target == 0 || SEEDED_BUG(g->c->o.mutant, HEALTH_MUTANT_STAY))
		return sick ? SICKNESS_NO_TARGET : SICKNESS_OBSERVING;
	if (g->c->o.keep_sick_primary)
		return sick ? SICKNESS_DISABLED : SICKNESS_OBSERVING;
	if (!group_clients_would_follow(g))
		return sick ? SICKNESS_PLAIN_CLIENT : SICKNESS_OBSERVING;
	*ret_target = target;
	h = health_of(g, target);
	return health_is_worse(&h->own, &h->peer) ? SICKNESS_SWITCHING : SICKNESS_OBSERVING;
}

/* Once proposed, a switchover suspends I/O until the quorum decides. */
static bool can_switch(const struct group *g)
{
	const struct sick_site *s = &g->features->sick;
	const struct authority *a = g->c->site.authority;

	return s->response == SICKNESS_SWITCHING && vg_in_isr(&g->view, s->target) &&
	       authority_may_decide(a, &g->uuid) && !authority_has_lost(a, &g->uuid);
}

static void report(struct group *g, const char *state, const char *outcome, const char *detail)
{
	bool disk = g->c->health.disk.sick;

	conductor_event(g->c, EVENT_ROLE, g, "primary", state, 0, 0, "the %s of %s keeps %s; %s %s",
			disk ? "disk" : "network", conductor_site_name(g->c, g->c->o.site),
			disk ? "stalling" : "losing packets", outcome, detail);
}

void sick_site_progress(struct group *g)
{
	struct sick_site *s = &g->features->sick;
	struct mono_ns now = clock_now(g->c->env->clock);
	enum sickness_response previous = s->response;

	s->response = respond(g, &s->target);
	if (s->response != previous &&
	    (s->response == SICKNESS_DISABLED || s->response == SICKNESS_PLAIN_CLIENT))
		report(g, "slow", "it stays the primary because",
		       s->response == SICKNESS_DISABLED ? "auto_switchover is off"
							: "a client would not follow");
	if (s->response != SICKNESS_SWITCHING || !vg_in_isr(&g->view, s->target))
		s->attempt.v = 0;
	if (!can_switch(g) || (s->attempt.v != 0 && now.v < s->attempt.v + ATTEMPT_INTERVAL_NS))
		return;
	if (!g->c->health.disk.stalling && !health_of(g, s->target)->own_network_is_suspect)
		return; /* the fault may be over */
	s->attempt = now;
	g->c->health.gave_way = true;
	group_switchover_begins(g);
	report(g, "draining", "switching over to", conductor_site_name(g->c, s->target));
}

static bool can_do_without(const struct vg_view *v, uint32_t site)
{
	return v->config.on_peer_loss != VG_PEER_LOSS_STOP &&
	       vg_isr_count(v) - vg_in_isr(v, site) >= v->config.min_isr;
}

static uint64_t patience_ms(const struct conductor_timers *t)
{
	return min_u64(PATIENCE_DROPS * t->drop_ms, t->suspend_max_ms / 2);
}

uint64_t cpu_patience_ms(const struct conductor *c)
{
	if (SEEDED_BUG(c->o.mutant, HEALTH_MUTANT_IGNORE_CPU))
		return 0;
	return starvation_patience_ms(&c->health.cpu, patience_ms(&c->o.timers));
}

static void peer_facts(const struct group *g, struct mono_ns now, struct rules_peer_facts *f)
{
	const struct conductor_timers *t = &g->c->o.timers;
	const struct sick_site *s = &g->features->sick;
	uint32_t peer = f->site;
	const struct link_health *h = health_of(g, peer);
	/* The quick estimate behind network_is_sick also rises now and then under mild loss. */
	uint64_t tolerated_ms = t->slow_ms / 2 + (h->peer.disk_is_sick ? 0 : h->path.retransmit_ms);

	f->preferred = peer != 0 && s->target == peer;
	if ((h->own_network_is_suspect || h->own.network_is_sick) &&
	    (s->target != 0 || g->view.primary == peer))
		f->patience_ms = patience_ms(t);
	/* A lossy session outlasts peer_drop, but the group must not wait for its end. */
	if ((h->path.loss_percent != 0 || h->peer.loss_percent != 0) &&
	    now.v > f->heard.v + (t->drop_ms + f->patience_ms) * MS_NS)
		f->up = false;
	if (g->view.primary == peer)
		f->patience_ms = max_u64(max_u64(f->patience_ms, cpu_patience_ms(g->c)),
					 h->path.link_stall_ms);
	if (g->view.primary == peer && vg_isr_count(&g->view) > 2 && group_has_lost_data(g))
		f->patience_ms =
			max_u64(f->patience_ms, patience_ms(t)); /* the third site is better */
	f->sick = group_peer_is_sick(g, peer) && can_do_without(&g->view, peer);
	if (f->sick && f->unacked_since.v != 0 &&
	    now.v >= f->unacked_since.v + tolerated_ms * MS_NS)
		f->slow = true;
}

void sick_site_facts(const struct group *g, struct rules_facts *f)
{
	const struct sick_site *s = &g->features->sick;

	FOR_EACH_SYNC_PEER(p, g) {
		peer_facts(g, f->now, &f->peers[p - g->peers]);
	}
	if (f->switch_to == 0 && s->attempt.v != 0 && can_switch(g) &&
	    f->now.v < s->attempt.v + ATTEMPT_NS)
		f->switch_to = s->target;
}

/* --- status --- */

static struct group_sickness link_sickness(const struct group *g, uint32_t site)
{
	const struct link_health *h = health_of(g, site);
	bool harmed = !vg_in_isr(&g->view, site) || !vg_in_isr(&g->view, g->c->o.site);
	struct group_sickness s = {.site = site};

	if (h->own.network_is_sick || (h->own_network_is_suspect && harmed)) {
		s.kind = SICKNESS_NETWORK;
		s.site = g->c->o.site;
	} else if (h->peer.disk_is_sick) {
		s.kind = SICKNESS_DISK;
		s.percent = h->peer.stalled_percent;
	} else if (h->peer.network_is_sick) {
		s.kind = SICKNESS_NETWORK;
	} else if (harmed && h->path.drops_large_packets) {
		s.kind = SICKNESS_MTU;
	} else if (harmed && link_is_lossy(h)) {
		s.kind = SICKNESS_PATH;
	}
	return s;
}

struct group_sickness group_sickness(const struct group *g)
{
	const struct disk_health *disk = &g->c->health.disk;
	struct group_sickness s = {0};

	if (g->c->store_failed)
		return s;
	if (disk->sick || (disk->stalling && g->suspension.suspended_since.v != 0 &&
			   g->eff.may_read && g->eff.admit))
		s = (struct group_sickness){.kind = SICKNESS_DISK,
					    .site = g->c->o.site,
					    .percent = disk->stalled_percent};
	for (uint32_t i = 0; i < g->view.site_count && s.kind == SICKNESS_NONE; i++)
		s = link_sickness(g, g->view.site[i].id);
	if (s.kind != SICKNESS_NONE && s.site == g->c->o.site) {
		s.response = g->features->sick.response;
		s.target = g->features->sick.target;
	}
	return s;
}
