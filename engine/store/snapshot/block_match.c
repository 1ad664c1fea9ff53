/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Recognizing moved blocks.
 *
 * Merging gives a block of the live volume a new address, while its snapshots keep the old one.  A list
 * of changes that went by address alone would contain that block.  Equal checksums make it a candidate,
 * but 32 bits prove nothing, so we read both copies.  A copy that is unreadable or corrupt counts as a
 * change, which leaves its repair to whoever reads the changes.
 *
 * A result is valid only for the addresses that were compared, because the live map can change meanwhile.
 */
#include "engine/store/snapshot/block_match.h"

#include <stdlib.h>
#include <string.h>

#include "engine/base/seeded_bug.h"
#include "engine/store/common/wait_set.h"
#include "engine/store/state/store_state.h"

#define PAIRS_MAX 32U
#define COPIES_MAX (2 * PAIRS_MAX)
#define READS_MAX 16U
#define READS_MIN 4U

struct block_match {
	struct list_link link; /* store.block_matches */
	struct store *store;
	struct op op;
	struct completion done;
	struct wait_set flying;
	struct disk_req reads[READS_MAX];
	struct sched_charge charges[READS_MAX];
	struct block_pair pairs[PAIRS_MAX];
	bool equal[PAIRS_MAX];
	uint32_t count, next_copy;
	bool read_failed;
	uint8_t *data; /* all older copies, and then all newer ones */
};

static bool is_same_copy(const struct block_place *a, const struct block_place *b)
{
	return a->off == b->off && a->crc == b->crc;
}

enum match_result block_match_result(const struct block_match *m, const struct block_pair *pair)
{
	const struct block_place *older = &pair->older, *newer = &pair->newer;

	if (older->kind != PLACE_HOME || newer->kind != PLACE_HOME)
		return older->kind == PLACE_HOME || newer->kind == PLACE_HOME ? MATCH_DIFFERENT
									      : MATCH_EQUAL;
	if (is_same_copy(older, newer))
		return MATCH_EQUAL;
	if (older->crc != newer->crc || older->checksum != newer->checksum)
		return MATCH_DIFFERENT;
	for (uint32_t i = 0; m != NULL && i < m->count; i++)
		if (m->pairs[i].block == pair->block)
			return m->equal[i] && is_same_copy(&m->pairs[i].newer, newer)
				       ? MATCH_EQUAL
				       : MATCH_DIFFERENT;
	return MATCH_UNKNOWN;
}

static uint64_t copy_address(const struct block_match *m, uint32_t copy)
{
	return copy < m->count ? m->pairs[copy].older.off : m->pairs[copy - m->count].newer.off;
}

static uint8_t *copy_data(const struct block_match *m, uint32_t copy)
{
	return m->data + (size_t)copy * BLOCK_BYTES;
}

static void read_adjacent_copies(struct block_match *m)
{
	uint32_t slot = wait_set_free_slot(&m->flying), first = m->next_copy, bytes = 0;
	uint64_t address = copy_address(m, first);

	for (; m->next_copy < 2 * m->count && copy_address(m, m->next_copy) == address + bytes;
	     m->next_copy++)
		bytes += BLOCK_BYTES;
	m->charges[slot] = disk_depth_begin(&m->store->depth, bytes);
	wait_set_arm(&m->flying, slot, &m->reads[slot].done);
	disk_io(m->store->disk, &m->reads[slot], DISK_READ, 0, address, copy_data(m, first), bytes);
}

static bool pair_is_equal(const struct block_match *m, uint32_t i)
{
	const struct block_place *older = &m->pairs[i].older;

	if (SEEDED_BUG(m->store->opts.mutant, STORE_MUTANT_DIFF_TRUSTS_CRC))
		return true;
	return !m->read_failed &&
	       memcmp(copy_data(m, i), copy_data(m, m->count + i), BLOCK_BYTES) == 0 &&
	       block_checksum(older->checksum, copy_data(m, i)) == older->crc;
}

static void match_step(struct op *op)
{
	struct block_match *m = container_of(op, struct block_match, op);
	struct disk_depth *depth = &m->store->depth;

	for (uint32_t slot; wait_set_collect(&m->flying, &slot);) {
		disk_depth_end(depth, &m->charges[slot]);
		m->read_failed |= m->reads[slot].done.rc < 0;
	}
	while (m->next_copy < 2 * m->count && m->flying.count < READS_MAX &&
	       disk_depth_admits(depth, m->flying.count, READS_MIN))
		read_adjacent_copies(m);
	if (op->waits != 0 || !completion_armed(&m->done))
		return;
	for (uint32_t i = 0; i < m->count; i++)
		m->equal[i] = pair_is_equal(m, i);
	op_unqueue(op);
	completion_fire(&m->done, 0);
}

static struct block_match *match_create(struct store *s)
{
	struct block_match *m = calloc(1, sizeof(*m));

	if (m == NULL)
		return NULL;
	m->store = s;
	list_push_back(&s->block_matches, &m->link);
	op_init(&m->op, s->env->ready, match_step);
	wait_set_init(&m->flying, &m->op, 1);
	m->data = aligned_alloc(BLOCK_BYTES, (size_t)COPIES_MAX * BLOCK_BYTES);
	if (m->data == NULL)
		block_match_free(&m);
	return m;
}

bool block_match_begin(struct store *s, struct block_match **m)
{
	if (*m == NULL)
		*m = match_create(s);
	if (*m == NULL)
		return false;
	(*m)->count = (*m)->next_copy = 0;
	(*m)->read_failed = false;
	return true;
}

bool block_match_add(struct block_match *m, const struct block_pair *pair)
{
	assert(m->count < PAIRS_MAX);
	if (block_match_result(NULL, pair) == MATCH_UNKNOWN)
		m->pairs[m->count++] = *pair;
	return m->count < PAIRS_MAX;
}

void block_match_run(struct block_match *m, struct op *op, uint32_t bit)
{
	assert(m->count > 0);
	completion_arm(&m->done, op, bit);
	op_wake(&m->op);
}

void block_match_free(struct block_match **m)
{
	if (*m == NULL)
		return;
	list_remove(&(*m)->link);
	free((*m)->data);
	free(*m);
	*m = NULL;
}

void block_matches_free(struct store *s)
{
	LIST_FOR_EACH_SAFE(link, &s->block_matches) {
		struct block_match *m = container_of(link, struct block_match, link);

		block_match_free(&m);
	}
}
