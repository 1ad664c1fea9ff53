/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A synchronous pair under saturating load, on links and disks of finite speed.
 *
 * A database writes single blocks beside copiers.  The seed chooses the bottleneck, the number of
 * copiers and their request size.  No in-sync set may shrink, and no role move, unless a fault has been
 * injected.  The run also checks utilization, fairness and latency, that snapshots contain whole writes, that a hung
 * disk is dropped, that the peer rejoins under load, and that a failover loses nothing.
 *
 * Two seeds in five run one of the layouts of load_layouts.c instead.
 */
#include <stdio.h>
#include <stdlib.h>

#include "engine/base/saturate.h"
#include "engine/shard/volume/group_io.h"
#include "tests/sim/load_client.h"
#include "tests/sim/load_layouts.h"
#include "tests/sim/site_sim.h"

#define LOAD_VOLUME_BYTES (4u << 20)
#define COPIERS_MAX 64u
#define STALL_NS (4 * SEC_NS) /* longer than a round of destaging over all copiers */
#define STORE_BYTES (1ull << 30)
#define MEASURED_BYTES (300 * MB) /* equal copiers end their requests together, in steps of 12 MB */

static const struct path {
	enum group_limit bottleneck;
	uint64_t bytes_s, round_trip_ns;
	bool crowded;	/* more copiers than the store has journal segments for */
	bool scattered; /* they write single blocks, which are destaged slowly */
	bool shallow;	/* all but one keep so little outstanding that they count as sparse */
} paths[] = {
	{GROUP_LIMIT_LINK, 12 * MB, 0},
	{GROUP_LIMIT_LINK, 118 * MB, 0},
	{GROUP_LIMIT_PEER_DISK, 40 * MB, 0},
	{GROUP_LIMIT_LINK, 3 * MB, MS_NS},
	{GROUP_LIMIT_DISK, 40 * MB, 0},
	{GROUP_LIMIT_LINK, 12 * MB, 40 * MS_NS},
	{GROUP_LIMIT_LINK, 60 * MB, 5 * MS_NS},
	{GROUP_LIMIT_DISK, 400 * MB, 0, true},
	{GROUP_LIMIT_PEER_DISK, 130 * MB, 0, true},
	{GROUP_LIMIT_DISK, 200 * MB, 0, true, true},
	{GROUP_LIMIT_LINK, 12 * MB, .shallow = true},
	{GROUP_LIMIT_PEER_DISK, 60 * MB, .shallow = true},
};

struct run {
	struct sim sim;
	struct load_report report;
	const struct path *path;
	struct load_client database, copiers[COPIERS_MAX];
	uint32_t copier_count;
	bool faulty;
};

static struct run *run_of(struct sim *s)
{
	return container_of(s, struct run, sim);
}

static uint32_t groups_in_sync(struct sim *s)
{
	uint32_t count = 0;

	LIST_FOR_EACH(link, &site_conductor(s->sites[0].site)->groups)
		count += vg_isr_count(&container_of(link, struct group, link)->view) > 1;
	return count;
}

static bool all_in_sync(struct sim *s)
{
	return groups_in_sync(s) == site_conductor(s->sites[0].site)->group_count;
}

static bool none_in_sync(struct sim *s)
{
	return groups_in_sync(s) == 0;
}

static bool has_lost_a_copy(struct sim *s)
{
	if (!run_of(s)->faulty && !all_in_sync(s))
		sim_fail(s, "an in-sync set has shrunk without a fault");
	for (uint32_t i = 0; i < SIM_SITES && !run_of(s)->faulty; i++)
		if (site_conductor(s->sites[i].site)->health.disk.stalling)
			sim_fail(s, "the disk of %s counts as stalling, but is only busy",
				 s->sites[i].name);
	return s->failed;
}

static void run_for(struct run *r, uint64_t ns)
{
	(void)sim_run(&r->sim, ns, has_lost_a_copy);
}

static void expect_within(struct run *r, uint64_t ns, bool (*fact)(struct sim *s), const char *what)
{
	if (!sim_run(&r->sim, ns, fact))
		sim_fail(&r->sim, "not within %.1f s: %s", (double)ns / SEC_NS, what);
}

static struct load_site site_of(struct run *r, const struct sim_site *x)
{
	return (struct load_site){&r->report, &x->engine->env, x->site};
}

static uint64_t transfer_ns(const struct run *r, uint64_t bytes)
{
	return bytes * SEC_NS / r->path->bytes_s;
}

/* The first two share the database's group. */
static void add_copier(struct run *r, uint32_t request_bytes)
{
	uint32_t number = r->copier_count++;
	struct load_client *c = &r->copiers[number];
	struct conductor_request group = {.kind = REQUEST_GROUP_CREATE, .group = "g"};
	struct conductor_request volume = {.kind = REQUEST_VOLUME_CREATE};

	if (number >= 2) {
		(void)snprintf(group.group, sizeof(group.group), "g%u", number);
		group_args(&group)->sync_site[0] = 'b';
		(void)sim_request(&r->sim, &group, "creating a group");
	}
	(void)snprintf(volume.group, sizeof(volume.group), "%s", group.group);
	(void)snprintf(volume.name, sizeof(volume.name), "v%u", number);
	*volume_args(&volume) =
		(struct volume_args){.bytes = LOAD_VOLUME_BYTES, .block_bytes = 512};
	(void)sim_request(&r->sim, &volume, "creating a volume");
	(void)snprintf(c->export, sizeof(c->export), "%.8s/%.8s", volume.group, volume.name);
	c->kind = VOLUME_WRITE;
	c->volume_bytes = LOAD_VOLUME_BYTES;
	c->request_bytes = request_bytes;
	c->depth = request_bytes == IO_BYTES_MAX ? 2 : 16;
}

static void limit_path(struct run *r)
{
	struct sim_site *a = &r->sim.sites[0], *b = &r->sim.sites[1];
	struct world_link *link = &r->sim.w->links[a->node->id][b->node->id];

	link->latency_ns += r->path->round_trip_ns;
	if (r->path->bottleneck == GROUP_LIMIT_LINK)
		link->bytes_per_sec = r->path->bytes_s;
	else
		(r->path->bottleneck == GROUP_LIMIT_DISK ? a : b)->disk->total_bytes_per_sec =
			r->path->bytes_s;
}

static void measure(struct run *r, uint64_t alone_ns)
{
	const struct group *g = conductor_group_named(site_conductor(r->sim.sites[0].site), "g", 1);
	uint64_t ns = transfer_ns(r, MEASURED_BYTES) * (r->path->crowded ? 8 : 1), total = 0,
		 least = UINT64_MAX, most = 0;
	/* On a slow link, the smallest window takes longer than 4 ms. */
	uint64_t bound_ns = 8 * alone_ns + max_u64(4 * MS_NS, transfer_ns(r, 256u << 10));
	/* The database shares its journal with two copiers, and so their waits for a segment. */
	uint64_t journal_wait_ns = r->path->crowded ? transfer_ns(r, STORE_BYTES / 4) : 0;

	r->database.latency = (struct hist){0};
	for (uint32_t i = 0; i < r->copier_count; i++)
		r->copiers[i].done_bytes = 0;
	run_for(r, ns);
	for (uint32_t i = 0; i < r->copier_count; i++) {
		sim_say(&r->sim, "%s wrote %llu MB", r->copiers[i].export,
			r->copiers[i].done_bytes / MB);
		total += r->copiers[i].done_bytes;
		least = min_u64(least, r->copiers[i].done_bytes);
		most = max_u64(most, r->copiers[i].done_bytes);
	}
	if (group_limit(g) != r->path->bottleneck)
		sim_fail(&r->sim, "the status blames '%s'", group_limit_word(group_limit(g)));
	if (least == 0)
		sim_fail(&r->sim, "a copier is starved");
	load_expect_at_most(&r->report, "the fastest copier's bytes", most, 2 * least);
	if (r->path->bottleneck != GROUP_LIMIT_LINK) /* the disk also destages */
		bound_ns *= 8;
	else
		load_expect_at_most(&r->report, "the link's unused percentage",
				    sub_or_zero(100, total * 100 / MEASURED_BYTES), 15);
	load_expect_at_most(&r->report, "the database's median in ns",
			    hist_quantile_ns(&r->database.latency, 500000), bound_ns);
	load_expect_at_most(&r->report, "the database's p99 in ns",
			    hist_quantile_ns(&r->database.latency, 990000),
			    3 * bound_ns + journal_wait_ns);
}

static void take_snapshots(struct run *r)
{
	struct sim_site *a = &r->sim.sites[0];

	for (char name[] = "s0"; name[1] < '3' && !r->sim.failed; name[1]++) {
		sim_snapshot_ask(&r->sim, a, true, name);
		for (uint32_t i = 0; i < min_u64(r->copier_count, 2); i++)
			load_check(&r->copiers[i], site_of(r, a), name);
		sim_snapshot_ask(&r->sim, a, false, name);
		run_for(r, transfer_ns(r, prng_range(&r->sim.prng, MB, 2 * MB)));
	}
}

/* For longer than it takes to find a sick disk, it waits for a CPU most of the time. */
static void starve_the_primary(struct run *r)
{
	struct world_node *node = r->sim.sites[0].node;
	uint64_t epoch = r->sim.newest.epoch;

	for (uint64_t end = r->sim.w->now + 30 * SEC_NS; r->sim.w->now < end && !r->sim.failed;) {
		world_pause(node, false);
		run_for(r, prng_range(&r->sim.prng, 50, 380) * MS_NS);
		world_resume(node);
		run_for(r, prng_range(&r->sim.prng, 1, 50) * MS_NS);
	}
	run_for(r, 2 * SEC_NS);
	if (r->sim.newest.epoch != epoch)
		sim_fail(&r->sim, "the role has moved without a fault");
}

static bool peer_was_full_after(struct run *r, uint64_t local_ns)
{
	const struct group *g = conductor_group_named(site_conductor(r->sim.sites[0].site), "g", 1);

	return g->peers[0].flow.peer_full_at.v > local_ns;
}

static void lose_and_regain_the_peer(struct run *r)
{
	struct sim_disk *own = r->sim.sites[0].disk;
	struct sim_site *b = &r->sim.sites[1];
	uint64_t bytes = (r->copier_count + 1ull) * LOAD_VOLUME_BYTES;
	uint64_t began = world_node_now(r->sim.sites[0].node);
	/* It may replay the journal instead of comparing. */
	uint64_t rejoin_ns = 5 * SEC_NS + 3 * transfer_ns(r, bytes + STORE_BYTES / 10);

	r->faulty = true;
	if (own->total_bytes_per_sec == 0) /* so that the simulation of the outage ends */
		own->total_bytes_per_sec = 300 * MB;
	b->disk->faults.stuck = true;
	(void)sim_run(&r->sim, 1200 * MS_NS, none_in_sync);
	/* A peer with a full journal reports backpressure for one more peer_drop. */
	expect_within(r, peer_was_full_after(r, began) ? 600 * MS_NS : 0, none_in_sync,
		      "after 1.2 s, every group drops a hung peer");
	sim_site_crash(b, WORLD_CRASH_POWER, SEC_NS / 2);
	sim_disk_unstick(b->disk);
	began = r->sim.w->now;
	expect_within(r, 4 * rejoin_ns, all_in_sync, "the peer rejoins under load");
	load_expect_at_most(&r->report, "the time to rejoin in ns", r->sim.w->now - began,
			    rejoin_ns);
	r->faulty = false;
	run_for(r, transfer_ns(r, 20 * MB));
}

static void saturate(struct run *r, uint64_t warm_up_ns)
{
	struct sim_site *a = &r->sim.sites[0];
	uint64_t alone_ns;

	expect_within(r, 10 * SEC_NS, all_in_sync, "the new groups are in sync");
	limit_path(r);
	r->database = (struct load_client){.export = "g/v",
					   .kind = VOLUME_WRITE,
					   .volume_bytes = LOAD_VOLUME_BYTES,
					   .request_bytes = BLOCK_BYTES,
					   .depth = 1};
	load_start(&r->database, site_of(r, a));
	run_for(r, 200 * MS_NS);
	alone_ns = hist_quantile_ns(&r->database.latency, 500000);
	for (uint32_t i = 0; i < r->copier_count; i++)
		load_start(&r->copiers[i], site_of(r, a));
	run_for(r, warm_up_ns);
	measure(r, alone_ns);
}

static void play(struct run *r)
{
	static const uint32_t counts[] = {1, 4, 12};
	struct sim_site *a = &r->sim.sites[0];
	uint32_t count = r->path->crowded ? COPIERS_MAX
					  : counts[prng_below(&r->sim.prng, ARRAY_COUNT(counts))];
	uint32_t request_bytes = prng_below(&r->sim.prng, 4) == 0 ? CHUNK_BYTES : IO_BYTES_MAX;

	sim_say(&r->sim, "%u copiers write %u bytes at a time", count, request_bytes);
	while (r->copier_count < count)
		add_copier(r, request_bytes);
	/* The round trip is about to grow, which takes two probes to learn. */
	saturate(r, r->path->round_trip_ns > 0 ? 4 * SEC_NS : SEC_NS / 2);
	take_snapshots(r);
	if (r->path->bytes_s <= 40 * MB) /* a faster path would take long to simulate */
		starve_the_primary(r);
	lose_and_regain_the_peer(r);
	r->faulty = true;
	sim_site_crash(a, WORLD_CRASH_POWER, 1000 * SEC_NS);
	run_for(r, 5 * SEC_NS);
	load_check(&r->database, site_of(r, &r->sim.sites[1]), NULL);
	for (uint32_t i = 0; i < count; i++)
		load_check(&r->copiers[i], site_of(r, &r->sim.sites[1]), NULL);
}

/* Each group has one journal segment, and there are too few for a second one each. */
static void play_scattered(struct run *r)
{
	while (r->copier_count < COPIERS_MAX)
		add_copier(r, BLOCK_BYTES);
	expect_within(r, 10 * SEC_NS, all_in_sync, "the new groups are in sync");
	limit_path(r);
	r->sim.sites[0].disk->write_ns = 2 * MS_NS;
	for (uint32_t i = 0; i < r->copier_count; i++) {
		r->copiers[i].gap = 322;
		r->copiers[i].depth = LOAD_DEPTH_MAX;
		load_start(&r->copiers[i], site_of(r, &r->sim.sites[0]));
	}
	for (uint64_t total = 0; total < STORE_BYTES / 2 && !r->sim.failed;) {
		uint32_t starved = 0;

		run_for(r, 2 * SEC_NS);
		for (uint32_t i = 0; i < r->copier_count; i++) {
			if (r->sim.w->now - r->copiers[i].done_at >= STALL_NS)
				sim_fail(&r->sim, "%s makes no progress", r->copiers[i].export);
			starved += r->copiers[i].done_bytes == 0;
			total += r->copiers[i].done_bytes;
			r->copiers[i].done_bytes = 0;
		}
		load_expect_at_most(&r->report, "the writers that paused for 2 s", starved, 0);
	}
}

static void play_shallow(struct run *r)
{
	add_copier(r, IO_BYTES_MAX);
	while (r->copier_count < 24)
		add_copier(r, 2 * BLOCK_BYTES);
	for (uint32_t i = 1; i < r->copier_count; i++)
		r->copiers[i].depth = SCHED_SPARSE_BYTES / r->copiers[i].request_bytes;
	saturate(r, 4 * SEC_NS);
}

static void enlarge_buffer_pool(struct world_env *e)
{
	int rc;

	for (size_t i = 0; i < ARRAY_COUNT(e->buf_sizes.count); i++)
		e->buf_sizes.count[i] *= 6;
	buf_pool_abandon(&e->env.bufs);
	rc = buf_pool_open(&e->buf_sizes, &e->env.bufs);
	assert(rc == 0);
}

static void run_path(const struct path *path, uint64_t seed, uint32_t mutant,
		     struct runner_result *ret)
{
	static uint64_t kinds[SIM_KINDS];
	struct run *r = calloc(1, sizeof(*r));

	assert(r != NULL);
	r->sim.kinds = kinds;
	r->path = path;
	sim_set_mutant(&r->sim, mutant);
	sim_open(&r->sim, seed);
	r->report = (struct load_report){r->sim.w, &r->sim.failed, r->sim.what};
	r->sim.store_opts.memory_bytes = 64u << 20;
	for (uint32_t i = 0; i < SIM_SITES; i++)
		sim_disk_resize(r->sim.sites[i].disk, STORE_BYTES);
	if (r->path->crowded || r->path->shallow)
		enlarge_buffer_pool(r->sim.sites[0].engine);
	if (sim_setup(&r->sim, LOAD_VOLUME_BYTES))
		(r->path->scattered ? play_scattered : r->path->shallow ? play_shallow : play)(r);
	sim_audit(&r->sim, false);
	load_conclude(&r->report, ret);
	sim_close(&r->sim);
	load_free(&r->database);
	for (uint32_t i = 0; i < r->copier_count; i++)
		load_free(&r->copiers[i]);
	free(r);
}

static void run(const struct runner_opts *opts, uint64_t seed, struct runner_result *ret)
{
	uint32_t index = (uint32_t)((seed - 1) % (ARRAY_COUNT(paths) + LOAD_LAYOUTS));

	if (index < ARRAY_COUNT(paths))
		run_path(&paths[index], seed, opts->mutant, ret);
	else
		load_layout_run(index - (uint32_t)ARRAY_COUNT(paths), seed, opts->mutant, ret);
}

int main(int argc, char **argv)
{
	struct runner r = {.name = "sim_load", .mutants = sim_mutant_names, .run = run};

	return runner_main(&r, argc, argv);
}
