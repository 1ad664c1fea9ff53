/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The plaintext of a data object: a table of runs and checksums, then the blocks (pack_frames.c).
 *
 * The checksums are the store's own.  They are checked before compression and after decompression, so
 * they cover the whole path from the source's disk to the restored one.
 */
#include "tools/lib/backup/block_pack.h"

#include "engine/base/checksum.h"
#include "engine/base/placeholder.h"
#include "proto/cursor.h"
#include "tools/lib/backup/pack_frames.h"

#define HOLE_BIT (1u << 31)

static int check_blocks(struct transfer *t)
{
	enum checksum_kind kind = CHECKSUM_XXH3;

	for (uint32_t i = 0; i < t->pack->block_count; i++)
		if (!block_checksum_identify(t->pack->data + i * BLOCK_BYTES, t->pack->crcs[i],
					     &kind) &&
		    !block_is_placeholder(t->pack->data + i * BLOCK_BYTES, t->pack->crcs[i], NULL))
			return FAIL(&t->error, "corrupt",
				    "block %u of object %s has a checksum mismatch", i,
				    t->entry.key);
	return 0;
}

bool block_pack_add_run(struct block_pack *p, struct pack_run run)
{
	struct pack_run *last = p->run_count > 0 ? &p->runs[p->run_count - 1] : NULL;

	if (last != NULL && last->is_hole == run.is_hole && last->first + last->count == run.first)
		last->count += run.count;
	else if (p->run_count < PACK_RUNS)
		p->runs[p->run_count++] = run;
	else
		return false;
	return true;
}

void block_pack_encode_table(struct transfer *t)
{
	uint8_t *table = t->blob.data + OBJECT_HEADER_BYTES;
	struct block_pack *p = t->pack;
	struct cursor c;

	cursor_init(&c, table, t->blob.capacity - OBJECT_HEADER_BYTES);
	put_u32(&c, p->run_count);
	for (uint32_t i = 0; i < p->run_count; i++) {
		put_u32(&c, p->runs[i].first);
		put_u32(&c, p->runs[i].count | (p->runs[i].is_hole ? HOLE_BIT : 0));
	}
	put_bytes(&c, p->crcs, p->block_count * sizeof(p->crcs[0]));
	t->blob.bytes = (size_t)(c.at - t->blob.data);
	put_bytes(&c, t->entry.key, strlen(t->entry.key)); /* only for the fingerprint */
	object_fingerprint(t->pipeline->repo, table, (size_t)(c.at - table), p->fingerprint);
	memcpy(t->blob.data + OBJECT_FINGERPRINT_OFFSET, p->fingerprint, FINGERPRINT_BYTES);
}

int block_pack_encode_data(struct transfer *t)
{
	return check_blocks(t) < 0 ? -1 : pack_frames_encode(t);
}

static bool decode_table(struct cursor *c, struct block_pack *p)
{
	p->run_count = get_u32(c);
	p->block_count = 0;
	if (p->run_count > PACK_RUNS)
		return false;
	for (uint32_t i = 0; i < p->run_count; i++) {
		uint32_t first = get_u32(c), word = get_u32(c), count = word & ~HOLE_BIT;

		p->runs[i] = (struct pack_run){first, count, (word & HOLE_BIT) != 0};
		p->block_count += p->runs[i].is_hole ? 0 : count;
		if (first >= ZONE_BLOCKS || count > ZONE_BLOCKS - first ||
		    p->block_count > PACK_BLOCKS)
			return false;
	}
	get_bytes(c, p->crcs, p->block_count * sizeof(p->crcs[0]));
	return cursor_ok(c);
}

size_t block_pack_decode_table(struct transfer *t)
{
	size_t bytes = t->blob.bytes - OBJECT_HEADER_BYTES;
	struct cursor c;

	cursor_init(&c, t->blob.data + OBJECT_HEADER_BYTES, bytes);
	memcpy(t->pack->fingerprint, t->blob.data + OBJECT_FINGERPRINT_OFFSET, FINGERPRINT_BYTES);
	return decode_table(&c, t->pack) ? bytes - cursor_left(&c) : 0;
}

int block_pack_decode(struct transfer *t)
{
	struct block_pack *p = t->pack;
	size_t offset = OBJECT_HEADER_BYTES + block_pack_decode_table(t);

	if (offset == OBJECT_HEADER_BYTES ||
	    ZSTD_decompressDCtx(t->decompressor, p->data, sizeof(p->data), t->blob.data + offset,
				t->blob.bytes - offset) != p->block_count * BLOCK_BYTES)
		return FAIL(&t->error, "corrupt", "object %s is malformed", t->entry.key);
	return check_blocks(t);
}

void block_pack_sum(const struct block_pack *pack, uint8_t sum[FINGERPRINT_BYTES])
{
	for (uint32_t i = 0; i < FINGERPRINT_BYTES; i++)
		sum[i] ^= pack->fingerprint[i];
}
