/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The world of the scenarios for sites with several stores.
 *
 * Site a has two or three stores, and b has up to three or is not sharded.  Each group has a client that checks
 * every read.  After every event, no group may be open on two shards of a site or be served by both sites.
 */
#include "tests/sim/stores_run.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PATIENCE_NS (150 * SEC_NS)
#define VOLUME_BYTES (2u << 20)

uint32_t draw(struct run *r, uint32_t below)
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

uint32_t probe(struct run *r, uint32_t site, uint32_t group, struct group_probe *ret)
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

bool serves(struct run *r, uint32_t site, uint32_t group)
{
	struct group_probe p;

	return probe(r, site, group, &p) != SIM_STORES && p.is_open && p.has_lease;
}

static void check(struct world *w, void *context)
{
	struct run *r = container_of((struct sim *)context, struct run, sim);

	if (r->check != NULL)
		r->check(r);
	for (uint32_t g = 0; g < GROUPS; g++) {
		if (serves(r, 0, g) + serves(r, 1, g) > 1)
			sim_fail(&r->sim, "both sites serve g%u", g);
		if (r->clients[g] != NULL && client_violation(r->clients[g]) != NULL)
			sim_fail(&r->sim, "g%u: %s", g, client_violation(r->clients[g]));
	}
}

bool all_in_sync(struct run *r)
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
	return count == SIM_SITES * (GROUPS - r->last_is_alone) &&
	       (!r->last_is_alone || serves(r, 0, GROUPS - 1));
}

static bool all_verified(struct run *r)
{
	for (uint32_t g = 0; g < GROUPS; g++)
		if (!client_verified(r->clients[g]))
			return false;
	return true;
}

void eventually(struct run *r, bool (*holds)(struct run *r), const char *what)
{
	for (uint64_t end = r->sim.w->now + PATIENCE_NS;
	     sim_run(&r->sim, 500 * MS_NS, NULL) && !holds(r);)
		if (r->sim.w->now > end)
			sim_fail(&r->sim, "waited in vain until %s; moves: %s %s, %s %s", what,
				 some_move(r, 0).state, some_move(r, 0).note, some_move(r, 1).state,
				 some_move(r, 1).note);
}

static void ignore_step(struct op *op)
{
}

void submit(struct run *r, uint32_t site, uint32_t store)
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

void create_group(struct run *r, uint32_t g, uint64_t seed)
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
	group_args(&r->request)->sync_site[0] = is_replicated(r, g) ? 'b' : '\0';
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

struct sim_store *some_store(struct run *r, uint32_t site)
{
	return &r->sites[site]
			.stores[r->sites[site].count != 0 ? draw(r, r->sites[site].count) : 0];
}

void break_disk(struct run *r, struct sim_disk *disk)
{
	disk->faults.stuck = draw(r, 2) == 0 || disk->faults.stuck;
	disk->faults.fail_nth = !disk->faults.stuck;
	disk->faults.fail_kinds = 1u << DISK_WRITE;
	disk->faults.fail_rc = -ERR_IO;
}

void repair_site(struct run *r, uint32_t site)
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

void heal(struct run *r)
{
	repair_site(r, 0);
	repair_site(r, 1);
	eventually(r, all_in_sync, "all groups are in sync");
}

void switch_over(struct run *r, uint32_t g, uint32_t site)
{
	struct group_probe p;

	if (!is_replicated(r, g) || serves(r, site, g))
		return;
	r->request = (struct conductor_request){.kind = REQUEST_SWITCHOVER};
	snprintf(r->request.group, sizeof(r->request.group), "g%u", g);
	snprintf(role_args(&r->request)->site, sizeof(role_args(&r->request)->site), "%s",
		 r->sim.sites[site].name);
	submit(r, 1 - site, probe(r, 1 - site, g, &p) % SIM_STORES);
}

void read_everything_at(struct run *r, uint32_t site)
{
	for (uint32_t g = 0; g < GROUPS; g++)
		switch_over(r, g, site);
	for (uint32_t g = 0; g < GROUPS; g++)
		client_verify(r->clients[g]);
	eventually(r, all_verified, "the clients have read their volumes");
}

struct shard_directory *directory_of(struct run *r, uint32_t site)
{
	return r->sites[site].set != NULL && sim_site_serving(&r->sim.sites[site])
		       ? shard_set_directory(r->sites[site].set)
		       : NULL;
}

uint32_t shard_of(const struct run *r, uint32_t site, uint32_t store)
{
	const struct stores_site *s = &r->sites[site];

	return (store + s->count - s->first) % s->count;
}

int start_move(struct run *r, uint32_t site, uint32_t g, uint32_t store)
{
	struct shard_directory *d = directory_of(r, site);
	struct store_move_status status = {.note = "the site is down"};
	char name[8];
	int rc = -ERR_CLOSED;

	snprintf(name, sizeof(name), "g%u", g);
	if (d != NULL)
		rc = d->moves->start(d, name, shard_of(r, site, store), false, &status);
	sim_say(&r->sim, "moving g%u at %s to %s: %s", g, r->sim.sites[site].name,
		r->sites[site].stores[store].disk->name,
		rc == 0 ? store_move_state_word(status.state) : status.note);
	return rc;
}

static void keep_status(void *ret, const struct store_move_status *status)
{
	struct move_sighting *seen = ret;

	seen->state = store_move_state_word(status->state);
	memcpy(seen->note, status->note, sizeof(seen->note));
}

struct move_sighting some_move(struct run *r, uint32_t site)
{
	struct shard_directory *d = directory_of(r, site);
	struct move_sighting status = {.state = d != NULL || r->sites[site].count == 0 ? ""
										       : "unknown"};

	if (d != NULL)
		d->moves->list(d, keep_status, &status);
	return status;
}

bool no_moves(struct run *r)
{
	return some_move(r, 0).state[0] == '\0' && some_move(r, 1).state[0] == '\0';
}

static void begin(struct run *r, uint64_t seed)
{
	for (uint32_t i = 0; i < SIM_MEMBERS; i++)
		sim_site_boot(&r->sim.sites[i]);
	world_plan(r->sim.w, &r->sim.tick, MS_NS);
	sim_run(&r->sim, 3 * SEC_NS, NULL);
	for (uint32_t g = 0; g < GROUPS; g++)
		create_group(r, g, seed);
	heal(r);
}

void stores_run(const struct stores_scenario *scenario, const struct runner_opts *opts,
		uint64_t seed, struct runner_result *ret)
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
	r->last_is_alone = scenario->last_is_alone;
	scenario->set_mutant(s, opts->mutant);
	sim_open(s, seed);
	s->store_opts.disk_stall_ms = DISK_STALL_MS;
	s->w->check = NULL;
	sim_site_format(&s->sites[0], s->sites[0].disk);
	r->empty_store = sim_disk_save(s->sites[0].disk);
	stores_site_init(&r->sites[0], &s->sites[0], 2 + draw(r, 2));
	stores_site_init(&r->sites[1], &s->sites[1], (uint32_t)(seed % (SIM_STORES + 1)));
	s->w->check = check;
	begin(r, seed);
	if (!s->failed)
		scenario->play(r);
	sim_audit(s, false);
	*ret = (struct runner_result){.failed = s->failed, .hash = s->w->hash, .sim_ns = s->w->now};
	memcpy(ret->what, s->what, sizeof(ret->what));
	for (uint32_t g = 0; g < GROUPS; g++)
		client_free(&r->clients[g]);
	if (r->empty_store != NULL)
		sim_disk_save_free(s->sites[0].disk, &r->empty_store);
	sim_close(s);
	free(r);
}
