/* SPDX-License-Identifier: Apache-2.0 */
/* tests/sim/auth_faults.c: which fault, when, for how long, and what operators do about it; all by the seed (see auth_sim.h). */
#include "tests/sim/auth_sim.h"

#include <string.h>

#define HELD UINT64_MAX /* down until somebody says so */

static const struct {
	enum auth_kind kind;
	uint32_t weight, ms_min, ms_max;
} menu[] = {
	{AUTH_CRASH_POWER, 12, 20, 4000},
	{AUTH_CRASH_KILL, 12, 20, 3000},
	{AUTH_CRASH_ALL, 4, 20, 2000},
	{AUTH_CRASH_WITNESS, 5, 20, 4000},
	{AUTH_PAUSE, 12, 50, 2500},
	{AUTH_CUT_AB, 9, 50, 4000},
	{AUTH_CUT_ONE, 14, 50, 4000},
	{AUTH_CUT_ALL, 3, 50, 3000},
	{AUTH_CUT_HALVES, 4, 50, 3000},
	{AUTH_CUT_ONE_WAY, 9, 50, 3000},
	{AUTH_LOSS, 5, 200, 4000},
	{AUTH_DELAY, 5, 200, 3000},
	{AUTH_SLOW_DISK, 6, 200, 3000},
	{AUTH_SLOW_QUORUM_DISK, 5, 200, 3000},
	{AUTH_DRIFT, 3, 0, 0},
	{AUTH_CLEAN_STOP, 5, 20, 2000},
	{AUTH_SWITCHOVER, 12, 0, 0},
	{AUTH_TAKE_OVER, 6, 0, 0},
};

/* --- nodes --- */

void auth_node_boot(struct auth_sim *s, uint32_t node)
{
	s->down_until[node] = 0;
	cluster_boot(&s->c, node);
	if (node < AUTH_SITES)
		auth_site_boot(&s->sites[node]);
	world_settle(s->c.world);
}

void auth_node_crash(struct auth_sim *s, uint32_t node, enum world_crash_how how, uint64_t down_ns)
{
	if (!s->c.n[node].node->up)
		return;
	if (node < AUTH_SITES)
		auth_site_crashed(&s->sites[node], how == WORLD_CRASH_POWER);
	cluster_crash(&s->c, node, how);
	s->down_until[node] = down_ns == HELD ? HELD : s->c.world->now + down_ns;
}

/* --- cuts: what is cut follows from the faults that are active --- */

static void cut_pair(struct auth_sim *s, uint32_t a, uint32_t b)
{
	world_cut(s->c.n[a].node, s->c.n[b].node, true);
	world_cut(s->c.n[b].node, s->c.n[a].node, true);
}

static void cut_by(struct auth_sim *s, const struct auth_fault *f)
{
	uint32_t n = s->c.count, one = f->subject % n, other = (one + 1 + f->other % (n - 1)) % n;

	if (f->kind == AUTH_CUT_AB)
		cut_pair(s, 0, 1);
	if (f->kind == AUTH_CUT_ONE_WAY)
		world_cut(s->c.n[one].node, s->c.n[other].node, true);
	for (uint32_t i = 0; i < n; i++)
		for (uint32_t k = 0; k < i; k++)
			if (f->kind == AUTH_CUT_ALL ||
			    (f->kind == AUTH_CUT_ONE && (i == one || k == one)) ||
			    (f->kind == AUTH_CUT_HALVES &&
			     (f->other >> i & 1u) != (f->other >> k & 1u)))
				cut_pair(s, i, k);
}

static void cuts_apply(struct auth_sim *s)
{
	for (uint32_t i = 0; i < s->c.count; i++)
		for (uint32_t k = 0; k < s->c.count; k++)
			if (i != k)
				world_cut(s->c.n[i].node, s->c.n[k].node, false);
	for (uint32_t i = 0; i < AUTH_FAULTS_MAX; i++)
		if (s->faults[i].until != 0)
			cut_by(s, &s->faults[i]);
}

static void links_set(struct auth_sim *s, uint64_t latency, uint64_t jitter)
{
	for (uint32_t i = 0; i < s->c.count; i++)
		for (uint32_t k = 0; k < i; k++)
			world_link_set(s->c.n[i].node, s->c.n[k].node, latency, jitter);
}

static void loss_set(struct auth_sim *s, uint32_t ppm)
{
	s->loss_ppm = ppm;
	for (uint32_t i = 0; i < s->c.count; i++)
		for (uint32_t k = 0; k < s->c.count; k++)
			s->c.world->links[i][k].loss_ppm = i == k ? 0 : ppm;
}

/* --- faults --- */

static void fault_end(struct auth_sim *s, struct auth_fault *f)
{
	uint32_t node = f->subject % s->c.count;

	f->until = 0;
	if (f->kind == AUTH_PAUSE)
		world_resume(s->c.n[node].node);
	else if (f->kind == AUTH_LOSS)
		loss_set(s, 0);
	else if (f->kind == AUTH_DELAY)
		links_set(s, 100000, 50000);
	else if (f->kind == AUTH_SLOW_DISK)
		s->sites[f->subject % AUTH_SITES].slow = 1;
	else if (f->kind == AUTH_SLOW_QUORUM_DISK)
		s->c.n[node].disk->slow = 1;
	else
		cuts_apply(s);
}

/* Faults that go on for a while; false: a single blow. */
static bool fault_lasting(struct auth_sim *s, const struct auth_fault *f)
{
	uint32_t node = f->subject % s->c.count;
	struct prng *p = &s->prng;

	switch ((int)f->kind) {
	case AUTH_PAUSE:
		world_pause(s->c.n[node].node, false);
		return true;
	case AUTH_LOSS:
		loss_set(s, (uint32_t)prng_range(p, 5000, 200000));
		return true;
	case AUTH_DELAY:
		links_set(s, prng_range(p, 1, 60) * MS_NS / 2, prng_range(p, 0, 40) * MS_NS / 2);
		return true;
	case AUTH_SLOW_DISK:
		s->sites[f->subject % AUTH_SITES].slow = (uint32_t)prng_range(p, 10, 500);
		return true;
	case AUTH_SLOW_QUORUM_DISK:
		s->c.n[node].disk->slow = (uint32_t)prng_range(p, 10, 500);
		return true;
	case AUTH_CUT_AB:
	case AUTH_CUT_ONE:
	case AUTH_CUT_ALL:
	case AUTH_CUT_HALVES:
	case AUTH_CUT_ONE_WAY:
		return true;
	default:
		return false;
	}
}

/* An operator at the primary, or at the other one: 4 s is how long such a wish lasts (volume/request_role.c). */
static void ask_role(struct auth_sim *s, enum auth_kind kind, uint32_t group)
{
	const struct auth_truth *t = &s->truth[group];
	uint32_t primary = t->cfgs[t->newest_cfg].primary - 1;
	struct auth_site *x = &s->sites[kind == AUTH_SWITCHOVER ? primary : 1 - primary];
	struct auth_group *g = &x->g[group];
	uint64_t until = auth_site_now(x) + 4 * SEC_NS;

	if (!x->open || x->n->node->paused)
		return;
	if (kind == AUTH_TAKE_OVER)
		g->take_over_until = until;
	else if (g->phase == AUTH_OPEN && vg_isr_count(&g->view) == 2 && x->peer.up)
		g->switch_until = until;
	op_wake(&x->op);
}

static void fault_blow(struct auth_sim *s, const struct auth_fault *f, uint64_t ns)
{
	uint32_t site = f->subject % AUTH_SITES;
	struct prng *p = &s->prng;

	switch ((int)f->kind) {
	case AUTH_CRASH_POWER:
		auth_node_crash(s, site, WORLD_CRASH_POWER, ns);
		break;
	case AUTH_CRASH_KILL:
		auth_node_crash(s, site, WORLD_CRASH_KILL, ns);
		break;
	case AUTH_CRASH_WITNESS:
		auth_node_crash(s, AUTH_SITES + f->other % (s->c.count - AUTH_SITES),
				prng_below(p, 2) ? WORLD_CRASH_POWER : WORLD_CRASH_KILL, ns);
		break;
	case AUTH_CRASH_ALL:
		for (uint32_t i = 0; i < s->c.count; i++)
			if (i < AUTH_SITES || prng_below(p, 2) != 0)
				auth_node_crash(s, i, WORLD_CRASH_POWER,
						prng_below(p, 2) ? ns : prng_below(p, ns + 1));
		break;
	case AUTH_DRIFT:
		world_set_drift(s->c.n[f->subject % s->c.count].node,
				(int32_t)prng_range(p, 0, 2000) - 1000);
		break;
	case AUTH_CLEAN_STOP:
		if (s->sites[site].open && !s->sites[site].stopping) {
			s->sites[site].stopping = true;
			op_wake(&s->sites[site].op);
		}
		break;
	case AUTH_SWITCHOVER:
	case AUTH_TAKE_OVER:
		ask_role(s, f->kind, f->other % AUTH_GROUPS);
		break;
	default:
		break;
	}
}

static void fault_begin(struct auth_sim *s)
{
	struct auth_fault *f = NULL;
	uint32_t total = 0, k = 0;
	uint64_t pick, ns;

	for (uint32_t i = 0; i < AUTH_FAULTS_MAX && f == NULL; i++)
		if (s->faults[i].until == 0)
			f = &s->faults[i];
	if (f == NULL)
		return;
	for (uint32_t i = 0; i < ARRAY_COUNT(menu); i++)
		total += menu[i].weight;
	for (pick = prng_below(&s->prng, total); pick >= menu[k].weight; k++)
		pick -= menu[k].weight;
	if (s->faults_begun++ == 0)
		k = seed_kind(s->c.world->seed, ARRAY_COUNT(menu));
	f->kind = menu[k].kind;
	f->subject = (uint32_t)prng_below(&s->prng, 60);
	f->other = (uint32_t)prng_below(&s->prng, 60);
	ns = prng_range(&s->prng, menu[k].ms_min, menu[k].ms_max) * MS_NS;
	if (prng_below(&s->prng, 3) == 0)
		ns /= 8;
	s->kinds[f->kind]++;
	auth_say(s, "fault: kind %d subject %u, %u for %llu ms", (int)f->kind, f->subject, f->other,
		 (unsigned long long)(ns / MS_NS));
	if (!fault_lasting(s, f)) {
		fault_blow(s, f, ns);
		return;
	}
	f->until = s->c.world->now + ns + 1;
	cuts_apply(s);
}

/* --- an operator forces a site: the only one in isr is down, and is kept down until it is decided --- */

static void force_choose(struct auth_sim *s)
{
	uint32_t i = (uint32_t)prng_below(&s->prng, AUTH_GROUPS);
	const struct auth_truth *t = &s->truth[i];
	const struct auth_cfg *c = &t->cfgs[t->newest_cfg];
	uint32_t lost = c->primary - 1;

	if (c->isr == 3 || s->c.n[lost].node->up || s->down_until[lost] == HELD ||
	    !s->sites[1 - lost].open)
		return;
	auth_say(s, "an operator forces site %u for group %u", 2 - lost, i);
	s->down_until[lost] = HELD;
	s->force_group = i;
	s->force_site = 2 - lost;
	s->force_next = 0;
}

static void force_tick(struct auth_sim *s)
{
	struct auth_site *x = &s->sites[s->force_site - 1];
	const struct auth_truth *t = &s->truth[s->force_group];
	struct vg_cmd cmd = {.kind = VG_FORCE, .from = x->id, .site = x->id};
	const struct vg_view *v;

	if (t->cfgs[t->newest_cfg].primary == x->id) { /* decided */
		s->down_until[2 - s->force_site] = s->c.world->now;
		s->force_site = 0;
		return;
	}
	if (!x->open || x->n->node->paused || s->c.world->now < s->force_next)
		return;
	v = authority_view(x->n->authority, &t->vg);
	if (v == NULL || v->cfg != t->newest_cfg)
		return;
	cmd.vg = v->vg;
	cmd.cfg = v->cfg;
	cmd.incarnation = x->incarnation;
	(void)authority_propose(x->n->authority, &cmd, 1);
	s->force_next = s->c.world->now + 100 * MS_NS;
	world_settle(s->c.world);
}

/* --- the supervisor --- */

static void nodes_tick(struct auth_sim *s)
{
	for (uint32_t i = 0; i < s->c.count; i++) {
		struct cluster_node *n = &s->c.n[i];

		if (!n->node->up && s->down_until[i] <= s->c.world->now)
			auth_node_boot(s, i);
		if (i < AUTH_SITES && n->node->up && s->sites[i].stopped && !n->node->paused)
			auth_node_crash(s, i, WORLD_CRASH_KILL, prng_below(&s->prng, 2000) * MS_NS);
	}
}

void auth_faults_tick(struct auth_sim *s)
{
	nodes_tick(s);
	if (s->force_site != 0)
		force_tick(s);
	for (uint32_t i = 0; i < AUTH_FAULTS_MAX; i++)
		if (s->faults[i].until != 0 && s->c.world->now >= s->faults[i].until)
			fault_end(s, &s->faults[i]);
	if (!s->faults_on || s->c.world->now < s->fault_next)
		return;
	if (s->force_site == 0 && s->change == AUTH_NO_CHANGE && prng_below(&s->prng, 6) == 0)
		force_choose(s);
	fault_begin(s);
	s->fault_next = s->c.world->now + prng_below(&s->prng, 2 * s->fault_every);
}

void auth_faults_heal(struct auth_sim *s)
{
	s->faults_on = false;
	for (uint32_t i = 0; i < AUTH_FAULTS_MAX; i++)
		if (s->faults[i].until != 0)
			fault_end(s, &s->faults[i]);
	for (uint32_t i = 0; i < s->c.count; i++)
		if (!s->c.n[i].node->up && s->down_until[i] != HELD)
			s->down_until[i] = s->c.world->now;
}
