/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Recovering a lost quorum (rules R19 to R22).
 *
 * Four sites and a witness serve groups with checking clients.  Twice in a run, some machines that
 * include a majority of the voters are cut off, go on for a while and then stop.  The survivors may
 * restart or lose their quorum state.  An operator recovers the quorum at one or two of them, while
 * they crash, and may accept the loss.  Some recoveries are forced on a working quorum.
 * Then the fenced sites return.  Some runs end with three machines that are restored from images at
 * once, some with two sites that recover the quorum in turn, and some with a power failure just after a
 * group was created.
 *
 * After every event, a generation has one cluster UUID, at most one site serves a group, and that
 * site has every acknowledged write unless a loss was accepted and is recorded in the view.  A new
 * generation starts from a state that is no older than that of any survivor.
 */
#include <stdio.h>
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/quorum/member/member_state.h"
#include "engine/quorum/rules/membership.h"
#include "engine/quorum/rules/recovery.h"
#include "engine/shard/state/group.h"
#include "tests/sim/client.h"
#include "tests/sim/pool_world.h"
#include "tests/sim/runner.h"

#define SITES 4U
#define NODES (SITES + 1)
#define GROUPS 5U
#define ROUNDS 2U
#define GENERATIONS 32U
#define VOLUME_BYTES (1U << 20)
#define PATIENCE_NS (90 * SEC_NS)

#define FOR_EACH_NODE(n, r) \
	for (struct pool_node * (n) = (r)->pool.nodes; (n) < (r)->pool.nodes + NODES; (n)++)
#define FOR_EACH_GROUP(g, r) \
	for (struct tracked * (g) = (r)->groups; (g) < (r)->groups + GROUPS; (g)++)

struct tracked {
	char name[8];
	struct vg_view view; /* the newest that any quorum has had */
	struct lsn acknowledged;
	uint64_t forced_epoch, generation;
	struct client *client;
	uint64_t known_cfg; /* by a survivor, before the recovery */
	bool must_resume;
};

struct run {
	struct pool pool;
	struct prng prng;
	struct tracked groups[GROUPS];
	struct uuid clusters[GENERATIONS];
	uint32_t fenced; /* a bit for each node */
	bool consent, disturbed, interrupted;
	bool force; /* a majority may have survived */
};

enum {
	RECOVERIES,
	CONCURRENT,
	INTERRUPTED,
	WIPED,
	RESUMED,
	WAITED,
	FORCED,
	RESTORED,
	RIVALS,
	KINDS
};
static struct runner_kind kinds[KINDS] = {{"recoveries", 0, true},
					  {"concurrent commands", 0, true},
					  {"crashes during the command", 0, true},
					  {"survivors without quorum state", 0, true},
					  {"groups that resumed at once", 0, true},
					  {"groups that waited", 0, true},
					  {"accepted losses", 0, true},
					  {"restored machines", 0, true},
					  {"recoveries in turn", 0, true}};

static const char *const mutants[] = {"none",	    "fenced-is-empty", "any-copy",   "low-epoch",
				      "unforced",   "recover-twice",   "own-state",  "ignore-noted",
				      "same-epoch", "stay-below",      "forget-new", NULL};
static const uint32_t mutant_numbers[] = {0,
					  RECOVERY_MUTANT_FENCED_IS_EMPTY,
					  RECOVERY_MUTANT_ANY_COPY,
					  RECOVERY_MUTANT_LOW_EPOCH,
					  RECOVERY_MUTANT_UNFORCED,
					  MEMBER_MUTANT_RECOVER_TWICE,
					  RECOVERY_MUTANT_OWN_STATE,
					  RECOVERY_MUTANT_IGNORE_NOTED,
					  RECOVERY_MUTANT_SAME_EPOCH,
					  RECOVERY_MUTANT_STAY_BELOW,
					  MEMBERSHIP_MUTANT_FORGET_NEW};

static uint32_t draw(struct run *r, uint32_t below)
{
	return (uint32_t)prng_below(&r->prng, below);
}

static bool pass(struct run *r, uint32_t ms)
{
	return pool_run(&r->pool, ms * MS_NS);
}

static bool is_fenced(const struct run *r, const struct pool_node *n)
{
	return (r->fenced >> (n - r->pool.nodes) & 1U) != 0;
}

static bool serves(const struct pool_node *n, const struct tracked *g, struct group_probe *ret)
{
	return pool_conductor(n) != NULL &&
	       conductor_group_probe(pool_conductor(n), &g->view.vg, ret) && ret->is_open &&
	       ret->has_lease;
}

/* --- invariants --- */

static void take_view(struct run *r, struct tracked *g, const struct vg_view *v,
		      uint64_t generation)
{
	bool continues = v->epoch == g->view.epoch &&
			 vg_is_primary(&g->view, v->primary, v->primary_incarnation);

	if (generation > g->generation) {
		g->generation = generation;
		if (v->cfg <= g->view.cfg || (v->epoch <= g->view.epoch && !continues))
			pool_fail(&r->pool, "%s has resumed below an earlier floor", g->name);
	}
	if (v->cfg > g->view.cfg)
		g->view = *v;
}

static void check_group(struct run *r, struct tracked *g)
{
	uint32_t serving = 0;
	struct group_probe p;

	FOR_EACH_NODE(n, r) {
		const struct vg_view *v =
			pool_conductor(n) != NULL
				? authority_base_view(site_authority(n->site), &g->view.vg)
				: NULL;

		if (v != NULL)
			take_view(r, g, v, authority_status(site_authority(n->site))->generation);
		if (v != NULL && v->last_forced_epoch > g->forced_epoch) {
			if (!r->consent)
				pool_fail(&r->pool, "%s was forced without consent", g->name);
			g->forced_epoch = v->last_forced_epoch;
			g->acknowledged.v = 0;
			kinds[FORCED].count++;
		}
		if (!serves(n, g, &p) || p.epoch < g->forced_epoch)
			continue;
		if (++serving > 1)
			pool_fail(&r->pool, "two sites serve %s", g->name);
		if (p.tail.v < g->acknowledged.v)
			pool_fail(&r->pool, "%s serves an old copy of %s", n->name, g->name);
		g->acknowledged = lsn_max(g->acknowledged, p.acknowledged);
	}
	if (g->forced_epoch == 0 && client_violation(g->client) != NULL)
		pool_fail(&r->pool, "%s: %s", g->name, client_violation(g->client));
}

static void check(struct world *w, void *context)
{
	struct run *r = context;

	FOR_EACH_GROUP(g, r)
		check_group(r, g);
	FOR_EACH_NODE(n, r) {
		const struct member *m = n->member;
		struct uuid *known;

		if (m != NULL && m->state == MEMBER_FAILED)
			pool_fail(&r->pool, "%s: %s", n->name, m->detail);
		if (m == NULL || m->state != MEMBER_RUNNING || m->meta.generation == 0)
			continue;
		known = &r->clusters[m->meta.generation % GENERATIONS];
		if (!uuid_is_nil(known) && !uuid_equal(known, &m->meta.cluster))
			pool_fail(&r->pool, "R19: %s is in a second quorum", n->name);
		*known = m->meta.cluster;
	}
}

/* --- waiting --- */

typedef bool condition(struct run *r, const struct tracked *g);

static bool is_registered(struct run *r, const struct tracked *g)
{
	struct group_probe p;

	FOR_EACH_NODE(n, r)
		if (serves(n, g, &p) &&
		    authority_base_view(site_authority(n->site), &g->view.vg) != NULL)
			return true;
	return false;
}

/* R20 needs consent if a power failure has left a site with a floor above its view. */
static bool has_forgotten_view(struct run *r, const struct tracked *g)
{
	FOR_EACH_NODE(n, r) {
		struct conductor *c = pool_conductor(n);
		const struct group *own = c != NULL ? conductor_group(c, &g->view.vg) : NULL;

		if (own != NULL && own->known.view_seen && own->floor.cfg > own->view.cfg)
			return true;
	}
	return false;
}

static bool has_resumed(struct run *r, const struct tracked *g)
{
	return !g->must_resume || is_registered(r, g);
}

static bool has_resumed_unasked(struct run *r, const struct tracked *g)
{
	return has_resumed(r, g) || (r->interrupted && has_forgotten_view(r, g));
}

static bool is_whole(struct run *r, const struct tracked *g)
{
	return is_registered(r, g) && vg_isr_count(&g->view) == g->view.config.copies &&
	       g->view.config.relocation.kind == VG_RELOCATION_NONE;
}

static bool is_verified(struct run *r, const struct tracked *g)
{
	return g->forced_epoch != 0 || client_verified(g->client);
}

static void show_group(struct run *r, const struct tracked *g)
{
	struct group_status st;

	FOR_EACH_NODE(n, r)
		for (uint32_t i = 0;
		     pool_conductor(n) != NULL && conductor_group_status(pool_conductor(n), i, &st);
		     i++)
			if (strcmp(st.name, g->name) == 0)
				pool_say(&r->pool, "%s at %s: %s", g->name, n->name, st.reason);
}

static void await(struct run *r, condition *holds, const char *what)
{
	uint64_t end = r->pool.w->now + PATIENCE_NS;

	FOR_EACH_GROUP(g, r) {
		while (!holds(r, g) && pass(r, 100)) {
			if (r->pool.w->now <= end)
				continue;
			show_group(r, g);
			pool_fail(&r->pool, "%s %s", g->name, what);
		}
	}
}

/* --- the disaster --- */

static struct pool_node *any_survivor(struct run *r)
{
	for (;;) {
		struct pool_node *n = &r->pool.nodes[draw(r, SITES)];

		if (!is_fenced(r, n))
			return n;
	}
}

static void wipe(struct pool_node *n)
{
	uint8_t **empty = NULL;

	sim_disk_load_take(n->quorum_disk, &empty);
}

static void choose_victims(struct run *r)
{
	const struct member *m = r->pool.nodes[0].member;
	uint32_t left;

	do {
		r->fenced = draw(r, (1U << SITES) - 1);
		r->fenced &= draw(r, 1U << SITES);
		r->fenced |= !r->pool.nodes[SITES].running || draw(r, 3) != 0 ? 1U << SITES : 0;
		left = 0;
		FOR_EACH_NODE(n, r)
			left += !is_fenced(r, n) && !m->voteless[member_seat_named(m, n->name)];
	} while (!r->force && left > member_voter_count(m) / 2);
}

static void cut_off_victims(struct run *r, bool cut)
{
	FOR_EACH_NODE(a, r)
		FOR_EACH_NODE(b, r)
			world_cut(a->node, b->node, cut && is_fenced(r, a) != is_fenced(r, b));
}

static uint32_t surviving_copies(struct run *r, const struct vg_view *v)
{
	uint32_t count = 0;

	for (uint32_t i = 0; i < v->site_count; i++)
		count += !is_fenced(r, pool_site(&r->pool, v->site[i].id));
	return count;
}

static void lose_quorum(struct run *r)
{
	r->force = draw(r, 4) == 0;
	choose_victims(r);
	r->disturbed = draw(r, 2) == 0;
	if (r->disturbed) { /* one survivor falls behind first */
		pool_crash(any_survivor(r), WORLD_CRASH_KILL, 0);
		pass(r, draw(r, 2500));
	}
	cut_off_victims(r, true);
	pass(r, draw(r, 2) * draw(r, 8000));
	FOR_EACH_NODE(n, r) {
		if (is_fenced(r, n) || draw(r, 4) == 0)
			pool_crash(n, draw(r, 2) ? WORLD_CRASH_POWER : WORLD_CRASH_KILL, 0);
		if (is_fenced(r, n) || n->running)
			continue;
		if (r->disturbed && draw(r, 2) == 0) {
			wipe(n);
			kinds[WIPED].count++;
		}
		pool_boot(n);
	}
	cut_off_victims(r, false);
	pass(r, r->force ? draw(r, 3000) : 6000);
}

/* --- the operator --- */

static bool ask(struct run *r, struct pool_node *at)
{
	struct members_ask ask = {.kind = MEMBERS_RECOVER,
				  .timeout_ms = 60000,
				  .force = r->force && !r->consent,
				  .accept_loss = r->consent};
	uint64_t ticket;

	FOR_EACH_NODE(n, r)
		if (is_fenced(r, n))
			memcpy(ask.fenced[ask.fenced_count++], n->name, sizeof(n->name));
	return pool_conductor(at) != NULL &&
	       authority_members(site_authority(at->site), &ask, &ticket) == 0;
}

static bool is_founding(void *node)
{
	return ((struct pool_node *)node)->member->founding != NULL;
}

static void interrupt(struct run *r, struct pool_node *at)
{
	if (!world_run_until(r->pool.w, r->pool.w->now + 20 * SEC_NS, is_founding, at))
		return;
	world_run_for(r->pool.w, draw(r, draw(r, 2) ? 3000 : 600000) * UINT64_C(1000));
	pool_crash(draw(r, 2) ? at : any_survivor(r), WORLD_CRASH_POWER, SEC_NS);
	r->interrupted = true;
	kinds[INTERRUPTED].count++;
}

static void recover(struct run *r, bool with_faults)
{
	struct members_answer answer = {.text = "the request was not accepted"};
	uint64_t end = r->pool.w->now + PATIENCE_NS;

	for (uint32_t attempt = 0; r->pool.w->now < end && pass(r, 500); attempt++) {
		struct pool_node *at = any_survivor(r);

		if (!ask(r, at))
			continue;
		if (with_faults && attempt == 0 && draw(r, 2) == 0)
			kinds[CONCURRENT].count += ask(r, any_survivor(r));
		else if (with_faults && attempt < 2 && draw(r, 2) == 0)
			interrupt(r, at);
		answer.done = false;
		while (!answer.done && pass(r, 100) && at->running)
			answer = authority_status(site_authority(at->site))->change;
		pool_say(&r->pool, "recover at %s: %d %s", at->name, answer.rc, answer.text);
		if (answer.done && answer.rc == 0)
			return;
	}
	pool_fail(&r->pool, "%s", answer.text);
}

/* One site may keep its old state, because that is no majority. */
static void return_victims(struct run *r)
{
	uint32_t keeps = draw(r, SITES);

	for (uint32_t i = 0; i < SITES; i++) {
		if (!is_fenced(r, &r->pool.nodes[i]))
			continue;
		if (i != keeps)
			wipe(&r->pool.nodes[i]);
		pool_boot(&r->pool.nodes[i]);
		pass(r, draw(r, 4000));
	}
}

/* The newest view of the group that a survivor has applied, or has as a placeholder. */
static uint64_t newest_cfg(struct run *r, const struct tracked *g)
{
	uint64_t cfg = 0;

	FOR_EACH_NODE(n, r) {
		const struct vg_view *v = n->running && n->member != NULL
						  ? fsm_find(n->member->fsm, &g->view.vg)
						  : NULL;

		if (v != NULL && v->cfg > cfg)
			cfg = v->cfg;
	}
	return cfg;
}

static void play_round(struct run *r)
{
	struct vg_view before[GROUPS];

	FOR_EACH_GROUP(g, r)
		before[g - r->groups] = g->view;
	lose_quorum(r);
	r->consent = r->interrupted = false;
	FOR_EACH_GROUP(g, r)
		g->known_cfg = newest_cfg(r, g);
	recover(r, true);
	FOR_EACH_GROUP(g, r)
		if (newest_cfg(r, g) < g->known_cfg)
			pool_fail(&r->pool, "R19: a survivor knew a later view of %s", g->name);
	kinds[RECOVERIES].count++;
	FOR_EACH_GROUP(g, r)
		g->must_resume = !r->disturbed && surviving_copies(r, &before[g - r->groups]) ==
							  g->view.config.copies;
	await(r, has_resumed_unasked, "does not resume although all its sites have survived");
	pass(r, 3000);
	FOR_EACH_GROUP(g, r) {
		kinds[is_registered(r, g) ? RESUMED : WAITED].count++;
		g->must_resume = surviving_copies(r, &before[g - r->groups]) != 0;
	}
	r->consent = draw(r, 3) == 0;
	if (r->consent) {
		recover(r, false);
		await(r, has_resumed, "does not resume although the loss was accepted");
	}
	return_victims(r);
	pass(r, 8000);
	await(r, is_whole, "does not get all its copies back");
	pass(r, 5000);
}

/* The checks fail if a group resumes from an image without consent. */
static void restore_three_machines(struct run *r)
{
	struct pool_node *intact = &r->pool.nodes[draw(r, SITES)], *nodes = r->pool.nodes;
	uint8_t **stores[SITES], **files[SITES];

	for (uint32_t i = 0; i < SITES; i++) {
		stores[i] = &nodes[i] != intact ? sim_disk_save(nodes[i].disk) : NULL;
		files[i] = &nodes[i] != intact ? sim_disk_save(nodes[i].own_disk) : NULL;
	}
	pass(r, 4000);
	for (uint32_t i = 0; i < SITES; i++) {
		if (&nodes[i] == intact)
			continue;
		pool_crash(&nodes[i], WORLD_CRASH_POWER, 0);
		wipe(&nodes[i]);
		sim_disk_load_take(nodes[i].disk, &stores[i]);
		sim_disk_load_take(nodes[i].own_disk, &files[i]);
		pool_boot(&nodes[i]);
		kinds[RESTORED].count++;
	}
	r->pool.restarts_stale_sites = r->force = true;
	r->fenced = nodes[SITES].running ? 0 : 1U << SITES;
	r->consent = false;
	recover(r, false);
	pass(r, 8000);
	r->consent = true;
	recover(r, false);
	await(r, is_whole, "does not get all its copies back after the images");
}

static const struct vg_view *view_at(const struct pool_node *n, const struct tracked *g)
{
	return pool_conductor(n) != NULL ? authority_base_view(site_authority(n->site), &g->view.vg)
					 : NULL;
}

/* Returns the view with which that site alone has resumed the group. */
static struct vg_view recover_alone(struct run *r, struct pool_node *at, const struct tracked *g)
{
	FOR_EACH_NODE(n, r)
		if (n->running)
			pool_crash(n, WORLD_CRASH_POWER, 0);
	wipe(at);
	pool_boot(at);
	r->fenced = ((1U << NODES) - 1) & ~(1U << (at - r->pool.nodes));
	r->consent = true;
	recover(r, false);
	pass(r, 6000);
	if (view_at(at, g) == NULL)
		pool_fail(&r->pool, "%s does not resume at %s", g->name, at->name);
	return view_at(at, g) != NULL ? *view_at(at, g) : g->view;
}

/* R22.  Two quorums then have one generation, so the usual checks do not apply. */
static void recover_in_turn(struct run *r)
{
	const struct tracked *g = &r->groups[1];
	uint32_t order = draw(r, 2);
	struct pool_node *first = pool_site(&r->pool, g->view.site[order].id);
	struct pool_node *second = pool_site(&r->pool, g->view.site[!order].id);
	struct vg_view earlier, later;

	r->pool.w->check = NULL;
	earlier = recover_alone(r, first, g);
	later = recover_alone(r, second, g);
	kinds[RIVALS].count++;
	if (earlier.epoch == later.epoch || earlier.content_generation == later.content_generation)
		pool_fail(&r->pool, "R22: two recoveries of %s look the same", g->name);
	wipe(first);
	pool_boot(first);
	pass(r, 30000);
	if (view_at(second, g) == NULL || !vg_in_isr(view_at(second, g), first->id)) {
		show_group(r, g);
		pool_fail(&r->pool, "R22: %s does not follow the later recovery", first->name);
	}
}

static void must(struct run *r, struct pool_node *at)
{
	if (pool_submit(at) < 0)
		pool_fail(&r->pool, "%s: %s", r->pool.request.kind->name, r->pool.request.text);
}

static void create_group(struct run *r, struct tracked *g, uint64_t seed)
{
	uint32_t index = (uint32_t)(g - r->groups);
	struct client_opts o = {.address_count = SITES,
				.bytes = VOLUME_BYTES / 8,
				.depth = 2,
				.think_ns = 150 * MS_NS,
				.timeout_ns = SEC_NS,
				.seed = seed + index,
				.read_percent = 30,
				.align = BLOCK_BYTES,
				.max_bytes = 2 * BLOCK_BYTES};

	snprintf(g->name, sizeof(g->name), "g%u", index % GROUPS);
	group_args(pool_request(&r->pool, REQUEST_GROUP_CREATE, g->name))->config =
		(struct vg_config){.copies = index == 0	 ? 1
					     : index < 3 ? 2
							 : 3,
				   .rebuild_after_s = index == 1 ? 4 : 0,
				   .solo = index == 2,
				   .min_isr = 1};
	must(r, r->pool.nodes);
	if (!pass(r, 1000))
		return;
	g->view = *authority_view_by_name(site_authority(r->pool.nodes[0].site), g->name);
	pool_request(&r->pool, REQUEST_VOLUME_CREATE, g->name)->name[0] = 'v';
	*volume_args(&r->pool.request) = (struct volume_args){VOLUME_BYTES, BLOCK_BYTES};
	must(r, pool_site(&r->pool, g->view.primary));
	for (uint32_t i = 0; i < SITES; i++)
		snprintf(o.address[i], sizeof(o.address[i]), "%s", r->pool.nodes[i].nbd);
	snprintf(o.name, sizeof(o.name), "client-%s", g->name);
	snprintf(o.export, sizeof(o.export), "%s/v", g->name);
	g->client = client_new(r->pool.w, &o);
	client_start(g->client);
}

static bool serves_new_group(const struct pool_node *n)
{
	const struct vg_view *v = pool_conductor(n) != NULL
					  ? authority_view_by_name(site_authority(n->site), "new")
					  : NULL;

	return v != NULL && serves(n, &(struct tracked){.view = *v}, &(struct group_probe){0});
}

static void create_before_power_failure(struct run *r)
{
	struct pool_node *at = &r->pool.nodes[draw(r, SITES)];
	struct conductor_request *q = pool_request(&r->pool, REQUEST_GROUP_CREATE, "new");

	group_args(q)->config = (struct vg_config){.min_isr = 1};
	must(r, at);
	FOR_EACH_NODE(n, r)
		if (n->running)
			pool_crash(n, WORLD_CRASH_POWER, 0);
	for (uint32_t i = 0; i < SITES; i++)
		pool_boot(&r->pool.nodes[i]);
	r->fenced = 1U << SITES;
	r->force = true;
	r->consent = false;
	recover(r, false);
	for (uint32_t i = 0; i < 300 && !serves_new_group(at); i++)
		pass(r, 100);
	if (!serves_new_group(at))
		pool_fail(&r->pool, "R20: the group that was created last does not resume");
}

static void play(struct run *r, uint64_t seed)
{
	r->pool.w->check = check;
	r->pool.w->check_ctx = r;
	pass(r, 3000);
	for (uint32_t i = 0; i < ROUNDS && !r->pool.failed; i++)
		play_round(r);
	if (seed % 4 == 1 && !r->pool.failed)
		restore_three_machines(r);
	FOR_EACH_GROUP(g, r)
		client_verify(g->client);
	await(r, is_verified, "cannot be verified");
	if (seed % 2 == 0 && !r->pool.failed)
		recover_in_turn(r);
	if (seed % 4 == 3 && !r->pool.failed)
		create_before_power_failure(r);
}

static void run(const struct runner_opts *opts, uint64_t seed, struct runner_result *ret)
{
	static const char *const zones[SITES] = {"", "", "", ""};
	uint32_t mutant = mutant_numbers[opts->mutant];
	struct run *r = calloc(1, sizeof(*r));
	struct pool *p;

	assert(r != NULL);
	p = &r->pool;
	prng_init(&r->prng, seed, 71);
	if (mutant == MEMBER_MUTANT_RECOVER_TWICE || mutant == RECOVERY_MUTANT_OWN_STATE)
		p->member_mutant = mutant;
	else
		p->mutant = mutant;
	p->snapshot_entries = draw(r, 2) * 16;
	pool_open(p, seed,
		  &(struct pool_spec){seed % 3 == 0 ? POOL_FIXED : POOL_RAFT, SITES, zones, 16});
	pass(r, 4000);
	FOR_EACH_GROUP(g, r)
		create_group(r, g, seed);
	if (!p->failed)
		play(r, seed);
	pool_audit(p, false); /* a group can end without a primary, and then cannot be deleted */
	*ret = (struct runner_result){.failed = p->failed, .hash = p->w->hash, .sim_ns = p->w->now};
	memcpy(ret->what, p->what, sizeof(ret->what));
	FOR_EACH_GROUP(g, r)
		if (g->client != NULL)
			client_free(&g->client);
	pool_close(p);
	free(r);
}

int main(int argc, char **argv)
{
	struct runner r = {.name = "sim_recovery",
			   .mutants = mutants,
			   .kinds = kinds,
			   .kind_count = KINDS,
			   .kinds_from = 12,
			   .run = run};

	return runner_main(&r, argc, argv);
}
