/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Administration in the simulator: random commands, interrupted by crashes and clean stops, while a
 * client writes without pause.  Afterwards the pair must return to sync under that load, hold the
 * model's snapshots and clones at both sites before and after a restart, and free all space once
 * everything is deleted.  The invariants of site_check.c hold throughout.  Every third seed
 * has an asynchronous pair without a quorum instead.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/quorum/rules/move.h"
#include "engine/store/snapshot.h"
#include "proto/record_snap.h"
#include "proto/store.h"
#include "tests/sim/operations.h"

#define COMMANDS 30u
#define DISK_SLOWDOWN 40u	     /* a saturating client then costs few events */
#define TINY_MEMORY_BYTES (4u << 20) /* of a store */
#define METADATA_BYTES_MAX (256u << 10)
#define UNKNOWN_COPY_NS (600 * SEC_NS)

static bool all_in_sync(struct sim *s)
{
	const struct ops *o = container_of(s, struct ops, sim);
	uint32_t expected = 2; /* "g" and OPS_OBJECTS */
	struct group_status st;

	if (s->no_quorum ? !sim_site_serving(&s->sites[0]) || !sim_site_serving(&s->sites[1])
			 : !sim_is_in_sync(s))
		return false;
	for (uint32_t i = 0; i < OPS_SIDE_GROUPS; i++)
		expected += o->groups[i].exists;
	for (struct sim_site *x = s->sites; x < s->sites + SIM_SITES; x++) {
		uint32_t count = 0;

		for (; conductor_group_status(site_conductor(x->site), count, &st); count++)
			if (st.state != (s->no_quorum ? GROUP_ASYNC : GROUP_IN_SYNC) ||
			    strcmp(st.peers[0].state, "streaming") != 0 ||
			    (strcmp(st.name, "g") != 0 && st.commit.v < st.head.v))
				return false;
		if (count != expected)
			return false;
	}
	return true;
}

/* The invariants without a quorum: the client's oracle holds, and at most one site admits it. */
static void check_pair(struct world *w, void *context)
{
	struct ops *o = container_of((struct sim *)context, struct ops, sim);
	struct sim *s = &o->sim;
	uint32_t serving = 0;

	for (struct sim_site *x = s->sites; x < s->sites + SIM_SITES && s->group_known; x++) {
		const struct vg_view *v;
		struct group_probe p;

		if (!sim_site_serving(x) ||
		    !conductor_group_probe(site_conductor(x->site), &s->group, &p))
			continue;
		v = authority_view(site_authority(x->site), &s->group);
		serving += p.is_open && v != NULL && !vg_is_demoted(v);
	}
	if (serving > 1)
		sim_fail(s, "both sites serve the group");
	if (s->client_count > 0 && client_violation(s->clients[0]) != NULL)
		sim_fail(s, "%s", client_violation(s->clients[0]));
}

static bool snapshots_agree(struct sim *s)
{
	const struct ops *o = container_of(s, struct ops, sim);
	struct snapshot_info info;

	for (struct sim_site *x = s->sites; x < s->sites + SIM_SITES; x++) {
		if (sim_site_replica(x) == NULL)
			return false;
		for (const struct ops_snapshot *m = o->snapshots; m < o->snapshots + OPS_SNAPSHOTS;
		     m++) {
			bool listed =
				replica_snapshot_by_name(sim_site_replica(x), m->name, &info) == 0;

			if (listed != (m->image != NULL) ||
			    (listed && !uuid_equal(&info.uuid, &m->uuid)))
				return false;
		}
	}
	return ops_shared_snapshots(sim_site_replica(&s->sites[0])) ==
	       ops_shared_snapshots(sim_site_replica(&s->sites[1]));
}

static bool stores_are_empty(struct sim *s)
{
	struct store_status st;

	for (struct sim_site *x = s->sites; x < s->sites + SIM_SITES; x++) {
		if (!sim_site_serving(x))
			return false;
		store_status(site_store(x->site), &st);
		if (st.used_bytes > SUPER_COPIES * SUPER_REGION_BYTES + METADATA_BYTES_MAX)
			return false;
	}
	return true;
}

/* A site that missed a group's deletion keeps its unfinished copy until that expires. */
static void await_empty_stores(struct sim *s)
{
	uint64_t end = s->w->now + OPS_PATIENCE_NS;

	while (!stores_are_empty(s) && sim_run(s, 100 * MS_NS, NULL)) {
		for (struct sim_site *x = s->sites; x < s->sites + SIM_SITES; x++)
			if (s->w->now > end && sim_site_serving(x) &&
			    replica_next_staging(site_store(x->site), NULL) != NULL) {
				(void)sim_run(s, UNKNOWN_COPY_NS, NULL);
				break;
			}
		if (s->w->now > end && !stores_are_empty(s))
			sim_fail(s, "waited in vain until all space is free");
	}
}

static void eventually(struct sim *s, bool (*holds)(struct sim *s), const char *what)
{
	uint64_t end = s->w->now + OPS_PATIENCE_NS;

	while (!holds(s) && sim_run(s, 100 * MS_NS, NULL))
		if (s->w->now > end)
			sim_fail(s, "waited in vain until %s", what);
}

static void compare(struct ops *o, const char *group, const struct uuid *snapshot,
		    const uint8_t *expected)
{
	for (uint32_t i = 0; i < SIM_SITES && expected != NULL && !o->sim.failed; i++) {
		uint8_t *image = ops_read(o, &o->sim.sites[i], group, snapshot);

		if (memcmp(image, expected, OPS_VOLUME_BYTES) != 0)
			sim_fail(&o->sim, "%s%s differs from the model at %s",
				 snapshot != NULL ? "a snapshot of " : "", group,
				 o->sim.sites[i].name);
		free(image);
	}
}

static bool is_in_rounds(struct sim *s)
{
	struct group_status st;

	for (struct sim_site *x = s->sites; x < s->sites + SIM_SITES; x++)
		for (uint32_t i = 0;
		     sim_site_serving(x) && conductor_group_status(site_conductor(x->site), i, &st);
		     i++)
			if (st.peers[0].rounds.active)
				return true;
	return false;
}

/* A replica stays in rounds while the client writes nearly as much as the link carries. */
static void await_sync(struct sim *s)
{
	uint64_t end = s->w->now + OPS_PATIENCE_NS;

	while (!all_in_sync(s) && s->w->now <= end && sim_run(s, 100 * MS_NS, NULL))
		;
	if (s->failed || all_in_sync(s))
		return;
	if (!is_in_rounds(s)) {
		sim_fail(s, "waited in vain until exactly the model's groups are in sync");
		return;
	}
	client_quiesce(s->clients[0]);
	eventually(s, all_in_sync, "the rounds end without a writer");
}

static void audit(struct ops *o)
{
	sim_say(&o->sim, "audit");
	await_sync(&o->sim);
	eventually(&o->sim, snapshots_agree, "both sites have the model's snapshots");
	ops_verify_volume(o);
	eventually(&o->sim, ops_objects_settled, "both sites have the model's labels");
	for (uint32_t i = 0; i < SIM_SITES && !o->sim.failed; i++)
		ops_objects_audit(o, &o->sim.sites[i]);
	for (uint32_t i = 0; i < OPS_SNAPSHOTS; i++)
		compare(o, "g", &o->snapshots[i].uuid, o->snapshots[i].image);
	for (uint32_t i = 0; i < OPS_SIDE_GROUPS; i++)
		if (o->groups[i].exists)
			compare(o, o->groups[i].name, NULL, o->groups[i].image);
}

static void operate(struct ops *o, uint64_t seed)
{
	struct sim *s = &o->sim;
	const struct client_opts load = {.name = "c1",
					 .export = "g/v",
					 .address = {"tcp:a:10809", "tcp:b:10809"},
					 .address_count = 2,
					 .bytes = OPS_VOLUME_BYTES,
					 .depth = 4,
					 .think_ns = 1,
					 .timeout_ns = 3 * SEC_NS,
					 .seed = seed,
					 .read_percent = 10,
					 .align = 4096,
					 .max_bytes = 256u << 10,
					 .hot_bytes = 1u << 20};

	ops_objects_setup(o);
	s->sites[0].disk->slow = s->sites[1].disk->slow = DISK_SLOWDOWN;
	s->clients[s->client_count++] = client_new(s->w, &load);
	client_start(s->clients[0]);
	o->crashes = true;
	for (uint32_t i = 0; i < COMMANDS && sim_run(s, prng_below(&s->prng, SEC_NS / 2), NULL);
	     i++)
		ops_random_command(o);
	o->crashes = false;
	audit(o);
	for (uint32_t i = 0; i < SIM_MEMBERS && !s->failed; i++)
		sim_site_crash(&s->sites[i], WORLD_CRASH_POWER, prng_range(&s->prng, 1, SEC_NS));
	audit(o);
	for (uint32_t i = 0; i < OPS_SIDE_GROUPS; i++)
		if (o->groups[i].exists)
			ops_group_delete(o, o->groups[i].name);
	ops_group_delete(o, OPS_OBJECTS);
	s->group_known = false; /* its invariants end here */
	ops_group_delete(o, "g");
	await_empty_stores(s);
}

static void run(const struct runner_opts *opts, uint64_t seed, struct runner_result *ret)
{
	uint64_t counts[SIM_KINDS] = {0};
	struct ops *o = calloc(1, sizeof(*o));

	assert(o != NULL);
	for (uint32_t i = 0; i < OPS_SNAPSHOTS; i++)
		snprintf(o->snapshots[i].name, sizeof(o->snapshots[i].name), "s%u", i);
	for (uint32_t i = 0; i < OPS_SIDE_GROUPS; i++)
		snprintf(o->groups[i].name, sizeof(o->groups[i].name), "side%u", i);
	o->sim.kinds = counts;
	o->sim.has_own = true;
	o->sim.peer_wait_ms = seed % 4 != 1 ? 5000 : PEER_WAIT_FOREVER;
	o->sim.peer_wait_reboot_ms = seed % 4 == 0 ? 5000 : PEER_WAIT_FOREVER;
	sim_set_mutant(&o->sim, opts->mutant);
	o->sim.no_quorum = seed % 3 == 0;
	sim_open(&o->sim, seed);
	if (seed % 8 == 2 || seed % 8 == 5)
		o->sim.store_opts.memory_bytes = TINY_MEMORY_BYTES;
	if (o->sim.no_quorum)
		o->sim.w->check = check_pair;
	if (sim_setup(&o->sim, OPS_VOLUME_BYTES))
		operate(o, seed);
	sim_audit(&o->sim, runner_has_shapes(seed));
	*ret = (struct runner_result){
		.failed = o->sim.failed, .hash = o->sim.w->hash, .sim_ns = o->sim.w->now};
	memcpy(ret->what, o->sim.what, sizeof(ret->what));
	if (o->sparse_writer != NULL)
		client_free(&o->sparse_writer);
	sim_close(&o->sim);
	free(o->sparse_image);
	for (uint32_t i = 0; i < OPS_SNAPSHOTS; i++)
		free(o->snapshots[i].image);
	for (uint32_t i = 0; i < OPS_SIDE_GROUPS; i++)
		free(o->groups[i].image);
	free(o);
}

int main(int argc, char **argv)
{
	struct runner r = {.name = "sim_operations", .mutants = sim_mutant_names, .run = run};

	return runner_main(&r, argc, argv);
}
