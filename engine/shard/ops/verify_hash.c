/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rows of a deep comparison: hashes of the bytes on the disk.
 *
 * A row describes the 32 chunks of a leaf or the 16 blocks of a chunk.  Blocks of zeroes add nothing to a
 * hash, so a hole equals them.  Reads repair what they can, and a block that stays unreadable is reported
 * as such instead of being hashed.
 */
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/base/placeholder.h"
#include "engine/shard/ops/verify.h"

static_assert(LEAF_CHUNKS == VERIFY_CHILDREN, "a row has a hash for each chunk");

static bool has_data(const struct verify_query *q, uint32_t block)
{
	return block < LEAF_BLOCKS && (q->sums.data[block / 64] >> block % 64 & 1) != 0 &&
	       (q->ask.level == VERIFY_HASH_LEAF || block / CHUNK_BLOCKS == q->ask.row);
}

static void hash_blocks(struct verify_query *q)
{
	for (uint32_t i = 0; i < q->read.count; i++, q->next_block++) {
		const uint8_t *data = q->data + (size_t)i * BLOCK_BYTES;
		uint32_t block = q->next_block, checksum = q->sums.crcs[block];
		uint32_t item = q->ask.level == VERIFY_HASH_LEAF ? block / CHUNK_BLOCKS
								 : block % CHUNK_BLOCKS;

		q->read_bytes += has_data(q, block) ? BLOCK_BYTES : 0;
		if (!has_data(q, block) || block_is_zeroes(data, checksum))
			continue;
		if (block_is_placeholder(data, checksum, NULL))
			q->row.present |= 1ull << item;
		else
			q->row.digests[item] += block_hash(data, block);
	}
}

void verify_hash_release(struct verify_query *q)
{
	if (q->is_hashing)
		return;
	free(q->data);
	q->data = NULL;
}

int verify_hash_step(struct verify_query *q, uint32_t wait_bit)
{
	uint32_t count = VERIFY_BLOCKS;

	if (q->data == NULL)
		q->data = aligned_alloc(BLOCK_BYTES, (size_t)VERIFY_BLOCKS * BLOCK_BYTES);
	if (!q->is_hashing) {
		q->is_hashing = true;
		q->read = (struct replica_read){.done.rc = q->sums.done.rc};
		q->next_block = 0;
	}
	if (q->data == NULL)
		return -ERR_NOMEM;
	if (q->read.done.rc < 0)
		return q->read.done.rc;
	hash_blocks(q);
	while (q->next_block < LEAF_BLOCKS && !has_data(q, q->next_block))
		q->next_block++;
	if (q->next_block == LEAF_BLOCKS) {
		q->row.known = q->c->o.scrub_bytes_s == 0 &&
			       !sched_site_is_busy(&q->c->sched.jobs, clock_now(q->c->env->clock));
		return 0;
	}
	while (!has_data(q, q->next_block + count - 1))
		count--;
	q->read = (struct replica_read){.volume = q->ask.volume,
					.block = q->ask.index * LEAF_BLOCKS + q->next_block,
					.count = count,
					.data = q->data,
					.placeholders = true};
	completion_arm(&q->read.done, &q->op, wait_bit);
	snapshot_read(q->snap, &q->read);
	return 1;
}
