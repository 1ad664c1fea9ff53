/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/fsck/check_digest.c
 * Purpose.     The digest a volume will have when its journal is folded, without folding it.
 * Invariants.  CD1 The same numbers as proto/store.h's leaf_digest and inner_digest give.
 */
#include "engine/store/fsck/check_digest.h"

#include <stdlib.h>

#include "engine/base/assert.h"
#include "engine/base/crc.h"

static uint64_t check_digest_leaf(const struct disk_leaf *leaf, uint64_t leaf_no,
				  const struct index *x, uint32_t volume)
{
	struct disk_leaf now = *leaf;

	for (uint32_t i = 0; i < LEAF_BLOCKS && index_count(x) > 0; i++) {
		struct index_hit hit = index_get(x, volume, leaf_no * LEAF_BLOCKS + i);
		struct disk_chunk *c = &now.chunks[i / CHUNK_BLOCKS];
		uint16_t bit = (uint16_t)(1u << i % CHUNK_BLOCKS);

		if (hit.kind == INDEX_NONE)
			continue;
		c->valid = (uint16_t)(c->valid & ~bit);
		c->based = (uint16_t)(c->based & ~bit);
		c->packed = (uint16_t)(c->packed & ~bit);
		if (hit.kind != INDEX_DATA)
			continue;
		c->valid = (uint16_t)(c->valid | bit);
		c->crcs[i % CHUNK_BLOCKS] = hit.crc;
	}
	return leaf_digest(&now);
}

static void append(struct leaf_digests *d, struct leaf_digest item)
{
	if (d->count == d->max) {
		struct leaf_digest *more = realloc(d->items, (d->max * 2 + 64) * sizeof(*more));

		if (more == NULL) {
			d->no_memory = true;
			return;
		}
		d->items = more;
		d->max = d->max * 2 + 64;
	}
	d->items[d->count++] = item;
}

void check_digest_add(struct leaf_digests *d, const struct disk_leaf *leaf, uint64_t leaf_no,
		      const struct index *x, uint32_t volume)
{
	append(d, (struct leaf_digest){leaf_no, check_digest_leaf(leaf, leaf_no, x, volume), true});
}

static void append_journaled(void *ctx, uint64_t leaf_no)
{
	struct leaf_digests *d = ctx;

	if (d->count == 0 || d->items[d->count - 1].leaf_no != leaf_no)
		append(d, (struct leaf_digest){.leaf_no = leaf_no});
}

/* By position; of duplicates, the one that was read from disk comes first. */
static int by_position(const void *left, const void *right)
{
	const struct leaf_digest *a = left, *b = right;

	if (a->leaf_no != b->leaf_no)
		return a->leaf_no < b->leaf_no ? -1 : 1;
	return b->on_disk - a->on_disk;
}

/* Replace the digests by those of their parents, which are pages of `level`. */
static void combine(struct leaf_digests *d, uint16_t level)
{
	size_t parents = 0;

	for (size_t i = 0; i < d->count;) {
		uint64_t parent = d->items[i].leaf_no / MAP_FAN;
		struct disk_inner page = {.page.level = level};

		for (; i < d->count && d->items[i].leaf_no / MAP_FAN == parent; i++)
			page.entries[d->items[i].leaf_no % MAP_FAN].digest = d->items[i].digest;
		d->items[parents++] = (struct leaf_digest){parent, inner_digest(&page), true};
	}
	d->count = parents;
}

uint64_t check_digest_tree(struct leaf_digests *d, const struct index *x, uint32_t volume)
{
	struct disk_leaf empty;
	size_t unique = 0;

	index_visit_leaves(x, volume, append_journaled, d);
	if (d->count == 0)
		return 0;
	qsort(d->items, d->count, sizeof(*d->items), by_position);
	leaf_init(&empty);
	for (size_t i = 0; i < d->count; i++) {
		struct leaf_digest item = d->items[i];

		if (unique > 0 && d->items[unique - 1].leaf_no == item.leaf_no)
			continue;
		if (!item.on_disk)
			item.digest = check_digest_leaf(&empty, item.leaf_no, x, volume);
		d->items[unique++] = item;
	}
	d->count = unique;
	for (uint16_t level = 1; level <= MAP_DEPTH_MAX; level++)
		combine(d, level);
	return d->items[0].digest;
}
