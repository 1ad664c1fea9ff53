/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Recovery without a command.
 *
 * Eight sites in two zones hold groups and clones with two or three copies, some with a replica at a distant site.
 * One store in each zone is nearly full.  A round begins with random faults and moves.  Then only a core of machines is healed;
 * the others stay dead, slow or flapping for the rest of the run.  Within a bound, every group must be served from
 * the core, and then have all its copies there.  The next round takes further machines, so votes must have moved too.
 *
 * The core has a majority of the voters, and room in each zone.  If a group turns out to have no copy there that may
 * take over, one more machine is healed.  cluster_run.c checks safety throughout.
 *
 * Each seed then plays the scene of obedient.c, whose faults do need commands.
 */
#include <stdio.h>
#include <stdlib.h>

#include "engine/base/saturate.h"
#include "engine/shard/state/advice_mutants.h"
#include "engine/store/admission.h"
#include "tests/sim/cluster_run.h"
#include "tests/sim/lasting_fault.h"
#include "tests/sim/obedient.h"
#include "tests/sim/runner.h"

#define NEAR_SITES 8U
#define TIGHT_SITES 2U /* the last of those */
#define ORIGINALS 6U
#define CLONES 2U
#define ROUNDS 2U
#define EVENTS 12U
#define ABSENT_MAX 2U /* more would be a mass loss (PL5) */
#define FAULTY_MAX 3U
#define FAULTY_PER_ZONE_MAX 2U
#define SERVICE_NS (60 * SEC_NS)
#define REDUNDANCY_NS (240 * SEC_NS)
#define STILL_NS (15 * SEC_NS)
#define DETECTION_NS (15 * SEC_NS) /* a fault is acted on up to so long after its end */
#define POLL_NS (100 * MS_NS)

struct liveness {
	struct cluster_run *run;
	struct lasting_faults faults;
	bool excluded[WORLD_NODES_MAX]; /* from the core */
	bool rebooted[WORLD_NODES_MAX]; /* in this round */
	uint64_t healed_at;
	struct lsn acknowledged[ORIGINALS + CLONES]; /* by then */
};

/* After these come the kinds of fault that remained. */
enum { REBUILDS = FAULT_KINDS, MOVES, LONG_PAUSES, KINDS };
static struct runner_kind kinds[KINDS + OBEDIENT_KINDS] = {
	[FAULT_NONE] = {"machines added to the core"},
	[REBUILDS] = {"rebuilds", 0, true},
	[MOVES] = {"moves in progress", 0, true},
	[LONG_PAUSES] = {"stores that timed out", 0, true}};

static const char *const mutants[] = {"none",	       "sick-stays",	 "no-reopen",	"keep-sick",
				      "keep-flapping", "refusal-silent", "delete-more", NULL};
static const uint32_t first_advice_mutant = 5;

static struct pool_node *distant_site(struct cluster_run *r)
{
	return &r->pool.nodes[NEAR_SITES];
}

static bool is_in_core(const struct liveness *l, const struct pool_node *n)
{
	return !l->excluded[n->node->id];
}

static void set_fault(struct liveness *l, struct pool_node *n, enum fault_kind kind)
{
	l->rebooted[n->node->id] |= kind == FAULT_DEAD;
	fault_set(&l->faults, n, kind);
}

/* --- setting up --- */

static void name_request(struct cluster_run *r, const struct request_kind *kind, const char *group,
			 const char *name)
{
	(void)snprintf(pool_request(&r->pool, kind, group)->name, NAME_BYTES_MAX + 1, "%s", name);
}

/* Between 4 and 19 percent remain, which spans the limits for admitting a copy and for its snapshots. */
static void fill_store(struct cluster_run *r, struct pool_node *n)
{
	uint64_t left_bytes = n->disk->disk.bytes * (4 + run_draw(r, 16)) / 100;

	group_args(pool_request(&r->pool, REQUEST_GROUP_CREATE, n->name))->config.min_isr = 1;
	run_must(n);
	if (!pool_run(&r->pool, SEC_NS))
		return;
	name_request(r, REQUEST_VOLUME_CREATE, n->name, "ballast");
	*volume_args(&r->pool.request) = (struct volume_args){
		.bytes = (store_writable_bytes(site_store(n->site)) - left_bytes) >> 20 << 20,
		.block_bytes = BLOCK_BYTES,
		.options.reserve = true};
	run_must(n);
}

static void add_clone(struct cluster_run *r, const struct run_group *origin)
{
	struct run_group *g = &r->groups[r->group_count];

	(void)snprintf(g->name, sizeof(g->name), "g%u", r->group_count++);
	name_request(r, REQUEST_CLONE, origin->name, "kept");
	memcpy(snapshot_args(&r->pool.request)->clone, g->name, sizeof(g->name));
	run_must(run_primary(r, origin));
}

static void add_distant_replica(struct cluster_run *r, const struct run_group *g, bool snapshots)
{
	struct conductor_request *q = pool_request(&r->pool, REQUEST_GROUP_SET, g->name);

	memcpy(group_args(q)->async_site, distant_site(r)->name, sizeof(distant_site(r)->name));
	group_args(q)->mode_snapshot = snapshots;
	if (snapshots)
		SET_GROUP_OPTION(q, RPO)->rpo_s = 20;
	run_must(run_primary(r, g));
}

static bool set_up(struct cluster_run *r)
{
	r->clients_follow = true;
	FOR_EACH_NODE(n, r)
		if (!n->distant)
			world_link_set(n->node, distant_site(r)->node, 20 * MS_NS, MS_NS);
	while (r->group_count < ORIGINALS) {
		uint8_t copies = run_draw(r, 3) == 0 ? 3 : 2;
		uint8_t min_isr = (uint8_t)(1 + run_draw(r, copies - 1U));

		run_create_copies(r, &r->pool.nodes[run_draw(r, NEAR_SITES)], copies, min_isr);
	}
	if (!run_await(r, run_has_copies, "the new groups are in sync"))
		return false;
	FOR_EACH_GROUP(g, r) {
		run_create_volume(r, g, "v");
		run_start_client(r, g);
	}
	pool_run(&r->pool, 3 * SEC_NS);
	FOR_EACH_GROUP(g, r) {
		name_request(r, REQUEST_SNAPSHOT_CREATE, g->name, "kept");
		run_must(run_primary(r, g));
	}
	for (uint32_t i = 0; i < CLONES && pool_run(&r->pool, SEC_NS); i++)
		add_clone(r, r->groups);
	for (uint32_t i = 0; i < ORIGINALS / 2; i++)
		add_distant_replica(r, &r->groups[i], i == 1);
	for (uint32_t i = NEAR_SITES - TIGHT_SITES; i < NEAR_SITES; i++)
		fill_store(r, &r->pool.nodes[i]);
	return pool_run(&r->pool, 2 * SEC_NS);
}

/* --- faults --- */

/* It may be refused. */
static void request_move(struct liveness *l)
{
	struct cluster_run *r = l->run;
	const struct run_group *g = &r->groups[run_draw(r, r->group_count)];
	struct pool_node *primary = run_primary(r, g);
	struct conductor_request *q = pool_request(&r->pool, REQUEST_GROUP_MOVE, g->name);

	if (run_draw(r, 2) == 0)
		memcpy(move_args(q)->from, primary->name, sizeof(primary->name));
	(void)pool_submit(primary);
}

static void storm(struct liveness *l)
{
	struct cluster_run *r = l->run;

	for (uint32_t i = 0; i < EVENTS && faults_run(&l->faults, run_draw(r, 4000) * MS_NS); i++) {
		struct pool_node *n = &r->pool.nodes[run_draw(r, r->pool.node_count)];

		if (run_draw(r, 3) == 0 || i + 1 == EVENTS)
			request_move(l);
		else if (is_in_core(l, n))
			set_fault(l, n,
				  fault_of(&l->faults, n) != FAULT_NONE
					  ? FAULT_NONE
					  : (enum fault_kind)(1 + run_draw(r, FAULT_KINDS - 1)));
	}
	FOR_EACH_GROUP(g, r)
		kinds[MOVES].count += g->view.config.relocation.kind == VG_RELOCATION_MOVE;
	FOR_EACH_SITE(n, r)
		kinds[LONG_PAUSES].count +=
			pool_conductor(n) != NULL && store_is_failed(site_store(n->site));
}

/* --- the core --- */

static bool is_voter(const struct authority_status *s, const struct pool_node *n)
{
	for (uint32_t i = 0; i < s->member_count; i++)
		if (!s->member[i].joining && strcmp(s->member[i].name, n->name) == 0)
			return true;
	return false;
}

/* A vote may be moving, so the core needs a majority in each configuration that some site knows. */
static bool core_has_majority(const struct liveness *l)
{
	struct cluster_run *r = l->run;

	if (r->pool.etcd != NULL)
		return is_in_core(l, &r->pool.nodes[r->pool.site_count]);
	FOR_EACH_SITE(at, r) {
		uint32_t voters = 0, healthy = 0;

		if (pool_conductor(at) == NULL || !is_in_core(l, at))
			continue;
		FOR_EACH_NODE(n, r) {
			bool votes = is_voter(authority_status(site_authority(at->site)), n);

			voters += votes;
			healthy += votes && is_in_core(l, n);
		}
		if (voters != 0 && 2 * healthy <= voters)
			return false;
	}
	return true;
}

static bool disconnects(enum fault_kind kind)
{
	return kind != FAULT_STALLING_DISK && kind != FAULT_LOSSY_CARD;
}

static void try_to_exclude(struct liveness *l, struct pool_node *n, enum fault_kind kind)
{
	uint32_t absent = disconnects(kind), in_zone = 1, faulty = 1;

	if (n == NULL || !is_in_core(l, n))
		return;
	FOR_EACH_SITE(other, l->run) {
		if (is_in_core(l, other) || other->distant)
			continue;
		absent += disconnects(fault_of(&l->faults, other));
		faulty++;
		in_zone += strcmp(other->zone, n->zone) == 0;
	}
	l->excluded[n->node->id] = true;
	if (faulty <= FAULTY_MAX && absent <= ABSENT_MAX && in_zone <= FAULTY_PER_ZONE_MAX &&
	    core_has_majority(l))
		set_fault(l, n, kind);
	else
		l->excluded[n->node->id] = false;
}

static void start_clock(struct liveness *l)
{
	l->healed_at = l->run->pool.w->now;
	FOR_EACH_GROUP(g, l->run)
		l->acknowledged[g - l->run->groups] = g->acknowledged;
}

static void heal_core(struct liveness *l, uint32_t round)
{
	struct cluster_run *r = l->run;
	struct pool_node *primary = run_primary(r, &r->groups[run_draw(r, ORIGINALS)]);
	struct pool_node *victims[] = {primary, &r->pool.nodes[run_draw(r, r->pool.node_count)]};

	for (uint32_t i = 0; i < ARRAY_COUNT(victims); i++) {
		uint32_t kind = round == 0 && i == 0 ? seed_kind(r->pool.w->seed, FAULT_KINDS - 1)
						     : run_draw(r, FAULT_KINDS - 1);

		try_to_exclude(l, victims[i], (enum fault_kind)(1 + kind));
	}
	FOR_EACH_NODE(n, r)
		if (is_in_core(l, n))
			set_fault(l, n, FAULT_NONE);
	pool_say(&r->pool, "the core is healed");
	start_clock(l);
}

static bool makes_progress(const struct liveness *l, const struct pool_node *n)
{
	return is_in_core(l, n) || fault_of(&l->faults, n) >= FAULT_STALLING_DISK;
}

/* A machine without which the group cannot be served, or NULL.  After a reboot, a site waits for its peer. */
static struct pool_node *indispensable_site(const struct liveness *l, const struct run_group *g)
{
	struct pool_node *needed = NULL;

	for (uint32_t i = 0; i < g->view.site_count; i++) {
		struct pool_node *n = pool_site(&l->run->pool, g->view.site[i].id);

		if (!vg_in_isr(&g->view, n->id))
			continue;
		if (!makes_progress(l, n))
			needed = n;
		else if (!l->rebooted[n->node->id])
			return NULL;
	}
	return needed;
}

static bool has_copy_in_core(const struct liveness *l, const struct run_group *g)
{
	FOR_EACH_SITE(n, l->run)
		if (is_in_core(l, n) && vg_is_sync(&g->view, n->id))
			return true;
	return false;
}

static void widen_core(struct liveness *l)
{
	FOR_EACH_GROUP(g, l->run) {
		struct pool_node *n = indispensable_site(l, g);

		if (n == NULL && !has_copy_in_core(l, g))
			n = run_primary(l->run, g);
		if (n == NULL)
			continue;
		pool_say(&l->run->pool, "%s needs %s", g->name, n->name);
		l->excluded[n->node->id] = false;
		set_fault(l, n, FAULT_NONE);
		kinds[FAULT_NONE].count++;
		start_clock(l);
	}
}

/* --- requirements --- */

/* An idle copy on a slow machine harms nobody, and a slow disk may not show without I/O. */
static bool is_good_place(const struct liveness *l, const struct run_group *g,
			  const struct pool_node *n)
{
	return is_in_core(l, n) || (g->client == NULL && !disconnects(fault_of(&l->faults, n)));
}

static bool is_served(const struct liveness *l, const struct run_group *g)
{
	return run_is_served(l->run, g) && is_good_place(l, g, run_primary(l->run, g)) &&
	       (g->client == NULL ||
		client_stats(g->client)->last_write_ack >
			max_u64(l->healed_at, l->run->pool.w->now - 3 * SEC_NS));
}

static bool is_complete_at(const struct liveness *l, const struct run_group *g,
			   const struct pool_node *n)
{
	struct snapshot_info kept;
	struct group_probe p;

	if (!run_probe(n, g, &p) || p.commit.v < l->acknowledged[g - l->run->groups].v)
		return false;
	return n->distant || g->client == NULL ||
	       (replica_snapshot_by_name(conductor_replica(pool_conductor(n), g->name), "kept",
					 &kept) == 0 &&
		!kept.missing);
}

static bool is_redundant(const struct liveness *l, const struct run_group *g)
{
	for (uint32_t i = 0; i < g->view.site_count; i++) {
		const struct pool_node *n = pool_site(&l->run->pool, g->view.site[i].id);

		if (n->distant ? is_in_core(l, n) && !is_complete_at(l, g, n)
			       : vg_in_isr(&g->view, n->id) &&
					 (!is_good_place(l, g, n) || !is_complete_at(l, g, n)))
			return false;
	}
	return vg_isr_count(&g->view) == g->view.config.copies && run_is_served(l->run, g);
}

static bool is_verified(const struct liveness *l, const struct run_group *g)
{
	return g->client == NULL || client_verified(g->client);
}

static void require(struct liveness *l, uint64_t bound_ns,
		    bool (*holds)(const struct liveness *l, const struct run_group *g),
		    const char *what)
{
	struct cluster_run *r = l->run;

	while (faults_run(&l->faults, POLL_NS)) {
		const struct run_group *g = r->groups;

		widen_core(l);
		while (g < r->groups + r->group_count && holds(l, g))
			g++;
		if (g == r->groups + r->group_count)
			break;
		if (r->pool.w->now > l->healed_at + bound_ns)
			run_report_stuck(r, g, what);
	}
	pool_say(&r->pool, "after %.1f s, %s", (double)(r->pool.w->now - l->healed_at) / SEC_NS,
		 what);
}

/* The machines outside the core must not disturb it. */
static void require_stillness(struct liveness *l)
{
	struct cluster_run *r = l->run;
	uint64_t epochs[ORIGINALS];

	faults_run(&l->faults, sub_or_zero(l->healed_at + DETECTION_NS, r->pool.w->now));
	for (uint32_t i = 0; i < ORIGINALS; i++)
		epochs[i] = r->groups[i].view.config.relocation.kind == VG_RELOCATION_NONE
				    ? r->groups[i].view.epoch
				    : UINT64_MAX;
	faults_run(&l->faults, STILL_NS);
	for (uint32_t i = 0; i < ORIGINALS; i++)
		if (r->groups[i].view.epoch > epochs[i])
			pool_fail(&r->pool, "the role of %s has moved within the core",
				  r->groups[i].name);
}

static bool has_no_dead_voter(const struct liveness *l, const struct run_group *g)
{
	const struct pool_node *at = run_primary(l->run, g);

	FOR_EACH_SITE(n, l->run)
		if (fault_of(&l->faults, n) == FAULT_DEAD && pool_conductor(at) != NULL &&
		    is_voter(authority_status(site_authority(at->site)), n))
			return false;
	return true;
}

static void require_working_stores(struct liveness *l)
{
	FOR_EACH_SITE(n, l->run)
		if (is_in_core(l, n) &&
		    (pool_conductor(n) == NULL || store_is_failed(site_store(n->site))))
			pool_fail(&l->run->pool, "the store of %s is still out of service",
				  n->name);
}

static void play(struct liveness *l)
{
	for (uint32_t round = 0; round < ROUNDS && !l->run->pool.failed; round++) {
		memset(l->rebooted, 0, sizeof(l->rebooted));
		storm(l);
		heal_core(l, round);
		require(l, SERVICE_NS, is_served, "the core serves every group");
		require(l, REDUNDANCY_NS, has_no_dead_voter, "no dead site has a vote");
		require(l, REDUNDANCY_NS, is_redundant, "every group has its copies");
		require_stillness(l);
		require_working_stores(l);
	}
	for (uint32_t i = 0; i < ORIGINALS; i++)
		client_verify(l->run->groups[i].client);
	start_clock(l);
	require(l, SERVICE_NS, is_verified, "the clients have read their volumes");
	FOR_EACH_NODE(n, l->run)
		kinds[fault_of(&l->faults, n)].count += !is_in_core(l, n);
	kinds[REBUILDS].count += l->run->rebuilds;
}

static void run_without_commands(const struct runner_opts *opts, uint64_t seed,
				 struct runner_result *ret)
{
	const struct pool_spec spec = {.kind = seed % 4 == 0 ? POOL_ETCD : POOL_RAFT,
				       .site_count = NEAR_SITES + 1,
				       .groups_max = 16,
				       .has_distant = true,
				       .has_firewall = seed % 3 == 2,
				       .probe_ms = 2000};
	struct cluster_run *r = run_open_spec(
		seed, spec, opts->mutant != 0 ? HEALTH_MUTANT_FIRST + opts->mutant - 1 : 0);
	struct liveness l = {.run = r, .faults.pool = &r->pool};

	if (!r->pool.failed && set_up(r))
		play(&l);
	if (runner_has_shapes(seed) && !r->pool.failed) {
		FOR_EACH_NODE(n, r)
			fault_set(&l.faults, n, FAULT_NONE);
		pool_run(&r->pool, 10 * SEC_NS);
	}
	pool_audit(&r->pool, runner_has_shapes(seed));
	*ret = (struct runner_result){
		.failed = r->pool.failed, .hash = r->pool.w->hash, .sim_ns = r->pool.w->now};
	memcpy(ret->what, r->pool.what, sizeof(ret->what));
	FOR_EACH_NODE(n, r) {
		size_t used = strlen(ret->what);

		if (!is_in_core(&l, n))
			(void)snprintf(ret->what + used, sizeof(ret->what) - used, " [%s: %s]",
				       n->name, fault_name(fault_of(&l.faults, n)));
	}
	run_close(r);
}

static void run(const struct runner_opts *opts, uint64_t seed, struct runner_result *ret)
{
	bool of_advice = opts->mutant >= first_advice_mutant;

	if (!opts->only_scene && !of_advice)
		run_without_commands(opts, seed, ret);
	if (!ret->failed && (opts->mutant == 0 || of_advice))
		obedient_run(seed,
			     of_advice ? ADVICE_MUTANT_REFUSAL_SILENT + opts->mutant -
						 first_advice_mutant
				       : 0,
			     kinds + KINDS, ret);
}

int main(int argc, char **argv)
{
	struct runner r = {.name = "sim_liveness",
			   .mutants = mutants,
			   .kinds = kinds,
			   .kind_count = KINDS + OBEDIENT_KINDS,
			   .scene = "obedient",
			   .scene_kinds = OBEDIENT_KINDS,
			   .kinds_from = 30,
			   .run = run};

	for (uint32_t kind = FAULT_DEAD; kind < FAULT_KINDS; kind++)
		kinds[kind] = (struct runner_kind){fault_name((enum fault_kind)kind), 0, true};
	obedient_name_kinds(kinds + KINDS);
	return runner_main(&r, argc, argv);
}
