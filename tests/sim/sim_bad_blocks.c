/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Bad blocks in a pool of three sites.
 *
 * Clients fill several groups.  One site is then lost, and blocks of the remaining copies go bad, in the
 * journal or in the data area.  The rebuilds must complete despite a crash.  At every site, each block of a
 * volume and of its snapshot must then have the right bytes, or be one of those blocks and fail.  Finally
 * the lost site returns, and its old replicas must repair them all.
 */
#include <stdio.h>
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/unreadable.h"
#include "tests/sim/client.h"
#include "tests/sim/pool_world.h"
#include "tests/sim/runner.h"

#define SITES 3u
#define GROUPS 6u
#define BLOCKS 256u
#define VOLUME_BYTES ((size_t)BLOCKS * BLOCK_BYTES)
#define PATIENCE_NS (200 * SEC_NS)

enum image { LIVE, SNAPSHOT, IMAGES };

struct tracked {
	alignas(BLOCK_BYTES) uint8_t content[IMAGES][BLOCKS][BLOCK_BYTES];
	char name[8];
	bool damaged[BLOCKS];
	struct pool_node *damaged_at;
	struct client *client;
};

struct run {
	struct tracked groups[GROUPS];
	uint8_t block[BLOCK_BYTES];
	struct pool pool;
	struct prng prng;
	struct pool_node *lost; /* NULL: all sites are up */
};

enum { IN_JOURNAL, IN_DATA_AREA, FAILED_READS, KINDS };
static struct runner_kind kinds[KINDS] = {
	{"bad journal blocks", 0, true}, {"bad data blocks", 0, true}, {"failed reads", 0, true}};
static const char *const mutants[] = {"none", "unreadable-zeroes", NULL};

#define FOR_EACH_GROUP(g, r)                                                                      \
	for (struct tracked * (g) = (r)->groups; (g) < (r)->groups + GROUPS && !(r)->pool.failed; \
	     (g)++)

static uint32_t draw(struct run *r, uint32_t below)
{
	return (uint32_t)prng_below(&r->prng, below);
}

static const struct vg_view *view_of(struct run *r, const struct tracked *g)
{
	struct pool_node *n = &r->pool.nodes[r->lost == r->pool.nodes];

	return authority_view_by_name(site_authority(n->site), g->name);
}

static struct pool_node *primary_of(struct run *r, const struct tracked *g)
{
	return pool_site(&r->pool, view_of(r, g)->primary);
}

static struct replica *replica_at(const struct pool_node *n, const struct tracked *g)
{
	return pool_conductor(n) != NULL ? conductor_replica(pool_conductor(n), g->name) : NULL;
}

static void submit(struct run *r, struct pool_node *n)
{
	if (pool_submit(n) < 0)
		pool_fail(&r->pool, "%s: %s", r->pool.request.kind->name, r->pool.request.text);
}

static void ignore_step(struct op *op)
{
}

static int read_image(struct pool_node *n, const struct tracked *g, enum image image,
		      struct replica_read rd)
{
	struct replica *replica = replica_at(n, g);
	struct snapshot *snapshot = NULL;
	struct snapshot_info info;
	struct op op;

	if (image == SNAPSHOT && (replica_snapshot_by_name(replica, "s", &info) < 0 ||
				  replica_snapshot_peek(replica, &info.uuid, &snapshot) < 0))
		return -ERR_NOT_FOUND;
	rd.no_repair = true;
	op_init(&op, n->engine->env.ready, ignore_step);
	completion_arm(&rd.done, &op, 1);
	if (snapshot != NULL)
		snapshot_read(snapshot, &rd);
	else
		replica_read(replica, &rd);
	world_settle(n->pool->w);
	while (op.waits != 0 && world_step(n->pool->w))
		;
	replica_snapshot_peeked(&snapshot);
	world_settle(n->pool->w);
	return rd.done.rc;
}

static void create_group(struct run *r, struct tracked *g)
{
	struct client_opts o = {.address_count = SITES,
				.bytes = VOLUME_BYTES,
				.depth = 2,
				.think_ns = 30 * MS_NS,
				.timeout_ns = 3 * SEC_NS,
				.seed = draw(r, UINT32_MAX),
				.align = BLOCK_BYTES,
				.max_bytes = BLOCK_BYTES << draw(r, 6)};
	struct conductor_request *q;

	(void)snprintf(g->name, sizeof(g->name), "g%u", (uint32_t)(g - r->groups) % GROUPS);
	group_args(pool_request(&r->pool, REQUEST_GROUP_CREATE, g->name))->config =
		(struct vg_config){.copies = 2, .rebuild_after_s = 5, .min_isr = 1};
	submit(r, r->pool.nodes);
	if (!pool_run(&r->pool, 2 * SEC_NS))
		return;
	q = pool_request(&r->pool, REQUEST_VOLUME_CREATE, g->name);
	q->name[0] = 'v';
	*volume_args(q) = (struct volume_args){VOLUME_BYTES, BLOCK_BYTES};
	submit(r, primary_of(r, g));
	for (uint32_t i = 0; i < SITES; i++)
		(void)snprintf(o.address[i], sizeof(o.address[i]), "%s", r->pool.nodes[i].nbd);
	(void)snprintf(o.name, sizeof(o.name), "client-%s", g->name);
	(void)snprintf(o.export, sizeof(o.export), "%s/v", g->name);
	g->client = client_new(r->pool.w, &o);
}

static void fill_groups(struct run *r)
{
	FOR_EACH_GROUP(g, r)
		client_start(g->client);
	pool_run(&r->pool, SEC_NS);
	FOR_EACH_GROUP(g, r) {
		pool_request(&r->pool, REQUEST_SNAPSHOT_CREATE, g->name)->name[0] = 's';
		submit(r, primary_of(r, g));
	}
	pool_run(&r->pool, SEC_NS);
	FOR_EACH_GROUP(g, r)
		client_quiesce(g->client);
	pool_run(&r->pool, 30 * MS_NS);
	FOR_EACH_GROUP(g,
		       r) { /* after these records, every journal shows the writes as committed */
		pool_request(&r->pool, REQUEST_VOLUME_CREATE, g->name)->name[0] = 'w';
		*volume_args(&r->pool.request) = (struct volume_args){VOLUME_BYTES, BLOCK_BYTES};
		submit(r, primary_of(r, g));
		for (enum image i = LIVE; i < IMAGES; i++)
			if (read_image(primary_of(r, g), g, i,
				       (struct replica_read){.count = BLOCKS,
							     .data = g->content[i][0]}) < 0)
				pool_fail(&r->pool, "cannot read %s before any damage", g->name);
	}
}

static void damage_block(struct run *r, struct pool_node *n, struct tracked *g, uint32_t block)
{
	struct replica *replica = replica_at(n, g);
	struct index_hit hit = index_get(replica->index, 0, block);
	uint64_t off = hit.kind == INDEX_DATA ? hit.off : 0;
	struct leaf *leaf = NULL;

	if (off == 0 && map_leaf_get(replica->volumes[0].map, 0, &leaf) == 0 && leaf != NULL) {
		off = leaf_place(leaf, block).kind == PLACE_HOME ? leaf_place(leaf, block).off : 0;
		leaf_unpin(leaf);
	}
	if (off == 0)
		return;
	g->damaged[block] = true;
	g->damaged_at = n;
	kinds[hit.kind == INDEX_DATA ? IN_JOURNAL : IN_DATA_AREA].count++;
	if (n->disk->faults.bad_sector == 0)
		n->disk->faults.bad_sector = off;
	else
		sim_disk_flip(n->disk, off + draw(r, BLOCK_BYTES), draw(r, 8));
}

static void lose_site_and_blocks(struct run *r)
{
	uint32_t lost = draw(r, SITES);

	r->lost = &r->pool.nodes[lost];
	pool_crash(r->lost, WORLD_CRASH_POWER, 0);
	FOR_EACH_GROUP(g, r) {
		const struct vg_view *v = view_of(r, g);

		for (uint32_t n = vg_in_isr(v, r->lost->id) ? draw(r, 12) : 0; n > 0; n--)
			damage_block(r, pool_site(&r->pool, vg_peers(v, r->lost->id).ids[0]), g,
				     draw(r, BLOCKS));
	}
	/* An early crash empties the write cache, and a late one interrupts the rebuilds. */
	pool_run(&r->pool, draw(r, 2) * (5000 + draw(r, 3000)) * MS_NS);
	pool_crash(&r->pool.nodes[(lost + 1 + draw(r, 2)) % SITES], WORLD_CRASH_KILL, 100 * MS_NS);
	pool_run(&r->pool, 3 * SEC_NS);
}

static bool is_complete(struct run *r, const struct tracked *g)
{
	const struct vg_view *v = view_of(r, g);
	struct snapshot_info info;

	for (struct pool_node *n = r->pool.nodes; v != NULL && n < r->pool.nodes + SITES; n++) {
		const struct replica *replica = replica_at(n, g);

		if (vg_in_isr(v, n->id) != (replica != NULL))
			return false;
		if (replica != NULL &&
		    (replica_snapshot_by_name(replica, "s", &info) < 0 || !info.pinned ||
		     (r->lost == NULL && replica_has_unreadable(replica))))
			return false;
	}
	return v != NULL && vg_isr_count(v) == 2;
}

static void check_replica(struct run *r, struct pool_node *n, const struct tracked *g)
{
	for (uint32_t i = 0; i < IMAGES * BLOCKS; i++) {
		uint32_t block = i % BLOCKS;
		int rc = read_image(
			n, g, i / BLOCKS,
			(struct replica_read){.block = block, .count = 1, .data = r->block});

		kinds[FAILED_READS].count += rc < 0;
		if (rc == 0 && memcmp(r->block, g->content[i / BLOCKS][block], BLOCK_BYTES) != 0)
			pool_fail(&r->pool, "%s has wrong data in block %u of %s", n->name, block,
				  g->name);
		if (rc < 0 && (!g->damaged[block] || !replica_has_unreadable(replica_at(n, g))))
			pool_fail(&r->pool, "%s cannot read block %u of %s, which is %s: %s",
				  n->name, block, g->name,
				  g->damaged[block] ? "not listed" : "intact", err_name(rc));
	}
}

static void check_groups(struct run *r, const char *awaited)
{
	uint64_t end = r->pool.w->now + PATIENCE_NS;

	FOR_EACH_GROUP(g, r) {
		while (!is_complete(r, g) && pool_run(&r->pool, 100 * MS_NS))
			if (r->pool.w->now > end)
				pool_fail(&r->pool, "%s was not %s", g->name, awaited);
		/* A copy from the journal leaves damage unnoticed. */
		if (r->lost != NULL && g->damaged_at != NULL) {
			pool_request(&r->pool, REQUEST_SCRUB, g->name);
			submit(r, g->damaged_at);
		}
		for (struct pool_node *n = r->pool.nodes; n < r->pool.nodes + SITES; n++)
			if (replica_at(n, g) != NULL && !r->pool.failed)
				check_replica(r, n, g);
	}
}

static void run(const struct runner_opts *opts, uint64_t seed, struct runner_result *ret)
{
	static const char *const zones[SITES] = {"", "", ""};
	struct run *r = aligned_alloc(BLOCK_BYTES, sizeof(*r));

	assert(r != NULL);
	memset(r, 0, sizeof(*r));
	prng_init(&r->prng, seed, 67);
	r->pool.store_mutant = opts->mutant != 0 ? STORE_MUTANT_UNREADABLE_ZEROES : 0;
	pool_open(&r->pool, seed, &(struct pool_spec){POOL_FIXED, SITES, zones, 16});
	pool_run(&r->pool, 4 * SEC_NS);
	FOR_EACH_GROUP(g, r)
		create_group(r, g);
	fill_groups(r);
	lose_site_and_blocks(r);
	check_groups(r, "rebuilt");
	pool_boot(r->lost);
	pool_run(&r->pool, 3 * SEC_NS);
	r->lost = NULL;
	check_groups(r, "repaired");
	pool_audit(&r->pool, runner_has_shapes(seed));
	*ret = (struct runner_result){
		.failed = r->pool.failed, .hash = r->pool.w->hash, .sim_ns = r->pool.w->now};
	memcpy(ret->what, r->pool.what, sizeof(ret->what));
	for (struct tracked *g = r->groups; g < r->groups + GROUPS && g->client != NULL; g++)
		client_free(&g->client);
	pool_close(&r->pool);
	free(r);
}

int main(int argc, char **argv)
{
	struct runner r = {.name = "sim_bad_blocks",
			   .mutants = mutants,
			   .kinds = kinds,
			   .kind_count = KINDS,
			   .kinds_from = 4,
			   .run = run};

	return runner_main(&r, argc, argv);
}
