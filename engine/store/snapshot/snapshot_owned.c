/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/snapshot/snapshot_owned.c
 * Purpose.     How much space one snapshot alone holds.
 * Invariants.  SO1 A page is its own if it has one reference and so has every page above it; a block, if its
 *                  one reference is in such a leaf.  Only own pages are read, so the cost follows the answer.
 *              SO2 The snapshot is held: its own pages stay what they are.
 *              SO3 Up to READS pages are read at once, those of the lowest level first.  So the pages that wait at
 *                  one level are the children of at most READS pages.
 * Ownership.   The walk is malloced and freed when done.
 * Failure.     -ERR_CORRUPT, -ERR_IO: a page of it cannot be read.
 */
#include <stdlib.h>

#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/port/clock.h"
#include "engine/port/env.h"
#include "engine/store/common/wait_set.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/space/space_blocks.h"
#include "engine/store/state/store_state.h"
#include "engine/store/snapshot/snapshot_state.h"

#define READS 64u
#define READS_MIN 4u

struct owned_read {
	struct disk_req req;
	struct sched_charge charge;
	struct page_name name;
	bool addresses; /* the leaf has arrived, and its address page is being read */
};

struct owned_walk {
	struct snapshot *snap;
	uint32_t volume; /* the next */
	int rc;
	struct wait_set flying;
	struct owned_read reads[READS];
	uint8_t *arena; /* two pages for each read */
	uint32_t waiting_count[MAP_DEPTH_MAX + 1];
	struct page_name (*waiting)[READS * MAP_FAN]; /* by level: SO3 */
};

static void walk_free(struct owned_walk *w)
{
	if (w == NULL)
		return;
	free(w->arena);
	free(w->waiting);
	free(w);
}

static void owned_step(struct op *op);

static struct owned_walk *walk_of(struct snapshot_owned *q)
{
	return q->private[0];
}

static void owned_end(struct snapshot_owned *q, int rc)
{
	struct owned_walk *w = walk_of(q);
	struct replica *r = q->r;

	snapshot_unhold(w->snap);
	walk_free(w);
	op_unqueue(&q->op);
	q->private[0] = NULL;
	completion_fire(&q->done, rc);
	replica_release(r);
}

static bool is_late(const struct snapshot_owned *q, const struct replica *r)
{
	return q->deadline.v != 0 && clock_now(r->env->clock).v >= q->deadline.v;
}

void replica_snapshot_owned(struct replica *r, struct snapshot_owned *q)
{
	struct snapshot *snap = replica_snap_find(r, &q->snapshot);
	struct owned_walk *w = NULL;

	q->bytes = 0;
	if (r->failed || snap == NULL || !snap->listed || snap->missing) {
		completion_fire(&q->done, r->failed ? -ERR_FAILED : -ERR_NOT_FOUND);
		return;
	}
	if (is_late(q, r)) {
		completion_fire(&q->done, -ERR_TIMEOUT);
		return;
	}
	w = calloc(1, sizeof(*w));
	if (w != NULL) {
		w->arena = aligned_alloc(PAGE_BYTES, 2 * READS * PAGE_BYTES);
		w->waiting = malloc((MAP_DEPTH_MAX + 1) * sizeof(*w->waiting));
	}
	if (w == NULL || w->arena == NULL || w->waiting == NULL) {
		walk_free(w);
		completion_fire(&q->done, -ERR_NOMEM);
		return;
	}
	w->snap = snap;
	snapshot_hold(snap); /* SO2 */
	replica_hold(r);
	q->r = r;
	q->private[0] = w;
	op_init(&q->op, r->env->ready, owned_step);
	wait_set_init(&w->flying, &q->op, 1);
	op_wake(&q->op);
}

/* Queue a page if it is its own.  SO1 */
static void page_add(struct snapshot_owned *q, struct disk_ref ref, uint32_t level, uint64_t index)
{
	struct owned_walk *w = walk_of(q);

	if (ref.address == DISK_NONE || space_refs(q->r->s->space, ref.address) != 1)
		return;
	assert(level <= MAP_DEPTH_MAX && w->waiting_count[level] < READS * MAP_FAN); /* SO3 */
	w->waiting[level][w->waiting_count[level]++] =
		(struct page_name){.address = ref.address,
				   .crc = ref.crc,
				   .kind = level == 0 ? PAGE_LEAF : PAGE_INNER,
				   .level = (uint16_t)level,
				   .index = index};
}

static bool page_next(struct snapshot_owned *q, struct page_name *ret)
{
	struct owned_walk *w = walk_of(q);

	for (;;) {
		struct volume_root root;

		for (uint32_t level = 0; level <= MAP_DEPTH_MAX; level++) {
			if (w->waiting_count[level] > 0) {
				*ret = w->waiting[level][--w->waiting_count[level]];
				return true;
			}
		}
		if (w->volume == w->snap->volume_count)
			return false;
		root = snapshot_root(w->snap, w->volume++);
		page_add(q, (struct disk_ref){root.root, root.root_crc}, root.depth, 0);
	}
}

static void *buffer_of(const struct owned_walk *w, uint32_t slot, bool addresses)
{
	return w->arena + (2 * slot + addresses) * PAGE_BYTES;
}

static void read_start(struct snapshot_owned *q, uint32_t slot, uint64_t address, bool addresses)
{
	struct owned_walk *w = walk_of(q);
	struct owned_read *rd = &w->reads[slot];

	rd->addresses = addresses;
	rd->charge = disk_depth_begin(&q->r->s->depth, PAGE_BYTES);
	wait_set_arm(&w->flying, slot, &rd->req.done);
	disk_io(q->r->s->disk, &rd->req, DISK_READ, 0, address, buffer_of(w, slot, addresses),
		PAGE_BYTES);
}

static int leaf_count(struct snapshot_owned *q, uint32_t slot)
{
	struct owned_walk *w = walk_of(q);
	const struct disk_leaf *leaf = buffer_of(w, slot, false);
	const struct disk_addresses *addresses = buffer_of(w, slot, true);
	struct store *s = q->r->s;
	struct chunk_part part;

	if (leaf_has_packed(leaf) && !w->reads[slot].addresses) {
		read_start(q, slot, leaf->addresses.address, true);
		return 0;
	}
	if (leaf_has_packed(leaf) && addresses_check(addresses, leaf, s->cache->opts.disk_bytes) < 0)
		return -ERR_CORRUPT;
	if (leaf_has_packed(leaf))
		q->bytes += space_page_bytes(s->space, leaf->addresses.address);
	for (uint32_t at = 0; leaf_next_part(leaf, addresses, &at, &part);)
		q->bytes += mask_count(space_part_unshared(s->space, part)) * BLOCK_BYTES;
	return 0;
}

static int page_arrived(struct snapshot_owned *q, uint32_t slot)
{
	const struct owned_read *rd = &walk_of(q)->reads[slot];
	const void *page = buffer_of(walk_of(q), slot, false);
	const struct disk_inner *inner = page;
	uint64_t disk_bytes = q->r->s->cache->opts.disk_bytes;
	int rc = rd->req.done.rc;

	if (rc == 0 && rd->addresses)
		return leaf_count(q, slot);
	if (rc == 0)
		rc = page_check(page, &rd->name, store_uuid(q->r->s));
	if (rc == 0)
		rc = rd->name.level == 0 ? leaf_check(page, disk_bytes)
					 : inner_check(inner, disk_bytes);
	if (rc < 0)
		return rc;
	q->bytes += space_page_bytes(q->r->s->space, rd->name.address);
	if (rd->name.level == 0)
		return leaf_count(q, slot);
	for (uint32_t i = 0; i < MAP_FAN; i++)
		page_add(q, (struct disk_ref){inner->entries[i].address, inner->entries[i].crc},
			 rd->name.level - 1u, rd->name.index * MAP_FAN + i);
	return 0;
}

static void owned_step(struct op *op)
{
	struct snapshot_owned *q = container_of(op, struct snapshot_owned, op);
	struct owned_walk *w = walk_of(q);
	struct disk_depth *depth = &q->r->s->depth;
	uint32_t slot;

	while (wait_set_collect(&w->flying, &slot)) {
		disk_depth_end(depth, &w->reads[slot].charge);
		if (w->rc == 0)
			w->rc = page_arrived(q, slot);
	}
	if (w->rc == 0 && is_late(q, q->r))
		w->rc = -ERR_TIMEOUT;
	while (w->rc == 0 && w->flying.count < READS &&
	       disk_depth_admits(depth, w->flying.count, READS_MIN)) {
		slot = wait_set_free_slot(&w->flying);
		if (!page_next(q, &w->reads[slot].name))
			break;
		read_start(q, slot, w->reads[slot].name.address, false);
	}
	if (w->flying.count == 0)
		owned_end(q, w->rc);
}
