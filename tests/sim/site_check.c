/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tests/sim/site_check.c: invariants after every event (QUORUM I1 to I10).
 *
 * I1  at most one site serves (open, with a lease or needing none) at a time
 * I2  every member of the committed isr holds everything acknowledged (by LSN; blocks by the oracle)
 * I3  primary in isr, isr not empty, cfg and epoch only grow, one boot of one site per epoch
 * I4, I5 are the oracle's (client.c); I9 is site_sim.c's, after healing
 * I7  floors only grow, also over crashes, and are not above the newest epoch
 * I8  a cfg means the same state at every member
 * I11 each acknowledged change has as many copies as the group's policy demands
 * I12 the watermark of an in-sync site, if it has one, covers everything acknowledged
 */
#include <stdlib.h>
#include <string.h>

#include "engine/quorum/rules/move.h"
#include "engine/store/watermark.h"
#include "tests/sim/site_sim.h"

/* --- I3, I8 --- */

static struct sim_cfg *cfg_find(struct sim *s, uint64_t cfg)
{
	uint32_t lo = 0, hi = s->cfg_count;

	while (lo < hi) {
		uint32_t mid = (lo + hi) / 2;

		if (s->cfgs[mid].cfg < cfg)
			lo = mid + 1;
		else
			hi = mid;
	}
	if (lo < s->cfg_count && s->cfgs[lo].cfg == cfg)
		return &s->cfgs[lo];
	if (s->cfg_count == s->cfg_room) {
		s->cfg_room = s->cfg_room == 0 ? 64 : s->cfg_room * 2;
		s->cfgs = realloc(s->cfgs, s->cfg_room * sizeof(*s->cfgs));
		assert(s->cfgs != NULL);
	}
	memmove(s->cfgs + lo + 1, s->cfgs + lo, (s->cfg_count - lo) * sizeof(*s->cfgs));
	s->cfg_count++;
	s->cfgs[lo] = (struct sim_cfg){.cfg = cfg};
	return &s->cfgs[lo];
}

static void check_epoch_holder(struct sim *s, const struct vg_view *v)
{
	for (uint32_t i = s->epoch_count; i > 0; i--) {
		const struct sim_epoch *e = &s->epochs[i - 1];

		if (e->number != v->epoch)
			continue;
		if (e->site != v->primary || e->incarnation != v->primary_incarnation)
			sim_fail(
				s,
				"I3: epoch %llu has two holders: site %u boot %llu and site %u boot %llu",
				(unsigned long long)v->epoch, e->site,
				(unsigned long long)e->incarnation, v->primary,
				(unsigned long long)v->primary_incarnation);
		return;
	}
	if (s->epoch_count == SIM_EPOCHS_MAX)
		return;
	s->epochs[s->epoch_count++] = (struct sim_epoch){
		.number = v->epoch, .incarnation = v->primary_incarnation, .site = v->primary};
	s->kinds[SIM_EPOCHS]++;
}

static bool was_asked_to_fail_over(const struct sim *s, uint32_t site)
{
	for (const struct sim_site *x = s->sites; x < s->sites + SIM_SITES; x++)
		if (x->id == site && x->role != NULL && x->role->kind == REQUEST_FAILOVER)
			return true;
	return false;
}

static void check_new_cfg(struct sim *s, const struct vg_view *v, struct sim_cfg *c)
{
	*c = (struct sim_cfg){.cfg = v->cfg,
			      .epoch = v->epoch,
			      .incarnation = v->primary_incarnation,
			      .primary = v->primary,
			      .isr = v->isr,
			      .min_isr = v->config.min_isr,
			      .sync_sites = (uint8_t)vg_sync_count(v),
			      .stops = v->config.on_peer_loss == VG_PEER_LOSS_STOP,
			      .taken = (v->flags & VG_FLAG_TAKEN) != 0};
	if (v->isr == 0 || !vg_in_isr(v, v->primary))
		sim_fail(s, "I3: cfg %llu: primary %u is not in isr %x", (unsigned long long)v->cfg,
			 v->primary, v->isr);
	check_epoch_holder(s, v);
	if (v->last_forced_epoch > s->newest.epoch) { /* perhaps claimed again since */
		bool declared = s->force_on || (v->flags & VG_FLAG_PLANNED) != 0; /* or by `promote` */

		/* With --solo lease, a failover that loses nothing needs no option, so I4 still applies. */
		if (!declared && !(s->solo && was_asked_to_fail_over(s, v->primary)))
			sim_fail(s, "I4: nobody forced epoch %llu",
				 (unsigned long long)v->last_forced_epoch);
		if (declared)
			s->acked.v = 0; /* the loss was declared: site_force.c looks at what is lost */
		s->forced_epoch = v->last_forced_epoch;
	}
	if (c != s->cfgs && c[-1].epoch > c->epoch)
		sim_fail(s, "I3: the epoch fell at cfg %llu", (unsigned long long)v->cfg);
	if (v->cfg >= s->newest.cfg) {
		if (s->newest.isr != v->isr)
			s->kinds[SIM_ISR_CHANGES]++;
		s->newest = *c;
	}
}

static void check_view(struct sim_site *x)
{
	struct sim *s = x->sim;
	const struct vg_view *v = authority_view(site_authority(x->site), &s->group);
	struct sim_cfg *c;
	bool taken;

	x->has_view = v != NULL;
	x->isr_index = v != NULL ? vg_site_index(v, x->id) : -1;
	if (v == NULL || v->cfg == x->seen_cfg)
		return;
	if (v->cfg < x->seen_cfg || v->epoch < x->seen_epoch)
		sim_fail(s, "I3: the view of %s went back from cfg %llu epoch %llu to %llu, %llu",
			 x->name, (unsigned long long)x->seen_cfg,
			 (unsigned long long)x->seen_epoch, (unsigned long long)v->cfg,
			 (unsigned long long)v->epoch);
	x->seen_cfg = v->cfg;
	x->seen_epoch = v->epoch;
	if (s->rivals)
		return;
	c = cfg_find(s, v->cfg);
	taken = (v->flags & VG_FLAG_TAKEN) != 0;
	if (c->epoch == 0 || (c->taken != taken && v->epoch > c->epoch))
		check_new_cfg(
			s, v,
			c); /* who was taken may claim again before it hears that the quorum has its word */
	else if (c->taken == taken &&
		 (c->epoch != v->epoch || c->primary != v->primary || c->isr != v->isr ||
		  c->incarnation != v->primary_incarnation))
		sim_fail(s, "I8: cfg %llu is not the same at every member",
			 (unsigned long long)v->cfg);
}

/* --- I1, I2 --- */

static bool probe_site(struct sim_site *x)
{
	return conductor_group_probe(site_conductor(x->site), &x->sim->group, &x->probe) &&
	       x->probe.is_open && x->probe.has_lease;
}

static void check_commit(struct sim_site *x)
{
	struct sim *s = x->sim;
	const struct group_probe *p = &x->probe;

	if (p->is_open && p->epoch >= s->opened_epoch && p->epoch >= s->forced_epoch &&
	    p->commit.v > s->acked.v)
		s->acked = p->commit;
	if (!p->is_open || p->epoch <= s->opened_epoch)
		return;
	s->opened_epoch = p->epoch;
	s->kinds[SIM_OPENS]++;
	if (p->commit.v < s->acked.v)
		sim_fail(s, "I4: %s opened epoch %llu at commit %llu, acknowledged was %llu",
			 x->name, (unsigned long long)p->epoch, (unsigned long long)p->commit.v,
			 (unsigned long long)s->acked.v);
}

/* Once for all checks: they come after every event. */
static void look_at_replica(struct sim_site *x)
{
	struct replica_status st;
	struct replica *r;

	memset(&x->probe, 0, sizeof(x->probe));
	x->serves = probe_site(x);
	x->durable = x->probe.durable;
	x->tail = x->probe.tail;
	x->has_replica = x->probe.incarnation != 0;
	if (x->has_replica)
		return;
	r = sim_site_replica(x); /* the store may have it before the engine has the group */
	x->has_replica = r != NULL;
	if (r == NULL)
		return;
	replica_status(r, &st);
	x->durable = st.durable;
	x->tail = st.tail;
}

/* As of its last run, and while it is up. */
static bool is_serving(const struct sim_site *x)
{
	return x->serving && x->node->up;
}

static void check_clone(struct sim *s)
{
	struct sim_site *clone = &s->sites[SIM_CLONE];

	if (s->has_third || !is_serving(clone) || !clone->serves)
		return;
	for (struct sim_site *x = s->sites; x < s->sites + SIM_SITES; x++)
		if (is_serving(x) && !x->node->paused && probe_site(x) && probe_site(clone))
			sim_fail(s, "I1: the clone of %s serves beside %s", clone->name, x->name);
}

static void check_serving(struct sim *s)
{
	bool serves[SIM_SITES] = {false, false};

	for (uint32_t i = 0; i < SIM_SITES; i++) {
		struct sim_site *x = &s->sites[i];

		if (!is_serving(x) || x->node->paused)
			continue;
		if (x->ran)
			check_commit(x);
		serves[i] = x->serves;
	}
	check_clone(s);
	if (!serves[0] || !serves[1] || s->frozen_clocks || s->force_alive)
		return;
	/* one of them did not run since: its lease may have ended */
	if (probe_site(&s->sites[0]) && probe_site(&s->sites[1]))
		sim_fail(s, "I1: both sites serve: epochs %llu and %llu",
			 (unsigned long long)s->sites[0].probe.epoch,
			 (unsigned long long)s->sites[1].probe.epoch);
}

/* Otherwise a restart could not tell that the disk has lost the last acknowledged write. */
static void check_watermark(struct sim_site *x)
{
	struct replica *r = sim_site_replica(x);
	struct lsn watermark = r != NULL ? watermark_get(r) : (struct lsn){0};

	if (watermark.v != 0 && watermark.v < x->sim->acked.v && !x->put_back && !x->rotten)
		sim_fail(x->sim, "I12: the watermark of %s is %llu, acknowledged is %llu", x->name,
			 (unsigned long long)watermark.v, (unsigned long long)x->sim->acked.v);
}

static void check_isr_holds(struct sim *s)
{
	if (s->rivals)
		return;
	for (uint32_t i = 0; i < SIM_SITES; i++) {
		struct sim_site *x = &s->sites[i];

		if (!is_serving(x) || !x->has_view)
			continue;
		if (x->isr_index < 0 || (s->newest.isr >> x->isr_index & 1u) == 0) {
			x->rotten = false; /* when it is added it has everything again */
			continue;
		}
		if (!x->has_replica)
			continue;
		check_watermark(x);
		if (x->durable.v >= s->acked.v)
			x->rotten = false;
		else if (!x->rotten)
			sim_fail(
				s,
				"I2: %s is in isr (cfg %llu) durable at %llu, acknowledged is %llu",
				x->name, (unsigned long long)s->newest.cfg,
				(unsigned long long)x->durable.v, (unsigned long long)s->acked.v);
	}
}

/* --- I11 --- */

/* Derived from the history of views, not from the engine's own judgment. */
static bool demands_two_copies(const struct sim *s, const struct sim_cfg *now)
{
	if (now->min_isr > 1)
		return true;
	for (uint32_t i = (uint32_t)(now - s->cfgs) + 1; now->stops && i > 0; i--) {
		const struct sim_cfg *c = &s->cfgs[i - 1];

		if (c->epoch != now->epoch || c->sync_sites < 2)
			break; /* a new primary, or a new pair, may begin alone */
		if (__builtin_popcount(c->isr) > 1)
			return true;
	}
	return false;
}

/* A second copy counts only at a site that can be promoted, and I2 checks that such a site has it. */
static void check_copies(struct sim_site *x)
{
	struct sim *s = x->sim;
	bool advanced = x->probe.is_open && x->probe.acknowledged.v > x->acknowledged.v;
	const struct sim_cfg *c;

	x->acknowledged = x->probe.acknowledged;
	if (!advanced || s->rivals || !x->has_view)
		return;
	c = cfg_find(s, x->seen_cfg);
	if (c->epoch == x->probe.epoch && __builtin_popcount(c->isr) < 2 &&
	    demands_two_copies(s, c))
		sim_fail(s, "I11: %s acknowledged LSN %llu alone at cfg %llu, against its policy",
			 x->name, (unsigned long long)x->acknowledged.v,
			 (unsigned long long)c->cfg);
}

/* --- I7 --- */

static void check_floor(struct sim_site *x)
{
	struct store_floor f;

	store_floor_get(site_store(x->site), &x->sim->group, &f);
	if (f.epoch < x->floor.epoch || f.cfg < x->floor.cfg)
		sim_fail(x->sim, "I7: the floor of %s went back from {%llu, %llu} to {%llu, %llu}",
			 x->name, (unsigned long long)x->floor.epoch,
			 (unsigned long long)x->floor.cfg, (unsigned long long)f.epoch,
			 (unsigned long long)f.cfg);
	x->floor = f;
	if (f.epoch > x->sim->newest.epoch && !x->sim->rivals)
		sim_fail(x->sim, "I7: the floor of %s is epoch %llu, the newest committed is %llu",
			 x->name, (unsigned long long)f.epoch,
			 (unsigned long long)x->sim->newest.epoch);
}

/* I8: one leader per term. */
void sim_check_leader(struct sim_site *x)
{
	struct sim *s = x->sim;
	struct member_status st;

	if (!x->node->up || x->node->paused || x->member == NULL ||
	    (x->leader_steps == x->quorum->ready.steps && x->leader_lives == x->node->lives))
		return; /* nor has it become the leader without a step */
	x->leader_steps = x->quorum->ready.steps;
	x->leader_lives = x->node->lives;
	member_status(x->member, &st);
	if (st.state != MEMBER_RUNNING || st.leader != st.self || st.term >= SIM_TERMS_MAX)
		return;
	if (s->leader_of[st.term] != 0 && s->leader_of[st.term] != st.self)
		sim_fail(s, "I8: term %llu has two leaders, %u and %u", (unsigned long long)st.term,
			 s->leader_of[st.term], st.self);
	if (s->leader_of[st.term] == 0)
		sim_say(s, "%s leads in term %llu", x->name, (unsigned long long)st.term);
	s->leader_of[st.term] = (uint8_t)st.self;
}

static bool power_has_failed(const struct sim_site *x)
{
	for (uint32_t i = 0; x->node != NULL && i < x->node->disk_count; i++)
		if (x->node->disks[i]->faults.stopped)
			return true;
	return x->node != NULL && x->node->stopped;
}

static void crash_without_power(struct sim *s)
{
	s->w->power_failed = false;
	for (uint32_t i = 0; i < SIM_NODES; i++) {
		struct sim_site *x = &s->sites[i];

		if (!power_has_failed(x))
			continue;
		/* What it learnt in this very step counts: its floor may be on the disk already. */
		if (s->group_known && sim_site_serving(x))
			check_view(x);
		sim_site_crash(x, WORLD_CRASH_POWER, x->stop_down_ns);
		s->w->power_failed = s->w->power_failed || power_has_failed(x);
	}
}

/* What is checked of a site changes only when its engine has run (a lease ends by itself, and none begins so). */
static bool engines_ran(struct sim *s)
{
	bool any = false;

	for (uint32_t i = 0; i < SIM_NODES; i++) {
		struct sim_site *x = &s->sites[i];
		uint64_t steps = x->engine == NULL ? 0 : x->engine->ready.steps + 1;

		x->ran =
			steps != x->checked_steps ||
			(x->node != NULL && x->node->lives != x->checked_lives) ||
			(x->seen_cfg == 0 && i < SIM_SITES); /* a scenario has it looked at again */
		x->checked_steps = steps;
		x->checked_lives = x->node != NULL ? x->node->lives : 0;
		any = any || x->ran;
	}
	return any;
}

void sim_check(struct world *w, void *ctx)
{
	struct sim *s = ctx;

	if (s->checked_stamp == w->stamp || s->failed)
		return;
	s->checked_stamp = w->stamp;
	if (w->power_failed)
		crash_without_power(s);
	for (uint32_t i = 0; i < s->client_count; i++) {
		if (client_violation(s->clients[i]) != NULL)
			sim_fail(s, "%s", client_violation(s->clients[i]));
	}
	if (!s->group_known || !engines_ran(s))
		return;
	for (uint32_t i = 0; i < SIM_NODES; i++) {
		struct sim_site *x = &s->sites[i];

		if (!x->ran)
			continue;
		x->serving = sim_site_serving(x);
		if (x->serving)
			check_view(x);
	}
	for (uint32_t i = 0; i < SIM_NODES; i++) {
		if (!s->sites[i].ran || !s->sites[i].serving)
			continue;
		check_floor(&s->sites[i]);
		look_at_replica(&s->sites[i]);
		check_copies(&s->sites[i]);
	}
	check_serving(s);
	check_isr_holds(s);
	if (s->has_third)
		sim_third_check(s);
}

bool sim_is_in_sync(struct sim *s)
{
	uint32_t open = 0;

	for (uint32_t i = 0; i < SIM_SITES; i++) {
		struct sim_site *x = &s->sites[i];
		const struct vg_view *v;
		struct group_probe p;

		if (!sim_site_serving(x))
			return false;
		v = authority_view(site_authority(x->site), &s->group);
		if (v == NULL || v->cfg != s->newest.cfg || vg_isr_count(v) != SIM_SITES)
			return false;
		if (conductor_group_probe(site_conductor(x->site), &s->group, &p) && p.is_open &&
		    p.has_lease)
			open++;
	}
	return open == 1;
}
