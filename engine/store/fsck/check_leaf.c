/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The references of one leaf in an offline check.
 *
 * We read the leaf's address page, or its second copy, and count a reference to each block that the
 * leaf holds.  check.c finally compares all counts with the tables.
 *
 * The blocks themselves are read afterwards, by the walk of the audit.  It visits all trees together,
 * so it reads a shared block once, and knows every volume and snapshot that a bad one belongs to.
 */
#include <inttypes.h>
#include <stdio.h>

#include "engine/base/err.h"
#include "engine/store/fsck/check_state.h"
#include "engine/store/snapshot/names.h"
#include "engine/store/snapshot/snapshot_state.h"
#include "engine/store/space/space_blocks.h"
#include "engine/store/state/replica_state.h"

/* Count the references of a leaf. */
static void see_blocks(struct checking *k, const struct disk_leaf *leaf)
{
	struct chunk_part part;

	for (uint32_t at = 0; leaf_next_part(leaf, k->addresses, &at, &part);) {
		uint64_t first = part.chunk / BLOCK_BYTES;
		bool is_free = false;

		k->c->chunks += (k->seen[first / 8] | k->seen[first / 8 + 1]) == 0;
		for (uint32_t b = 0; b < CHUNK_BLOCKS; b++)
			if (mask_has(part.blocks, b) && !check_see(k, first + b))
				is_free |= space_block_refs(k->s->space,
							    (first + b) * BLOCK_BYTES) == 0;
		k->c->too_low += is_free;
		if (is_free)
			check_say(k, CHECK_BAD,
				  "%s: chunk at %" PRIu64 " is in use but marked free",
				  k->trees[k->tree].name, part.chunk);
	}
}

static void addresses_read(struct checking *k, uint64_t at)
{
	k->phase = CHECK_ADDRESSES;
	completion_arm(&k->page_req.done, &k->op, BIT_PART);
	disk_io(k->disk, &k->page_req, DISK_READ, 0, at, k->addresses, PAGE_BYTES);
}

void check_leaf_begin(struct checking *k, const struct check_frame *f)
{
	const struct disk_leaf *leaf = (const void *)f->page;

	if (f->again)
		return;
	if (!leaf_has_packed(leaf)) {
		see_blocks(k, leaf);
		return;
	}
	check_see_page(k, leaf->addresses.address, k->trees[k->tree].name);
	addresses_read(k, leaf->addresses.address);
}

int check_addresses_step(struct checking *k)
{
	const struct disk_leaf *leaf = (const void *)k->frames[k->depth - 1].page;
	uint64_t at = leaf->addresses.address;
	bool twin = k->page_req.off != at;
	bool good = k->page_req.done.rc == 0 &&
		    addresses_check(k->addresses, leaf, k->s->cache->opts.disk_bytes) == 0;

	k->phase = CHECK_PAGE;
	if (good)
		see_blocks(k, leaf);
	else if (!twin)
		addresses_read(k, page_twin(at, space_segment_bytes(k->s->space)));
	if (twin)
		check_say(k, good ? CHECK_NOTE : CHECK_BAD,
			  "%s: address page at %" PRIu64 " is corrupt, %s", k->trees[k->tree].name,
			  at, good ? "but its second copy is intact" : "and so is its second copy");
	return 0;
}

static bool is_unreadable(void *ctx, const struct walk_page *page)
{
	return page->rc < 0;
}

static void verify_all(void *ctx, uint64_t first, struct walk_block *blocks, uint32_t count,
		       bool is_repeat)
{
	for (uint32_t i = 0; i < count; i++)
		blocks[i].verify = true;
}

/* CK2 */
static bool fold_may_write(const struct checking *k, const struct replica *r,
			   const struct walk_damage *d)
{
	for (const struct check_tree *t = k->trees; t < k->trees + k->tree_count; t++)
		if (t->r == r)
			return d->readers == 1 && d->rc == -ERR_CORRUPT &&
			       index_has_below(r->index, d->owner->slot, d->range.begin, t->upto);
	return false;
}

static void report_damage(void *ctx, const struct walk_damage *d)
{
	struct checking *k = ctx;
	struct replica *r = replica_find(k->s, &d->owner->group);
	const struct snapshot *snap =
		uuid_is_nil(&d->owner->snapshot) ? NULL : replica_snap_find(r, &d->owner->snapshot);
	struct replica_volume volume = r->volumes[d->owner->slot].v;
	char name[sizeof(k->trees->name)];

	if (snap == NULL && fold_may_write(k, r, d))
		return;
	for (uint32_t i = 0; snap != NULL && i < snap->volume_count; i++)
		if (snapshot_member(snap, i)->slot == d->owner->slot)
			volume = *snapshot_member(snap, i);
	volumes_apply_names(r, &volume, 1);
	(void)snprintf(name, sizeof(name), "%s%s%s/%s", replica_name(r), snap != NULL ? "@" : "",
		       snap != NULL ? snapshot_current_name(snap) : "", volume.name);
	if (d->readers == 0) /* the page itself has been counted as bad */
		check_say(k, CHECK_NOTE,
			  "%s: blocks %" PRIu64 " to %" PRIu64
			  " are lost with the page at %" PRIu64,
			  name, d->range.begin, d->range.end - 1, d->address);
	else
		check_say(k, CHECK_BAD, "%s: block %" PRIu64 " in the data area at %" PRIu64 " %s",
			  name, d->range.begin, d->address,
			  d->rc == -ERR_IO ? "cannot be read" : "has a wrong checksum");
}

int check_data_step(struct checking *k)
{
	const struct walk_visitor visitor = {k, is_unreadable, verify_all, report_damage};

	if (k->walk == NULL && tree_walk_open(k->s, &visitor, &k->walk) < 0)
		return -ERR_NOMEM;
	k->c->blocks += k->round.verified;
	if (k->round.done.rc < 0 || k->round.block == TREE_WALK_END)
		return k->round.done.rc;
	completion_arm(&k->round.done, &k->op, BIT_PART);
	tree_walk_round(k->walk, &k->round);
	return 1;
}
