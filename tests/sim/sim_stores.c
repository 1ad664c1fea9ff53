/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sites with several stores in the simulator.
 *
 * Site a has two or three stores, and b has up to three or is not sharded.  Each group has a client that checks
 * every read.  A run first breaks one store and checks that exactly its groups move, in time.  Overlapping faults
 * follow, then a store is swapped for an empty or stale one.  After every event, no group may be open on two
 * shards of a site or be served by both sites.  In the end each site must serve all acknowledged data.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/runner.h"
#include "tests/sim/stores_site.h"

#define GROUPS 3u
#define VOLUME_BYTES (2u << 20)
#define FAULTS 14u
#define PATIENCE_NS (150 * SEC_NS)
#define DISK_STALL_MS 2000u

struct run {
	struct sim sim;
	struct stores_site sites[SIM_SITES];
	struct uuid groups[GROUPS];
	struct client *clients[GROUPS];
	uint8_t **empty_store; /* the image of one that was just formatted */
	struct conductor_request request;
	struct op op;
};

static uint32_t draw(struct run *r, uint32_t below)
{
	return (uint32_t)prng_below(&r->sim.prng, below);
}

static void before_boot(struct sim_site *x, struct site_opts *opts)
{
	stores_site_boot(&container_of(x->sim, struct run, sim)->sites[x->id - 1], opts);
}

static void after_crash(struct sim_site *x)
{
	if (x->id <= SIM_SITES)
		stores_site_crashed(&container_of(x->sim, struct run, sim)->sites[x->id - 1]);
}

/* The store of a group at a site, or SIM_STORES. */
static uint32_t probe(struct run *r, uint32_t site, uint32_t group, struct group_probe *ret)
{
	uint32_t found = SIM_STORES;

	*ret = (struct group_probe){0};
	for (uint32_t i = 0; i < SIM_STORES; i++) {
		struct conductor *c = stores_site_conductor(&r->sites[site], i);

		if (c == NULL || !conductor_group_probe(c, &r->groups[group], ret))
			continue;
		if (found != SIM_STORES)
			sim_fail(&r->sim, "g%u is open on two shards", group);
		found = i;
	}
	return found;
}

static bool serves(struct run *r, uint32_t site, uint32_t group)
{
	struct group_probe p;

	return probe(r, site, group, &p) != SIM_STORES && p.is_open && p.has_lease;
}

static void check(struct world *w, void *context)
{
	struct run *r = container_of((struct sim *)context, struct run, sim);

	for (uint32_t g = 0; g < GROUPS; g++) {
		if (serves(r, 0, g) + serves(r, 1, g) > 1)
			sim_fail(&r->sim, "both sites serve g%u", g);
		if (r->clients[g] != NULL && client_violation(r->clients[g]) != NULL)
			sim_fail(&r->sim, "g%u: %s", g, client_violation(r->clients[g]));
	}
}

static bool all_in_sync(struct run *r)
{
	struct group_status st;
	uint32_t count = 0;

	for (uint32_t i = 0; i < SIM_SITES * SIM_STORES; i++) {
		struct conductor *c =
			stores_site_conductor(&r->sites[i / SIM_STORES], i % SIM_STORES);

		for (uint32_t k = 0; c != NULL && conductor_group_status(c, k, &st); k++)
			count += st.state == GROUP_IN_SYNC &&
				 strcmp(st.peers[0].state, "streaming") == 0;
	}
	return count == SIM_SITES * GROUPS;
}

static bool all_verified(struct run *r)
{
	for (uint32_t g = 0; g < GROUPS; g++)
		if (!client_verified(r->clients[g]))
			return false;
	return true;
}

static void eventually(struct run *r, bool (*holds)(struct run *r), const char *what)
{
	for (uint64_t end = r->sim.w->now + PATIENCE_NS;
	     sim_run(&r->sim, 500 * MS_NS, NULL) && !holds(r);)
		if (r->sim.w->now > end)
			sim_fail(&r->sim, "waited in vain until %s", what);
}

static void ignore_step(struct op *op)
{
}

static void submit(struct run *r, uint32_t site, uint32_t store)
{
	struct conductor *c = stores_site_conductor(&r->sites[site], store);

	if (c == NULL || r->sim.failed)
		return;
	op_init(&r->op, r->sim.sites[site].engine->env.ready, ignore_step);
	completion_arm(&r->request.done, &r->op, 1);
	conductor_submit(c, &r->request);
	while (sim_run(&r->sim, 20 * MS_NS, NULL) && r->op.waits != 0)
		;
	if (r->request.done.rc < 0)
		sim_fail(&r->sim, "%s: %s", r->request.kind->name, r->request.text);
}

static void create_group(struct run *r, uint32_t g, uint64_t seed)
{
	struct client_opts load = {.address = {"tcp:a:10809", "tcp:b:10809"},
				   .address_count = 2,
				   .bytes = VOLUME_BYTES,
				   .depth = 2,
				   .think_ns = 40 * MS_NS,
				   .timeout_ns = 3 * SEC_NS,
				   .seed = seed + g,
				   .read_percent = 40,
				   .align = 4096,
				   .max_bytes = 16u << 10,
				   .hot_bytes = 128u << 10};
	const struct vg_view *v;

	r->request = (struct conductor_request){.kind = REQUEST_GROUP_CREATE, .name = "v"};
	group_args(&r->request)->sync_site[0] = 'b';
	SET_GROUP_OPTION(&r->request, SOLO)->solo = draw(r, 3) == 0;
	SET_GROUP_OPTION(&r->request, STRICT_READS)->strict_reads = draw(r, 3) == 0;
	snprintf(r->request.group, sizeof(r->request.group), "g%u", g);
	submit(r, 0, g % r->sites[0].count);
	*volume_args(request_of_kind(&r->request, REQUEST_VOLUME_CREATE)) =
		(struct volume_args){VOLUME_BYTES, 4096};
	submit(r, 0, g % r->sites[0].count);
	v = authority_view_by_name(site_authority(r->sim.sites[0].site), r->request.group);
	if (v != NULL)
		r->groups[g] = v->vg;
	snprintf(load.name, sizeof(load.name), "c%u", g);
	snprintf(load.export, sizeof(load.export), "g%u/v", g);
	r->clients[g] = client_new(r->sim.w, &load);
	client_start(r->clients[g]);
}

static struct sim_store *some_store(struct run *r, uint32_t site)
{
	return &r->sites[site]
			.stores[r->sites[site].count != 0 ? draw(r, r->sites[site].count) : 0];
}

static void break_disk(struct run *r, struct sim_disk *disk)
{
	disk->faults.stuck = draw(r, 2) == 0 || disk->faults.stuck;
	disk->faults.fail_nth = !disk->faults.stuck;
	disk->faults.fail_kinds = 1u << DISK_WRITE;
	disk->faults.fail_rc = -ERR_IO;
}

static void repair_site(struct run *r, uint32_t site)
{
	for (uint32_t i = 0; i < SIM_STORES; i++) {
		struct sim_store *store = &r->sites[site].stores[i];

		store->missing = store->deaf = false;
		if (store->disk != NULL) {
			store->disk->faults.fail_nth = 0;
			sim_disk_unstick(store->disk);
		}
	}
	for (uint32_t i = 0; i < SIM_MEMBERS; i++)
		world_cut(r->sim.sites[site].node, r->sim.sites[i].node, false);
	sim_run(&r->sim, 500 * MS_NS, NULL);
	stores_site_reload(&r->sites[site]);
}

static void heal(struct run *r)
{
	repair_site(r, 0);
	repair_site(r, 1);
	eventually(r, all_in_sync, "all groups are in sync");
}

static void one_store_fails_alone(struct run *r)
{
	uint32_t site = r->sites[1].count > 1 ? draw(r, SIM_SITES) : 0;
	struct sim_store *victim = some_store(r, site);
	uint64_t cfg[GROUPS];
	struct group_probe p;

	for (uint32_t g = 0; g < GROUPS; g++)
		cfg[g] = authority_view(site_authority(r->sim.sites[0].site), &r->groups[g])->cfg;
	break_disk(r, victim->disk);
	/* A read may hang four times as long as a write. */
	sim_run(&r->sim, 4 * MS_NS * DISK_STALL_MS + 2 * SEC_NS, NULL);
	for (uint32_t g = 0; g < GROUPS; g++) {
		const struct vg_view *v =
			authority_view(site_authority(r->sim.sites[0].site), &r->groups[g]);
		bool affected = r->sites[site].stores + probe(r, site, g, &p) == victim;

		if (affected ? vg_in_isr(v, site + 1) : v->cfg != cfg[g])
			sim_fail(&r->sim,
				 affected ? "g%u still counts on the broken store"
					  : "g%u was disturbed by another store",
				 g);
		if (client_stats(r->clients[g])->last_ack_at + SEC_NS < r->sim.w->now)
			sim_fail(&r->sim, "g%u is not served after the failure of one store", g);
	}
}

static void random_fault(struct run *r)
{
	enum { CRASH, STOP, MISSING, DISK, DEAF, CUT, REPAIR, KINDS = REPAIR + 3 };
	uint32_t site = draw(r, SIM_SITES), kind = draw(r, KINDS);
	uint64_t down_ns = (50 + draw(r, 2000)) * MS_NS;
	struct sim_store *store = some_store(r, site);
	struct sim_site *x = &r->sim.sites[site];

	sim_say(&r->sim, "fault %u at %s, %s", kind, x->name, store->disk->name);
	store->missing |= kind == MISSING;
	store->deaf |= kind == DEAF;
	if (kind == CRASH || kind == MISSING)
		sim_site_crash(x, draw(r, 2) ? WORLD_CRASH_POWER : WORLD_CRASH_KILL, down_ns);
	else if (kind == STOP)
		sim_site_stop(x, down_ns);
	else if (kind == DISK)
		break_disk(r, store->disk);
	else if (kind == CUT)
		world_cut(x->node, r->sim.sites[draw(r, 2) ? 1 - site : SIM_SITES].node, true);
	else if (kind >= REPAIR)
		repair_site(r, site);
}

static void swap_a_store(struct run *r)
{
	struct sim_site *x = &r->sim.sites[0];
	struct sim_disk *disk = some_store(r, 0)->disk;
	uint8_t **copy = sim_disk_save(disk);

	sim_site_crash(x, WORLD_CRASH_KILL, 2 * SEC_NS);
	heal(r);
	sim_say(&r->sim, "swapping %s", disk->name);
	sim_site_crash(x, WORLD_CRASH_POWER, SEC_NS / 10);
	sim_site_crash(&r->sim.sites[1], WORLD_CRASH_POWER, 4 * SEC_NS);
	if (draw(r, 2) == 0) {
		sim_disk_save_free(disk, &copy);
		copy = r->empty_store;
		r->empty_store = NULL;
	}
	if (r->sim.failed)
		sim_disk_save_free(disk, &copy);
	else
		sim_disk_load_take(disk, &copy);
}

static void read_everything_at(struct run *r, uint32_t site)
{
	for (uint32_t store = 0; store < SIM_STORES; store++) {
		r->request = (struct conductor_request){.kind = REQUEST_SWITCHOVER};
		role_args(&r->request)->all = true;
		snprintf(role_args(&r->request)->site, sizeof(role_args(&r->request)->site), "%s",
			 r->sim.sites[site].name);
		submit(r, 1 - site, store);
	}
	for (uint32_t g = 0; g < GROUPS; g++)
		client_verify(r->clients[g]);
	eventually(r, all_verified, "the clients have read their volumes");
}

static void play(struct run *r, uint64_t seed)
{
	for (uint32_t i = 0; i < SIM_MEMBERS; i++)
		sim_site_boot(&r->sim.sites[i]);
	world_plan(r->sim.w, &r->sim.tick, MS_NS);
	sim_run(&r->sim, 3 * SEC_NS, NULL);
	for (uint32_t g = 0; g < GROUPS; g++)
		create_group(r, g, seed);
	heal(r);
	if (r->sim.failed)
		return;
	one_store_fails_alone(r);
	heal(r);
	for (uint32_t i = 0; i < FAULTS && sim_run(&r->sim, draw(r, 2500) * MS_NS, NULL); i++)
		random_fault(r);
	heal(r);
	swap_a_store(r);
	for (uint32_t site = 0; site < SIM_SITES; site++) {
		heal(r);
		read_everything_at(r, site);
	}
}

static void run(const struct runner_opts *opts, uint64_t seed, struct runner_result *ret)
{
	uint64_t counts[SIM_KINDS] = {0};
	struct run *r = calloc(1, sizeof(*r));
	struct sim *s;

	assert(r != NULL);
	s = &r->sim;
	s->kinds = counts;
	s->has_own = true;
	s->before_boot = before_boot;
	s->after_crash = after_crash;
	sim_set_mutant(s, opts->mutant);
	sim_open(s, seed);
	s->store_opts.disk_stall_ms = DISK_STALL_MS;
	s->w->check = NULL;
	sim_site_format(&s->sites[0], s->sites[0].disk);
	r->empty_store = sim_disk_save(s->sites[0].disk);
	stores_site_init(&r->sites[0], &s->sites[0], 2 + draw(r, 2));
	stores_site_init(&r->sites[1], &s->sites[1], (uint32_t)(seed % (SIM_STORES + 1)));
	s->w->check = check;
	play(r, seed);
	*ret = (struct runner_result){.failed = s->failed, .hash = s->w->hash, .sim_ns = s->w->now};
	memcpy(ret->what, s->what, sizeof(ret->what));
	for (uint32_t g = 0; g < GROUPS; g++)
		client_free(&r->clients[g]);
	if (r->empty_store != NULL)
		sim_disk_save_free(s->sites[0].disk, &r->empty_store);
	sim_close(s);
	free(r);
}

int main(int argc, char **argv)
{
	struct runner r = {.name = "sim_stores", .mutants = sim_mutant_names, .run = run};

	return runner_main(&r, argc, argv);
}
