/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Faults of a simulated machine that last until they are ended.
 *
 * A machine has one fault at a time.  A periodic one alternates between a bad and a good phase of random
 * lengths.  Network faults apply to all paths of the machine, including those of clients.
 */
#include "tests/sim/lasting_fault.h"

#define TICK_NS (20 * MS_NS)
#define LOSS_PPM 200000U

static const struct {
	const char *name;
	uint32_t bad_ms, good_ms; /* on average; 0: it is not periodic */
} kinds[FAULT_KINDS] = {
	[FAULT_NONE] = {"healthy"},
	[FAULT_DEAD] = {"dead"},
	[FAULT_ISOLATED] = {"isolated"},
	[FAULT_HUNG_DISK] = {"hung disk"},
	[FAULT_STALLING_DISK] = {"stalling disk", 1500, 40},
	[FAULT_LOSSY_CARD] = {"lossy card"},
	[FAULT_FLAPPING_LINK] = {"flapping link", 3000, 6000},
	[FAULT_CRASH_LOOP] = {"crash loop", 2000, 7000},
};

const char *fault_name(enum fault_kind kind)
{
	return kinds[kind].name;
}

enum fault_kind fault_of(const struct lasting_faults *f, const struct pool_node *n)
{
	return f->of[n->node->id].kind;
}

static bool is_cut_off(const struct lasting_fault *f)
{
	return f->active && (f->kind == FAULT_ISOLATED || f->kind == FAULT_FLAPPING_LINK);
}

static bool is_lossy(const struct lasting_fault *f)
{
	return f->active && f->kind == FAULT_LOSSY_CARD;
}

static void update_paths(const struct lasting_faults *f, uint32_t a)
{
	struct world *w = f->pool->w;

	for (uint32_t b = 0; b < w->node_count; b++) {
		struct world_link *out = &w->links[a][b], *in = &w->links[b][a];

		if (a == b)
			continue;
		out->cut = in->cut = is_cut_off(&f->of[a]) || is_cut_off(&f->of[b]);
		out->backs_off = in->backs_off = is_lossy(&f->of[a]) || is_lossy(&f->of[b]);
		out->loss_ppm = in->loss_ppm = out->backs_off ? LOSS_PPM : 0;
	}
}

static void set_phase(struct lasting_faults *all, struct pool_node *n, bool active)
{
	struct lasting_fault *f = &all->of[n->node->id];
	struct world *w = all->pool->w;
	uint64_t ns = (active ? kinds[f->kind].bad_ms : kinds[f->kind].good_ms) * MS_NS;
	bool stops = f->kind == FAULT_DEAD || f->kind == FAULT_CRASH_LOOP;
	bool holds =
		(f->kind == FAULT_HUNG_DISK || f->kind == FAULT_STALLING_DISK) && n->disk != NULL;

	f->active = active;
	f->toggle_at = ns != 0 ? w->now + prng_range(&w->prng_fault, ns / 2, ns * 3 / 2) : 0;
	update_paths(all, n->node->id);
	if (stops && active)
		pool_crash(n, f->kind == FAULT_DEAD ? WORLD_CRASH_POWER : WORLD_CRASH_KILL, 0);
	else if (stops)
		pool_boot(n);
	else if (holds && active)
		n->disk->faults.stuck = true;
	else if (holds)
		sim_disk_unstick(n->disk);
}

void fault_set(struct lasting_faults *f, struct pool_node *n, enum fault_kind kind)
{
	if (fault_of(f, n) == kind)
		return;
	pool_say(f->pool, "%s: %s", n->name, fault_name(kind));
	set_phase(f, n, false);
	f->of[n->node->id].kind = kind;
	set_phase(f, n, true);
}

bool faults_run(struct lasting_faults *f, uint64_t ns)
{
	struct pool *p = f->pool;

	for (uint64_t end = p->w->now + ns; p->w->now < end && pool_run(p, TICK_NS);)
		for (struct pool_node *n = p->nodes; n < p->nodes + p->node_count; n++) {
			const struct lasting_fault *own = &f->of[n->node->id];

			if (own->toggle_at != 0 && p->w->now >= own->toggle_at)
				set_phase(f, n, !own->active);
		}
	return !p->failed;
}
