/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tests/sim/site_rot.c: blocks in home rot while both sites are in sync and nothing is written (QUORUM P4).
 *
 * Bad at one site: reads there give the right content, and soon the disk has it again.  Bad at both:
 * reads end with an error, never with data.  What was flipped for that is flipped back.
 * The same for blocks that only snapshots hold, while both sites have the snapshot.  Pages of maps, live and of
 * snapshots, rot at one site and leave its memory: all is read right, and soon the disk has them again.
 */
#include <string.h>

#include "engine/base/checksum.h"
#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/store/map/map_cache.h"
#include "engine/store/map/map_edit.h"
#include "engine/store/replica/replica_fold.h"
#include "engine/store/snapshot/snapshot_state.h"
#include "tests/sim/site_sim.h"

#define ROTS 12u

struct rot {
	uint64_t block, off; /* in the volume; on the disk */
	uint32_t crc;
};

static void nothing_step(struct op *op)
{
	(void)op;
}

/* A place in home of a block at x; false: this one has none, or its leaf is not in memory. */
static bool home_of(struct sim_site *x, uint64_t block, struct rot *ret)
{
	struct map *m = replica_map(sim_site_replica(x), 0);
	struct block_place at = {.kind = PLACE_HOLE};
	struct leaf *l = NULL;

	if (index_get(replica_index(sim_site_replica(x)), 0, block).kind != INDEX_NONE)
		return false;
	if (m == NULL || map_leaf_get(m, block / LEAF_BLOCKS, &l) < 0 || l == NULL)
		return false;
	at = leaf_place(l, (uint32_t)(block % LEAF_BLOCKS));
	leaf_unpin(l);
	*ret = (struct rot){.block = block, .off = at.off, .crc = at.crc};
	return at.kind == PLACE_HOME;
}

/* Of a snapshot, or (NULL) of the live volume. */
static int read_at(struct sim *s, struct sim_site *x, struct snapshot *snap,
		   struct replica_read *rd)
{
	uint64_t end = s->w->now + 20 * SEC_NS;
	struct op op;

	op_init(&op, x->engine->env.ready, nothing_step);
	completion_arm(&rd->done, &op, 1);
	if (snap != NULL)
		snapshot_read(snap, rd);
	else
		replica_read(sim_site_replica(x), rd);
	while (op.waits != 0 && s->w->now < end && !s->failed && world_step(s->w))
		;
	world_settle(s->w);
	if (op.waits != 0)
		sim_fail(s, "a read of a rotten block does not end");
	return op.waits != 0 ? -ERR_TIMEOUT : rd->done.rc;
}

static int read_block(struct sim *s, struct sim_site *x, struct snapshot *snap,
		      const struct rot *rot)
{
	static uint8_t data[BLOCK_BYTES] __attribute__((aligned(4096)));
	struct replica_read rd = {.block = rot->block, .count = 1, .data = data};
	int rc = read_at(s, x, snap, &rd);

	if (rc == 0 && !block_has_checksum(data, rot->crc))
		sim_fail(s, "P4: %s gave wrong data for the rotten block %llu", x->name,
			 (unsigned long long)rot->block);
	return rc;
}

static bool is_on_disk(struct sim_site *x, const struct rot *rot)
{
	uint8_t data[BLOCK_BYTES];

	sim_disk_peek(x->disk, rot->off, data, BLOCK_BYTES);
	return block_has_checksum(data, rot->crc);
}

static struct sim_site *other_of(struct sim *s, const struct sim_site *x)
{
	return &s->sites[x == &s->sites[0] ? 1 : 0];
}

/* Of those that were made for a distant site only the newest are kept. */
static bool was_deleted(struct sim *s, const struct sim_site *x, const struct snapshot *snap)
{
	struct replica *r = sim_site_replica(other_of(s, x));
	struct snapshot_info info;

	return snap != NULL && r != NULL && replica_snapshot_by_uuid(r, &snap->uuid, &info) < 0;
}

static void rot_here(struct sim *s, struct sim_site *x, struct snapshot *snap,
		     const struct rot *rots, uint32_t count)
{
	uint64_t before = x->engine->env.counters->v[CTR_REPAIRS], at[ROTS];

	for (uint32_t i = 0; i < count; i++) {
		at[i] = rots[i].off + prng_below(&s->prng, BLOCK_BYTES);
		sim_disk_flip(x->disk, at[i], 3);
	}
	for (uint32_t i = 0; i < count && !s->failed; i++) {
		int rc = read_block(s, x, snap, &rots[i]);

		if (rc < 0 && was_deleted(s, x, snap)) {
			for (; i < count; i++)
				sim_disk_flip(x->disk, at[i], 3);
			return;
		}
		if (rc < 0)
			sim_fail(s, "P4: %s reads a block that only it has bad: %s", x->name,
				 err_name(rc));
	}
	if (!s->failed)
		sim_run(s, SEC_NS, NULL);
	for (uint32_t i = 0; i < count && !s->failed; i++) {
		struct rot moved; /* by a merge after a snapshot was deleted */

		if (is_on_disk(x, &rots[i]) ||
		    (snap == NULL && home_of(x, rots[i].block, &moved) && is_on_disk(x, &moved)))
			continue;
		if (snap != NULL && !snap->listed) /* deleted here meanwhile: not written again */
			sim_disk_flip(x->disk, at[i], 3);
		else
			sim_fail(s, "block %llu of %s was repaired for its reader only",
				 (unsigned long long)rots[i].block, x->name);
	}
	if (!s->failed)
		s->kinds[snap != NULL ? SIM_REPAIRED_SNAPS : SIM_REPAIRED] +=
			x->engine->env.counters->v[CTR_REPAIRS] - before;
}

static void rot_everywhere(struct sim *s, struct sim_site *x, const struct rot *rot)
{
	struct sim_site *y = other_of(s, x);
	struct sim_site *c = &s->sites[SIM_THIRD];
	struct rot other, distant = {.off = 0};

	if (!home_of(y, rot->block, &other) || (s->has_third && !home_of(c, rot->block, &distant)))
		return;
	sim_disk_flip(x->disk, rot->off + 9, 1);
	sim_disk_flip(y->disk, other.off + 9, 1);
	if (s->has_third)
		sim_disk_flip(c->disk, distant.off + 9, 1);
	if (read_block(s, x, NULL, rot) == 0 && !s->failed)
		sim_fail(s, "P4: %s read a block that is bad everywhere", x->name);
	if (s->failed)
		return;
	sim_disk_flip(x->disk, rot->off + 9, 1);
	sim_disk_flip(y->disk, other.off + 9, 1);
	if (s->has_third)
		sim_disk_flip(c->disk, distant.off + 9, 1);
	s->kinds[SIM_REFUSED]++;
}

/* --- pages of maps --- */

static bool page_is_right(struct sim_site *x, uint64_t page)
{
	_Alignas(8) uint8_t data[PAGE_BYTES];
	struct store_status st;

	store_status(site_store(x->site), &st);
	sim_disk_peek(x->disk, page, data, PAGE_BYTES);
	return page_is_whole(data, page, &st.uuid);
}

/* The leaves of these blocks, and all pages above them, rot and leave memory. */
static void rot_pages(struct sim *s, struct sim_site *x, struct snapshot *snap,
		      const struct rot *rots, uint32_t count)
{
	struct map *m = NULL;
	uint64_t pages[ROTS * (MAP_DEPTH_MAX + 1)], at[ARRAY_COUNT(pages)];
	uint32_t n = 0;

	if (snap == NULL)
		m = replica_map(sim_site_replica(x), 0);
	else
		(void)snapshot_volume(snap, 0, &m);
	for (uint32_t i = 0; i < count && m != NULL; i++) {
		struct leaf *l = NULL;

		if (map_leaf_get(m, rots[i].block / LEAF_BLOCKS, &l) < 0 || l == NULL)
			continue;
		for (const struct cpage *p = &l->page; p != NULL; p = p->parent) {
			bool known = p->address == DISK_NONE;

			for (uint32_t k = 0; k < n; k++)
				known = known || pages[k] == p->address;
			if (!known)
				pages[n++] = p->address;
		}
		leaf_unpin(l);
	}
	if (n == 0 || map_forget(m) < 0)
		return; /* it is being written */
	for (uint32_t i = 0; i < n; i++) {
		at[i] = pages[i] + prng_below(&s->prng, PAGE_BYTES);
		sim_disk_flip(x->disk, at[i], 5);
	}
	for (uint32_t i = 0; i < count && !s->failed; i++) {
		int rc = read_block(s, x, snap, &rots[i]);

		if (rc < 0 && was_deleted(s, x, snap)) {
			for (uint32_t k = 0; k < n; k++)
				if (!page_is_right(x, pages[k]))
					sim_disk_flip(x->disk, at[k], 5);
			return;
		}
		if (rc < 0)
			sim_fail(s, "P4: %s reads a block below a rotten page: %s", x->name,
				 err_name(rc));
	}
	if (!s->failed)
		sim_run(s, SEC_NS, NULL);
	for (uint32_t i = 0; i < n && !s->failed; i++)
		if (!page_is_right(x, pages[i]))
			sim_fail(s, "the page at %llu of %s was not written again",
				 (unsigned long long)pages[i], x->name);
	s->kinds[SIM_REPAIRED_PAGES] += n;
}

/* --- snapshots --- */

static struct snapshot *snapshot_opened(struct sim *s, struct sim_site *x, const struct uuid *uuid)
{
	uint64_t end = s->w->now + 20 * SEC_NS;
	struct snapshot *snap = NULL;
	struct completion done;
	struct op op;

	op_init(&op, x->engine->env.ready, nothing_step);
	completion_arm(&done, &op, 1);
	replica_snapshot_open(sim_site_replica(x), uuid, &snap, &done);
	while (op.waits != 0 && s->w->now < end && !s->failed && world_step(s->w))
		;
	world_settle(s->w);
	return snap;
}

/* Blocks of the snapshot that lie elsewhere than the live ones do. */
static uint32_t only_snapshot_has(struct sim *s, struct sim_site *x, struct snapshot *snap,
				  uint64_t blocks, struct rot *rots)
{
	static uint8_t data[BLOCK_BYTES] __attribute__((aligned(4096)));
	uint32_t count = 0;
	struct map *m = NULL;

	if (snapshot_volume(snap, 0, &m) == NULL)
		return 0;
	for (uint32_t i = 0; i < 300 && count < ROTS && !s->failed; i++) {
		struct rot live = {.off = 0};
		struct replica_read rd = {
			.block = prng_below(&s->prng, blocks), .count = 1, .data = data};
		struct block_place at = {.kind = PLACE_HOLE};
		struct leaf *l = NULL;
		bool known = false;

		for (uint32_t k = 0; k < count; k++)
			known = known || rots[k].block == rd.block;
		if (known || read_at(s, x, snap, &rd) < 0 ||
		    map_leaf_get(m, rd.block / LEAF_BLOCKS, &l) < 0 || l == NULL)
			continue;
		at = leaf_place(l, (uint32_t)(rd.block % LEAF_BLOCKS));
		leaf_unpin(l);
		if (at.kind != PLACE_HOME || (home_of(x, rd.block, &live) && live.off == at.off))
			continue;
		rots[count++] = (struct rot){.block = rd.block, .off = at.off, .crc = at.crc};
	}
	return count;
}

static void rot_snapshots(struct sim *s, struct sim_site *x, uint64_t blocks)
{
	struct sim_site *y = other_of(s, x);
	struct snapshot_info info, there;

	for (uint32_t k = 0; !s->failed && replica_snapshot_at(sim_site_replica(x), k, &info);
	     k++) {
		struct rot rots[ROTS];
		struct snapshot *snap;
		uint32_t count;

		if (!info.pinned ||
		    replica_snapshot_by_uuid(sim_site_replica(y), &info.uuid, &there) < 0 ||
		    !there.pinned)
			continue;
		snap = snapshot_opened(s, x, &info.uuid);
		if (snap == NULL)
			continue;
		count = only_snapshot_has(s, x, snap, blocks, rots);
		if (count > 0 && !s->failed)
			rot_here(s, x, snap, rots, count);
		if (count > 0 && !s->failed)
			rot_pages(s, x, snap, rots, count);
		replica_snapshot_close(&snap);
		world_settle(s->w);
	}
}

void sim_rot(struct sim *s, uint64_t blocks)
{
	struct sim_site *x = &s->sites[prng_below(&s->prng, SIM_SITES)];
	struct rot rots[ROTS];
	uint32_t count = 0;

	if (!sim_is_in_sync(s) || sim_site_replica(x) == NULL)
		return;
	for (uint32_t i = 0; i < 4000 && count < ROTS; i++) {
		uint64_t block = prng_below(&s->prng, blocks);
		bool known = false;

		for (uint32_t k = 0; k < count; k++)
			known = known || rots[k].block == block;
		if (!known && home_of(x, block, &rots[count]))
			count++;
	}
	if (count == 0)
		return;
	rot_everywhere(s, x, &rots[0]);
	if (!s->failed)
		rot_here(s, x, NULL, rots, count);
	if (!s->failed)
		rot_snapshots(s, x, blocks);
	if (!s->failed)
		rot_pages(s, x, NULL, rots, count);
}
