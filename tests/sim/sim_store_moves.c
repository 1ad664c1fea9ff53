/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Moves between the stores of a site, drains, and rebuilds on another store, in the simulator.
 *
 * Site a is the primary of g0, the secondary of g1, and has the only copy of g2.  Each group first moves
 * undisturbed: it must keep its copies, pause for at most a second, and leave nothing behind.  Then moves are
 * hit at a chosen step by a crash, a cancellation or the loss of a store.  A drain with a crash and a failed
 * store of a placed group follow.  In the end every group must have its snapshots and all acknowledged data.
 */
#include <stdio.h>
#include <string.h>

#include "engine/shard/state/move_record.h"
#include "engine/store/snapshot_catalog.h"
#include "tests/sim/stores_run.h"

#define DISTURBED_MOVES 12u
#define STEP_PATIENCE_NS (30 * SEC_NS)

static const char *const mutants[] = {
	"none",	   "partial-owns",  "switch-behind", "skip-snapshots",	"resume-early",
	"no-hold", "discard-early", "delete-unique", "rebuild-at-once", NULL};
static_assert(ARRAY_COUNT(mutants) - 2 == MOVE_MUTANT_END - MOVE_MUTANT_FIRST, "one name each");

static void set_mutant(struct sim *s, uint32_t mutant)
{
	s->rules_mutant = mutant != 0 ? MOVE_MUTANT_FIRST + mutant - 1 : 0;
}

static uint32_t store_of(struct run *r, uint32_t site, uint32_t g)
{
	struct group_probe p;

	return probe(r, site, g, &p) % SIM_STORES;
}

static uint32_t another_store(struct run *r, uint32_t g)
{
	return (store_of(r, 0, g) + 1 + draw(r, r->sites[0].count - 1)) % r->sites[0].count;
}

static struct store *store_at(struct run *r, uint32_t store)
{
	return stores_site_conductor(&r->sites[0], store) != NULL
		       ? r->sites[0].stores[store].view->store
		       : NULL;
}

static void at_primary(struct run *r, uint32_t g)
{
	uint32_t site = serves(r, 0, g) ? 0 : 1;

	snprintf(r->request.group, sizeof(r->request.group), "g%u", g);
	submit(r, site, store_of(r, site, g));
}

static void snapshot(struct run *r, uint32_t g, const struct request_kind *kind, const char *name)
{
	r->request = (struct conductor_request){.kind = kind};
	snprintf(r->request.name, sizeof(r->request.name), "%s", name);
	at_primary(r, g);
	sim_run(&r->sim, 300 * MS_NS, NULL);
}

static void set_latency(struct run *r, uint64_t ns)
{
	for (uint32_t i = 0; i < SIM_MEMBERS; i++)
		world_link_set(r->sim.sites[i].node, r->sim.sites[(i + 1) % SIM_MEMBERS].node, ns,
			       ns / 4);
}

/* --- checks --- */

static void check_copies(struct run *r)
{
	for (uint32_t g = 0; g < GROUPS; g++)
		if (is_replicated(r, g) &&
		    vg_isr_count(authority_view(site_authority(r->sim.sites[0].site),
						&r->groups[g])) != 2)
			sim_fail(&r->sim, "g%u has lost a copy in a planned move", g);
}

/* Exactly one store has anything of the group, and that has its snapshots. */
static void check_stores(struct run *r, uint32_t g)
{
	uint32_t owner = store_of(r, 0, g);
	struct snapshot_info info;

	for (uint32_t i = 0; i < r->sites[0].count && !r->sim.failed; i++) {
		struct store *store = store_at(r, i);
		const struct replica *replica = replica_find(store, &r->groups[g]);
		struct store_floor floor;

		store_floor_get(store, &r->groups[g], &floor);
		if (move_record_get(store, &r->groups[g]).stage != MOVE_NONE ||
		    (i != owner && (replica != NULL || floor.cfg != 0 ||
				    replica_staging(store, &r->groups[g]) != NULL)))
			sim_fail(&r->sim, "store %u has remains of g%u", i, g);
		if (i == owner && (replica_snapshot_by_name(replica, "kept", &info) < 0 ||
				   info.missing || !replica_has_tombstones(replica)))
			sim_fail(&r->sim, "g%u has lost a snapshot or a tombstone", g);
	}
}

static void settle(struct run *r)
{
	heal(r);
	eventually(r, no_moves, "the moves have ended");
	heal(r);
}

/* --- scenes --- */

static void move_undisturbed(struct run *r, uint32_t g)
{
	uint32_t to = another_store(r, g);
	const struct client_stats *client = client_stats(r->clients[g]);
	uint64_t errors = client->errors, end = r->sim.w->now + STEP_PATIENCE_NS;

	r->check = check_copies;
	r->sites[0].stores[to].disk->slow = 1 + draw(r, 2) * draw(r, 40);
	if (start_move(r, 0, g, to) < 0)
		sim_fail(&r->sim, "the move of g%u is refused", g);
	for (uint64_t after = 0; after < 3 * SEC_NS && sim_run(&r->sim, 20 * MS_NS, NULL);) {
		after += no_moves(r) ? 20 * MS_NS : 0;
		if (r->sim.w->now > client->last_ack_at + SEC_NS || client->errors != errors)
			sim_fail(&r->sim, "the client of g%u has waited too long or seen an error",
				 g);
		if (r->sim.w->now > end)
			sim_fail(&r->sim, "g%u is still %s: %s", g, some_move(r, 0).state,
				 some_move(r, 0).note);
	}
	r->sites[0].stores[to].disk->slow = 1;
	r->check = NULL;
	if (store_of(r, 0, g) != to)
		sim_fail(&r->sim, "g%u has not moved", g);
	check_stores(r, g);
}

static void run_to_step(struct run *r, const char *state)
{
	uint64_t end = r->sim.w->now + STEP_PATIENCE_NS;

	while (!no_moves(r) && strcmp(some_move(r, 0).state, state) != 0 && r->sim.w->now < end &&
	       !r->sim.failed)
		(void)world_step(r->sim.w);
}

static void cancel_move(struct run *r, uint32_t g)
{
	struct shard_directory *d = directory_of(r, 0);
	struct store_move_status status;
	char name[8];

	snprintf(name, sizeof(name), "g%u", g);
	(void)d->moves->cancel(d, name, false, &status);
}

static void disturb(struct run *r, uint32_t g, struct sim_store *store)
{
	enum { CRASH, KILL, CANCEL, CANCEL_CRASH, STOP, MISSING, DISK, DEAF, CUT, PEER, KINDS };
	uint32_t kind = draw(r, KINDS);
	uint64_t down_ns = (50 + draw(r, 1500)) * MS_NS;
	struct sim_site *a = &r->sim.sites[0];

	sim_say(&r->sim, "fault %u at %s while %s", kind, store->disk->name, some_move(r, 0).state);
	if (kind == CANCEL || kind == CANCEL_CRASH)
		cancel_move(r, g);
	if (kind == CANCEL_CRASH)
		sim_run(&r->sim, draw(r, 40) * MS_NS, NULL);
	store->missing = kind == MISSING;
	store->deaf = kind == DEAF;
	if (kind == CRASH || kind == CANCEL_CRASH || kind == MISSING || kind == KILL)
		sim_site_crash(a, kind == KILL ? WORLD_CRASH_KILL : WORLD_CRASH_POWER, down_ns);
	else if (kind == STOP)
		sim_site_stop(a, down_ns);
	else if (kind == DISK)
		break_disk(r, store->disk);
	else if (kind == PEER)
		sim_site_crash(&r->sim.sites[1], WORLD_CRASH_KILL, down_ns);
	for (uint32_t i = 1; kind == CUT && i < SIM_MEMBERS; i++)
		world_cut(a->node, r->sim.sites[i].node, true);
	sim_run(&r->sim, down_ns + draw(r, 4000) * MS_NS, NULL);
}

static void move_disturbed(struct run *r)
{
	static const char *const steps[] = {"recording", "copying",   "switching",
					    "switching", "switching", "finishing"};
	uint32_t g = draw(r, GROUPS), from = store_of(r, 0, g), to = another_store(r, g);
	uint64_t latency_ns = draw(r, 2) == 0 ? 40 * MS_NS : MS_NS / 5;
	bool idle = draw(r, 3) == 0;

	if (idle)
		client_quiesce(r->clients[g]);
	set_latency(r, latency_ns); /* a slow quorum keeps the proposal outstanding */
	(void)start_move(r, 0, g, to);
	run_to_step(r, steps[draw(r, ARRAY_COUNT(steps))]);
	sim_run(&r->sim, prng_below(&r->sim.prng, (draw(r, 2) == 0 ? 3 : 80) * MS_NS), NULL);
	if (!r->sim.failed)
		disturb(r, g, &r->sites[0].stores[draw(r, 2) == 0 ? from : to]);
	set_latency(r, MS_NS / 5);
	client_resume(r->clients[g]);
	settle(r);
	client_verify(r->clients[g]);
	for (uint64_t end = r->sim.w->now + STEP_PATIENCE_NS;
	     !client_verified(r->clients[g]) && sim_run(&r->sim, 100 * MS_NS, NULL);)
		if (r->sim.w->now > end)
			sim_fail(&r->sim, "g%u cannot be read after its move", g);
	client_resume(r->clients[g]);
	if (!is_replicated(r, g))
		check_stores(r, g);
}

/* A secondary goes on acknowledging while it asks for the pause, and the new store hears of nothing. */
static void new_store_falls_behind(struct run *r, uint32_t g)
{
	struct sim_store *to = &r->sites[0].stores[another_store(r, g)];

	r->check = check_copies;
	(void)start_move(r, 0, g, (uint32_t)(to - r->sites[0].stores));
	run_to_step(r, "switching");
	to->deaf = true;
	sim_run(&r->sim, 800 * MS_NS, NULL);
	to->deaf = false;
	eventually(r, no_moves, "the move has ended");
	sim_run(&r->sim, 3 * SEC_NS, NULL);
	r->check = NULL;
}

static void cancellation_meets_the_proposal(struct run *r, uint32_t g)
{
	set_latency(r, 100 * MS_NS);
	(void)start_move(r, 0, g, another_store(r, g));
	run_to_step(r, "switching");
	sim_run(&r->sim, 60 * MS_NS, NULL);
	cancel_move(r, g);
	sim_run(&r->sim, SEC_NS, NULL);
	set_latency(r, MS_NS / 5);
	settle(r);
	check_stores(r, g);
}

static void set_draining(struct run *r, uint32_t store, bool draining)
{
	char note[STORE_MOVE_NOTE_BYTES] = "";
	int rc = -ERR_AGAIN;

	while (rc == -ERR_AGAIN && sim_run(&r->sim, 50 * MS_NS, NULL))
		rc = directory_of(r, 0)->moves->set_draining(directory_of(r, 0),
							     shard_of(r, 0, store), draining, note);
	if (rc < 0)
		sim_fail(&r->sim, "the drain is refused: %s", note);
}

static bool drained_stores_are_empty(struct run *r)
{
	for (uint32_t i = 0; i < r->sites[0].count; i++)
		if (store_at(r, i) == NULL || (store_is_draining(store_at(r, i)) &&
					       replica_next(store_at(r, i), NULL) != NULL))
			return false;
	return no_moves(r);
}

static void drain_across_a_crash(struct run *r)
{
	uint32_t store = store_of(r, 0, GROUPS - 1);

	set_draining(r, store, true);
	sim_run(&r->sim, draw(r, 1500) * MS_NS, NULL);
	sim_site_crash(&r->sim.sites[0], WORLD_CRASH_POWER, SEC_NS);
	heal(r);
	eventually(r, drained_stores_are_empty, "the store is drained");
	heal(r);
	if (r->sim.failed)
		return;
	if (!store_is_draining(store_at(r, store)) || start_move(r, 0, 0, store) == 0)
		sim_fail(&r->sim, "a drained store takes a group");
	set_draining(r, store, false);
}

static void ignore_step(struct op *op)
{
}

/* The site cannot reach the old store while a branch appears in the copy that it has left there. */
static void old_copy_with_a_branch_is_kept(struct run *r, uint32_t g)
{
	uint32_t from = store_of(r, 0, g), to = another_store(r, g);
	struct sim_store *old = &r->sites[0].stores[from];
	struct replica_branch branch = {.epoch = 1};
	uint64_t end = r->sim.w->now + STEP_PATIENCE_NS;

	(void)start_move(r, 0, g, to);
	while (store_of(r, 0, g) != to && r->sim.w->now < end && !r->sim.failed)
		(void)world_step(r->sim.w);
	if (r->sim.failed || replica_find(store_at(r, from), &r->groups[g]) == NULL)
		return;
	old->deaf = true;
	op_init(&r->op, old->host.env->ready, ignore_step);
	completion_arm(&branch.done, &r->op, 1);
	replica_branch(replica_find(store_at(r, from), &r->groups[g]), &branch);
	while (r->op.waits != 0 && world_step(r->sim.w))
		;
	old->deaf = false;
	settle(r);
	if (!r->sim.failed && replica_find(store_at(r, from), &r->groups[g]) == NULL)
		sim_fail(&r->sim, "an old copy with a branch was deleted");
}

static bool g0_has_two_copies(struct run *r)
{
	const struct vg_view *v =
		authority_view(site_authority(r->sim.sites[0].site), &r->groups[0]);

	return vg_isr_count(v) == 2 && !store_is_failed(store_at(r, store_of(r, 0, 0)));
}

static void failed_store_is_replaced_by_another(struct run *r)
{
	struct sim_disk *disk = r->sites[0].stores[store_of(r, 0, 0)].disk;
	uint32_t named = store_of(r, 0, 1);

	r->request = (struct conductor_request){.kind = REQUEST_GROUP_SET};
	SET_GROUP_OPTION(&r->request, COPIES)->copies = 2;
	SET_GROUP_OPTION(&r->request, REBUILD_AFTER)->rebuild_after_s = 20;
	at_primary(r, 0);
	break_disk(r, disk);
	if (sim_run(&r->sim, 15 * SEC_NS, NULL) && g0_has_two_copies(r))
		sim_fail(&r->sim, "g0 was rebuilt before --rebuild-after");
	eventually(r, g0_has_two_copies, "g0 is rebuilt on another store");
	if (store_of(r, 0, 1) != named)
		sim_fail(&r->sim, "a group with named sites was rebuilt");
}

static void play(struct run *r)
{
	for (uint32_t g = 0; g < GROUPS; g++) {
		snapshot(r, g, REQUEST_SNAPSHOT_CREATE, "deleted");
		snapshot(r, g, REQUEST_SNAPSHOT_CREATE, "kept");
		snapshot(r, g, REQUEST_SNAPSHOT_DELETE, "deleted");
	}
	switch_over(r, 1, 1);
	heal(r);
	sim_run(&r->sim, 3 * SEC_NS, NULL);
	for (uint32_t g = 0; g < GROUPS && !r->sim.failed; g++)
		move_undisturbed(r, g);
	if (!r->sim.failed)
		new_store_falls_behind(r, 1);
	if (!r->sim.failed)
		cancellation_meets_the_proposal(r, GROUPS - 1);
	for (uint32_t i = 0; i < DISTURBED_MOVES && !r->sim.failed; i++) {
		switch_over(r, 0, 0);
		switch_over(r, 1, 1);
		move_disturbed(r);
	}
	if (!r->sim.failed)
		drain_across_a_crash(r);
	if (!r->sim.failed)
		old_copy_with_a_branch_is_kept(r, GROUPS - 1);
	if (!r->sim.failed)
		failed_store_is_replaced_by_another(r);
	for (uint32_t site = 0; site < SIM_SITES && !r->sim.failed; site++) {
		heal(r);
		read_everything_at(r, site);
	}
}

static void run(const struct runner_opts *opts, uint64_t seed, struct runner_result *ret)
{
	stores_run(&(struct stores_scenario){set_mutant, play, .last_is_alone = true}, opts, seed,
		   ret);
}

int main(int argc, char **argv)
{
	struct runner r = {.name = "sim_store_moves", .mutants = mutants, .run = run};

	return runner_main(&r, argc, argv);
}
