/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Scenarios in which two versions of a block have the same CRC32C.
 *
 * Each round records the start of the volume, lets the client write briefly, and records it again.
 * The blocks that changed are then damaged on disk, and what a site reads is compared byte by byte.
 */
#include "tests/scenario/checksums.h"

#include <stdlib.h>
#include <string.h>

#include "engine/base/crc.h"
#include "engine/shard/ops/request_role.h"
#include "engine/store/map/map_edit.h"
#include "engine/store/replica/replica_fold.h"
#include "tests/scenario/words.h"

#define BLOCKS 128u /* the part of the volume that the client writes most */
#define ROUNDS_MAX 40u
#define COLLISIONS_MIN 8u

struct images {
	alignas(BLOCK_BYTES) uint8_t before[BLOCKS][BLOCK_BYTES];
	uint8_t after[BLOCKS][BLOCK_BYTES];
	uint8_t read[BLOCK_BYTES];
	struct replica_read request;
	struct op op;
	uint32_t collisions;
};

static void idle_step(struct op *op)
{
}

static struct completion *arm(struct images *m, struct sim_site *x)
{
	op_init(&m->op, x->engine->env.ready, idle_step);
	completion_arm(&m->request.done, &m->op, 1);
	return &m->request.done;
}

static int await(struct sim *s, struct images *m)
{
	uint64_t end = s->w->now + 60 * SEC_NS;

	while (m->op.waits != 0 && s->w->now < end && world_step(s->w))
		;
	assert(m->op.waits == 0);
	world_settle(s->w);
	return m->request.done.rc;
}

static int read_blocks(struct sim_site *x, struct images *m, uint32_t block, uint32_t count,
		       void *data)
{
	m->request = (struct replica_read){.block = block, .count = count, .data = data};
	arm(m, x);
	replica_read(sim_site_replica(x), &m->request);
	return await(x->sim, m);
}

static void write_and_record(struct sim *s, struct images *m, void *image)
{
	client_resume(s->clients[0]);
	for (uint32_t i = 0; i < 8; i++)
		expect_acks(s, 2 * SEC_NS, "between two images");
	expect_quiet(s);
	sim_run(s, SEC_NS, NULL);
	for (struct sim_site *x = s->sites; x < s->sites + SIM_SITES; x++) {
		replica_fold(sim_site_replica(x), arm(m, x));
		if (await(s, m) < 0 || read_blocks(x, m, 0, BLOCKS, image) < 0)
			sim_fail(s, "%s cannot destage and read the volume", x->name);
	}
}

/* Returns false if the block has no data on the disk. */
static bool replace_on_disk(struct sim_site *x, uint32_t block, const void *data)
{
	struct block_place place;
	struct leaf *leaf = NULL;

	if (map_leaf_get(replica_map(sim_site_replica(x), 0), 0, &leaf) < 0 || leaf == NULL)
		return false;
	place = leaf_place(leaf, block);
	leaf_unpin(leaf);
	if (place.kind == PLACE_HOME)
		sim_disk_poke(x->disk, place.off, data, BLOCK_BYTES);
	return place.kind == PLACE_HOME;
}

static bool collides(const struct images *m, uint32_t block)
{
	return memcmp(m->before[block], m->after[block], BLOCK_BYTES) != 0 &&
	       crc32c(m->before[block], BLOCK_BYTES) == crc32c(m->after[block], BLOCK_BYTES);
}

static void run_rounds(struct sim *s, void (*round)(struct sim *s, struct images *m))
{
	struct images *m = aligned_alloc(BLOCK_BYTES, sizeof(*m));

	assert(m != NULL);
	memset(m, 0, sizeof(*m));
	for (uint32_t i = 0; i < ROUNDS_MAX && m->collisions < COLLISIONS_MIN && !s->failed; i++)
		round(s, m);
	if (m->collisions < COLLISIONS_MIN)
		sim_fail(s, "only %u blocks kept their CRC32C", m->collisions);
	free(m);
}

static void lose_writes(struct sim *s, struct images *m)
{
	write_and_record(s, m, m->before);
	write_and_record(s, m, m->after);
	for (uint32_t block = 0; block < BLOCKS && !s->failed; block++) {
		struct sim_site *x = &s->sites[prng_below(&s->prng, SIM_SITES)];

		if (!replace_on_disk(x, block, m->before[block]))
			continue;
		m->collisions += collides(m, block);
		if (read_blocks(x, m, block, 1, m->read) < 0 ||
		    memcmp(m->read, m->after[block], BLOCK_BYTES) != 0)
			sim_fail(s, "%s did not repair a lost write of block %u", x->name, block);
	}
}

void disks_lose_writes(struct sim *s)
{
	run_rounds(s, lose_writes);
}

static void command_third(struct sim *s, const struct request_kind *kind)
{
	struct conductor_request request = {.kind = kind, .group = "g"};

	role_args(&request)->site[0] = 'c';
	(void)sim_request(s, &request, "pausing or resuming c");
}

static void corrupt_the_current_copies(struct sim *s, struct images *m)
{
	static const uint8_t garbage[BLOCK_BYTES] = {1};
	struct sim_site *a = &s->sites[0], *b = &s->sites[1];

	write_and_record(s, m, m->before);
	sim_third_expect_caught_up(s, "before the pause");
	command_third(s, REQUEST_PAUSE);
	write_and_record(s, m, m->after);
	for (uint32_t block = 0; block < BLOCKS && !s->failed; block++) {
		if (!collides(m, block))
			continue;
		m->collisions += replace_on_disk(a, block, garbage);
		replace_on_disk(b, block, garbage);
		if (read_blocks(a, m, block, 1, m->read) == 0)
			sim_fail(s, "block %u was repaired with an older version", block);
		replace_on_disk(b, block, m->after[block]);
		if (read_blocks(a, m, block, 1, m->read) < 0 ||
		    memcmp(m->read, m->after[block], BLOCK_BYTES) != 0)
			sim_fail(s, "block %u was not repaired from the in-sync peer", block);
	}
	command_third(s, REQUEST_RESUME);
}

void only_a_lagging_site_has_the_block(struct sim *s)
{
	run_rounds(s, corrupt_the_current_copies);
}
