/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Restoring the sharing between clones and snapshots during an import.
 *
 * A source sends each volume's blocks separately, whatever they share.  Before an import writes its
 * blocks, we look at the same offsets in the maps that donors.c suggests.  A block whose checksum
 * matches is read and compared byte for byte, and if it is equal the staging map takes a reference to
 * it.  This needs nothing from the source, so it works on every path and with every version.
 *
 * Both leaves are locked from before the read until the reference exists, so destaging cannot
 * overwrite the block in between.  We take both locks at once or neither, and so never hold one while
 * waiting for another.  Any failure merely leaves blocks for the import to write.
 *
 * With hundreds of clones, a leaf for each would cost more than the data.  An import that wrote
 * nothing therefore also replaces its leaf by a donor's if they now name the same blocks.
 */
#include "engine/store/replica/import_share.h"

#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/base/placeholder.h"
#include "engine/base/seeded_bug.h"
#include "engine/store/map/map_share.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define BUFFER_BLOCKS 28u	    /* from 128 KiB on, the daemon maps each allocation afresh */
#define SHARE_SKIP (-ERR_NOT_FOUND) /* go on with the next donor */

static bool has_bit(const uint64_t *bits, uint32_t i)
{
	return (bits[i / 64] >> i % 64 & 1) != 0;
}

static void put_bit(uint64_t *bits, uint32_t i, bool set)
{
	bits[i / 64] = (bits[i / 64] & ~(1ull << i % 64)) | (uint64_t)set << i % 64;
}

static bool has_any(const uint64_t *bits)
{
	for (uint32_t i = 0; i < SHARE_MASK_WORDS; i++)
		if (bits[i] != 0)
			return true;
	return false;
}

static uint32_t block_in_leaf(const struct import_share *sh, uint32_t i)
{
	return (uint32_t)(sh->im->block % LEAF_BLOCKS) + i;
}

static const uint8_t *block_data(const struct import_share *sh, uint32_t i)
{
	return sh->im->data + (size_t)i * BLOCK_BYTES;
}

void share_begin(struct import_share *sh, struct donors *donors, struct replica_import *im)
{
	if ((im->data == NULL && !im->reserve) || !donor_search_begin(&sh->search, im))
		return;
	sh->im = im;
	sh->donors = donors;
	/* Equal placeholders can stand for different data, which a repair would then mix up. */
	for (uint32_t i = 0; i < im->count && !im->reserve; i++)
		put_bit(sh->wanted, i,
			!block_is_zeroes(block_data(sh, i), im->crcs[i]) &&
				!block_is_placeholder(block_data(sh, i), im->crcs[i], NULL));
}

bool share_follows(struct import_share *sh, const struct import_share *earlier)
{
	const struct replica_import *a = sh->im, *b = earlier->im;

	if (a == NULL || b == NULL || b->reserve || (a->r == b->r && a->volume == b->volume))
		return false;
	for (uint64_t block = a->block > b->block ? a->block : b->block;
	     block < a->block + a->count && block < b->block + b->count; block++) {
		if (has_bit(sh->wanted, (uint32_t)(block - a->block)) &&
		    a->crcs[block - a->block] == b->crcs[block - b->block]) {
			donor_search_add(&sh->search, &earlier->search.self);
			return true;
		}
	}
	return false;
}

bool share_has_block(const struct import_share *sh, uint32_t i)
{
	return has_bit(sh->shared, i);
}

void share_free(struct import_share *sh)
{
	free(sh->buffer);
	sh->buffer = NULL;
}

/* --- the two leaves --- */

static struct map *own_map(const struct import_share *sh)
{
	const struct replica_import *im = sh->im;

	if (im->r->deleted || replica_slot_was_reused(im->r, im->volume))
		return NULL;
	return replica_map(im->r, im->volume);
}

static bool is_usable(const struct import_share *sh)
{
	return !sh->im->r->s->failed && own_map(sh) != NULL && donor_is_current(&sh->donor);
}

static int leaf_pin(struct import_share *sh, struct map *m, bool edit, struct leaf **ret)
{
	uint64_t leaf_no = sh->im->block / LEAF_BLOCKS;
	int rc = sh->loading ? sh->load.done.rc : 0;

	sh->loading = false;
	if (rc == 0)
		rc = edit ? map_leaf_edit(m, leaf_no, ret) : map_leaf_get(m, leaf_no, ret);
	if (rc != -ERR_AGAIN)
		return rc == 0 && *ret == NULL ? SHARE_SKIP : rc;
	sh->loading = true;
	sh->load = (struct leaf_load){.leaf_no = leaf_no};
	completion_arm(&sh->load.done, &sh->im->op, SHARE_WAIT_BIT);
	map_leaf_load(m, &sh->load);
	return SHARE_WAITS;
}

static int leaves_lock(struct import_share *sh)
{
	int rc;

	if (store_growth_is_gated(sh->im->r->s, own_map(sh), sh->im->block / LEAF_BLOCKS))
		return SHARE_GATED;
	rc = sh->own == NULL ? leaf_pin(sh, own_map(sh), true, &sh->own) : 0;
	if (rc != 0)
		return rc;
	if (sh->own->page.locked || sh->theirs->page.locked) {
		leaf_lock_wait(sh->im->r->s->cache, &sh->im->op);
		return SHARE_WAITS;
	}
	sh->locked = leaf_lock(sh->own) && leaf_lock(sh->theirs);
	assert(sh->locked);
	return 0;
}

static void donor_end(struct import_share *sh)
{
	struct store *s = sh->im->r->s;

	leaf_lock_forget(s->cache, &sh->im->op);
	if (sh->locked) {
		leaf_unlock(sh->own);
		leaf_unlock(sh->theirs);
	}
	if (sh->own != NULL)
		leaf_unpin(sh->own);
	if (sh->theirs != NULL)
		leaf_unpin(sh->theirs);
	donor_close(sh->donors, &sh->donor);
	sh->own = sh->theirs = NULL;
	sh->locked = sh->loading = false;
	sh->verified = sh->reading = 0;
	sh->phase = SHARE_CHOOSE;
	if (store_pages_are_due(s))
		store_kick(s);
}

/* Reference counts change only outside checkpoints. */
static bool is_gated(const struct import_share *sh)
{
	const struct store *s = sh->im->r->s;

	return s->capturing || space_is_captured(s->space);
}

/* --- blocks --- */

static bool block_matches(const struct import_share *sh, uint32_t i)
{
	const struct replica_import *im = sh->im;
	struct block_place place = leaf_place(sh->theirs, block_in_leaf(sh, i));
	const struct replica *donor = sh->donor.replica;

	if (!has_bit(sh->wanted, i) || place.kind != PLACE_HOME || place.crc != im->crcs[i])
		return false;
	if (sh->locked && !im->over &&
	    (leaf_block_is_set(sh->own, block_in_leaf(sh, i)) ||
	     streamed_trims_have(&im->r->streamed_trims, im->volume, im->block + i)))
		return false; /* a streamed record has written it (import.c I1) */
	/* A write in the donor's journal may have been admitted as an overwrite in place. */
	return donor == NULL ||
	       index_get(donor->index, sh->donor.slot, im->block + i).kind == INDEX_NONE;
}

static int blocks_match(struct import_share *sh)
{
	memset(sh->matching, 0, sizeof(sh->matching));
	for (uint32_t i = 0; i < sh->im->count; i++)
		put_bit(sh->matching, i, block_matches(sh, i));
	return has_any(sh->matching) ? 0 : SHARE_SKIP;
}

static void read_compare(struct import_share *sh)
{
	for (uint32_t k = 0; k < sh->reading; k++, sh->verified++)
		if (sh->read.done.rc < 0 || memcmp(sh->buffer + (size_t)k * BLOCK_BYTES,
						   block_data(sh, sh->verified), BLOCK_BYTES) != 0)
			put_bit(sh->matching, sh->verified, false);
	sh->reading = 0;
}

static int blocks_verify(struct import_share *sh)
{
	struct store *s = sh->im->r->s;
	uint64_t off;

	read_compare(sh);
	while (sh->verified < sh->im->count && !has_bit(sh->matching, sh->verified))
		sh->verified++;
	if (sh->verified == sh->im->count || SEEDED_BUG(s->opts.mutant, STORE_MUTANT_SHARE_UNREAD))
		return has_any(sh->matching) ? 0 : SHARE_SKIP;
	if (sh->buffer == NULL)
		sh->buffer = aligned_alloc(BLOCK_BYTES, (size_t)BUFFER_BLOCKS * BLOCK_BYTES);
	if (sh->buffer == NULL)
		return -ERR_NOMEM;
	off = leaf_place(sh->theirs, block_in_leaf(sh, sh->verified)).off;
	for (uint32_t i = sh->verified;
	     i < sh->im->count && sh->reading < BUFFER_BLOCKS && has_bit(sh->matching, i) &&
	     leaf_place(sh->theirs, block_in_leaf(sh, i)).off ==
		     off + (uint64_t)sh->reading * BLOCK_BYTES;
	     i++)
		sh->reading++;
	completion_arm(&sh->read.done, &sh->im->op, SHARE_WAIT_BIT);
	disk_io(s->disk, &sh->read, DISK_READ, 0, off, sh->buffer,
		(uint64_t)sh->reading * BLOCK_BYTES);
	return SHARE_WAITS;
}

static int blocks_apply(struct import_share *sh)
{
	struct replica *r = sh->im->r;
	uint16_t entries[LEAF_CHUNKS] = {0};
	int rc;

	if (sh->donor.thick && store_import_bytes(r->s, &r->group) < IO_BYTES_MAX)
		return -ERR_FULL; /* the donor's reservation would grow by these blocks */
	for (uint32_t i = 0; i < sh->im->count; i++)
		if (has_bit(sh->matching, i))
			entries[block_in_leaf(sh, i) / CHUNK_BLOCKS] |=
				(uint16_t)(1u << block_in_leaf(sh, i) % CHUNK_BLOCKS);
	rc = usage_import_leaf_own(r, sh->own);
	for (uint32_t e = 0; e < LEAF_CHUNKS; e++)
		if (entries[e] != 0 &&
		    (rc < 0 || leaf_share_blocks(sh->own, sh->theirs, e, entries[e], r->fold) < 0))
			entries[e] = 0;
	for (uint32_t i = 0; i < sh->im->count; i++) {
		if (!has_bit(sh->matching, i) || entries[block_in_leaf(sh, i) / CHUNK_BLOCKS] == 0)
			continue;
		put_bit(sh->wanted, i, false);
		put_bit(sh->shared, i, true);
	}
	if (sh->donor.thick)
		usage_refresh(r->s);
	donor_promote(r, &sh->donor.id);
	return SHARE_SKIP;
}

/* 0: this phase is done; a share_wait; or negative: this donor is. */
static int blocks_phase(struct import_share *sh)
{
	int rc;

	switch (sh->phase) {
	case SHARE_CHOOSE:
		break;
	case SHARE_MATCH:
		rc = leaf_pin(sh, sh->donor.map, false, &sh->theirs);
		return rc != 0 ? rc : blocks_match(sh);
	case SHARE_LOCK:
		rc = leaves_lock(sh);
		return rc != 0 ? rc : blocks_match(sh);
	case SHARE_VERIFY:
		return blocks_verify(sh);
	case SHARE_APPLY:
		return is_gated(sh) ? SHARE_GATED : blocks_apply(sh);
	}
	return 0;
}

/* Run the phases for the open donor.  Returns 0 when it has been closed. */
static int donor_run(struct import_share *sh, int (*phase)(struct import_share *sh))
{
	int rc;

	while ((rc = is_usable(sh) ? phase(sh) : SHARE_SKIP) == 0)
		sh->phase++;
	if (rc > 0)
		return rc;
	donor_end(sh);
	return 0;
}

int share_blocks_step(struct import_share *sh)
{
	struct donor_id id;
	int rc = 0;

	if (sh->im == NULL)
		return 0;
	if ((sh->im->op.waits & SHARE_WAIT_BIT) != 0)
		return SHARE_WAITS;
	while (rc == 0) {
		if (sh->donor.map != NULL)
			rc = donor_run(sh, blocks_phase);
		else if (!has_any(sh->wanted) ||
			 !donor_search_next(sh->donors, &sh->search, sh->im, sh->wanted, &id))
			break;
		else
			(void)donor_open(sh->donors, &id, sh->im, &sh->donor);
	}
	return rc;
}

/* --- the leaf --- */

static int leaf_apply(struct import_share *sh)
{
	int rc = leaf_share_page(sh->own, sh->theirs);

	sh->unwritten |= rc == -ERR_AGAIN;
	if (rc == 0) {
		sh->im->r->stage_since.v = 0; /* a resumed copy cannot rely on the donor's stamps */
		donor_promote(sh->im->r, &sh->donor.id);
		sh->search.next = sh->search.count;
		sh->unwritten = false;
	}
	return SHARE_SKIP;
}

static int leaf_phase(struct import_share *sh)
{
	switch (sh->phase) {
	case SHARE_CHOOSE:
		break;
	case SHARE_MATCH:
		return leaf_pin(sh, sh->donor.map, false, &sh->theirs);
	case SHARE_LOCK:
		return leaves_lock(sh);
	case SHARE_VERIFY:
		return leaf_duplicates(sh->own, sh->theirs) ? 0 : SHARE_SKIP;
	case SHARE_APPLY:
		return is_gated(sh) ? SHARE_GATED : leaf_apply(sh);
	}
	return 0;
}

/* Other imports into the same leaf may have found further donors meanwhile. */
static void leaf_search_begin(struct import_share *sh)
{
	const struct donor_memory *memory = &sh->im->r->donors;

	sh->search.count = sh->search.next = 0;
	sh->unwritten = false;
	for (uint32_t i = 0; i < memory->recent_count; i++)
		donor_search_add(&sh->search, &memory->recent[i]);
}

int share_leaf_step(struct import_share *sh)
{
	struct donor_search *q = &sh->search;
	int rc = 0;

	if (sh->im == NULL)
		return 0;
	if ((sh->im->op.waits & SHARE_WAIT_BIT) != 0)
		return SHARE_WAITS;
	if (has_any(sh->wanted))
		donors_record(sh->donors, q, sh->im, sh->wanted);
	/* The import that completes a leaf may be one that only reserves blocks. */
	if (has_any(sh->wanted) || (!has_any(sh->shared) && !sh->im->reserve))
		return 0;
	if (!sh->leaf_begun)
		leaf_search_begin(sh);
	sh->leaf_begun = true;
	while (rc == 0 && (sh->donor.map != NULL || q->next < q->count)) {
		if (sh->donor.map != NULL)
			rc = donor_run(sh, leaf_phase);
		else
			(void)donor_open(sh->donors, &q->ids[q->next++], sh->im, &sh->donor);
	}
	if (rc != 0 || !sh->unwritten || sh->flushed || sh->im->r->s->failed)
		return rc;
	/* One checkpoint writes the donor's other new leaves too, so few imports wait for one. */
	sh->flushed = true;
	sh->leaf_begun = false;
	completion_arm(&sh->checkpoint, &sh->im->op, SHARE_WAIT_BIT);
	store_checkpoint(sh->im->r->s, &sh->checkpoint);
	return SHARE_WAITS;
}
